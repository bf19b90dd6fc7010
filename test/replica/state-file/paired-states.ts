import { expect } from 'chai';
import { loadNewestState } from '../../../src/replica/directory/recovery.js';
import { IncomingRows } from '../../../src/replica/state-file/incoming-rows.js';
import { IncomingState } from '../../../src/replica/state-file/incoming.js';
import { StateKeeper } from '../../../src/replica/state-file/keeper.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import type { Clock } from '../../../src/runtime/clock.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { rowsOf } from '../../../src/runtime/table.js';
import { SliceBudget } from '../../../src/runtime/time-slices.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { shortValueBytes } from '../../../src/state/mvcc/chunk.js';
import { IndexEntry } from '../../../src/state/mvcc/disk/key-index.js';
import { after } from '../../../src/state/mvcc/disk/layout.js';
import { withPrefix } from '../../../src/state/mvcc/key-range.js';
import type { Version } from '../../../src/state/mvcc/version.js';
import type { Command, SessionOperation } from '../../../src/state/operation.js';
import { stateVersions } from '../../../src/state/versions.js';
import type { LogSyncs } from '../../../src/runtime/write-pace.js';
import type { Disk } from '../../../src/storage/disk.js';
import { SnapshotFiles } from '../../../src/storage/snapshots/files.js';
import { StateFiles, type StateFile } from '../../../src/storage/state-files.js';
import { DrivenState } from '../../state/driven-state.js';

export const instantClock: Clock = {
  now: () => 0,
  sleep: () => Promise.resolve(),
  timer: () => ({ cancel: () => undefined }),
};
export const everything = withPrefix('');

export const textOf = (version: Version | undefined) =>
  version &&
  [
    version.key,
    version.value,
    version.modRevision,
    version.index,
    version.version,
    version.createRevision,
    version.lease,
    version.first,
  ].join();

export const bytesOf = (snapshot: { chunks(): Iterable<Uint8Array> }) =>
  Buffer.concat([...snapshot.chunks()]).toString('latin1');

const allRows = (file: StateFile) =>
  Array.from(rowsOf(file, '\0', '\xff'), ([key, value]) => key + value.toString('latin1'));

const newState = (initialStateVersion: number, tombstonesLimitBytes: number) =>
  new KeyValueStateMachine({
    initialStateVersion,
    tombstonesLimitBytes,
    sessionParameters: defaultSessionParameters,
    historyLimits: { historyBytes: 6000, chunkBytes: 400 },
    chunkLimitFragments: 5,
  });

/** Applies the same log to a state in memory and to one with a state file. */
export class PairedStates {
  readonly newState = () => newState(this.initialStateVersion, this.tombstonesLimitBytes);
  readonly memory: KeyValueStateMachine;
  keeper: StateKeeper;
  /** For the keeper of the next restart. */
  logSyncs: LogSyncs | undefined;
  readonly #log: Uint8Array[] = [];
  readonly #issuer = new DrivenState();

  constructor(
    public disk: Disk,
    public memoryBytes = 1000,
    private readonly initialStateVersion = stateVersions.maximum,
    private readonly tombstonesLimitBytes = Infinity,
  ) {
    this.memory = this.newState();
    this.keeper = this.#keeperOf(new StateFiles(disk, []));
    this.#issuer.state = this.memory;
    this.apply({ kind: 'open-session', idOffset: 0 });
  }

  get state() {
    return this.keeper.options.state;
  }

  get files() {
    return this.keeper.options.files;
  }

  get store() {
    return this.state.versions;
  }

  apply(command: Command | Uint8Array) {
    const bytes = command instanceof Uint8Array ? command : encodeCommand(command);
    const slot = this.#log.push(bytes) - 1;
    const results = this.state.apply(slot, [bytes]);
    expect(results).to.deep.equal(this.memory.apply(slot, [bytes]));
    return results[0];
  }

  issue(operation: SessionOperation, user?: string) {
    return this.#issuer.issue(operation, user);
  }

  run(operation: SessionOperation) {
    return this.apply(this.issue(operation));
  }

