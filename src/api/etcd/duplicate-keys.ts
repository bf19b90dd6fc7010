import { endOf, unlimited } from '../../state/mvcc/key-range.js';
import type { Transaction, TransactionOperation } from '../../state/mvcc/transaction.js';
import { requestErrors } from './errors.js';

type Branch = readonly TransactionOperation[];

/**
 * All changes of a transaction have one revision, so a key may be put once, and not be deleted too. Branches that exclude each other may
 * put the same key, and deletions may overlap.
 * @throws CallError if a transaction would change a key twice
 */
export function checkDuplicates({ success, failure }: Transaction): void {
  if (hasSeveralOperations(success)) new Changes(success).check(success);
  if (hasSeveralOperations(failure)) new Changes(failure).check(failure);
}

const hasSeveralOperations = (branch: Branch): boolean =>
  branch.length > 1 || branch[0]?.kind === 'transaction';

/** Counts how many ranges of indexes contain an index. It is a Fenwick tree, so each operation takes logarithmic time. */
class Coverage {
  readonly #sums: number[];

  constructor(length: number) {
    this.#sums = Array<number>(length + 1).fill(0);
  }

  /** Adds `count` to all indexes from `index` on. */
  addFrom(index: number, count: number): void {
    const sums = this.#sums;
    for (let node = index + 1; node < sums.length; node += node & -node)
      sums[node] = (sums[node] ?? 0) + count;
  }

  at(index: number): number {
    let sum = 0;
    for (let node = index + 1; node > 0; node -= node & -node) sum += this.#sums[node] ?? 0;
    return sum;
  }
}

/** The changes that can run together with the operation that is being checked. */
class Changes {
  /** The keys of all puts, in order. */
  readonly #keys: string[] = [];
  /** The number of operations in each branch, nested ones included. */
  readonly #sizes = new Map<Branch, number>();
  /** Counts the puts and the deletions with an end. */
  readonly #changed: Coverage;
  /**
   * etcd accepts a put into a deleted range that has no end, so a transaction can replace all keys. That does not extend to a put that
   * keeps a value or a lease, because the deletion could remove them first.
   */
  readonly #deletedWithoutEnd: Coverage;

  constructor(root: Branch) {
    this.#survey(root);
    this.#keys.sort();
    this.#changed = new Coverage(this.#keys.length);
    this.#deletedWithoutEnd = new Coverage(this.#keys.length);
  }

  /** Checks the puts of a branch and adds its changes. The order is that of etcd: deletions, nested transactions, puts. */
  check(branch: Branch): void {
    for (const operation of branch) if (operation.kind === 'delete') this.#count(operation, 1);
    for (const operation of branch)
      if (operation.kind === 'transaction') this.#checkAlternatives(operation.transaction);
    for (const operation of branch) {
      if (operation.kind !== 'put') continue;
      const index = this.#indexOf(operation.key);
      const needsKey = operation.value === undefined || operation.keepsLease;
      if (this.#changed.at(index) > 0 || (needsKey && this.#deletedWithoutEnd.at(index) > 0))
        throw requestErrors.duplicateKey();
      this.#count(operation, 1);
    }
  }

  /** One branch is hidden while the other is checked. It is the smaller one, so a change is hidden at most log n times. */
  #checkAlternatives({ success, failure }: Transaction): void {
    const isSuccessSmaller = (this.#sizes.get(success) ?? 0) < (this.#sizes.get(failure) ?? 0);
    const [smaller, larger] = isSuccessSmaller ? [success, failure] : [failure, success];
    this.check(smaller);
    this.#countAll(smaller, -1);
    this.check(larger);
    this.#countAll(smaller, 1);
  }

  #countAll(branch: Branch, count: number): void {
    for (const operation of branch) this.#count(operation, count);
  }

  #count(operation: TransactionOperation, count: number): void {
    if (operation.kind === 'read') return;
    if (operation.kind === 'transaction') {
      this.#countAll(operation.transaction.success, count);
      this.#countAll(operation.transaction.failure, count);
      return;
    }
    const range = operation.kind === 'put' ? { key: operation.key, end: undefined } : operation.range;
    const first = this.#indexOf(range.key);
    if (range.end === unlimited) {
      this.#deletedWithoutEnd.addFrom(first, count);
      return;
    }
    this.#changed.addFrom(first, count);
    this.#changed.addFrom(Math.max(first, this.#indexOf(endOf(range) ?? '')), -count);
  }

  /** Collects the keys and sizes of a branch, and returns its size. */
  #survey(branch: Branch): number {
    let size = branch.length;
    for (const operation of branch) {
      if (operation.kind === 'put') this.#keys.push(operation.key);
      else if (operation.kind === 'transaction')
        size += this.#survey(operation.transaction.success) + this.#survey(operation.transaction.failure);
    }
    this.#sizes.set(branch, size);
    return size;
  }

  /** The index of the first key that is not before `key`. */
  #indexOf(key: string): number {
    let [low, high] = [0, this.#keys.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#keys[middle] ?? '') < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
