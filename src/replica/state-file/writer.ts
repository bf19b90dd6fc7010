/** Writes the state to its file, at the times that keeper.ts chooses. Applying goes on meanwhile. */

import { ReadExpired, TableBatch } from '../../runtime/table.js';
import { ReservedSlices } from '../../runtime/time-slices.js';
import { WritePace } from '../../runtime/write-pace.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import type { Backend, StoredVersions } from '../../state/mvcc/disk/backend.js';
import { TableBuilder } from '../../state/mvcc/disk/builder.js';
import { Leases } from '../../state/mvcc/leases.js';
import type { ViewSnapshot } from '../../state/snapshot/writer.js';
import type { StateFile } from '../../storage/state-files.js';
import { commitMirrored, type Mirror } from './copy.js';
import { addRest, type StateFileOptions } from './incoming.js';

export interface WriterOptions extends StateFileOptions {
  readonly state: KeyValueStateMachine;
  /** See `Trail.sync`. Returns undefined without a trail. */
  readonly syncTrail?: () => Promise<void> | undefined;
}

/** Releases the written changes from memory. Like the start of a write, it must run between slots. */
type Evict = () => void;

export class StateWriter {
  /** The copies in progress, which receive every commit. */
  readonly copies = new Set<Mirror>();
  /** Size of what each commit rewrites. */
  restBytes = 0;
  /** Ends a long write with `ReadExpired`. */
  isClosed = false;

  constructor(private readonly options: WriterOptions) {}

  /** Commits the changes in memory to the current file. */
  async commit(backend: Backend, upkeepLimit: number, wanted: WritePace): Promise<Evict> {
    const { state, files, clock } = this.options;
    const file = files.current;
    if (file === undefined || file.table !== backend.table)
      throw new Error('the store does not read from the current state file');
    const commit = backend.beginCommit(upkeepLimit, state.version.hasSummarizedKeys);
    const snapshot = backend.withoutHolds(() => state.snapshot());
    const trailSynced = this.options.syncTrail?.();
    this.restBytes = await addRest(commit.batch, file, snapshot, clock);
    const pace = await this.#paceThatFits(wanted);
    const slices = new ReservedSlices(clock);
    for (const bytes of commit.encode(pace)) {
      const values = commit.takeEarlyValues(false);
      if (values !== undefined) await pace.step(() => this.#commitValues(file, values));
      if (slices.isOver(bytes)) await slices.pause();
    }
    const lastValues = commit.takeEarlyValues(true);
    if (lastValues !== undefined) await pace.step(() => this.#commitValues(file, lastValues));
    if (trailSynced !== undefined) await trailSynced;
    files.trace?.('state-commit-begun');
    await commitMirrored(file.table, commit.batch, [...this.copies]);
    files.trace?.('state-committed');
    files.current = { ...file, through: snapshot.through ?? -1 };
    return () => backend.completeCommit(commit);
  }

  /** Moves a store from memory to its first file. */
  async move(backend: Backend): Promise<Evict> {
    const { state, files } = this.options;
    const snapshot = state.snapshot();
    const trailSynced = this.options.syncTrail?.();
    backend.trackUnstored(true);
    let file: StateFile | undefined;
    let stored: StoredVersions;
    try {
      file = await files.create();
      stored = await this.#build(file, snapshot);
    } catch (error) {
      backend.trackUnstored(false);
      if (file !== undefined) await files.remove(file.name);
      throw error;
    }
    if (trailSynced !== undefined) await trailSynced;
    file = await files.publish(file);
    stored.table = file.table;
    await files.replace({ ...file, through: snapshot.through ?? -1 });
    return () => backend.evict(stored);
  }

  /** The steps of a commit that fails keep their space. On a disk that is nearly full, the commit of a deletion needs it. */
  async #paceThatFits(wanted: WritePace): Promise<WritePace> {
    const { files, memoryBytes } = this.options;
    const fits = wanted.stepBytes < Infinity && (await files.freeBytes()) >= 2 * memoryBytes;
    return fits ? wanted : new WritePace(undefined);
  }

  async #commitValues(file: StateFile, values: TableBatch): Promise<void> {
    if (this.isClosed) throw new ReadExpired();
    await commitMirrored(file.table, values, [...this.copies]);
  }

  async #build(file: StateFile, snapshot: ViewSnapshot): Promise<StoredVersions> {
    const { clock, memoryBytes } = this.options;
    const view = snapshot.view.store.versions;
    if (view === undefined) throw new Error('the state has no versioned store');
    const { hasSummarizedKeys } = snapshot.view.version;
    const builder = new TableBuilder(view, new Leases(), file.table, memoryBytes / 2, hasSummarizedKeys);
    const slices = new ReservedSlices(clock);
    for (const bytes of builder.copy(view)) {
      if (this.isClosed) throw new ReadExpired();
      if (builder.isFull) await builder.flush();
      if (slices.isOver(bytes)) await slices.pause();
    }
    if (builder.sum.first !== view.sum.first || builder.sum.second !== view.sum.second)
      throw new Error('the state in memory does not match its digest: rebuild this replica');
    await builder.complete(slices);
    const batch = new TableBatch();
    this.restBytes = await addRest(batch, file, snapshot, clock);
    await file.table.commit(batch);
    return builder.stored;
  }
}
