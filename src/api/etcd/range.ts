import {
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  RangeRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../../gen/mvccpb/kv.js';
import { withShortValue } from '../../state/mvcc/chunk.js';
import { unlimited, type KeyRange } from '../../state/mvcc/key-range.js';
import { revisionOf, type Version } from '../../state/mvcc/version.js';
import type { RequestMemory } from '../../state/reads/request-memory.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { Selected } from '../call/range-reply.js';
import { requestErrors } from './errors.js';

/** Converts the fields `key` and `range_end` of a valid request. */
export const rangeOf = ({
  key,
  rangeEnd,
}: {
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}): KeyRange => ({
  key: toBinaryString(key),
  end: rangeEnd.length === 0 ? undefined : toBinaryString(rangeEnd),
});

/** A range that contains the empty key contains every key. */
export const allKeys: KeyRange = { key: '', end: unlimited };

export const keyValueOf = (version: Version, keysOnly = false): KeyValue => ({
  key: fromBinaryString(version.key),
  createRevision: BigInt(version.createRevision),
  modRevision: BigInt(revisionOf(version)),
  version: BigInt(version.version),
  value: keysOnly ? noBytes : fromBinaryString(version.value),
  lease: version.lease === undefined ? 0n : BigInt(version.lease),
});

const noBytes = Buffer.alloc(0);

const isKnown = (value: number, names: object): boolean => value >= 0 && value in names;

/** @throws CallError */
export function checkRange({ key, sortOrder, sortTarget }: RangeRequest): void {
  if (key.length === 0) throw requestErrors.emptyKey();
  if (!isKnown(sortOrder, SortOrder) || !isKnown(sortTarget, SortTarget))
    throw requestErrors.invalidSortOption();
}

/** @throws CallError */
export function checkStreamedRange(request: RangeRequest): void {
  checkRange(request);
  // As in etcd, a sort target without an order is accepted.
  if (request.sortOrder !== SortOrder.NONE && orderOf(request) !== undefined)
    throw requestErrors.streamOrder();
  if (filterOf(request) !== undefined) throw requestErrors.streamFilters();
}

type Order = (one: Version, other: Version) => number;

const compare = <Value extends number | string>(one: Value, other: Value): number =>
  one < other ? -1 : one > other ? 1 : 0;

const orders = new Map<SortTarget, Order>([
  [SortTarget.KEY, (one, other) => compare(one.key, other.key)],
  [SortTarget.VERSION, (one, other) => one.version - other.version],
  [SortTarget.CREATE, (one, other) => one.createRevision - other.createRevision],
  [SortTarget.MOD, (one, other) => revisionOf(one) - revisionOf(other)],
  [SortTarget.VALUE, (one, other) => compare(one.value, other.value)],
]);

/** Returns undefined for the order of the store: by key, ascending. */
function orderOf({ sortOrder, sortTarget }: RangeRequest): Order | undefined {
  const isDescending = sortOrder === SortOrder.DESCEND;
  const order = sortTarget === SortTarget.KEY && !isDescending ? undefined : orders.get(sortTarget);
  return order && isDescending ? (one, other) => order(other, one) : order;
}

/** Undefined if every version passes. */
export function filterOf(request: RangeRequest): ((version: Version) => boolean) | undefined {
  const bounds = [
    request.minModRevision,
    request.maxModRevision,
    request.minCreateRevision,
    request.maxCreateRevision,
  ].map(Number);
  if (bounds.every((bound) => bound === 0)) return undefined;
  const [minMod = 0, maxMod = 0, minCreate = 0, maxCreate = 0] = bounds;
  return (version) =>
    (minMod === 0 || revisionOf(version) >= minMod) &&
    (maxMod === 0 || revisionOf(version) <= maxMod) &&
    (minCreate === 0 || version.createRevision >= minCreate) &&
    (maxCreate === 0 || version.createRevision <= maxCreate);
}

/** Whether the response has the first `limit` keys of the range. */
export const isPlainPage = (request: RangeRequest): boolean =>
  request.limit > 0n &&
  !request.countOnly &&
  orderOf(request) === undefined &&
  filterOf(request) === undefined;

/** Kubernetes asks for at most this many keys. */
const shortPageKeys = 10_000n;

export const isShortPage = (request: RangeRequest): boolean =>
  request.limit <= shortPageKeys && isPlainPage(request);

/** Returns a request without options. */
export const requestFor = ({ key, end = '' }: KeyRange): RangeRequest => ({
  ...RangeRequest.decode(noBytes),
  key: fromBinaryString(key),
  rangeEnd: fromBinaryString(end),
});

/** A list in key order holds this many versions, which fit into the memory that each request has for itself. */
const heldKeys = 1024;
/** Fewer are held once their keys have this size. */
const heldKeyBytes = 256 * 1024;

/** Selects from the versions of a range, which must be added in order of their keys, what a request asks for. */
export class Selection {
  readonly #limit: number;
  readonly #filter: ((version: Version) => boolean) | undefined;
  readonly #order: Order | undefined;
  readonly #countOnly: boolean;
  readonly #keysOnly: boolean;
  readonly #isSortedByValue: boolean;
  readonly #selected: Version[] = [];
  #selectedCount = 0;
  #keyBytes = 0;
  #count = 0;

  /** @param tail receives the selected versions that need not be held */
  constructor(
    request: RangeRequest,
    private readonly memory?: RequestMemory,
    private readonly tail?: { add(version: Version): void },
  ) {
    this.#limit = request.limit > 0n ? Number(request.limit) : Infinity;
    this.#filter = filterOf(request);
    this.#order = orderOf(request);
    this.#countOnly = request.countOnly;
    this.#keysOnly = request.keysOnly;
    this.#isSortedByValue = request.sortTarget === SortTarget.VALUE;
  }

  /** Whether further versions would only be counted. One more than the limit shows that something is cut off. */
  get isComplete(): boolean {
    return this.#countOnly || (this.#order === undefined && this.#selectedCount > this.#limit);
  }

  get count(): number {
    return this.#count;
  }

  add(version: Version): void {
    this.#count += 1;
    if (this.isComplete || this.#filter?.(version) === false) return;
    this.#selectedCount += 1;
    const isFull = this.#selectedCount > heldKeys || this.#keyBytes >= heldKeyBytes;
    if (this.tail !== undefined && this.#order === undefined && isFull) {
      if (this.#selectedCount <= this.#limit) this.tail.add(version);
      return;
    }
    const held = this.#isSortedByValue ? withShortValue(version) : version;
    this.memory?.count(held);
    this.#keyBytes += version.key.length;
    this.#selected.push(held);
  }

  finish(): Selected {
    const selected = this.#selected;
    if (this.#order !== undefined) selected.sort(this.#order);
    const more = this.#selectedCount > this.#limit;
    const versions = more ? selected.slice(0, this.#limit) : selected;
    return { versions, more, count: this.#count, keysOnly: this.#keysOnly };
  }
}

export function select(request: RangeRequest, versions: Iterable<Version>): Selected {
  const selection = new Selection(request);
  for (const version of versions) selection.add(version);
  return selection.finish();
}
