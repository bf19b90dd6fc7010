import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  WatchCreateRequest_FilterType as FilterType,
  type Compare,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
  type WatchCreateRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../../gen/mvccpb/kv.js';
import type { Random } from '../../../src/runtime/random.js';
import { compareNumber, nested, put, puts, range, reads, removes, txn } from '../../api/etcd/etcd-client.js';
import { ttlUnitSeconds, type Call } from './calls.js';

/** What etcd has reported of its state. Requests are drawn near it, so that they hit the boundaries. */
export interface KnownState {
  revision: bigint;
  compactRevision: bigint;
  kvs: readonly KeyValue[];
  readonly leases: Set<bigint>;
}

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');

/** etcd sorts up to 12 keys with a stable algorithm, so even the order of ties can be compared. */
const keys = ['\0', 'a', 'a\0', 'a/1', 'a/2', 'a\xff', 'b', 'c', '\xc3\xa9', '\xff', '\xff\xff'].map(bytes);
const values = ['', '1', '2', '10', '\0', '\xc3\xa9', '\xff\xfe', 'long'.repeat(50)].map(bytes);
const noBytes = bytes('');
const fromKey = bytes('\0');

const largest = 2n ** 63n - 1n;
const extremes = [-1n, -2n, -largest - 1n, 2n ** 31n, 2n ** 53n + 1n, largest];
const leaseIds = [1n, 2n, 300n, 2n ** 53n + 1n, largest, -7n];
const ttlLimitSeconds = 9_000_000_000n;
const operationLimit = 128;
/** No enum of the API has this value. */
const unknownEnumValue = 9;

/** The values of a generated enum. */
export const valuesOf = <Value>(names: Record<string, string | Value>): Value[] =>
  Object.values(names).filter((value): value is Value => typeof value === 'number' && value >= 0);

/** Draws requests, valid and invalid ones. */
export class Requests {
  constructor(
    private readonly random: Random,
    private readonly state: Readonly<KnownState>,
  ) {}

  chance(percent: number): boolean {
    return this.random.below(100) < percent;
  }

  pick<Value>(choices: readonly Value[]): Value {
    return choices[this.random.below(choices.length)]!;
  }

