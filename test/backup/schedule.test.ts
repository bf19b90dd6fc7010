import { mock } from 'node:test';
import { expect } from 'chai';
import { Archive } from '../../src/backup/archive/archive.js';
import type { BackupOptions } from '../../src/backup/schedule.js';
import { ExternalSort } from '../../src/nodejs/external-sort.js';
import type { Replica } from '../../src/replica/replica.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { ArchivedCluster } from '../../src/sim/archive/cluster.js';
import { backupDirectory } from '../../src/sim/archive/files.js';
import { Savers } from '../../src/sim/archive/savers.js';
import { Simulation } from '../../src/sim/core/simulation.js';
import { drawPlan } from '../../src/sim/plan.js';
import { encodeIssuer } from '../../src/state/codec/issuer.js';
import { encodeStoreOperation } from '../../src/state/codec/store-wire.js';
import { putting, transaction } from '../state/driven-state.js';

const hourMs = 3_600_000;
const yearMs = 365 * 24 * hourMs;

/** One simulated replica with a slow client, shortly after its first backup. */
async function started(options: Partial<BackupOptions> = {}) {
  const plan = drawPlan({ engine: 'paxos', seed: 1, replicas: 1, operations: 50, archive: true });
  const log: string[] = [];
  const simulation = new Simulation({
    ...plan,
    clockDrift: 0,
    onTraceLine: (line) => / logs | syncs \d+ bytes/.test(line) && log.push(line),
  });
  const savers = new Savers(simulation);
  Object.assign(savers.options, { intervalMs: hourMs, keep: 3 }, options);
  const cluster = new ArchivedCluster(simulation, plan, 'paxos', savers);
  const { files } = savers;
  async function pass(ms: number) {
    await Promise.resolve();
    for (const endMs = simulation.time.nowMs + ms; simulation.time.nowMs < endMs;) await simulation.step();
  }
  function restart(changes: Partial<BackupOptions> = {}) {
    cluster.machines[0]!.endProcess('kill');
    Object.assign(savers.options, changes);
    cluster.boot(cluster.machines[0]!);
  }
  async function damage(path: string) {
    const file = await files.reader.open(path);
    await file.write(Buffer.from('damage'), 0, 6, (await file.stat()).size - 8);
  }
  cluster.beginHistory();
  await pass(3000);
  return {
    savers,
    cluster,
    files,
    pass,
    restart,
    damage,
    backups: () => savers.running[0]!.backups,
    paths: (suffix = '.db') => files.paths.filter((path) => path.endsWith(suffix)),
    logged: (event: string) => log.filter((line) => line.includes(`logs ${event}`)),
    syncs: (suffix: string) => log.filter((line) => line.includes(' syncs ') && line.endsWith(suffix)),
    archive: () => Archive.open(backupDirectory, files.reader),
  };
}

type Started = Awaited<ReturnType<typeof started>>;

