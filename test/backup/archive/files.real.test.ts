import { expect } from 'chai';
import { copyFileSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Changes, Frame, Opening } from '../../../gen/synod/archive/v1/archive.js';
import { exitCodes } from '../../../src/cli/errors.js';
import { saveAsEtcd } from '../../../src/etcd-data/save.js';
import { realClock } from '../../../src/nodejs/clock.js';
import { Appender } from '../../../src/backup/archive/appender.js';
import { Archive, type Target } from '../../../src/backup/archive/archive.js';
import { ArchivedChanges } from '../../../src/backup/archive/changes.js';
import { FileNames, listFiles, ownerOf, pathOf, suffixes } from '../../../src/backup/archive/names.js';
import { encodeRecord } from '../../../src/backup/archive/records.js';
import { realHost } from '../../../src/backup/host.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { DrivenState, putting, transaction } from '../../state/driven-state.js';

const owner = ownerOf('cluster', 1);

/** A frame with one put at each of some revisions. */
function frame(timeMs: number, revisions: number[], fields: Partial<Frame> = {}, valueBytes = 1) {
  const head = {
    timeMs,
    through: revisions.at(-1)!,
    isCurrent: true,
    leases: [],
    usersBounds: [],
    leaseChanges: [],
    ...fields,
  };
  const changes = revisions.map((modRevision) => ({
    ...{ key: Buffer.from(`${modRevision}`), value: Buffer.alloc(valueBytes) },
    ...{ createRevision: modRevision, modRevision, version: 1 },
  }));
  const record = encodeRecord(Frame.encode(head).finish(), [Changes.encode({ changes }).finish()]);
  return [record, head.through] as const;
}

