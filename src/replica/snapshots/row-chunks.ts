/** Turns the copy of a state file into the chunks of one stream. The copy ends with that stream, and cannot be resumed. */

import { keepaliveFor, keepaliveMs } from '../../replicated-log/snapshot-chunks.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import { ReadExpired } from '../../runtime/table.js';
import { NoSpaceError } from '../../storage/disk.js';
import type { StateKeeper } from '../state-file/keeper.js';
import type { OutgoingRows } from '../state-file/outgoing-rows.js';
import { crc32 } from '../../runtime/crc32.js';
import type { TransferChunk } from './transfer.js';

export class RowChunks {
  readonly #ended = new Cancellation();
  readonly #fileBytes: number;
  #through: number;
  #number = 0;

  /** @param onFailure is called if the replica must stop */
  constructor(
    private readonly keeper: StateKeeper,
    private readonly onFailure: (error: unknown) => void,
  ) {
    const { state, files } = keeper.options;
    const { fileBytes = 0, unusedBytes = 0 } = files.current?.table ?? {};
    this.#fileBytes = Math.max(0, fileBytes - unusedBytes);
    this.#through = state.applied ?? -1;
  }

  /** Each chunk has a slot that the file will reach at least, and the last one has its slot. */
  async *read(signal: CancelSignal): AsyncGenerator<TransferChunk> {
    signal.addEventListener('abort', this.close);
    try {
      // The receiver learns that this is a copy before anything can fail, so that it asks for a snapshot next.
      yield this.#keepalive();
      void this.keeper.options.files.current?.table.preload?.(this.#ended);
      const rows = yield* this.#waitFor(this.keeper.copyToPeer(this.#ended));
      this.#commitAppliedSlots(rows);
      yield* this.#parts(rows);
      this.#through = yield* this.#waitFor(rows.finish());
      yield* this.#parts(rows);
      yield this.#chunk(new Uint8Array(), true);
    } finally {
      signal.removeEventListener('abort', this.close);
      this.close();
    }
  }

  readonly close = (): void => this.#ended.abort();

  /** The log in memory can begin after the last slot of the file. This commit precedes `OutgoingRows.finish`. */
  #commitAppliedSlots(rows: OutgoingRows): void {
    if ((this.keeper.options.files.current?.through ?? -1) >= this.#through) return;
    this.keeper.commit().catch((error: unknown) => {
      rows.fail(error);
      if (!(error instanceof NoSpaceError || error instanceof ReadExpired)) this.onFailure(error);
    });
  }

  async *#parts(rows: OutgoingRows): AsyncGenerator<TransferChunk> {
    const { clock } = this.keeper.options;
    for (let part = rows.nextPart(); part !== undefined; part = rows.nextPart()) {
      yield part.length === 0 ? this.#keepalive() : this.#chunk(part, false);
      await clock.sleep(0);
    }
  }

  /** A commit can take longer than the receiver waits for a chunk. */
  async *#waitFor<Value>(work: Promise<Value>): AsyncGenerator<TransferChunk, Value> {
    const settled = new Cancellation();
    const settle = (): void => settled.abort();
    work.then(settle, settle);
    for (;;) {
      await this.keeper.options.clock.sleep(keepaliveMs, settled);
      if (this.#ended.aborted) throw new ReadExpired('the transfer has ended');
      if (settled.aborted) return await work;
      yield this.#keepalive();
    }
  }

  #keepalive(): TransferChunk {
    return { through: this.#through, fileBytes: this.#fileBytes, chunk: keepaliveFor(this.#number) };
  }

  #chunk(content: Uint8Array, last: boolean): TransferChunk {
    const chunk = { number: this.#number, content, crc: crc32(content), last };
    this.#number += 1;
    return { through: this.#through, fileBytes: this.#fileBytes, chunk };
  }
}
