import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { NoSpaceError } from '../../../src/storage/disk.js';
import { StorageFailure } from '../../../src/storage/errors.js';
import type { LogRecord } from '../../../src/storage/wal/record.js';
import { segmentName } from '../../../src/storage/wal/segment-names.js';
import { atEveryCrash } from '../../support/crash-points.js';
import {
  asText,
  createdLog,
  recordsOf,
  recoveredLog,
  settled,
  vote,
  votes,
  watched,
  type TestedLog,
} from './log-fixture.js';

type Tested = TestedLog & { readonly disk: SimulatedDisk };

/** Leaves no free space. With `capacityBytes` 0, other programs also take all space that the log frees. */
function fill(disk: SimulatedDisk, capacityBytes = disk.usedBytes): void {
  disk.copiesOnWrite = true;
  disk.capacityBytes = capacityBytes;
}

/** Creates a log with one frame for each of `count` votes. Seven of them fill a segment. */
async function logWith(count: number, { reserveSegments = 0, seed = 5 } = {}): Promise<Tested> {
  const disk = new SimulatedDisk(seededRandom(seed));
  const tested = await createdLog(disk, { reserveSegments });
  for (const one of votes(0, count - 1)) await tested.log.append([one]);
  await settled(5);
  return { ...tested, disk };
}

async function passSecond({ clock }: TestedLog): Promise<void> {
  clock.advance(1000);
  await settled(5);
}

async function expectRecords(disk: SimulatedDisk, expected: readonly LogRecord[]): Promise<void> {
  expect(asText((await recordsOf(disk)).records)).to.deep.equal(asText(expected));
}

const refusedWrites = [
  { what: 'a frame', count: 2, records: [vote(50, 1500)] },
  { what: 'the first frame of a segment', count: 0, records: [vote(50, 1500)] },
  { what: 'the header of a segment', count: 7, records: [vote(50, 1500)] },
  { what: 'an append of several frames', count: 2, records: votes(50, 55, 1000) },
];