describe('the files of an archive', () => {
  let directory: TemporaryDirectory;
  let appender: Appender;
  let reportedBytes: number;
  const appenderAfter = (afterRevision: number) =>
    new Appender({
      host: realHost,
      names: new FileNames(directory.path, owner, realHost),
      onWritten: ({ bytes }) => (reportedBytes = bytes),
      afterRevision,
      afterBytes: 0,
      ...{ clusterId: 'cluster', incarnation: 'first', chain: 'chain' },
    });
  const revisionAt = async (timeMs: number) =>
    (await (await Archive.open(directory.path)).find({ timeMs }))?.revision;
  async function restored(target: Target) {
    const { file } = (await (await Archive.open(directory.path)).find(target))!;
    const revisions: number[] = [];
    await file.readChanges(async (changes) => {
      for await (const { modRevision } of changes) revisions.push(modRevision);
    });
    return { revisions, leases: file.leases.map(({ id }) => id) };
  }

  // The backup has revision 2, and its file of revisions begins before that.
  beforeEach(async () => {
    directory = await temporaryDirectory();
    appender = appenderAfter(1);
    const path = pathOf(directory.path, owner, await appender.beginFile(), suffixes.backup);
    const driven = new DrivenState();
    driven.run(transaction(putting('2')));
    await saveAsEtcd(driven.state.snapshot().view, { path, signal: new AbortController().signal }, realClock);
    await appender.append(...frame(1000, [2, 3, 4]));
  });
  afterEach(async () => {
    await appender.close();
    await directory.remove();
  });

  it('give each change once, also if a failed write was repeated in the next file', async () => {
    await appender.append(...frame(2000, [5]));
    await appender.close();
    appender = appenderAfter(4);
    for (const revisions of [[5], [6, 7]]) await appender.append(...frame(3000, revisions));
    expect((await restored({ revision: 6 })).revisions).to.deep.equal([2, 3, 4, 5, 6]);
  });

  it('end before a record that a crash has cut short, wherever it was cut', async () => {
    const [record] = frame(2000, [5]);
    const { path } = (await listFiles(directory.path, suffixes.revisions))[0]!;
    const intact = readFileSync(path);
    for (let length = 0; length <= record.length; length += 1) {
      writeFileSync(path, Buffer.concat([intact, record.subarray(0, length)]));
      const { highestRevision, problems } = await Archive.open(directory.path);
      expect([highestRevision, problems], `${length}`).to.deep.equal([length < record.length ? 4 : 5, []]);
    }
  });

  it('end before zeros, wherever they begin, unless something follows them', async () => {
    const [record] = frame(2000, [5]);
    const { path } = (await listFiles(directory.path, suffixes.revisions))[0]!;
    const intact = readFileSync(path);
    for (let length = 0; length <= record.length; length += 1) {
      const torn = Buffer.concat([intact, record.subarray(0, length), Buffer.alloc(4096)]);
      writeFileSync(path, torn);
      const { highestRevision, problems } = await Archive.open(directory.path);
      expect([highestRevision, problems], `${length}`).to.deep.equal([length < record.length ? 4 : 5, []]);
      writeFileSync(path, Buffer.concat([torn, record]));
      expect((await Archive.open(directory.path)).problems.join()).to.include('damaged');
    }
  });

  it('are damaged if they end in more zeros than a crash can leave', async () => {
    const { path } = (await listFiles(directory.path, suffixes.revisions))[0]!;
    const { length } = readFileSync(path);
    truncateSync(path, length + 100 * 2 ** 20);
    expect((await Archive.open(directory.path)).problems).to.deep.equal([]);
    truncateSync(path, 2 ** 30);
    const { highestRevision, problems } = await Archive.open(directory.path);
    expect(problems.join()).to.include(`damaged at byte ${length}`);
    expect(highestRevision).to.equal(4);
  });

  it('continue in a new file if another program has changed the length of the open one', async () => {
    const { path } = (await listFiles(directory.path, suffixes.revisions))[0]!;
    truncateSync(path, readFileSync(path).length + 100);
    const failure = await appender.append(...frame(2000, [5])).catch((error: unknown) => error);
    expect(String(failure)).to.include('another program has changed');
    await appender.append(...frame(2000, [5]));
    expect((await restored({ revision: 5 })).revisions).to.deep.equal([2, 3, 4, 5]);
  });

  it('stay shorter than their reported size if another program has cut the open one', async () => {
    const { path } = (await listFiles(directory.path, suffixes.revisions))[0]!;
    truncateSync(path, readFileSync(path).length - 10);
    const failure = await appender.append(...frame(2000, [5])).catch((error: unknown) => error);
    expect(String(failure)).to.include('another program has changed');
    expect(reportedBytes).to.equal(readFileSync(path).length + 10);
  });

  it('are not taken for those of a later release if another program has emptied the open one', async () => {
    const { path } = (await listFiles(directory.path, suffixes.revisions))[0]!;
    truncateSync(path, 0);
    await appender.append(...frame(2000, [5])).catch(() => undefined);
    expect((await Archive.open(directory.path)).problems.join()).to.include('its beginning is missing');
    const later = { ...Opening.decode(Buffer.of()), format: 2, clusterId: 'cluster' };
    writeFileSync(path, encodeRecord(Opening.encode(later).finish()));
    expect((await Archive.open(directory.path)).problems.join()).to.include('format 2 is of a later release');
  });

  it('have their problems listed oldest first, also if the clock of one replica was set back', async () => {
    const names = [
      'synod-cluster-2-2003-01-01T000000.000Z.revisions',
      'synod-cluster-2-2001-01-01T000000.000Z.1.revisions',
      'synod-cluster-3-2004-01-01T000000.000Z.revisions',
      'synod-cluster-2-2005-01-01T000000.000Z.1.revisions',
    ];
    for (const name of names) writeFileSync(join(directory.path, name), 'damaged'.repeat(10));
    const { problems } = await Archive.open(directory.path);
    expect(problems.map((problem) => problem.split(':')[0])).to.deep.equal(names);
  });

  it('do not continue across a lost file that has no revisions', async () => {
    const path = pathOf(directory.path, owner, await appender.beginFile(), suffixes.revisions);
    await appender.append(
      ...frame(2000, [], { through: 4, leases: [{ id: '9', ttlSeconds: 60, grant: 0 }] }),
    );
    await appender.beginFile();
    await appender.append(...frame(3000, [5]));
    rmSync(path);
    const archive = await Archive.open(directory.path);
    expect(await archive.find({ revision: 5 })).to.equal(undefined);
    expect(archive.problems.join()).to.include('records at revision 4 are missing');
  });

  for (const [moment, opensBefore] of Object.entries({
    'at once': 0,
    'before the last file': 2,
    'after all revisions': 3,
  }))
    it(`are not damaged if the retention deletes some while they are read, ${moment}`, async () => {
      await appender.beginFile();
      await appender.append(...frame(2000, [5]));
      const expired = readdirSync(directory.path)
        .sort()
        .map((name) => join(directory.path, name));
      copyFileSync(expired[0]!, pathOf(directory.path, owner, await appender.beginFile(), suffixes.backup));
      await appender.append(...frame(3000, [6]));
      const opened = new Set<string>();
      const open = (path: string) => {
        if (opened.size === opensBefore) for (const each of expired.splice(0)) rmSync(each);
        opened.add(path);
        return realHost.files.open(path);
      };
      const archive = await Archive.open(directory.path, { ...realHost.files, open });
      expect(await archive.spans()).to.have.length(1);
      expect([expired, archive.problems]).to.deep.equal([[], []]);
    });

  it('have a gap in their changes where the retention has deleted a file since they were opened', async () => {
    const paths: string[] = [];
    for (const [afterRevision, ...revisions] of [
      [5, 6, 7],
      [6, 7, 8],
    ]) {
      await appender.close();
      appender = appenderAfter(afterRevision!);
      paths.push(pathOf(directory.path, owner, await appender.beginFile(), suffixes.revisions));
      await appender.append(...frame(2000, revisions));
    }
    const changes = new ArchivedChanges((await Archive.open(directory.path)).stretches);
    rmSync(paths[0]!);
    const read: unknown[] = [];
    await changes.read(
      { fromRevision: 2, toRevision: 8 },
      ({ revision }) => read.push(revision),
      (gap) => Promise.resolve(void read.push(`${gap.fromRevision}-${gap.toRevision}`)),
    );
    expect(read).to.deep.equal([2, 3, 4, '5-5', '6-6', 7, 8]);
  });

  it('are missed by `backup list` if all are deleted', async () => {
    for (const name of readdirSync(directory.path)) rmSync(join(directory.path, name));
    const { exitCode, stdout } = await runCommandLine(['backup', 'list', directory.path]);
    expect(stdout).to.include('There is no intact backup');
    expect(exitCode).to.equal(exitCodes.storage);
  });

  it('assign no revision to a time at which the replica was down or behind', async () => {
    await appender.append(...frame(2000, [5]));
    await appender.append(...frame(60_000, [6]));
    await appender.append(...frame(61_000, [7], { isCurrent: false }));
    await appender.append(...frame(62_000, [8]));
    const timesMs = [999, 1999, 2000, 30_000, 60_500, 61_500, 62_000, 62_001];
    expect(await Promise.all(timesMs.map(revisionAt))).to.deep.equal([
      ...[undefined, 4, 5, undefined],
      ...[undefined, undefined, 8, undefined],
    ]);
  });

  it('keep a lease until the frame in which it ends is over', async () => {
    await appender.append(...frame(2000, [5], { leases: [{ id: '9', ttlSeconds: 60, grant: 0 }] }));
    await appender.append(...frame(3000, [6, 7], { leases: [{ id: '9', ttlSeconds: 0, grant: 0 }] }));
    const leases = await Promise.all(
      [4, 6, 7].map(async (revision) => (await restored({ revision })).leases),
    );
    expect(leases).to.deep.equal([[], ['9'], []]);
  });

  it('continue in a new file after 64 MiB', async () => {
    for (const revision of [5, 6, 7]) await appender.append(...frame(2000, [revision], {}, 33 * 2 ** 20));
    expect(await listFiles(directory.path, suffixes.revisions)).to.have.length(2);
    expect((await restored({ revision: 7 })).revisions).to.deep.equal([2, 3, 4, 5, 6, 7]);
  });
});
