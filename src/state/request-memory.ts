import { memoryBytesOf } from './mvcc/chunk.js';
import type { KeyRange } from './mvcc/key-range.js';
import type { Transaction } from './mvcc/transaction.js';
import type { Version } from './mvcc/version.js';

/** A request needs more keys at once than fit into memory. */
export class TooManyKeys extends Error {
  constructor(count: number) {
    super(
      `the request covers more than ${count} keys, which do not fit into memory; list with a limit, or delete smaller ranges`,
    );
    this.name = 'TooManyKeys';
  }
}

/** Counts the versions that one request holds. */
export class RequestMemory {
  #bytes = 0;
  #count = 0;

  constructor(readonly limitBytes: number) {}

  /** Returns its argument. @throws TooManyKeys */
  count(version: Version): Version {
    this.#bytes += memoryBytesOf(version);
    if (this.#bytes > this.limitBytes) throw new TooManyKeys(this.#count);
    this.#count += 1;
    return version;
  }
}

/** The ranges of several keys that either branch reads or deletes. */
export function* rangesHeldBy({ success, failure }: Transaction): Generator<KeyRange> {
  for (const operation of [...success, ...failure]) {
    if (operation.kind === 'transaction') yield* rangesHeldBy(operation.transaction);
    else if (operation.kind !== 'put' && operation.range.end !== undefined) yield operation.range;
  }
}
