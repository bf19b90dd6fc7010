import { expect } from 'chai';
import { linkSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Clerk, ClerkError } from '../../../src/index.js';
import { nodeDisk } from '../../../src/nodejs/disk.js';
import { TableBatch } from '../../../src/runtime/table.js';
import { NoSpaceError } from '../../../src/storage/disk.js';
import { StateFiles } from '../../../src/storage/state-files.js';
import { ProcessCluster } from '../../correctness/scenarios/durability/process-cluster.js';
import { rejection } from '../../support/rejection.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { timingOut } from '../../support/timing-out.js';
import { until } from '../../support/until.js';
import { fill } from './fill.js';
import { run } from './run.js';

const limits = { timeoutMs: hangLimitMs };
const mebibyte = 1024 * 1024;

/** Runs in its own mount namespace. */
describe('a cluster on a full disk', () => {
  let mount: string;

  beforeEach(() => {
    mount = mkdtempSync(join(tmpdir(), 'synod-tmpfs-'));
    run('mount', '-t', 'tmpfs', '-o', 'size=160m', 'tmpfs', mount);
  });
  afterEach(() => {
    run('umount', mount);
    rmSync(mount, { recursive: true });
  });

  const inCluster = (body: (cluster: ProcessCluster, clerk: Clerk) => Promise<void>, options = {}) =>
    ProcessCluster.with({ dataRoot: mount, options }, async (cluster) => {
      const clerk = new Clerk({ endpoints: cluster.ids.map((id) => cluster.address(id)) });
      try {
        await body(cluster, clerk);
      } finally {
        await clerk.close();
      }
    });

  const isFull = async (cluster: ProcessCluster, id: number): Promise<true | undefined> => {
    const status = await cluster.endpoint(id).status();
    return status?.storage?.hasSpace === false && status.trouble.includes('full') ? true : undefined;
  };

  /**
   * Writes until the cluster refuses, and returns the accepted writes. The write in flight when the disk became full
   * may have been proposed by a replica that still had space, so its outcome is unknown.
   */
  async function writeUntilRefused(clerk: Clerk): Promise<ReadonlyMap<string, string>> {
    const written = new Map<string, string>();
    for (let count = 0; count < 400; count += 1) {
      const [key, value] = [`large ${count}`, String(count % 10).repeat(256 * 1024)];
      try {
        await timingOut(20, () => clerk.put(key, value, limits));
      } catch (error) {
        if (!(error instanceof ClerkError)) throw error;
        expect(error.message).to.include('disk of this replica is full');
        expect(written.size).to.be.greaterThan(10);
        return written;
      }
      written.set(key, value);
    }
    throw new Error('the full disk accepted 100 MiB');
  }

  const untilReserved = (cluster: ProcessCluster): Promise<true> =>
    until('the reserve is claimed', hangLimitMs, () =>
      cluster.ids.every((id) => readdirSync(cluster.dataDirectory(id)).includes('reserve-6'))
        ? true
        : undefined,
    );

  /** The replicas that report a full disk; at least a majority. */
  const fullReplicas = (cluster: ProcessCluster): Promise<readonly number[]> =>
    until('a majority reports a full disk', hangLimitMs, async () => {
      const full = await Promise.all(cluster.ids.map((id) => isFull(cluster, id)));
      const ids = cluster.ids.filter((_, index) => full[index]);
      return ids.length >= 2 ? ids : undefined;
    });

  /** Waits until all replicas run, and none reports that it serves, because no write could succeed. */
  const untilNoneServes = (cluster: ProcessCluster): Promise<true> =>
    until('all replicas run, and none serves', hangLimitMs, async () => {
      const statuses = await Promise.all(cluster.ids.map((id) => cluster.endpoint(id).status()));
      return statuses.every((status) => status?.serving === false) || undefined;
    });

  /** A replica with a full disk refuses writes with the reason. */
  async function expectRefusedBy(cluster: ProcessCluster, id: number): Promise<void> {
    const clerk = new Clerk({ endpoints: [cluster.address(id)] });
    try {
      const error = await rejection(
        timingOut(2, () => clerk.put('refused', 'always', limits)),
        ClerkError,
      );
      expect(error.message).to.include('disk of this replica is full');
      expect(error.outcome).to.equal('not-executed');
    } finally {
      await clerk.close();
    }
  }

  async function expectAll(clerk: Clerk, written: ReadonlyMap<string, string>): Promise<void> {
    for (const [key, value] of written) expect((await clerk.get(key, limits)) === value, key).to.equal(true);
  }

  it('publishes a state file, and opens none whose lock file does not fit', async () => {
    const disk = nodeDisk(mount);
    const fillNow = () => Promise.resolve(void fill(join(mount, 'filler')));
    const files = new StateFiles(disk, []);
    const built = await files.create();
    const batch = new TableBatch();
    batch.put('key', 'value');
    await built.table.commit(batch);
    disk.syncDirectory = fillNow;
    const { name, table } = await files.publish(built);
    expect(String(table.get('key'))).to.equal('value');
    await table.close();
    rmSync(join(mount, `${name}-lock`));
    fill(join(mount, 'filler'));
    await rejection(files.open(name), NoSpaceError);
  });

  it('survives commits to a state file that do not fit, also across a restart', () =>
    inCluster(
      async (cluster, clerk) => {
        await clerk.put('before', 'x'.repeat(500_000), limits);
        await until(
          'all have a state file',
          hangLimitMs,
          () => cluster.pointCounts()['state-file-published'] >= 3 || undefined,
        );
        await untilReserved(cluster);
        // The replicas share this disk, so one would take the space that another releases for its commit, and not stay full.
        for (const id of cluster.ids)
          for (const name of [1, 2, 3, 4, 5, 6].map((number) => `reserve-${number}`))
            linkSync(join(cluster.dataDirectory(id), name), join(mount, `${id}-${name}`));
        fill(join(mount, 'filler'));
        const written = await writeUntilRefused(clerk);
        await fullReplicas(cluster);
        await expectAll(clerk, written);
        await cluster.kill(...cluster.ids);
        for (const id of cluster.ids) cluster.start(id);
        await fullReplicas(cluster);
        rmSync(join(mount, 'filler'));
        run('mount', '-o', 'remount,size=400m', mount);
        await clerk.put('after', 'accepted', limits);
        await expectAll(clerk, written);
        await cluster.waitForSameState();
      },
      { engine: 'omnipaxos', electionTimeoutMs: 2000, stateMemoryBytes: 400_000 },
    ));

  it('loses nothing if it fills under sparse segments and a backlog', () => {
    run('mount', '-o', 'remount,size=1400m', mount);
    return inCluster(
      async (cluster, clerk) => {
        const written = new Map<string, string>();
        const write = async (options = limits) => {
          const [key, value] = [`key ${written.size}`, String(written.size).padEnd(100_000, '.')];
          await clerk.put(key, value, options);
          written.set(key, value);
        };
        const filesOf = (id: number, prefix: string) =>
          readdirSync(cluster.dataDirectory(id))
            .filter((name) => name.startsWith(prefix))
            .flatMap(
              (name) => statSync(join(cluster.dataDirectory(id), name), { throwIfNoEntry: false }) ?? [],
            );
        while (written.size < 100) await write();
        await cluster.kill(3);
        await until('there is a backlog', hangLimitMs, () => write().then(() => filesOf(1, 'backlog-')[0]));
        expect(filesOf(1, 'log-').some(({ blocks, size }) => 512 * blocks < size / 2)).to.equal(true);

        // The replicas free their backlogs and their reserves, which the next round takes.
        const writeMany = async () => {
          for (let count = 0; count < 2000; count += 1) {
            fill(join(mount, 'filler'));
            await write({ timeoutMs: 5000 });
          }
        };
        await rejection(writeMany(), ClerkError);
        cluster.expectRunning();
        await cluster.kill(1, 2);
        rmSync(join(mount, 'filler'));
        for (const id of cluster.ids) cluster.start(id);
        await clerk.put('after', 'accepted', limits);
        await expectAll(clerk, written);
        await cluster.waitForSameState();
      },
      { engine: 'omnipaxos', electionTimeoutMs: 2000, stateMemoryBytes: 400_000, logLimitBytes: mebibyte },
    );
  });

  it('refuses writes, serves reads, can restart, and accepts writes again once there is space', () =>
    inCluster(async (cluster, clerk) => {
      await clerk.put('before', 'kept', limits);
      await untilReserved(cluster);
      const filler = join(mount, 'filler');
      expect(fill(filler)).to.be.greaterThan(10 * mebibyte);
      const written = await writeUntilRefused(clerk);
      for (const id of await fullReplicas(cluster)) await expectRefusedBy(cluster, id);
      await expectAll(clerk, written);
      expect(await clerk.get('before', limits)).to.equal('kept');

      await untilNoneServes(cluster);
      await cluster.kill(1);
      cluster.start(1);
      await untilNoneServes(cluster);
      await cluster.kill(...cluster.ids);
      for (const id of cluster.ids) cluster.start(id);
      await untilNoneServes(cluster);
      await expectAll(clerk, written);
      for (const id of await fullReplicas(cluster)) await expectRefusedBy(cluster, id);

      rmSync(filler);
      await clerk.put('after', 'freed', limits);
      await cluster.waitUntilServing();
      await expectAll(clerk, written);
      expect(await clerk.get('refused', limits)).to.equal('');
      expect((await cluster.waitForSameState()).keys).to.be.within(written.size + 2, written.size + 3);
    }));
});
