/** Builds a state file from the parts that outgoing-rows.ts sends. Nothing in it is believed before `finish` has verified it (R12). */

import type { Slot } from '../../replicated-log/ids.js';
import { bufferOf } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { errorMessage } from '../../runtime/errors.js';
import { checksumBytes, forEachChange, keyLimitBytes, TableBatch } from '../../runtime/table.js';
import { ReservedSlices } from '../../runtime/time-slices.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { verifyStore } from '../../state/mvcc/disk/file.js';
import { readState } from '../../state/snapshot/rest.js';
import type { StateFile } from '../../storage/state-files.js';
import { installState, type ReceivedState, type RunInstall, type StateFileOptions } from './incoming.js';

export class IncomingRows {
  readonly isOnDisk = true;
  #file: StateFile | undefined;
  #batch: TableBatch | undefined;
  /** The next batch arrives during this commit. */
  #committed: Promise<void> = Promise.resolve();
  #verified: ReceivedState | undefined;
  #bytes = 0;

  /**
   * @param expectedBytes about the size of all parts
   * @param signal ends the verification
   */
  constructor(
    private readonly state: Pick<KeyValueStateMachine, 'builder'>,
    private readonly options: StateFileOptions,
    private readonly expectedBytes: number,
    private readonly signal?: CancelSignal,
  ) {}

  get percent(): number {
    return Math.min(99, Math.floor((100 * this.#bytes) / Math.max(1, this.expectedBytes)));
  }

  /** @throws NoSpaceError, StorageFailure; any other error if the part is invalid */
  async take(part: Uint8Array): Promise<void> {
    this.#file ??= await this.options.files.createUnverified();
    this.#batch ??= new TableBatch(this.#file.table);
    addChanges(this.#batch, bufferOf(part));
    this.#bytes += part.length;
    if (this.#batch.bytes >= this.options.memoryBytes / 3) await this.#beginCommit(this.#file);
  }

  /** @throws as `take` */
  async finish(): Promise<{ readonly through: Slot | undefined }> {
    const file = this.#file;
    if (file === undefined) throw new Error('the state file has no rows');
    await this.#beginCommit(file);
    await this.#committed;
    this.#verified = await this.#verify(file).catch((error: unknown) => {
      // A table reports a row that cannot be decoded as a failed read, which would stop the replica at each attempt.
      throw new Error(errorMessage(error), { cause: error });
    });
    return { through: this.#verified.builder.header?.through };
  }

  async #verify(file: StateFile): Promise<ReceivedState> {
    const builder = readState(file.table, (newSink) => this.state.builder(newSink));
    const view = builder.snapshot().view.store.versions;
    // The digest does not cover this limit.
    if (view === undefined || view.limits.chunkBytes !== builder.header?.revisions?.limits.chunkBytes)
      throw new Error('the state file has wrong limits');
    await new ReservedSlices(this.options.clock, this.signal).run(verifyStore(view));
    return { builder, file, stored: view.reader.stored };
  }

  /** See `IncomingState.install`. */
  async install(run?: RunInstall): Promise<void> {
    if (this.#verified === undefined) throw new Error('only a verified state file can be installed');
    await installState(this.options.files, this.#verified, run);
    this.#file = undefined;
  }

  /** Removes an incomplete file. */
  async cancel(): Promise<void> {
    await this.#committed.catch(() => undefined);
    if (this.#file !== undefined) await this.options.files.remove(this.#file.name);
    this.#file = undefined;
  }

  async #beginCommit({ table }: StateFile): Promise<void> {
    await this.#committed;
    if (this.#batch === undefined) return;
    this.#committed = table.commit(this.#batch);
    this.#batch = undefined;
    // The next commit, or `finish`, reports a failure.
    this.#committed.catch(() => undefined);
  }
}

/** A table would report a malformed change as a failure of the disk, which stops the replica. */
function addChanges(batch: TableBatch, part: Buffer): void {
  forEachChange(part, (keyStart, keyEnd, valueEnd) => {
    const end = valueEnd === undefined ? keyEnd : valueEnd - checksumBytes;
    const key = part.toString('latin1', keyStart, keyEnd);
    const isKey = key !== '' && key < '\xff' && key.length <= keyLimitBytes;
    if (!isKey || end < keyEnd || end > part.length) throw new Error('a row is malformed');
    if (valueEnd === undefined) batch.delete(key);
    else batch.put(key, part.subarray(keyEnd, end));
  });
}