describe('the backups of a replica', function () {
  this.timeout(30_000);

  /** Returns the mean number of syncs in the next backups of a long value. */
  async function syncsPerBackup(intervalMs: number) {
    const run = await started({ intervalMs });
    const { replica } = run.backups() as unknown as { replica: Replica };
    const write = {
      ...encodeStoreOperation(transaction(putting('long', 'x'.repeat(500_000)))),
      issuer: encodeIssuer({ fence: replica.administration.fence, user: 'root' }),
    };
    const proposal = { kind: 'write', write, session: undefined, requestId: undefined } as const;
    const written = replica.frontend.propose(proposal, { signal: new Cancellation() });
    await run.pass(1000);
    await written;
    const syncs = run.syncs('.db.part').length;
    const backups = run.logged('backup-saved').length;
    run.files.lose(run.paths()[0]!);
    await run.pass(8000);
    return Math.round((run.syncs('.db.part').length - syncs) / (run.logged('backup-saved').length - backups));
  }

  it('are synced in steps, which leave a shared disk to the log', async () => {
    expect(await syncsPerBackup(hourMs)).to.be.within(2, 10);
  });

  it('take no steps after a quarter of their interval', async () => {
    expect(await syncsPerBackup(0.01)).to.equal(1);
  });

  const losses: Record<string, (run: Started) => void> = {
    'all files': ({ files }) => files.paths.forEach((path) => files.lose(path)),
    'the backup': ({ files, paths }) => files.lose(paths()[0]!),
    'the open file': ({ files, paths }) => files.lose(paths('.revisions').at(-1)!),
    'the directory, which a copy replaces': ({ files }) => files.replaceByCopy(),
  };
  for (const [name, lose] of Object.entries(losses))
    it(`recover from the loss of ${name}`, async () => {
      const run = await started();
      lose(run);
      await run.pass(8000);
      expect(run.logged('backup-lost')).to.have.length(1);
      expect(run.logged('backup-saved')).to.have.length(2);
      const { timeMs, revision } = run.backups().restorable!;
      expect(timeMs).to.be.closeTo(run.savers.wallClockMs(), 1500);
      expect(await (await run.archive()).find({ timeMs })).to.include({ revision });
    });

  for (const archive of [true, false]) {
    const mode = archive ? 'with the archive' : 'without the archive';

    it(`report nothing as restorable until a lost backup is replaced, ${mode}`, async () => {
      const { files, paths, pass, backups } = await started({ archive });
      files.lose(paths()[0]!);
      files.capacityBytes = 0;
      await pass(4000);
      expect(backups()).to.include({
        lastMs: 0,
        restorable: undefined,
        trouble: 'the backup directory is full',
      });
      files.capacityBytes = Infinity;
      await pass(5000);
      expect([paths().length, backups().trouble]).to.deep.equal([1, '']);
    });

    it(`keep their schedule across a restart, unless the newest is damaged, ${mode}`, async () => {
      const { paths, pass, restart, damage } = await started({ archive });
      restart();
      await pass(3000);
      expect(paths()).to.have.length(1);
      await damage(paths()[0]!);
      restart();
      await pass(3000);
      expect(paths()).to.have.length(2);
    });

    it(`are dated and pruned correctly after one with the clock a year ahead, ${mode}`, async () => {
      const run = await started({ archive, intervalMs: 2000, keep: 2 });
      run.savers.wallClockOffsetMs = yearMs;
      await run.pass(2500);
      expect(run.paths().join()).to.include('-2028-');
      run.savers.wallClockOffsetMs = 0;
      run.restart();
      await run.pass(6000);
      expect(run.backups().lastMs).to.be.closeTo(run.savers.wallClockMs(), 3000);
      expect(run.files.paths.join()).not.to.include('-2028-');
    });
  }

  it('continue their chain after a restart, although only the newest backup has the users', async () => {
    const { cluster, pass, restart, logged } = await started({ intervalMs: 2000 });
    cluster.stopClient();
    await pass(5000);
    restart();
    await pass(3000);
    expect(logged('archive-gap')).to.deep.equal([]);
  });

  it('repeat a failed backup although the clock that caused it is right again', async () => {
    const { savers, files, pass, backups } = await started({ archive: false });
    files.capacityBytes = 0;
    savers.wallClockOffsetMs = -yearMs;
    await pass(1000);
    expect(backups().trouble).not.to.equal('');
    files.capacityBytes = Infinity;
    savers.wallClockOffsetMs = 0;
    await pass(3000);
    expect(backups().trouble).to.equal('');
  });

  it('keep the file before the first backup as long as that backup, so that a copy can complete it', async () => {
    const { paths, pass } = await started({ intervalMs: 5000, keep: 2 });
    const [first] = paths('.revisions');
    expect(first! < paths()[0]!, 'the first file precedes the first backup').to.equal(true);
    await pass(5000);
    expect(paths('.revisions')).to.include(first);
    await pass(5000);
    expect(paths('.revisions')).to.have.length(2).and.not.include(first);
  });

  it('delete that file if its backup and the revisions after it are lost, when that backup would have expired', async () => {
    const { files, paths, archive, pass } = await started({ intervalMs: 5000, keep: 1 });
    for (const path of [paths()[0]!, paths('.revisions')[1]!]) files.lose(path);
    await pass(10_000);
    expect([paths().length, (await archive()).problems]).to.deep.equal([1, []]);
  });

  it('report an archive that cannot be written', async () => {
    const { files, pass, backups } = await started();
    files.capacityBytes = 0;
    await pass(3000);
    expect(backups().trouble).to.equal(
      'the backup directory lacks the latest revisions; see archive-failed in the log',
    );
    files.capacityBytes = Infinity;
    await pass(3000);
    expect(backups().trouble).to.equal('');
  });

  for (const code of ['ENOSPC', 'EROFS'])
    it(`report ${code} if it keeps a restarted replica from continuing its chain`, async () => {
      const { pass, restart, backups } = await started();
      // The comparison of a large store spills to a real file, which the simulated directory cannot refuse.
      const refusal = Object.assign(new Error(code), { code, syscall: 'mkdtemp' });
      const spill = mock.method(ExternalSort.prototype, 'add', () => Promise.reject(refusal));
      try {
        restart();
        await pass(3000);
        expect(backups().trouble).to.include('lacks the latest revisions');
      } finally {
        spill.mock.restore();
      }
      await pass(3000);
      expect(backups().trouble).to.equal('');
    });

  it('report their problems from the oldest file to the newest', async () => {
    const { files, paths, archive, pass, damage } = await started({ intervalMs: 2000, keep: 10 });
    await pass(5000);
    files.lose(paths('.revisions')[2]!);
    await damage(paths('.revisions').at(-1)!);
    expect((await archive()).problems.join('\n')).to.match(/^.* are missing before .*\n.* is damaged .*$/);
  });

  it('report revisions without a backup as a problem', async () => {
    const { files, paths, archive, pass } = await started({ intervalMs: 5000 });
    await pass(5000);
    expect((await archive()).problems).to.deep.equal([]);
    expect(paths()).to.have.length(2);
    for (const path of paths()) {
      files.lose(path);
      expect((await archive()).problems.join()).to.match(
        /cannot be restored, because the backup for .* is missing/,
      );
    }
    await pass(25_000);
    expect((await archive()).problems).to.deep.equal([]);
  });

  for (const keep of [1, 3])
    it(`keep the revisions of a backup that was moved away until it would have expired, with ${keep} kept`, async () => {
      const { files, paths, pass, logged } = await started({ intervalMs: 20_000 / keep, keep });
      const revisions = paths()[0]!.replace('.db', '.revisions');
      files.lose(paths()[0]!);
      await pass(8000);
      expect(logged('backup-saved')).to.have.length.above(1);
      expect(paths('.revisions')).to.include(revisions);
      await pass(20_000);
      expect(paths('.revisions')).not.to.include(revisions);
    });

  it('make room on a full disk, but not at the cost of an earlier history', async () => {
    const { files, paths, cluster, pass, restart, logged } = await started({ intervalMs: 1000, keep: 24 });
    cluster.wipe();
    const earlier = [...paths(), ...paths('.revisions')];
    await pass(6000);
    files.capacityBytes = files.usedBytes;
    await pass(3000);
    const { length } = logged('backup-saved');
    restart({ keep: 1 });
    await pass(3000);
    expect(logged('backup-saved')).to.have.length.above(length);
    expect(files.paths).to.include.members(earlier);
  });

  it('keep the last one on a full disk, and say what to do', async () => {
    const { files, paths, pass, logged } = await started({ intervalMs: 1000, keep: 2 });
    files.capacityBytes = 0;
    await pass(500);
    const last = paths().at(-1);
    await pass(4000);
    expect(paths()).to.deep.equal([last]);
    expect(logged('backup-failed').at(-1)).to.include('enlarge the disk');
  });

  it('keep the last intact one beyond the retention', async () => {
    const { files, paths, pass, restart, damage } = await started({ intervalMs: 1000, keep: 24 });
    await pass(2000);
    restart({ keep: 1 });
    const saved = paths();
    await damage(saved.at(-1)!);
    files.capacityBytes = 0;
    await pass(4000);
    expect(paths()).to.deep.equal(saved.slice(-2));
  });
});
