import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { StorageFailure } from '../../../src/storage/errors.js';
import { logRecord } from '../../../src/storage/wal/record.js';
import { segmentName } from '../../../src/storage/wal/segment-names.js';
import { rejection } from '../../support/rejection.js';
import {
  asText,
  createdLog,
  recordsOf,
  settled,
  vote,
  votes,
  watched,
  type TestedLog,
} from './log-fixture.js';

const large = { segmentBytes: 64 * 1024 };

async function newLog(options = {}): Promise<TestedLog & { readonly disk: SimulatedDisk }> {
  const disk = new SimulatedDisk(seededRandom(5));
  const tested = await createdLog(disk, { ...large, ...options });
  await settled();
  return { ...tested, disk };
}

/** Blocks every file sync until `release` is called. */
function blockSyncs(disk: SimulatedDisk): { release: () => void } {
  const waiting: (() => void)[] = [];
  disk.beforeOperation = ({ kind }) => {
    if (kind === 'datasync') return new Promise((resolve) => waiting.push(resolve));
    return undefined;
  };
  return { release: () => waiting.shift()?.() };
}

describe('WriteAheadLog', () => {
  it('keeps one sync in flight and batches later appends into the next frame', async () => {
    const { log, disk } = await newLog();
    const syncs = blockSyncs(disk);
    const { datasync } = disk.counts;
    const first = watched(log.append([vote(0)]));
    await settled(3);
    const later = [1, 2, 3].map((slot) => watched(log.append([vote(slot)])));
    await settled();
    expect(disk.counts.datasync - datasync, 'syncs started').to.equal(1);
    expect([first.state, log.durableLsn]).to.deep.equal(['waiting', 0]);
    syncs.release();
    await settled();
    expect([first.state, log.durableLsn]).to.deep.equal(['synced', 1]);
    expect(later.map(({ state }) => state)).to.deep.equal(['waiting', 'waiting', 'waiting']);
    syncs.release();
    await settled();
    expect(later.map(({ state }) => state)).to.deep.equal(['synced', 'synced', 'synced']);
    expect(log.stats).to.deep.equal({ frames: 2, records: 4, payloadBytes: 4 * 136 });
    expect([log.durableLsn, log.bytesAppended]).to.deep.equal([2, 544]);
    disk.beforeOperation = undefined;
    await log.close();
  });

  it('batches appends made as soon as the previous ones resolve', async () => {
    const { log } = await newLog();
    const worker = async (slot: number) => {
      for (let turn = 0; turn < 5; turn += 1) await log.append([vote(slot)]);
    };
    await Promise.all([0, 1, 2, 3].map(worker));
    expect(log.stats.frames).to.equal(5);
    await log.close();
  });

  it('resolves an empty append when earlier records are synced, without a frame of its own', async () => {
    const { log, disk } = await newLog();
    await log.append([]);
    const syncs = blockSyncs(disk);
    const inFlight = watched(log.append([vote(0)]));
    await settled(3);
    const empty = watched(log.append([]));
    await settled();
    expect([inFlight.state, empty.state]).to.deep.equal(['waiting', 'waiting']);
    syncs.release();
    await settled();
    expect([inFlight.state, empty.state]).to.deep.equal(['synced', 'synced']);
    expect(log.stats.frames).to.equal(1);
    const lazy = watched(log.appendLazily([vote(1)]));
    const behindLazy = watched(log.append([]));
    await settled();
    expect([lazy.state, behindLazy.state]).to.deep.equal(['waiting', 'waiting']);
    syncs.release();
    await settled();
    expect([lazy.state, behindLazy.state, log.stats.frames]).to.deep.equal(['synced', 'synced', 2]);
    disk.beforeOperation = undefined;
    await log.close();
  });

  it('adds lazy records to the next frame, or writes them after 500 ms', async () => {
    const { log, clock, disk } = await newLog();
    const joined = watched(log.appendLazily([vote(0)]));
    await settled();
    expect(joined.state).to.equal('waiting');
    await log.append([vote(1)]);
    expect([joined.state, log.stats.frames]).to.deep.equal(['synced', 1]);
    clock.advance(500);
    await settled();
    const alone = watched(log.appendLazily([vote(2)]));
    clock.advance(499);
    await settled();
    expect(alone.state).to.equal('waiting');
    clock.advance(1);
    await settled();
    expect([alone.state, log.stats.frames]).to.deep.equal(['synced', 2]);
    await log.close();
    expect(asText((await recordsOf(disk)).records)).to.deep.equal(asText(votes(0, 2)));
  });

  it('delays lazy records for the full time, however long ago earlier ones were written', async () => {
    const { log, clock } = await newLog();
    void log.appendLazily([vote(0)]);
    clock.advance(400);
    await log.append([vote(1)]);
    const later = watched(log.appendLazily([vote(2)]));
    clock.advance(499);
    await settled();
    expect([later.state, log.stats.frames]).to.deep.equal(['waiting', 1]);
    clock.advance(1);
    await settled();
    expect([later.state, log.stats.frames]).to.deep.equal(['synced', 2]);
    await log.close();
  });

  it('adds piggybacked records to frames, but writes no frame for them', async () => {
    const { log, disk } = await newLog();
    let lsn = 0;
    log.piggybackedRecords = () => [logRecord('peer-lsn', { slot: (lsn += 1), replica: 3 })];
    await settled();
    await log.append([]);
    expect([log.stats.frames, lsn]).to.deep.equal([0, 0]);
    await log.append([vote(0)]);
    await log.append([vote(1)]);
    expect(log.piggybackedRecords()).to.have.length(1);
    await log.close();
    const { records } = await recordsOf(disk);
    expect(records.map(({ kind, slot }) => `${kind} ${slot}`)).to.deep.equal([
      'peer-lsn 1',
      'vote 0',
      'peer-lsn 2',
      'vote 1',
    ]);
  });

  it('defers piggybacked records that do not fit, and adds none within a transaction', async () => {
    const { log, disk } = await newLog({ frameLimitBytes: 4096 });
    const piggybacked = (slot: number) => [logRecord('peer-lsn', { slot, payload: new Uint8Array(60) })];
    const batches = [[], piggybacked(1), [], piggybacked(2)];
    log.piggybackedRecords = () => batches.shift() ?? [];
    await log.append([vote(0, 3000)]);
    await log.append([vote(1, 3860)]);
    await log.append(votes(2, 9, 3000));
    await log.append([vote(10)]);
    await log.close();
    const { records } = await recordsOf(disk);
    expect(records.map(({ kind, slot }) => `${kind} ${slot}`)).to.deep.equal([
      'vote 0',
      'vote 1',
      'peer-lsn 1',
      ...votes(2, 9).map(({ slot }) => `vote ${slot}`),
      'peer-lsn 2',
      'vote 10',
    ]);
  });

  it('limits the size of frames, and splits longer appends', async () => {
    const { log, disk } = await newLog({ frameLimitBytes: 4096 });
    await Promise.all(votes(0, 9, 900).map((one) => log.append([one])));
    expect(log.stats.frames).to.equal(3);
    await log.append(votes(10, 29, 900));
    expect(log.stats.frames).to.equal(8);
    await log.close();
    expect(asText((await recordsOf(disk)).records)).to.deep.equal(asText(votes(0, 29, 900)));
  });

  it('round-trips arbitrary payloads', async () => {
    const { log, disk } = await newLog();
    const random = seededRandom(77);
    const records = Array.from({ length: 60 }, (_, index) => {
      const payload = Uint8Array.from(
        { length: random.below(700) },
        () => random.below(3) * random.below(128),
      );
      return logRecord('vote', { group: index, slot: 2 ** 53 - 1 - index, round: 2 ** 40 + index, payload });
    });
    for (const record of records) await log.append([record]);
    await log.close();
    expect(asText((await recordsOf(disk)).records)).to.deep.equal(asText(records));
  });

  it('restores the hard state after the records are removed', async () => {
    const { log, disk } = await newLog({ segmentBytes: 4096 });
    await log.append([
      logRecord('floor', { slot: 5 }),
      logRecord('decided-through', { slot: 4 }),
      logRecord('range-promise', { slot: 9, round: 7, replica: 2 }),
      logRecord('round', { round: 8 }),
    ]);
    const hardState = {
      highestRound: 8,
      floor: 5,
      decidedThrough: 4,
      rangePromise: { from: 9, round: 7, replica: 2 },
    };
    expect(log.hardState).to.deep.equal(hardState);
    for (const slot of [1, 2, 3, 4, 5, 6, 7, 8])
      await log.append([logRecord('done', { slot, payload: new Uint8Array(400) })]);
    await settled();
    await log.truncateBelow(1, []);
    await log.close();
    expect(await disk.list()).to.not.include(segmentName(1));
    const found = await recordsOf(disk);
    expect(found.records.some(({ kind }) => kind === 'floor')).to.equal(false);
    expect(found.hardState).to.deep.equal(hardState);
  });

  it('changes the hard state only with the last frame of a long append', async () => {
    const { log, disk } = await newLog({ frameLimitBytes: 4096 });
    const floors: number[] = [];
    disk.beforeOperation = ({ kind }) => {
      if (kind === 'write') floors.push(log.hardState.floor);
    };
    void log.append([logRecord('floor', { slot: 1 })]);
    await log.append([logRecord('floor', { slot: 2 }), ...votes(2, 4, 3000)]);
    expect([...floors, log.hardState.floor]).to.deep.equal([0, 1, 1, 2]);
    await log.close();
  });

  it('fills the next segment in short writes only while the active one is nearly empty', async () => {
    const segmentBytes = 2 ** 20;
    const { log, disk } = await newLog({ segmentBytes });
    // With more free space, these frames would get sparse segments.
    disk.capacityBytes = 2 ** 29;
    const writesFor = async (bytes: number): Promise<number> => {
      const before = disk.counts.write;
      await log.append([vote(0, bytes)]);
      await settled();
      return disk.counts.write - before;
    };
    await writesFor(segmentBytes - 1024);
    // Each of these appends opens a segment, so it also writes a header and a frame.
    expect([await writesFor(1024), await writesFor(segmentBytes - 1024)]).to.deep.equal([2 + 32, 2 + 1]);
    await log.close();
  });

  it('rejects invalid records before queueing them', async () => {
    const { log } = await newLog({ segmentBytes: 4096 });
    const message = async (record: ReturnType<typeof vote>) =>
      (await rejection(log.append([vote(1), record]), RangeError)).message;
    expect(await message(logRecord('continuation', {}))).to.contain('internal to the log');
    expect(await message(logRecord('begin', {}))).to.contain('internal to the log');
    expect(await message(logRecord('vote', { slot: -1 }))).to.contain('slot -1');
    expect(await message(logRecord('vote', { round: 2 ** 53 }))).to.contain('round 9007199254740992');
    expect(await message(logRecord('vote', { group: 2 ** 32 }))).to.contain('group 4294967296');
    expect(log.stats.frames).to.equal(0);
    await log.append([vote(2, 3384 - 36)]);
    await log.close();
  });

  it('writes queued records when closed, and rejects later calls', async () => {
    const { log, clock, disk } = await newLog();
    const lazy = watched(log.appendLazily([vote(0)]));
    const prompt = watched(log.append([vote(1)]));
    const last = watched(log.appendLazily([vote(2)]));
    await log.close();
    await settled();
    expect([lazy.state, prompt.state, last.state]).to.deep.equal(['synced', 'synced', 'synced']);
    for (const late of [log.append([]), log.appendLazily([vote(3)]), log.truncateBelow(1, [])]) {
      expect((await rejection(late, Error)).message).to.equal('the log is closed');
    }
    expect(clock.waiting, 'timers').to.equal(0);
    await log.close();
    expect(asText((await recordsOf(disk)).records)).to.deep.equal(asText(votes(0, 2)));
  });

  for (const what of ['sync', 'write', 'sync out of space'] as const) {
    it(`fails permanently after a failed ${what}, and retries nothing`, async () => {
      const { log, clock, disk, failures } = await newLog();
      await log.append([vote(0)]);
      const cause = new Error('no space left on device');
      if (what === 'write') disk.failNextWrite(cause);
      else disk.failNextSync(cause);
      const waiting = [log.append([vote(1)]), log.appendLazily([vote(2)]), log.append([])];
      const rejected = await Promise.all(waiting.map((append) => rejection(append, StorageFailure)));
      expect(new Set(rejected).size).to.equal(1);
      expect(failures).to.deep.equal([rejected[0]]);
      expect(rejected[0]!.cause).to.equal(cause);
      expect(rejected[0]!.message).to.contain('frame 2').and.contain(segmentName(1));
      const changes = () => {
        const { write, datasync, rename, truncate } = disk.counts;
        return { write, datasync, rename, truncate };
      };
      const before = changes();
      await rejection(log.append([vote(3)]), StorageFailure);
      await rejection(log.append([]), StorageFailure);
      await rejection(log.truncateBelow(9, []), StorageFailure);
      await rejection(log.releaseReserve(), StorageFailure);
      clock.advance(60_000);
      await settled();
      await log.close();
      expect(changes()).to.deep.equal(before);
      expect(failures).to.have.length(1);
    });
  }

  it('reports its steps to the trace, in order', async () => {
    const { log, trace } = await newLog({ segmentBytes: 4096 });
    await log.append([vote(0, 2000)]);
    await settled();
    await log.append([vote(1, 2000)]);
    await settled();
    await log.truncateBelow(1, []);
    await log.close();
    expect(trace.filter((event) => event === 'segment-preallocated')).to.have.length(2);
    expect(trace.filter((event) => event !== 'segment-preallocated').join(' ')).to.equal(
      'recovery-segment-synced recovery-segment-renamed ' +
        'frame-begun frame-written frame-synced segment-opened frame-begun frame-written frame-synced ' +
        'frame-begun frame-written frame-synced first-segment-recorded segment-dropped',
    );
  });
});
