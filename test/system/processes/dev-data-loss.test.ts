import { expect } from 'chai';
import { readdir, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeDisk } from '../../../src/nodejs/disk.js';
import { QuarantineMarker } from '../../../src/replica/directory/quarantine.js';
import { itWhenExhaustive } from '../../support/exhaustive.js';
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

  itWhenExhaustive('skips a quarantined replica until it is rebuilt', async () => {
    const ports = await freePorts(3);
    const first = await devCluster(ports, data);
    await expectServes(first);
    first.dev.pressCtrlC();
    await first.dev.exited;
    await (await QuarantineMarker.read(nodeDisk(join(data, 'replica-2')))).set(1024);
    const second = await devCluster(ports, data);
    expect(second.replicas.map(({ id }) => id)).to.deep.equal([1, 3]);
    expect(second.dev.stderr).to.match(/^replica 2 .* exited with code 74: .* at slot 1024 .* --rebuild/m);
    second.dev.pressCtrlC();
    await second.dev.exited;
    const third = await devCluster(ports, data, ['--rebuild', '2']);
    expect(third.replicas.map(({ id }) => id)).to.deep.equal([1, 2, 3]);
    await until('the quarantine marker is removed', hangLimitMs, async () => {
      return (await readdir(join(data, 'replica-2'))).includes('suspect') ? undefined : true;
    });
    await expectServes(third);
  });

  itWhenExhaustive(
    'does not restart a replica after exit code 78 for a lost directory, and serves with the others',
    async () => {
      const ports = await freePorts(3);
      const first = await devCluster(ports, data);
      await expectServes(first);
      first.dev.pressCtrlC();
      await first.dev.exited;
      await rm(join(data, 'replica-3'), { recursive: true });
      const { dev, ...cluster } = await devCluster(ports, data);
      await dev.printed(
        'stderr',
        /^replica 3 \(pid \d+\) exited with code 78: [^\n]*has recorded a different incarnation of replica 3 [^\n]*; not restarted, because/m,
      );
      await expectServes({ dev, ...cluster });
      const running = cluster.replicas.filter(({ id }) => id !== 3);
      expect(running.every(({ pid }) => isRunning(pid))).to.equal(true);
    },
  );
});

/** Truncates a segment of the log. No crash has this effect, because segments are preallocated. */
async function truncateSegment(replicaDirectory: string): Promise<void> {
  const segment = (await readdir(replicaDirectory)).find((name) => name.endsWith('.segment'));
  if (segment === undefined) throw new Error(`${replicaDirectory} has no segment`);
  await truncate(join(replicaDirectory, segment), 4096);
}
