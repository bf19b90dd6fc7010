import { expect } from 'chai';
import { readdir, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands } from './command.js';
import { devCluster, isRunning, replicasIn, type DevCluster } from './dev-cluster.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

describe('synod dev with a damaged data directory', () => {
  let directory: TemporaryDirectory;
  let data: string;
  beforeEach(async () => {
    directory = await temporaryDirectory();
    data = join(directory.path, 'data');
  });
  afterEach(async () => {
    await killCommands();
    await directory.remove();
  });

  const expectServes = async ({ addresses }: DevCluster): Promise<void> => {
    const put = await runClient(['put', 'key', 'value', '--endpoints', addresses.join()]);
    expect(put.exitCode, put.stderr).to.equal(0);
  };

  it('does not restart a replica after exit code 74, and serves with the others, also after a restart of dev', async () => {
    const ports = await freePorts(3);
    const cluster = await devCluster(ports, data);
    const { pid } = cluster.replicas[1]!;
    // Paused, so that `dev` restarts the replica only after the damage.
    cluster.dev.kill('SIGSTOP');
    process.kill(pid, 'SIGKILL');
    await until('replica 2 has exited', hangLimitMs, () => !isRunning(pid) || undefined);
    await truncateSegment(join(data, 'replica-2'));
    cluster.dev.kill('SIGCONT');
    await cluster.dev.printed('stderr', /^replica 2 .* killed by SIGKILL; .* restarting in 500ms$/m);
    const permanent =
      /^replica 2 \(pid \d+\) exited with code 74: [^\n]+; 2 of 3 replicas running; not restarted, because it would fail again$/m;
    await cluster.dev.printed('stderr', permanent);
    await expectServes(cluster);
    cluster.dev.pressCtrlC();
    expect((await cluster.dev.exited).exit).to.equal(0);
    expect(replicasIn(cluster.dev.stdout)).to.have.length(3);

    const next = await devCluster(ports, data);
    expect(next.dev.stderr).to.match(permanent);
    expect(next.replicas.map(({ id }) => id)).to.deep.equal([1, 3]);
    await expectServes(next);
  });
});

/** Truncates a segment of the log. No crash has this effect, because segments are preallocated. */
async function truncateSegment(replicaDirectory: string): Promise<void> {
  const segment = (await readdir(replicaDirectory)).find((name) => name.endsWith('.segment'));
  if (segment === undefined) throw new Error(`${replicaDirectory} has no segment`);
  await truncate(join(replicaDirectory, segment), 4096);
}
