/**
 * Copies a state file while it changes. The rows are read in their order and in parts, between commits, so the copy holds no transaction
 * and no revision. The target also receives each commit, which keeps the copied rows current. After the last part, both have the same rows.
 */

import type { Clock } from '../../runtime/clock.js';
import { rowsOf, TableBatch, type Table } from '../../runtime/table.js';
import { ReservedSlices } from '../../runtime/time-slices.js';

/** Takes the parts and the commits in their order. The memory of a batch is reused when its promise has settled. */
export type CopyTarget = Pick<Table, 'commit'>;

/** A copy in progress, to a file or to a peer. */
export interface Mirror {
  /** Is called before each commit, which then reuses the memory of the batch. It must not fail. */
  mirror(batch: TableBatch): Promise<void> | void;
  /** Is called when all reads see that commit. */
  committed?(): void;
  fail(error: unknown): void;
}

export class RowCopy implements Mirror {
  #nextKey: string | undefined = '\0';
  #failure: unknown;

  constructor(
    private readonly target: CopyTarget,
    private readonly clock: Clock,
  ) {}

  get isComplete(): boolean {
    return this.#nextKey === undefined;
  }

  /** Copies the next rows. No commit may run meanwhile. @throws the error with which the copy has failed */
  async copyPart(table: Table, limitBytes: number): Promise<void> {
    if (this.#failure instanceof Error) throw this.#failure;
    if (this.#nextKey === undefined) return;
    const batch = new TableBatch();
    const slices = new ReservedSlices(this.clock);
    let nextKey: string | undefined;
    for (const [key, value] of rowsOf({ table }, this.#nextKey, '\xff')) {
      if (batch.bytes >= limitBytes) {
        nextKey = key;
        break;
      }
      batch.put(key, value);
      if (slices.isOver(value.length)) await slices.pause();
    }
    await this.target.commit(batch);
    this.#nextKey = nextKey;
  }

  /** A failure of the target ends only the copy. */
  async mirror(batch: TableBatch): Promise<void> {
    await this.target.commit(batch).catch((error: unknown) => this.fail(error));
  }

  fail(error: unknown): void {
    this.#failure = error;
  }
}

/** Commits a batch to a table and to its copies. They get it first, because the table reuses its memory. */
export async function commitMirrored(
  table: Table,
  batch: TableBatch,
  copies: readonly Mirror[],
): Promise<void> {
  for (const copy of copies) await copy.mirror(batch);
  try {
    await table.commit(batch);
  } catch (error) {
    // The next attempt can have other rows, so the copies would differ.
    for (const copy of copies) copy.fail(error);
    throw error;
  }
  for (const copy of copies) copy.committed?.();
}
