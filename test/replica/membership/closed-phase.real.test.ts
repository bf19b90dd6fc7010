import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { Clerk, ClerkError } from '../../../src/client/index.js';
import { startReplica, type RunningReplica } from '../../../src/server/index.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { fixturesDirectory, unpack } from '../../external/compatibility/fixture.js';
import { freePorts } from '../../support/free-ports.js';
import { rejection } from '../../support/rejection.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';

describe('A replica with a data directory of state version 1', () => {
  it('answers only status and liveness, until a majority has raised the version', async () => {
    const directory = await temporaryDirectory();
    await unpack(join(fixturesDirectory, 'release-489e8bd', 'omnipaxos-cluster'), directory.path);
    const peers = (await freePorts(3)).map((port, index) => ({
      id: index + 1,
      address: `127.0.0.1:${port}`,
    }));
    const replicas: RunningReplica[] = [];
    const start = async (id: number) => {
      const dataDirectory = join(directory.path, `${id}`);
      const backups = { directory: join(directory.path, 'backups') };
      const replica = await startReplica({ id, peers, listen: '127.0.0.1:0', dataDirectory, backups });
      replicas.push(replica);
      return replica;
    };
    const first = await start(1);
    const { address } = first;
    const clerk = new Clerk({ endpoints: [address] });
    const page = async (path: string, body?: string) => {
      const response = await fetch(`http://${address}${path}`, body ? { method: 'POST', body } : {});
      return { status: response.status, text: await response.text() };
    };
    try {
      const cause = 'closed for the upgrade from state version 1: waiting for a majority of the voters';
      await until('it may vote', hangLimitMs, () => first.status().trouble.startsWith(cause) || undefined);
      const failure = await rejection(clerk.put('key', 'value', { timeoutMs: 300 }), ClerkError);
      expect(failure.outcome).to.equal('not-executed');
      expect(failure.message).to.include(cause);
      const closed = [
        await page('/v3/kv/range', '{"key": "YQ==", "serializable": true}'),
        ...(await Promise.all(
          ['/', '/page/feed', '/metrics', '/health', '/readyz'].map((path) => page(path)),
        )),
        await page('/readyz?exclude=linearizable_read'),
      ];
      for (const { status, text } of closed)
        expect([status, text.includes(cause)], text).to.deep.equal([503, true]);
      for (const path of ['/livez', '/health?serializable=true'])
        expect((await page(path)).status).to.equal(200);
      const status = await runCommandLine(['status', '--endpoints', address]);
      expect(status.stdout.replaceAll(/\s+/g, ' ')).to.include(
        `The cluster is closed to clients until its state version is raised. Replica 1 is ${cause}; start replicas 2 and 3`,
      );
      expect(await readdir(directory.path)).not.to.include('backups');

      await start(2);
      await clerk.put('key', 'value');
      expect(first.status().stateVersion).to.equal(18);
      for (const path of ['/', '/metrics']) expect((await page(path)).status).to.equal(200);
      await until(
        'the backups begin',
        hangLimitMs,
        async () => (await readdir(directory.path)).includes('backups') || undefined,
      );
    } finally {
      await clerk.close();
      await Promise.all(replicas.map((replica) => replica.close()));
      await directory.remove();
    }
  });
});
