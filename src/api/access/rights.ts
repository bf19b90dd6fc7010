import { CallError } from '../../rpc/call-error.js';
import { keyOf, type EncodedWrite } from '../../state/codec/encoded-write.js';
import { oneKey, type KeyRange } from '../../state/mvcc/key-range.js';
import type { SessionOperation } from '../../state/operation.js';
import type { Transaction } from '../../state/mvcc/transaction.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import { toBinaryString } from '../../runtime/bytes.js';
import type { KeySet } from '../../state/auth/key-set.js';
import type { User } from './policy.js';
import { Unidentified } from './unidentified.js';

/** The keys that a request reads and writes. */
interface Use {
  readonly reads: Iterable<KeyRange>;
  readonly writes: Iterable<KeyRange>;
}

/** Returns the keys of a lease, which end with it. */
export type KeysOfLease = (id: LeaseId) => Iterable<string>;

/** All branches count, whichever is taken. */
function useOfTransaction(transaction: Transaction, keysOf: KeysOfLease): Use {
  const reads: KeyRange[] = [];
  const writes: KeyRange[] = [];
  const leases = new Set<LeaseId>();
  const visit = ({ compares, success, failure }: Transaction): void => {
    for (const { range } of compares) reads.push(range);
    for (const operation of [...success, ...failure]) {
      if (operation.kind === 'transaction') visit(operation.transaction);
      else if (operation.kind === 'read') reads.push(operation.range);
      else if (operation.kind === 'delete') writes.push(operation.range);
      else {
        writes.push(oneKey(operation.key));
        if (operation.lease !== undefined) leases.add(operation.lease);
      }
    }
  };
  visit(transaction);
  // A lease shares its end with all of its keys.
  for (const lease of leases) for (const key of keysOf(lease)) writes.push(oneKey(key));
  return { reads, writes };
}

function isCovered(set: KeySet, ranges: Iterable<KeyRange>): boolean {
  for (const range of ranges) if (!set.covers(range)) return false;
  return true;
}

const covers = (user: User, { reads, writes }: Use): boolean =>
  isCovered(user.read, reads) && isCovered(user.write, writes);

/** As in etcd, every user of the Auth API may have leases. */
const mayHaveLeases = (user: User): boolean => user.stored !== undefined || !user.write.isEmpty;

/** Who uses a lease can delete all of its keys, or keep them. */
const permitsLease = (user: User, id: LeaseId, keysOf: KeysOfLease): boolean =>
  mayHaveLeases(user) && isCovered(user.write, Array.from(keysOf(id), oneKey));

export const permissionDenied = ({ name }: Pick<User, 'name'>, action: string): CallError =>
  new CallError({
    code: 'PERMISSION_DENIED',
    reason: 'ACCESS_DENIED',
    message: `user ${JSON.stringify(name)} may not ${action}`,
  });

/** The checks for the requests of one client. Each throws a `CallError`, which contains no key, unless the request is permitted. */
export class Rights {
  /** @param user returns the client's user with its current rights, or throws if the client is not authenticated */
  constructor(readonly user: () => User) {}

  /** The user, for a request with keys. */
  #current(): User {
    const user = this.user();
    if (user.stored?.isOutdated === true)
      throw new Unidentified('outdated-token', 'users or roles have changed; log in again');
    return user;
  }

  checkMethod(path: string, permission: 'user' | 'admin'): void {
    const user = this.user();
    if (permission === 'admin' && !user.isAdmin) throw permissionDenied(user, `call ${path}`);
  }

  checkGet(key: string): void {
    const user = this.#current();
    // Clerks ask for the empty key, which does not exist, to learn the cluster of a replica.
    if (key !== '' && !user.read.covers(oneKey(toBinaryString(Buffer.from(key)))))
      throw permissionDenied(user, 'get this key');
  }

  checkWrite(write: EncodedWrite): void {
    const user = this.#current();
    const range = oneKey(toBinaryString(keyOf(write)));
    // PutHash returns the previous value, so it reads too.
    if (!covers(user, { reads: write.kind === 'put-hash' ? [range] : [], writes: [range] }))
      throw permissionDenied(user, `${write.kind} this key`);
  }

  /** For requests that belong to no key. */
  checkAnyWrite(): void {
    const user = this.user();
    if (user.write.isEmpty) throw permissionDenied(user, 'write');
  }

  checkRead(ranges: Iterable<KeyRange>): void {
    const user = this.#current();
    // Some requests read no key, but the leases or the revision of the store.
    if ((user.read.isEmpty && !mayHaveLeases(user)) || !isCovered(user.read, ranges))
      throw permissionDenied(user, 'read these keys');
  }

  /** @param reveals the keys whose previous values the response will contain */
  checkOperation(operation: SessionOperation, reveals: readonly KeyRange[], keysOf: KeysOfLease): void {
    const user = operation.kind === 'transaction' ? this.#current() : this.user();
    if (!isCovered(user.read, reveals) || !permitsOperation(user, operation, keysOf))
      throw permissionDenied(user, operation.kind === 'transaction' ? 'use these keys' : 'write');
  }

  checkLease(id: LeaseId, keysOf: KeysOfLease): void {
    const user = this.user();
    if (!permitsLease(user, id, keysOf)) throw permissionDenied(user, 'use this lease');
  }
}

function permitsOperation(user: User, operation: SessionOperation, keysOf: KeysOfLease): boolean {
  switch (operation.kind) {
    case 'transaction':
      return covers(user, useOfTransaction(operation.transaction, keysOf));
    case 'revoke-lease':
      return permitsLease(user, operation.id, keysOf);
    // They belong to no key.
    case 'grant-lease':
      return mayHaveLeases(user);
    case 'change-auth':
      return user.isAdmin;
    case 'compact':
      return user.needsAdminToCompact === true ? user.isAdmin : !user.write.isEmpty;
  }
}
