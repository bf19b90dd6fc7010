/**
 * The request ids from state version 18 on (R8). A minute of them can be a million, so they are packed into blocks outside the heap. A full
 * block never changes: a view shares it, a snapshot sends it as it is, and a state file stores it once.
 *
 * Blocks leave in order. The table then remembers when their calls began, so that it can refuse a late attempt instead of running it.
 */

import { Hasher, HashSum, type Hash64 } from '../../runtime/hash.js';
import type { KeptRequestLimits } from '../limits.js';
import type { RequestBlock } from '../mvcc/disk/file.js';
import { covers, isUndated, unionOf, type Period, type Periods } from './forgotten-starts.js';
import type { Owner } from '../auth/owner.js';
import { indexBytesPerRecord, RequestIndex } from './request-index.js';
import { encodeRecord, recordsIn, type RequestRecord } from './request-record.js';

export interface KeptView {
  readonly blocks: readonly RequestBlock[];
  readonly forgotten: Periods;
}

interface Block extends RequestBlock {
  /** Whether all of its calls have stated their start. Forgetting them early is then safe. */
  readonly isTimed: boolean;
}

/** An owner can take three times as much as is still free. The largest share therefore stops growing first, and leaves room for the others. */
const shareOfFree = 3;
/** Calls that state their start can take more, so that the ids without one, which must stay longer, cannot shut them out. */
const timedShareOfFree = 7;

/** Bounds the time for one command. */
const blocksPerCommand = 64;

const hashOf = ({ first, records }: RequestBlock): Hash64 =>
  new Hasher().number(first).bytes(records).finish();

/** The part of the digest that a view, or a part of one, has. It is zero for an empty view. */
export function addHashes(sum: HashSum, { blocks, forgotten }: KeptView): void {
  for (const block of blocks) sum.add(hashOf(block));
  for (const { fromMs, throughMs } of forgotten)
    sum.add(new Hasher().number(fromMs).number(throughMs).finish());
}

export class KeptRequests {
  /** All blocks but the newest. */
  readonly #full: Block[] = [];
  readonly #fullSum = new HashSum();
  /** The records of the newest block are at the start of its buffer. They are never overwritten. */
  #open = { first: 1, buffer: Buffer.alloc(0), length: 0, isTimed: true };
  readonly #index = new RequestIndex();
  readonly #shares = new Map<Owner, number>();
  #bytes = 0;
  #forgotten: Periods = [];
  #loss: symbol | undefined;

  /** The sequence of the next record. */
  get next(): number {
    return this.#index.next;
  }

  get size(): number {
    return this.#index.size;
  }

  /** The memory of the records and their index. */
  get bytes(): number {
    return this.#bytes;
  }

  get forgotten(): Periods {
    return this.#forgotten;
  }

  /** Differs after each loss of ids, and is undefined after `dateLoss`. */
  get undatedLoss(): symbol | undefined {
    return this.#loss;
  }

  /** Whether a call with this start may have run although its id is unknown. */
  mayHaveForgotten(startMs: number): boolean {
    return this.#loss !== undefined || covers(this.#forgotten, startMs);
  }