  /** Draws any call but a compaction that could succeed. */
  call(): Call {
    return this.#weighted<Call>([
      [200, () => ({ method: 'put', request: this.#put() })],
      [160, () => ({ method: 'range', request: this.#range() })],
      [90, () => ({ method: 'range', request: this.#sortedRange() })],
      [40, () => ({ method: 'rangeStream', request: this.#range() })],
      [40, () => ({ method: 'deleteRange', request: this.#deletion() })],
      [200, () => ({ method: 'txn', request: this.#transaction(0) })],
      [220, () => ({ method: 'txn', request: this.#compareAndSwap() })],
      [16, () => ({ method: 'txn', request: this.#longTransaction() })],
      [20, () => ({ method: 'txn', request: this.#putAndDeletion() })],
      [4, () => ({ method: 'range', request: { ...this.#range(), key: noBytes } })],
      [4, () => ({ method: 'deleteRange', request: { ...this.#deletion(), key: noBytes } })],
      [6, () => ({ method: 'put', request: put('a', 'x'.repeat(this.pick([1_600_000, 2_200_000]))) })],
      [40, () => ({ method: 'leaseGrant', request: { ID: this.#leaseId(), TTL: this.#ttlSeconds() } })],
      [20, () => ({ method: 'leaseRevoke', request: { ID: this.#busyLeaseId() } })],
      [
        25,
        () => ({ method: 'leaseTimeToLive', request: { ID: this.#busyLeaseId(), keys: this.chance(70) } }),
      ],
      [10, () => ({ method: 'leaseKeepAlive', request: this.#some(3, () => ({ ID: this.#leaseId() })) })],
      [10, () => ({ method: 'leaseLeases', request: {} })],
      [10, () => this.#refusedCompaction()],
    ]);
  }

  watch(): WatchCreateRequest {
    const { revision, compactRevision } = this.state;
    return {
      ...this.#keyRange(70),
      startRevision: this.#weighted([
        [6, () => 0n],
        [4, () => this.#keptRevision()],
        [3, () => revision + this.#below(4)],
        [3, () => compactRevision],
        [2, () => compactRevision - 1n],
        [1, () => -1n],
      ]),
      watchId: this.chance(50) ? 0n : this.pick([1n, 2n, 5n, -5n, largest]),
      filters: this.chance(60) ? [] : this.#some(2, () => this.#enumValue(FilterType, 10)),
      prevKv: this.chance(50),
      fragment: this.chance(20),
      progressNotify: false,
    };
  }

  #weighted<Value>(choices: readonly (readonly [weight: number, draw: () => Value])[]): Value {
    let rest = this.random.below(choices.reduce((sum, [weight]) => sum + weight, 0));
    return choices.find(([weight]) => (rest -= weight) < 0)![1]();
  }

  #below(bound: number | bigint): bigint {
    return BigInt(this.random.below(Number(bound)));
  }

  #some<Value>(limit: number, draw: () => Value): Value[] {
    return Array.from({ length: this.random.below(limit + 1) }, draw);
  }

  #enumValue<Value>(names: Record<string, string | Value>, unknownPercent = 1): Value {
    return this.chance(unknownPercent) ? (unknownEnumValue as Value) : this.pick(valuesOf(names));
  }

  #key(): Buffer {
    return this.chance(1) ? noBytes : this.pick(keys);
  }

  #keyRange(rangePercent: number): { key: Buffer; rangeEnd: Buffer } {
    const key = this.#key();
    if (!this.chance(rangePercent)) return { key, rangeEnd: noBytes };
    return this.#weighted([
      [3, () => ({ key: fromKey, rangeEnd: fromKey })],
      [2, () => ({ key, rangeEnd: fromKey })],
      [2, () => ({ key: bytes('a'), rangeEnd: bytes('b') })],
      [4, () => ({ key, rangeEnd: this.pick(keys) })],
    ]);
  }

  #keptRevision(): bigint {
    const { revision, compactRevision } = this.state;
    return compactRevision + this.#below(revision - compactRevision + 1n);
  }

  #revision(): bigint {
    const { revision, compactRevision } = this.state;
    return this.#weighted([
      [5, () => this.#keptRevision()],
      [2, () => revision - 1n + this.#below(3)],
      [2, () => compactRevision - 1n + this.#below(3)],
      [1, () => this.pick(extremes)],
    ]);
  }

  /** A number that is equal or next to a field of a key. */
  #near(field: 'version' | 'createRevision' | 'modRevision' | 'lease', key = this.pick(keys)): bigint {
    if (this.chance(8)) return this.pick(extremes);
    const actual = this.state.kvs.find((kv) => kv.key.equals(key))?.[field] ?? 0n;
    return BigInt.asIntN(64, actual + this.pick([-1n, 0n, 0n, 1n]));
  }

  #leaseId(): bigint {
    return this.chance(8) ? 0n : this.pick(leaseIds);
  }

  /** Prefers the oldest lease, so that it collects several keys. */
  #busyLeaseId(): bigint {
    const [oldest] = this.state.leases;
    return oldest !== undefined && this.chance(65) ? oldest : this.#leaseId();
  }

  #ttlSeconds(): bigint {
    if (this.chance(15)) return this.pick([ttlLimitSeconds, ttlLimitSeconds + 1n, largest]);
    return ttlUnitSeconds * (1n + this.#below(3));
  }

  #put(): PutRequest {
    const [ignoreValue, ignoreLease] = [this.chance(10), this.chance(10)];
    const lease = this.#busyLeaseId();
    return {
      ...{ key: this.#key(), prevKv: this.chance(35), ignoreValue, ignoreLease },
      value: ignoreValue && this.chance(80) ? noBytes : this.pick(values),
      lease: this.chance(ignoreLease ? 20 : 50) ? lease : 0n,
    };
  }

  #range(): RangeRequest {
    const plain = { ...range(''), ...this.#keyRange(75) };
    // Synod has decoders of its own for requests without options.
    if (this.chance(20)) return plain;
    const bound = (field: 'createRevision' | 'modRevision'): bigint =>
      this.chance(10) ? this.#near(field) : 0n;
    const isSorted = this.chance(60);
    return {
      ...plain,
      limit: this.chance(40) ? this.pick([1n, 1n, 2n, 3n, 5n, -1n, largest]) : 0n,
      revision: this.chance(35) ? this.#revision() : 0n,
      sortOrder: isSorted ? this.#enumValue(SortOrder, 3) : SortOrder.NONE,
      sortTarget: isSorted ? this.#enumValue(SortTarget) : SortTarget.KEY,
      ...{ serializable: this.chance(20), keysOnly: this.chance(20), countOnly: this.chance(10) },
      ...{ minModRevision: bound('modRevision'), maxModRevision: bound('modRevision') },
      ...{ minCreateRevision: bound('createRevision'), maxCreateRevision: bound('createRevision') },
    };
  }

  /** All keys, so that there is something to sort and to filter. */
  #sortedRange(): RangeRequest {
    const bound = this.pick(['minModRevision', 'maxModRevision', 'minCreateRevision', 'maxCreateRevision']);
    return range('\0', '\0', {
      sortOrder: this.#enumValue(SortOrder),
      sortTarget: this.#enumValue(SortTarget),
      keysOnly: this.chance(40),
      [bound]: this.chance(40) ? this.#near('modRevision') : 0n,
    });
  }

  #deletion(): DeleteRangeRequest {
    return { ...this.#keyRange(20), prevKv: this.chance(50) };
  }

  #compare(): Compare {
    const { kvs } = this.state;
    const keyRange =
      kvs.length > 0 && this.chance(50) ? { key: this.pick(kvs).key, rangeEnd: noBytes } : this.#keyRange(40);
    const target = this.#enumValue(CompareTarget);
    // An operand of another target counts as none.
    const operandTarget = this.chance(95) ? target : this.#enumValue(CompareTarget, 50);
    const targetUnion = this.#operand(operandTarget, keyRange.key);
    return { ...keyRange, target, result: this.#enumValue(CompareResult), targetUnion };
  }

  #operand(target: CompareTarget, key: Buffer): Compare['targetUnion'] {
    switch (target) {
      case CompareTarget.VERSION:
        return { $case: 'version', value: this.#near('version', key) };
      case CompareTarget.CREATE:
        return { $case: 'createRevision', value: this.#near('createRevision', key) };
      case CompareTarget.MOD:
        return { $case: 'modRevision', value: this.#near('modRevision', key) };
      case CompareTarget.LEASE:
        return { $case: 'lease', value: this.#near('lease', key) };
      case CompareTarget.VALUE: {
        const actual = this.state.kvs.find((kv) => kv.key.equals(key))?.value;
        return {
          $case: 'value',
          value: actual !== undefined && this.chance(40) ? actual : this.pick(values),
        };
      }
      default:
        return undefined;
    }
  }

  #transaction(depth: number): TxnRequest {
    const operation = (): RequestOp => ({
      request: this.#weighted<RequestOp['request']>([
        [70, () => ({ $case: 'requestPut', value: this.#put() })],
        [70, () => ({ $case: 'requestRange', value: this.#range() })],
        [30, () => ({ $case: 'requestDeleteRange', value: this.#deletion() })],
        [depth < 2 ? 40 : 0, () => ({ $case: 'requestTxn', value: this.#transaction(depth + 1) })],
        [1, () => undefined],
      ]),
    });
    return {
      compare: this.#some(depth === 0 ? 2 : 1, () => this.#compare()),
      success: this.#some(depth === 0 ? 4 : 2, operation),
      failure: this.#some(2, operation),
    };
  }

  /** One compare, and operations without options. */
  #compareAndSwap(): TxnRequest {
    const operation = (): RequestOp => {
      const key = this.pick(keys);
      return {
        request: this.pick<RequestOp['request']>([
          { $case: 'requestPut', value: { ...put('', ''), key, value: this.pick(values) } },
          { $case: 'requestRange', value: { ...range(''), key } },
          { $case: 'requestDeleteRange', value: { key, rangeEnd: noBytes, prevKv: false } },
        ]),
      };
    };
    return {
      compare: [this.#compare()],
      success: this.#some(2, operation),
      failure: this.#some(1, operation),
    };
  }

  /** Puts and deletes one key, in either order. etcd accepts that in nested transactions, and for a range without an end. */
  #putAndDeletion(): TxnRequest {
    const key = this.pick(keys.slice(-4)).toString('latin1');
    const changes = [puts(key, 'twice', { prevKv: true }), removes(key, this.pick(['', '\0']), true)];
    const operations = changes.map((change) => (this.chance(50) ? nested([], [change]) : change));
    return txn([], [...(this.chance(50) ? operations : operations.toReversed()), reads(key)]);
  }

  /** A transaction with as many operations as are allowed, or with one more. */
  #longTransaction(): TxnRequest {
    const length = operationLimit + this.random.below(2);
    const gets = Array.from({ length }, () => reads('b'));
    const compares = gets.map(() => compareNumber('b', 'version', '>', 0));
    return this.pick([
      txn([], gets),
      txn([], [], gets),
      txn(compares, []),
      txn([], [nested([], gets.slice(1))]),
    ]);
  }

  #refusedCompaction(): Call {
    const { revision, compactRevision } = this.state;
    const refused = this.pick([compactRevision, compactRevision - 1n, revision + 1n, 0n, -1n, largest]);
    return { method: 'compact', request: { revision: refused, physical: this.chance(50) } };
  }
}