describe('the write-ahead log on a full copy-on-write disk', () => {
  for (const { what, count, records } of refusedWrites) {
    it(`acknowledges nothing after ${what} was refused, and continues when there is space`, async () => {
      for (let seed = 0; seed < 10; seed += 1) {
        const tested = await logWith(count, { seed });
        const { log, disk, failures, space } = tested;
        const { hardState } = log;
        fill(disk, 0);
        const appends = [log.append(records), log.append([vote(60)])].map(watched);
        await passSecond(tested);
        appends.push(watched(log.append([])));
        await passSecond(tested);
        expect(appends.map(({ state }) => state)).to.deep.equal(['waiting', 'waiting', 'waiting']);
        expect([log.hasSpace, log.durableLsn, log.hardState]).to.deep.equal([false, count, hardState]);
        disk.capacityBytes = Infinity;
        await passSecond(tested);
        expect(appends.map(({ state }) => state)).to.deep.equal(['synced', 'synced', 'synced']);
        await log.append([vote(61)]);
        expect([space, failures]).to.deep.equal([[false, true], []]);
        await expectRecords(disk.crash('nothing'), [...votes(0, count - 1), ...records, vote(60), vote(61)]);
      }
    });

    it(`opens after a power cut at any point after ${what} was refused`, async () => {
      const before = votes(0, count - 1);
      let isAcknowledged = false;
      const points = await atEveryCrash({
        prepare: async (disk) => {
          const { log } = await createdLog(disk, { reserveSegments: 2 });
          for (const one of before) await log.append([one]);
          await log.close();
        },
        act: async (disk) => {
          isAcknowledged = false;
          const tested = await recoveredLog(disk, { reserveSegments: 2 });
          await settled(2);
          // A start has copied the last frame of a full segment. These frames fill the new one.
          if (count === 7) await tested.log.append([vote(7, 2800)]);
          fill(disk);
          const append = watched(tested.log.append(records));
          await settled(2);
          disk.capacityBytes = Infinity;
          await passSecond(tested);
          isAcknowledged = append.state === 'synced';
          await tested.log.close();
        },
        check: async (disk, ended) => {
          if (disk.copiesOnWrite) fill(disk);
          const found = asText((await recordsOf(disk)).records.filter(({ slot }) => slot !== 7));
          const allowed = [[...before, ...records], ...(isAcknowledged ? [] : [before])];
          expect(allowed.map(asText)).to.deep.include(found);
          if (ended) expect(isAcknowledged).to.equal(true);
        },
      });
      expect(points).to.be.above(40);
    });
  }

  it('never writes to the segment again', async () => {
    const { log, disk, clock } = await logWith(2);
    const written: string[] = [];
    disk.beforeOperation = ({ kind, file }) => {
      if (kind === 'write') written.push(file);
    };
    disk.failNextWrite(new NoSpaceError('log'), segmentName(1));
    await log.append([vote(2)]);
    clock.advance(1000);
    await settled();
    await log.append([vote(3)]);
    await log.close();
    expect(written.filter((file) => file === segmentName(1))).to.have.length(1);
    await expectRecords(disk, votes(0, 3));
  });

  it('counts an append of several frames once if a later frame is refused', async () => {
    const { log, disk } = await logWith(0);
    let frames = 0;
    disk.beforeOperation = ({ kind, file, offset }) => {
      if (kind === 'write' && file.endsWith('.segment') && offset > 0 && ++frames === 2)
        throw new NoSpaceError(file);
    };
    await log.append(votes(0, 4, 1000));
    const { hardState } = log;
    await log.close();
    const found = await recordsOf(disk);
    expect(asText(found.records)).to.deep.equal(asText(votes(0, 4, 1000)));
    expect([hardState, found.hardState.highestRound]).to.deep.equal([found.hardState, 5]);
  });

  it('writes all accepted records into the space of the preallocated segment', async () => {
    const { log, disk } = await logWith(2);
    fill(disk);
    await Promise.all([log.append([vote(2, 2000)]), log.append([vote(3, 1000)])]);
    await settled();
    expect(log.hasSpace).to.equal(false);
    await log.close();
    disk.capacityBytes = Infinity;
    await expectRecords(disk, [...votes(0, 1), vote(2, 2000), vote(3, 1000)]);
  });

  it('keeps half of the reserve for a start, and does not delay empty appends behind lazy records', async () => {
    const tested = await logWith(2, { reserveSegments: 2 });
    const { log, disk } = tested;
    fill(disk);
    await log.append([vote(2)]);
    const lazy = watched(log.appendLazily([vote(3)]));
    const empty = [watched(log.append([]))];
    await passSecond(tested);
    empty.push(watched(log.append([])));
    await settled();
    expect([lazy, ...empty].map(({ state }) => state)).to.deep.equal(['waiting', 'synced', 'synced']);
    expect(disk.fileNames()).to.include.members(['reserve-1', 'reserve-2']);
    await log.close();
    await settled();
    expect([lazy.state instanceof NoSpaceError, tested.clock.waiting]).to.deep.equal([true, 0]);
  });

  it('can be truncated with the reserve', async () => {
    const { log, disk } = await logWith(16, { reserveSegments: 1 });
    fill(disk);
    await log.append([vote(16)]);
    await log.truncateBelow(14, [vote(50)]);
    await settled();
    expect(log.hasSpace).to.equal(true);
    await log.close();
    await expectRecords(disk, [...votes(14, 16), vote(50)]);
  });

  for (const count of [12, 19])
    it(`can be opened again and again after a power cut during a truncation with ${count} long records`, async () => {
      let capacityBytes = 0;
      await atEveryCrash({
        prepare: async (disk) => {
          const { log } = await createdLog(disk, { reserveSegments: 6 });
          for (const one of votes(0, 15)) await log.append([one]);
          await settled(5);
          await log.close();
        },
        act: async (disk) => {
          capacityBytes = Infinity;
          const tested = await recoveredLog(disk, { reserveSegments: 6 });
          await settled(5);
          fill(disk, (capacityBytes = disk.usedBytes));
          watched(tested.log.truncateBelow(14, votes(50, 49 + count, 1000)));
          await passSecond(tested);
          await tested.log.close();
        },
        check: async (disk) => {
          fill(disk, capacityBytes);
          for (let start = 0; start < 3; start += 1)
            expect(asText((await recordsOf(disk)).records)).to.include.members(asText(votes(14, 15)));
        },
      });
    });

  it('can be opened again and again', async () => {
    const { log, disk } = await logWith(5, { reserveSegments: 1 });
    await log.close();
    fill(disk);
    for (let start = 0; start < 5; start += 1) await expectRecords(disk, votes(0, 4));
  });

  it('fails if the sync of the new segment fails', async () => {
    const { log, disk, failures, clock } = await logWith(2);
    fill(disk);
    disk.failNextSync(new NoSpaceError('log'), `${segmentName(2)}.tmp`);
    const append = watched(log.append([vote(2)]));
    await settled();
    expect(append.state).to.be.instanceOf(StorageFailure);
    expect(failures[0]?.message).to.contain(`the sync of ${segmentName(2)}.tmp failed`);
    expect(clock.waiting).to.equal(0);
    await log.close();
  });
});
