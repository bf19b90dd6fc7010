/**
 * A user needs permissions for all keys of a lease, and each put and renewal checks that. Reading a million keys takes seconds, so the
 * keys of a large lease are read once for each set of permitted keys, in steps. From then on, only newly attached keys are tested.
 *
 * The store can change between the steps. The scan finds every key that does not change, and the others are attached again. A key
 * outside the set is looked up before it is reported, so a result never depends on what this replica has remembered.
 */

import { ampleMemory } from '../../runtime/memory-plan.js';
import type { Sliced } from '../../runtime/time-slices.js';
import type { KeySet } from './key-set.js';
import { oneKey } from '../mvcc/key-range.js';
import { withLongSteps } from '../mvcc/leased-keys.js';
import { latest, type VersionedStore } from '../mvcc/store.js';
import { anyLease, hasLease, type LeaseId } from '../mvcc/version.js';

/** A check that needs fewer steps is not remembered. */
const leastRememberedSteps = 16;
const checksLimit = 1024;
const outsideKeysLimitBytes = ampleMemory.bytesFor('leaseChecks');

interface Check {
  readonly id: LeaseId;
  readonly permitted: KeySet;
  /** Undefined once it has ended, or a key is outside. */
  scan: Iterator<string | undefined> | undefined;
  outside: string | undefined;
}

const ofStores = new WeakMap<VersionedStore, LeaseCoverage>();

export class LeaseCoverage {
  readonly #byLease = new Map<LeaseId, Check[]>();
  /** The least recently used one comes first. */
  readonly #checks = new Set<Check>();
  #newest: Check | undefined;
  #outsideBytes = 0;

  private constructor(private readonly store: VersionedStore) {}

  static of(store: VersionedStore): LeaseCoverage {
    const known = ofStores.get(store);
    if (known !== undefined) return known;
    const coverage = new LeaseCoverage(store);
    ofStores.set(store, coverage);
    store.leases.onAttach = (id, key) => {
      coverage.#testAttached(id, key);
      coverage.#testAttached(anyLease, key);
    };
    return coverage;
  }

  /** Returns a key of a lease that is not permitted, if it has one now. Yields after each step. */
  *keyOutside(id: LeaseId, permitted: KeySet): Sliced<string | undefined> {
    const known = this.#find(id, permitted);
    let check = known ?? this.#begin(id, permitted);
    for (let steps = 0; ; steps += 1) {
      if (check.outside !== undefined && !this.#isAttached(check.outside, id)) this.#forget(check);
      if (!this.#checks.has(check)) check = this.#find(id, permitted) ?? this.#begin(id, permitted);
      else if (check.scan === undefined) {
        if (known === undefined && steps < leastRememberedSteps) this.#forget(check);
        else this.#use(check);
        return check.outside;
      } else {
        this.#use(check);
        this.#advance(check, check.scan);
        yield;
      }
    }
  }

  #find(id: LeaseId, permitted: KeySet): Check | undefined {
    return this.#byLease.get(id)?.find((check) => check.permitted.equals(permitted));
  }

  #begin(id: LeaseId, permitted: KeySet): Check {
    for (const oldest of this.#checks) {
      if (this.#checks.size < checksLimit) break;
      this.#forget(oldest);
    }
    const check = {
      id,
      permitted,
      scan: withLongSteps(this.store.leases.candidates(id)),
      outside: undefined,
    };
    this.#byLease.set(id, [...(this.#byLease.get(id) ?? []), check]);
    this.#use(check);
    return check;
  }

  #use(check: Check): void {
    if (check === this.#newest) return;
    this.#newest = check;
    this.#checks.delete(check);
    this.#checks.add(check);
  }

  #forget(check: Check): void {
    if (!this.#checks.delete(check)) return;
    this.#outsideBytes -= check.outside?.length ?? 0;
    const others = this.#byLease.get(check.id)?.filter((other) => other !== check) ?? [];
    if (others.length > 0) this.#byLease.set(check.id, others);
    else this.#byLease.delete(check.id);
  }

  #advance(check: Check, scan: Iterator<string | undefined>): void {
    try {
      const step = scan.next();
      if (step.done === true) check.scan = undefined;
      const key = step.done === true ? undefined : step.value;
      if (key !== undefined && !check.permitted.covers(oneKey(key)) && this.#isAttached(key, check.id))
        this.#reject(check, key);
    } catch (error) {
      // A scan that has failed would look complete.
      this.#forget(check);
      throw error;
    }
  }

  #testAttached(id: LeaseId, key: string): void {
    for (const check of this.#byLease.get(id) ?? [])
      if (check.outside === undefined && !check.permitted.covers(oneKey(key))) this.#reject(check, key);
  }

  #reject(check: Check, key: string): void {
    check.scan = undefined;
    check.outside = key;
    this.#outsideBytes += key.length;
    if (this.#outsideBytes <= outsideKeysLimitBytes) return;
    for (const other of this.#checks) if (other !== check && other.outside !== undefined) this.#forget(other);
  }

  /** The keys of a draft count, because they will not be attached again. */
  #isAttached(key: string, id: LeaseId): boolean {
    return hasLease(this.store.get(key), id) || hasLease(this.store.get(key, latest), id);
  }
}