  addTo(sum: HashSum): void {
    sum.add(this.#fullSum);
    addHashes(sum, { blocks: this.#openBlocks(), forgotten: this.#forgotten });
  }

  find(id: string): RequestRecord | undefined {
    return this.#index.find(id, this.#recordWithId);
  }

  /** Yields the records that follow a sequence, with their sequences. The table must not change meanwhile. */
  *after(sequence: number): Generator<readonly [RequestRecord, number]> {
    for (let next = Math.max(sequence + 1, this.next - this.size); next < this.next;) {
      const { first, records } = this.#blockOf(next);
      for (const [record] of recordsIn(records, next - first)) yield [record, next++];
    }
  }

  /** The last sequence of the oldest blocks whose calls have all stated their start, as far as one command can forget them. */
  get timedThrough(): number {
    let count = 0;
    while (count < blocksPerCommand && this.#full[count]?.isTimed === true) count += 1;
    return (this.#full[count] ?? this.#open).first - 1;
  }

  /** Whether the owner may add a record. */
  hasRoom(owner: Owner, isTimed: boolean, { bytes }: KeptRequestLimits): boolean {
    return (
      (this.#shares.get(owner) ?? 0) < (isTimed ? timedShareOfFree : shareOfFree) * (bytes - this.#bytes)
    );
  }

  /** As `hasRoom`, in state version 18: it forgets calls that have stated their start, however recent that is. */
  makeRoom(owner: Owner, limits: KeptRequestLimits): boolean {
    for (let count = 0; !this.hasRoom(owner, false, limits); count += 1) {
      if (count === blocksPerCommand || this.#full[0]?.isTimed !== true) return false;
      this.#forgetOldest();
    }
    return true;
  }

  /** Only the records of a move can exceed the limit, because nothing can refuse them. They then displace the oldest ones. */
  add(record: RequestRecord, limits: KeptRequestLimits): void {
    if (this.#open.length >= limits.blockBytes) this.#beginBlock();
    const encoded = encodeRecord(record);
    const open = this.#open;
    if (open.length + encoded.length > open.buffer.length)
      open.buffer = Buffer.concat([open.buffer], 2 * (open.length + encoded.length));
    open.length += encoded.copy(open.buffer, open.length);
    this.#count(record, encoded.length);
    while (this.#bytes > limits.bytes && this.#full.length > 0) this.#forgetOldest();
  }

  /** Whether `forget` would change anything. */
  canForget(through: number, { leastCount }: KeptRequestLimits): boolean {
    const end = (this.#full[1] ?? this.#open).first;
    return this.#full.length > 0 && end - 1 <= through && this.next - end >= leastCount;
  }

  /** Forgets some of the records up to a sequence. */
  forget(through: number, limits: KeptRequestLimits): void {
    for (let count = 0; count < blocksPerCommand && this.canForget(through, limits); count += 1)
      this.#forgetOldest();
  }

  /** Refuses the calls of these periods unless their ids are known. */
  addForgotten(periods: Periods): void {
    this.#forgotten = unionOf(this.#forgotten, periods);
    if (periods.some(isUndated)) this.#loss = Symbol('loss');
  }

  /** Ends the refusal of all calls. @param throughMs no call whose id was lost has a later start */
  dateLoss(throughMs: number): void {
    if (this.#loss === undefined) return;
    this.#loss = undefined;
    const dated = this.#forgotten.filter((period) => !isUndated(period));
    this.#forgotten = unionOf(dated, [{ fromMs: 0, throughMs }]);
  }

  /** Lets an empty table continue the sequences of another one. */
  beginAt(sequence: number): void {
    this.#index.next = this.#open.first = sequence;
  }

  /** Adds the next block of a view. @throws Error if it is invalid */
  restore({ first, records }: RequestBlock): void {
    if (this.size === 0) this.beginAt(first);
    else this.#beginBlock();
    if (first !== this.next) throw new Error(`the request ids from ${this.next} on are missing`);
    this.#open.buffer = Buffer.from(records);
    this.#open.length = records.length;
    for (const [record, length] of recordsIn(records)) this.#count(record, length);
  }

  view(): KeptView {
    return { blocks: [...this.#full, ...this.#openBlocks()], forgotten: this.#forgotten };
  }

  #openBlocks(): RequestBlock[] {
    return this.size === 0 ? [] : [this.#blockOf(this.next - 1)];
  }

  readonly #recordWithId = (sequence: number, id: string): RequestRecord | undefined => {
    const { first, records } = this.#blockOf(sequence);
    const record = recordsIn(records, sequence - first).next();
    return record.done !== true && record.value[0].id === id ? record.value[0] : undefined;
  };

  #blockOf(sequence: number): RequestBlock {
    const { first, buffer, length } = this.#open;
    if (sequence >= first) return { first, records: buffer.subarray(0, length) };
    let low = 0;
    for (let high = this.#full.length; high - low > 1;) {
      const middle = (low + high) >> 1;
      if ((this.#full[middle]?.first ?? Infinity) <= sequence) low = middle;
      else high = middle;
    }
    const block = this.#full[low];
    if (block === undefined) throw new Error(`no block has the request ${sequence}`);
    return block;
  }

  #count({ id, startMs, owner }: RequestRecord, length: number): void {
    this.#index.add(id);
    this.#open.isTimed &&= startMs !== undefined;
    this.#resize(owner, length + indexBytesPerRecord);
  }

  #resize(owner: Owner, bytes: number): void {
    const share = (this.#shares.get(owner) ?? 0) + bytes;
    if (share === 0) this.#shares.delete(owner);
    else this.#shares.set(owner, share);
    this.#bytes += bytes;
  }

  #beginBlock(): void {
    const { first, buffer, length, isTimed } = this.#open;
    const block = { first, records: new Uint8Array(buffer.subarray(0, length)), isTimed };
    this.#full.push(block);
    this.#fullSum.add(hashOf(block));
    this.#open = { first: this.next, buffer: Buffer.alloc(0), length: 0, isTimed: true };
  }

  #forgetOldest(): void {
    const block = this.#full.shift();
    if (block === undefined) return;
    const starts: Period[] = [];
    for (const [{ startMs, owner }, length] of recordsIn(block.records)) {
      if (startMs !== undefined && startMs !== starts.at(-1)?.fromMs)
        starts.push({ fromMs: startMs, throughMs: startMs });
      this.#resize(owner, -length - indexBytesPerRecord);
    }
    this.addForgotten(starts);
    this.#index.dropOldest((this.#full[0] ?? this.#open).first - block.first);
    this.#fullSum.subtract(hashOf(block));
  }
}