  runInSlices(operation: SessionOperation, between: () => Promise<void>) {
    return this.applyInSlices(this.#issuer.issue(operation), between);
  }

  async applyInSlices(bytes: Uint8Array, between: () => Promise<void>) {
    const slot = this.#log.push(bytes) - 1;
    const budget = new SliceBudget({ items: 2, bytes: 1e9, pauseMs: 0 });
    const work = this.state.applyInSlices(slot, [bytes], budget);
    while (!Array.isArray(work) && work.next().done !== true) {
      budget.renew();
      await between();
    }
    this.memory.apply(slot, [bytes]);
  }

  /** Loads the directory, and replays the log. Returns the slot that was loaded. */
  async restart(disk = this.disk) {
    await this.files.close();
    this.disk = disk;
    this.keeper = this.#keeperOf(new StateFiles(disk, await disk.list()));
    const directory = { stateFiles: this.files, snapshots: await SnapshotFiles.open(disk) };
    const { loadedThrough = -1 } = await loadNewestState({
      directory,
      state: this.state,
      logger: silentLogger,
    });
    await this.files.removeUnused();
    for (const [slot, bytes] of this.#log.entries())
      if (slot > loadedThrough) this.state.apply(slot, [bytes]);
    return loadedThrough;
  }

  async transfer() {
    const incoming = new IncomingState(this.state, this.keeper.options, 0);
    for (const chunk of this.state.snapshot().chunks()) await incoming.take(chunk);
    await incoming.finish();
    await incoming.install();
  }

  /** Replaces the state by a copy of its rows. @param between runs after each part */
  async copyRows(between: () => Promise<void> = () => Promise.resolve(), queueBytes = Infinity) {
    await this.keeper.commit();
    if (this.store.backend.table === undefined) return;
    const ended = new Cancellation();
    const incoming = new IncomingRows(this.state, this.keeper.options, 0);
    try {
      const rows = await this.keeper.copyToPeer(ended, queueBytes);
      for (let part = rows.nextPart(); part !== undefined; part = rows.nextPart()) {
        await incoming.take(part);
        await between();
      }
      const through = await rows.finish();
      for (let part = rows.nextPart(); part !== undefined; part = rows.nextPart()) await incoming.take(part);
      expect(await incoming.finish()).to.deep.equal({ through });
      const original = allRows(this.files.current!);
      await incoming.install();
      expect(allRows(this.files.current!)).to.deep.equal(original);
      for (const [slot, bytes] of this.#log.entries()) if (slot > through) this.state.apply(slot, [bytes]);
    } finally {
      ended.abort();
      await incoming.cancel();
    }
  }

  /** Commits until everything that is compacted is deleted, and the file is converted. */
  async sweep() {
    for (let round = 0; round < 1000; round += 1) {
      this.store.backend.expireHolds();
      this.store.backend.expireHolds();
      if (round > 1 && !this.keeper.needsUpkeep) return;
      await this.keeper.commit();
    }
    throw new Error('the garbage does not end');
  }

  /** Checks that the file has exactly the rows that the state needs. */
  async expectNoLeak() {
    this.store.backend.purge(Infinity);
    await this.sweep();
    const count = (section: string) =>
      [...rowsOf(this.store.backend.reader.stored!, section, after(section))].length;
    const view = this.memory.versions.view();
    const newest = [...view.newest()];
    const long = [...newest, ...view.superseded()].filter(({ value }) => value.length > shortValueBytes);
    expect(['c', 'k', 'l', 'p', 'r', 't', 'v', 'x'].map(count)).to.deep.equal([
      ...[
        this.memory.versions.backend.history.chunks().length,
        newest.length,
        newest.filter(({ lease }) => lease !== undefined).length,
      ],
      ...[0, view.versionCount, 0, long.length, 0],
    ]);
    expect(this.store.backend.unstored?.bytes).to.equal(0);
    const { counts, index } = this.store.backend.reader.stored!;
    expect(count('s')).to.equal(counts?.spans.length ?? 0);
    const keys = newest.filter(({ version }) => version > 0).map(({ key }) => key);
    for (const [at, { start, keyCount }] of counts?.spans.entries() ?? []) {
      const end = counts?.spans[at + 1]?.start;
      const inSpan = keys.filter((key) => key >= start && (end === undefined || key < end));
      expect(inSpan).to.have.lengthOf(keyCount);
      expect(
        inSpan.filter((key) => key.length <= 1900 && index.get(key) instanceof IndexEntry),
      ).to.deep.equal([]);
    }
  }

  expectSame(read: (state: KeyValueStateMachine) => unknown = (state) => bytesOf(state.snapshot())) {
    expect(read(this.state)).to.deep.equal(read(this.memory));
  }

  #keeperOf(files: StateFiles) {
    return new StateKeeper({
      state: this.newState(),
      files,
      memoryBytes: this.memoryBytes,
      clock: instantClock,
      logSyncs: this.logSyncs,
    });
  }
}

/** Counts the rows with a prefix that are read from the state file. */
export function countRows({ store }: PairedStates, prefix: string) {
  const { table } = store.backend.reader.stored!;
  const get = table.get.bind(table);
  const scan = table.scan.bind(table);
  let count = 0;
  table.get = (name) => {
    count += Number(name.startsWith(prefix));
    return get(name);
  };
  table.scan = (from, to, limit, visit) =>
    scan(from, to, limit, (name, row) => {
      count += Number(name.startsWith(prefix));
      visit(name, row);
    });
  const take = () => {
    const taken = count;
    count = 0;
    return taken;
  };
  const mostPerStep = (steps: Iterable<unknown>) => Math.max(...Array.from(steps, take), take());
  return { take, mostPerStep };
}
