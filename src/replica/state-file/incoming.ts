import type { Slot } from '../../replicated-log/ids.js';
import type { Clock } from '../../runtime/clock.js';
import { ampleMemory } from '../../runtime/memory-plan.js';
import { TableBatch } from '../../runtime/table.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import type { StoredVersions } from '../../state/mvcc/disk/backend.js';
import { TableBuilder } from '../../state/mvcc/disk/builder.js';
import { entryBytes } from '../../state/quotas/quota.js';
import type { StateBuilder } from '../../state/snapshot/builder.js';
import { putRest } from '../../state/snapshot/rest.js';
import type { ViewSnapshot } from '../../state/snapshot/writer.js';
import { stateVersionOf } from '../../state/versions.js';
import type { StateFile, StateFiles } from '../../storage/state-files.js';

/** A larger state moves to a state file. */
export const defaultStateMemoryBytes = ampleMemory.bytesFor('state');

/** Of `memoryBytes`. One batch is filled while another is written, and both fit into the memory that a table shares with its writer. */
const batchShare = 3 / 8;

export interface StateFileOptions {
  readonly files: StateFiles;
  /** A larger state moves to a state file. Commits then have half this size. */
  readonly memoryBytes: number;
  readonly clock: Clock;
}

/** Writes everything but the versions, and returns its size. */
export async function addRest(
  batch: TableBatch,
  { table }: StateFile,
  snapshot: ViewSnapshot,
  clock: Clock,
): Promise<number> {
  let totalBytes = 0;
  for (const bytes of putRest(batch, table, snapshot)) {
    totalBytes += bytes;
    await clock.sleep(0);
  }
  return totalBytes;
}

/** Calls its argument unless the state has overtaken the snapshot. */
export type RunInstall = (install: () => void) => Promise<void> | void;

/** A finished state, with its temporary file and the reader of that file unless it is in memory. */
export interface ReceivedState {
  readonly builder: StateBuilder;
  readonly file: StateFile | undefined;
  readonly stored: StoredVersions | undefined;
}

export async function installState(
  files: StateFiles | undefined,
  { builder, file: temporary, stored }: ReceivedState,
  run: RunInstall = (install) => install(),
): Promise<void> {
  const through = builder.header?.through ?? -1;
  const file = temporary && (await files?.publish(temporary));
  if (file !== undefined && stored !== undefined) stored.table = file.table;
  const previous = files?.current;
  // The log may begin after this snapshot even if it is not installed. Its file then stays until a commit covers its slot.
  if (file !== undefined) files?.overtaken.set(file.name, through);
  await run(() => {
    builder.install();
    if (file !== undefined) files?.overtaken.delete(file.name);
    if (files !== undefined) files.current = file && { ...file, through };
  });
  if (previous !== undefined && previous !== files?.current) await files?.remove(previous.name);
}

/** Builds a state from the chunks of a snapshot: in memory while it is small, and else in a new state file. */
export class IncomingState {
  #builder: StateBuilder;
  /** The chunks so far, while the state may still move to a file. */
  #chunks: Uint8Array[] | undefined;
  #bytes = 0;
  #file: StateFile | undefined;
  #versions: TableBuilder | undefined;

  /** @param options undefined to stay in memory */
  constructor(
    private readonly state: Pick<KeyValueStateMachine, 'builder'>,
    private readonly options: StateFileOptions | undefined,
    private readonly limitBytes = options?.memoryBytes ?? Infinity,
  ) {
    this.#builder = state.builder();
    this.#chunks = options?.files.isSupported === true ? [] : undefined;
  }

  get isOnDisk(): boolean {
    return this.#file !== undefined;
  }

  /** The share of the versions that a state file has received. */
  get percent(): number | undefined {
    return (
      this.#versions &&
      Math.floor((100 * this.#versions.versionCount) / (this.#builder.header?.entryCount ?? 1))
    );
  }

  /** @throws NoSpaceError, StorageFailure; any other error if the chunk is invalid */
  async take(chunk: Uint8Array): Promise<void> {
    this.#builder.take(chunk);
    if (this.#versions?.isFull === true) await this.#versions.beginFlush();
    const { stateVersion = 0, entryCount = 0 } = this.#builder.header ?? {};
    if (!stateVersionOf(stateVersion).hasLargeStores) this.#chunks = undefined;
    if (this.#chunks === undefined || this.options === undefined) return;
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    if (this.#bytes + entryBytes * entryCount > this.limitBytes)
      await this.#moveToFile(this.options, this.#chunks);
  }

  /** Verifies the digest. @throws as `take` */
  async finish(): Promise<{ readonly through: Slot | undefined; readonly digest: Uint8Array }> {
    if (this.#file === undefined || this.options === undefined) return this.#builder.finish();
    const { clock } = this.options;
    await this.#versions?.link(new TimeSlices(clock));
    const built = this.#builder.finish();
    const batch = new TableBatch();
    await addRest(batch, this.#file, this.#builder.snapshot(), clock);
    await this.#file.table.commit(batch);
    return built;
  }

  /** After `finish`: makes the file durable, and replaces the state and its file. */
  async install(run?: RunInstall): Promise<void> {
    const built = { builder: this.#builder, file: this.#file, stored: this.#versions?.stored };
    await installState(this.options?.files, built, run);
    this.#file = undefined;
  }

  /** Removes an incomplete file. */
  async cancel(): Promise<void> {
    await this.#versions?.settled();
    if (this.#file !== undefined) await this.options?.files.remove(this.#file.name);
    this.#file = undefined;
  }

  async #moveToFile(
    { files, memoryBytes, clock }: StateFileOptions,
    chunks: readonly Uint8Array[],
  ): Promise<void> {
    this.#chunks = undefined;
    const { table } = (this.#file = await files.create());
    this.#builder = this.state.builder(
      (revisions, leases, { hasSummarizedKeys }) =>
        (this.#versions = new TableBuilder(
          revisions,
          leases,
          table,
          batchShare * memoryBytes,
          hasSummarizedKeys,
        )),
    );
    for (const chunk of chunks) {
      await this.take(chunk);
      await clock.sleep(0);
    }
  }
}
