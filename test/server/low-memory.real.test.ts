import { expect } from 'chai';
import { silentLogger, type Logger } from '../../src/runtime/logger.js';
import { startReplica } from '../../src/server/index.js';
import { freePorts } from '../support/free-ports.js';

async function warningsWith(mebibytes: number) {
  const warnings: string[] = [];
  const logger: Logger = { ...silentLogger, warn: (event, message) => warnings.push(`${event}: ${message}`) };
  const original = process.constrainedMemory.bind(process);
  process.constrainedMemory = () => mebibytes * 2 ** 20;
  try {
    await (
      await startReplica({
        id: 1,
        peers: [{ id: 1, address: `127.0.0.1:${(await freePorts(1))[0]}` }],
        logger,
      })
    ).close();
  } finally {
    process.constrainedMemory = original;
  }
  return warnings.join('\n');
}

describe('a replica in a container', () => {
  it('names the minimum of memory if it has less', async () => {
    expect(await warningsWith(128)).to.include('memory-low: a replica needs at least 256 MiB');
    expect(await warningsWith(256)).not.to.include('memory-low');
  });
});
