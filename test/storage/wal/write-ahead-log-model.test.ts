import { expect } from 'chai';
import * as fc from 'fast-check';
import { seededRandom, type Random } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { foldHardState, initialHardState } from '../../../src/storage/wal/hard-state.js';
import { logRecord, type LogRecord } from '../../../src/storage/wal/record.js';
import type { WriteAheadLog } from '../../../src/storage/wal/write-ahead-log.js';
import { asText, createdLog, recoveredLog, settled, type TestedLog } from './log-fixture.js';

const mutations = new Set(['write', 'datasync', 'truncate', 'rename', 'remove', 'sync-directory', 'open']);

/** An append, which must be recovered completely or not at all. */
interface Appended {
  readonly records: readonly LogRecord[];
  acknowledged: boolean;
}

/** Expected content of the log: all appends in order. Records below `truncatedBelow` may be missing. */
class Model {
  appends: Appended[] = [];
  truncatedBelow = 0;

  /**
   * Verifies the recovered records, which become the new expected content. The records must end with a complete append,
   * but can begin within one that spans several segments, because the first segments may be removed.
   */
  check(recovered: readonly LogRecord[]): void {
    const found = asText(recovered);
    const last = this.appends.findLastIndex(({ acknowledged }) => acknowledged);
    for (let to = this.appends.length; to > last; to -= 1) {
      const records = this.appends.slice(0, to).flatMap((append) => append.records);
      const missing = records.length - found.length;
      if (missing < 0) break;
      const kept = records.slice(missing);
      if (asText(kept).some((text, index) => text !== found[index])) continue;
      if (!records.slice(0, missing).every((record) => this.#mayBeMissing(record))) continue;
      this.appends = [{ records: kept, acknowledged: true }];
      return;
    }
    const counts = this.appends.map(
      ({ records, acknowledged }) => `${records.length}${acknowledged ? '!' : '?'}`,
    );
    throw new Error(`${found.length} recovered records do not match the appends ${counts.join(' ')}`);
  }

  #mayBeMissing({ kind, slot }: LogRecord): boolean {
    return kind !== 'vote' || slot < this.truncatedBelow;
  }
}

/** Applies random operations to a log until a crash. */
class RandomUser {
  slot = 0;
  serial = 0;
  readonly model = new Model();

  constructor(private readonly random: Random) {}

  #record(): LogRecord {
    this.serial += 1;
    const kind = (['vote', 'promise', 'decided-through', 'floor', 'vote', 'done'] as const)[
      this.random.below(6)
    ]!;
    this.slot += this.random.below(2);
    const payload = new Uint8Array(kind === 'vote' ? this.random.below(900) : 0).fill(this.random.below(3));
    return logRecord(kind, { slot: this.slot, round: this.serial, replica: 1, payload });
  }

  #append(log: WriteAheadLog, lazily: boolean): void {
    const few = this.random.below(10) > 0;
    const records = Array.from({ length: this.random.below(few ? 4 : 30) }, () => this.#record());
    const appended: Appended = { records, acknowledged: false };
    const done = lazily ? log.appendLazily(records) : log.append(records);
    if (records.length > 0) this.model.appends.push(appended);
    const before = [...this.model.appends];
    done.then(
      () => {
        for (const earlier of lazily ? [appended] : before) earlier.acknowledged = true;
      },
      () => undefined,
    );
  }

  async #truncate(log: WriteAheadLog): Promise<void> {
    const below = this.slot - this.random.below(6);
    if (!log.canTruncateBelow(below)) return;
    const recordsToRelog = [this.#record(), this.#record()];
    const appended: Appended = { records: recordsToRelog, acknowledged: false };
    this.model.appends.push(appended);
    const before = this.model.truncatedBelow;
    this.model.truncatedBelow = Math.max(before, below);
    await log.truncateBelow(below, recordsToRelog).then(
      () => (appended.acknowledged = true),
      () => undefined,
    );
  }

  async run({ log, clock, failures }: TestedLog): Promise<void> {
    for (let step = 0; step < 60 && failures.length === 0; step += 1) {
      const what = this.random.below(12);
      if (what < 7) this.#append(log, false);
      else if (what < 9) this.#append(log, true);
      else if (what < 10) clock.advance(500);
      else if (what < 11) await this.#truncate(log);
      else await log.append([]).catch(() => undefined);
      if (this.random.below(3) === 0) await settled(1 + this.random.below(8));
    }
    await settled();
  }
}

/** Crashes the disk at its `count`th mutation from now, or when `next` is called. */
function crashAfter(disk: SimulatedDisk, count: number): { next: () => SimulatedDisk } {
  let left = count;
  let found: SimulatedDisk | undefined;
  disk.beforeOperation = ({ kind }) => {
    if (!mutations.has(kind) || found !== undefined) return;
    left -= 1;
    if (left === 0) found = disk.crash();
  };
  return { next: () => (found ??= disk.crash()) };
}

/** Returns the number of frames written. */
async function runWithCrashes(seed: number): Promise<number> {
  const random = seededRandom(seed);
  const user = new RandomUser(random);
  let disk = new SimulatedDisk(random);
  const first = await createdLog(disk, { reserveSegments: 1 });
  await settled();
  let tested: TestedLog = first;
  let frames = 0;
  for (let crashes = 0; crashes < 6; crashes += 1) {
    const crash = crashAfter(disk, 1 + random.below(random.below(2) === 0 ? 20 : 250));
    await user.run(tested);
    frames += tested.log.stats.frames;
    disk = crash.next();
    const again = await recover(disk, random);
    disk = again.disk;
    tested = again.tested;
    user.model.check(again.tested.recovered.records);
    expect(again.tested.recovered.damage).to.equal(undefined);
    checkHardState(
      again.tested.recovered.hardState,
      user.model.appends.flatMap(({ records }) => records),
    );
  }
  await tested.log.close();
  return frames;
}

/** The hard state must be at least the one computed from the remaining records. */
function checkHardState(
  { highestRound, floor, decidedThrough }: typeof initialHardState,
  records: readonly LogRecord[],
): void {
  const folded = records.reduce(foldHardState, initialHardState);
  expect(highestRound).to.be.at.least(folded.highestRound);
  expect(floor).to.be.at.least(folded.floor);
  expect(decidedThrough ?? -1).to.be.at.least(folded.decidedThrough ?? -1);
}

/** Recovers the log, after up to three crashes during recovery. */
async function recover(disk: SimulatedDisk, random: Random) {
  for (let attempts = 0; attempts < 3 && random.below(2) === 0; attempts += 1) {
    const crash = crashAfter(disk, 1 + random.below(20));
    const attempt = await recoveredLog(disk, { reserveSegments: 1 }).catch(() => undefined);
    const next = crash.next();
    await attempt?.log.close().catch(() => undefined);
    disk = next;
  }
  return { disk, tested: await recoveredLog(disk, { reserveSegments: 1 }) };
}

describe('a write-ahead log after random operations and crashes', () => {
  it('contains all acknowledged appends, complete and in order, and no other records', async () => {
    let frames = 0;
    await fc.assert(
      fc.property(fc.noShrink(fc.integer()), async (seed) => {
        frames += await runWithCrashes(seed);
      }),
      { numRuns: 150 },
    );
    expect(frames, 'frames written in all').to.be.above(5_000);
  });
});
