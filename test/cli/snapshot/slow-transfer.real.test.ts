import { join } from 'node:path';
import { expect } from 'chai';
import { SnapshotServiceService as definition } from '../../../gen/synod/snapshot/v1/snapshot.js';
import { realClock } from '../../../src/nodejs/clock.js';
import { parseAddress } from '../../../src/rpc/address.js';
import { openChannel, streamCall } from '../../../src/rpc/channel.js';
import { serveReplyStream } from '../../../src/rpc/handlers.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { FakeClock } from '../../support/fake-clock.js';
import { startLocalCluster } from '../../support/local-cluster.js';
import { hangLimitText } from '../../support/run-client.js';
import { serve } from '../../support/served.js';
import { FakeTerminal, runCommandLine } from '../fake-terminal.js';

describe('synod snapshot save from a slow replica', () => {
  const responses: Parameters<typeof definition.save.responseSerialize>[0][] = [];
  const originalClock = { ...realClock };

  before(async () => {
    const cluster = await startLocalCluster(1);
    const endpoint = cluster.endpoints[0]!;
    const channel = openChannel(parseAddress(endpoint));
    try {
      await runCommandLine([
        'put',
        'a',
        'x'.repeat(1e6),
        '--endpoints',
        endpoint,
        '--timeout',
        hangLimitText,
      ]);
      for await (const response of streamCall(channel, definition.save)(
        {},
        { signal: new AbortController().signal },
      ))
        responses.push(response);
    } finally {
      channel.close();
      await cluster.close();
    }
    expect(responses.length).to.be.above(3);
  });
  afterEach(() => Object.assign(realClock, originalClock));

  /** Lets virtual time pass after the command has reported each chunk, and returns its exit code. */
  async function save(pauseMs: number, ...flags: string[]) {
    const [clock, terminal, directory] = [new FakeClock(), new FakeTerminal(), await temporaryDirectory()];
    let onReported = (): void => undefined;
    Object.assign(terminal, { progress: () => onReported() });
    realClock.timer = (ms, callback) => (ms === 60_000 ? clock : originalClock).timer(ms, callback);
    const replica = await serve((server) =>
      serveReplyStream(server, definition.save, async function* () {
        for (const response of responses) {
          const reported = new Promise<void>((resolve) => (onReported = resolve));
          yield response;
          await reported;
          clock.advance(pauseMs);
        }
      }),
    );
    try {
      const commandLine = [
        'snapshot',
        'save',
        join(directory.path, 'backup'),
        '--endpoints',
        replica.address,
      ];
      return (await runCommandLine([...commandLine, ...flags], terminal)).exitCode;
    } finally {
      await replica.close();
      await directory.remove();
    }
  }

  it('continues for more than a minute', async () => {
    expect(await save(59_000)).to.equal(0);
  });

  it('fails after a minute without data', async () => {
    expect(await save(61_000)).to.equal(2);
  });

  it('times out even after a garbage collection', async () => {
    const replica = await serve((server) =>
      server.add(definition.save.path, { request: 'single', handle: () => globalThis.gc!() }),
    );
    try {
      const flags = ['--endpoints', replica.address, '--timeout', '500ms'];
      const { stderr } = await runCommandLine(['snapshot', 'save', 'never-written', ...flags]);
      expect(stderr).to.include('no response within 500ms');
    } finally {
      await replica.close();
    }
  });

  it('applies --timeout to the whole transfer', async () => {
    expect(await save(59_000, '--timeout', '1m')).to.equal(2);
  });
});
