import { toBinaryString } from '../../runtime/bytes.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import type {
  Compare,
  StoreRefusal,
  Transaction,
  TransactionOperation,
} from '../../state/mvcc/transaction.js';
import type { LeaseId } from '../../state/mvcc/version.js';

/** A key with its present value. Texts have one code unit for each byte. */
export interface ReferenceValue {
  readonly value: string;
  readonly create: number;
  readonly mod: number;
  readonly version: number;
  readonly lease: LeaseId | undefined;
}

export type ReferenceEntry = readonly [key: string, value: ReferenceValue];

export type ReferenceKeys = ReadonlyMap<string, ReferenceValue>;

export interface ReferenceEvent {
  readonly revision: number;
  readonly key: string;
  readonly before: ReferenceValue | undefined;
  /** Undefined: the key was deleted. */
  readonly after: ReferenceValue | undefined;
}

/** What a transaction would do to the present keys. */
export interface ReferenceOutcome {
  /** Whether the compares held, for the transaction and for those nested in the branches taken. */
  readonly succeeded: readonly boolean[];
  /** For each operation of the branches taken: what it read or replaced. */
  readonly replies: readonly (readonly ReferenceEntry[])[];
  readonly keys: ReferenceKeys;
  /** None if nothing changes. */
  readonly events: readonly ReferenceEvent[];
}

type Taken = Exclude<TransactionOperation, { readonly kind: 'transaction' }>;

const noKeys: ReferenceKeys = new Map();

/** Each code unit is a byte, so this is the order of the bytes. */
const compareTexts = (one: string, other: string): number => (one < other ? -1 : one > other ? 1 : 0);

export const isInRange = (key: string, { key: first, end }: KeyRange): boolean => {
  if (end === undefined) return key === first;
  return compareTexts(key, first) >= 0 && (end === '\0' || compareTexts(key, end) < 0);
};

const relate = (relation: Compare['relation'], order: number): boolean =>
  ({ equal: order === 0, greater: order > 0, less: order < 0, 'not-equal': order !== 0 })[relation];

/** Simple versioned store that copies all keys for every revision. The checks and tests compare the real one with it. */
export class ReferenceStore {
  readonly events: ReferenceEvent[] = [];
  readonly leases = new Set<LeaseId>();
  compacted = 0;
  /** The keys after each revision that changed them, in order. A restore skips too many revisions to list them all. */
  #states: { readonly revision: number; readonly keys: ReferenceKeys }[] = [];
  #revision = 1;

  get revision(): number {
    return this.#revision;
  }

  get keys(): ReferenceKeys {
    return this.keysAt(this.revision);
  }

  keysAt(revision: number): ReferenceKeys {
    if (revision > this.#revision) return noKeys;
    return this.#states.findLast((state) => state.revision <= revision)?.keys ?? noKeys;
  }

  range(range: KeyRange, keys = this.keys): ReferenceEntry[] {
    return [...keys]
      .filter(([key]) => isInRange(key, range))
      .sort(([one], [other]) => compareTexts(one, other));
  }

  /** Adds revisions that changed none of the keys here. */
  skipTo(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
  }

  /** Gives up all later revisions. */
  returnTo(revision: number): void {
    this.#revision = Math.min(this.#revision, revision);
    this.#states = this.#states.filter((state) => state.revision <= revision);
    while ((this.events.at(-1)?.revision ?? 0) > revision) this.events.pop();
  }

  transact(transaction: Transaction): ReferenceOutcome | StoreRefusal {
    const outcome = this.evaluate(transaction);
    if (typeof outcome !== 'string') this.commit(outcome);
    return outcome;
  }

  /** @param outcome of a transaction on the present keys */
  commit({ keys, events }: Pick<ReferenceOutcome, 'keys' | 'events'>): void {
    if (events.length === 0) return;
    this.#revision += 1;
    this.#states.push({ revision: this.#revision, keys });
    this.events.push(...events);
  }

  /** Changes nothing. */
  evaluate(transaction: Transaction): ReferenceOutcome | StoreRefusal {
    const succeeded: boolean[] = [];
    const taken: Taken[] = [];
    const decide = ({ compares, success, failure }: Transaction) => {
      const isSuccess = compares.every((compare) => this.#holds(compare));
      succeeded.push(isSuccess);
      for (const operation of isSuccess ? success : failure) {
        if (operation.kind === 'transaction') decide(operation.transaction);
        else taken.push(operation);
      }
    };
    decide(transaction);
    for (const operation of taken) {
      const refusal = this.#refusalOf(operation);
      if (refusal !== undefined) return refusal;
    }
    const keys = new Map(this.keys);
    const events: ReferenceEvent[] = [];
    const replies = taken.map((operation) => this.#run(operation, keys, events));
    return { succeeded, replies, keys, events };
  }

  compact(revision: number): void {
    this.compacted = revision;
  }

  revoke(lease: LeaseId): void {
    this.leases.delete(lease);
    const keys = new Map(this.keys);
    const events: ReferenceEvent[] = [];
    for (const [key, { lease: own }] of this.range({ key: '', end: '\0' }))
      if (own === lease) this.#run({ kind: 'delete', range: { key, end: undefined } }, keys, events);
    this.commit({ keys, events });
  }

  #refusalOf(operation: Taken): StoreRefusal | undefined {
    if (operation.kind === 'delete') return undefined;
    if (operation.kind === 'read') {
      const { revision = this.revision } = operation;
      if (revision > this.revision) return 'revision-in-future';
      return revision < this.compacted ? 'revision-compacted' : undefined;
    }
    const { key, value, lease, keepsLease } = operation;
    if ((value === undefined || keepsLease) && !this.keys.has(key)) return 'key-not-found';
    return lease !== undefined && !this.leases.has(lease) ? 'lease-not-found' : undefined;
  }

  #run(operation: Taken, keys: Map<string, ReferenceValue>, events: ReferenceEvent[]): ReferenceEntry[] {
    const revision = this.revision + 1;
    switch (operation.kind) {
      case 'read':
        return this.range(
          operation.range,
          operation.revision === undefined ? keys : this.keysAt(operation.revision),
        );
      case 'delete': {
        const found = this.range(operation.range, keys);
        for (const [key, before] of found) {
          keys.delete(key);
          events.push({ revision, key, before, after: undefined });
        }
        return found;
      }
      case 'put': {
        const { key, value } = operation;
        const before = keys.get(key);
        const after = {
          value: (typeof value === 'object' ? toBinaryString(value) : value) ?? before?.value ?? '',
          create: before?.create ?? revision,
          mod: revision,
          version: (before?.version ?? 0) + 1,
          lease: operation.keepsLease ? before?.lease : operation.lease,
        };
        keys.set(key, after);
        events.push({ revision, key, before, after });
        return before === undefined ? [] : [[key, before]];
      }
    }
  }

  #holds(compare: Compare): boolean {
    const found = this.range(compare.range).map(([, value]) => value);
    return (found.length === 0 ? [undefined] : found).every((value) => {
      const { relation } = compare;
      switch (compare.target) {
        case 'version':
          return relate(relation, (value?.version ?? 0) - compare.operand);
        case 'create':
          return relate(relation, (value?.create ?? 0) - compare.operand);
        case 'mod':
          return relate(relation, (value?.mod ?? 0) - compare.operand);
        case 'lease':
          return relate(relation, Number(value?.lease ?? 0) - Number(compare.operand));
        case 'value':
          return value !== undefined && relate(relation, compareTexts(value.value, compare.operand));
      }
    });
  }
}
