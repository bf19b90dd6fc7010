import { expect } from 'chai';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { putCommand, session } from '../../support/commands.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';

const mebibyte = 2 ** 20;

function bytesOf(message: unknown): number {
  if (message instanceof Uint8Array) return message.length;
  const parts: unknown[] = typeof message === 'object' && message !== null ? Object.values(message) : [];
  return parts.reduce((sum: number, part) => sum + bytesOf(part), 0);
}

/** A value takes longer to arrive than the usual timeout of a call. */
async function start() {
  const cluster = await SimulatedCluster.start({
    engine: 'paxos',
    segmentBytes: 4 * mebibyte,
    logLimits: { slots: 1000, bytes: 100 * mebibyte },
  });
  await cluster.pass(2000);
  const { network } = cluster.simulation;
  const send = network.send.bind(network);
  network.send = (link, message, ...rest) => {
    const end = network.injectMessageFault(link.name, {
      isLost: false,
      extraDelayMs: (600 * bytesOf(message)) / mebibyte,
    });
    send(link, message, ...rest);
    end();
  };
  return cluster;
}

describe('paxos with large values on slow links', () => {
  let cluster: SimulatedCluster;
  const signal = new Cancellation();
  const logOf = (id: number) => cluster.replica(id).engine.log;
  const write = (id: number) =>
    logOf(id).propose({
      command: encodeCommand(putCommand(session(1, id), 'key', 'v'.repeat(2 * mebibyte))),
      signal,
    });

  async function expectEqualLogs(...ids: number[]) {
    await cluster.run(Promise.all(ids.map((id) => logOf(id).readBarrier(signal))));
    expect(new Set(ids.map((id) => logOf(id).applied)).size).to.equal(1);
  }

  beforeEach(async () => (cluster = await start()));

  it('decides the values of three proposers while reads fill the gaps', async () => {
    const writes = Promise.all(cluster.ids.map(write));
    await cluster.pass(300);
    await cluster.run(Promise.all([writes, ...cluster.ids.map((id) => logOf(id).readBarrier(signal))]));
    await expectEqualLogs(1, 2, 3);
  });

  it('completes the value of a proposer that has crashed', async () => {
    void write(1).catch(() => undefined);
    await cluster.pass(800);
    cluster.crash(1);
    await cluster.pass(2000);
    await expectEqualLogs(2, 3);
  });

  it('brings a decision to a replica that has missed it', async () => {
    cluster.crash(3);
    await cluster.run(write(1));
    cluster.boot(3);
    await cluster.until(() => cluster.isConverged);
    await expectEqualLogs(1, 2, 3);
  });
});
