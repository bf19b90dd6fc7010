import { CallError } from '../../rpc/call-error.js';
import { toBinaryString } from '../../runtime/bytes.js';
import type { KeySet } from '../../state/auth/key-set.js';
import { keyOf, type EncodedWrite } from '../../state/codec/encoded-write.js';
import { everyKey, oneKey, type KeyRange } from '../../state/mvcc/key-range.js';
import type { Transaction, TransactionOperation } from '../../state/mvcc/transaction.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { SessionOperation } from '../../state/operation.js';
import type { User } from './policy.js';
import { Unidentified } from './unidentified.js';

/** Returns the keys of a lease, which end with it. It may leave out all but one that is not permitted. */
export type KeysOfLease = (id: LeaseId, permitted: KeySet) => Iterable<string>;

/** All branches count, whichever is taken. Adds the leases of the puts to `leases`. */
function permitsKeys(user: User, { compares, success, failure }: Transaction, leases: Set<LeaseId>): boolean {
  const permits = (operation: TransactionOperation): boolean => {
    switch (operation.kind) {
      case 'transaction':
        return permitsKeys(user, operation.transaction, leases);
      case 'read':
        return user.read.covers(operation.range);
      case 'delete':
        return user.write.covers(operation.range);
      case 'put':
        if (operation.lease !== undefined) leases.add(operation.lease);
        return user.write.covers(oneKey(operation.key));
    }
  };
  return (
    compares.every(({ range }) => user.read.covers(range)) && success.every(permits) && failure.every(permits)
  );
}

function isCovered(set: KeySet, ranges: Iterable<KeyRange>): boolean {
  for (const range of ranges) if (!set.covers(range)) return false;
  return true;
}

function* rangesOf(keys: Iterable<string>): Generator<KeyRange> {
  for (const key of keys) yield oneKey(key);
}

/** As in etcd, every user of the Auth API may have leases. */
const mayHaveLeases = (user: User): boolean => user.stored !== undefined || !user.write.isEmpty;

/** Who uses a lease can delete all of its keys, or keep them. */
const permitsLease = (user: User, id: LeaseId, keysOf: KeysOfLease): boolean =>
  mayHaveLeases(user) &&
  (user.write.covers(everyKey) || isCovered(user.write, rangesOf(keysOf(id, user.write))));

export const permissionDenied = ({ name }: Pick<User, 'name'>, action: string): CallError =>
  new CallError({
    code: 'PERMISSION_DENIED',
    reason: 'ACCESS_DENIED',
    message: `user ${JSON.stringify(name)} may not ${action}`,
  });

/** The checks for the requests of one client. Each returns the user, or throws a `CallError`, which contains no key. */
export class Rights {
  #assumed: User | undefined;
  /** The user at the last read that was permitted. */
  #reader: User | undefined;

  /**
   * @param identify returns the client's user with its current rights, or throws if the client is not authenticated
   * @param recall see `StoredUsers.recall`
   */
  constructor(
    private readonly identify: () => User,
    private readonly recall: (known: User) => User | undefined = () => undefined,
  ) {}

  user(): User {
    return this.#assumed ?? this.identify();
  }

  /** Saves further lookups of a user that was just found. It must be undone with undefined in the same turn. */
  assume(user: User | undefined): void {
    this.#assumed = user;
  }

  /** The user, for a request with keys. */
  #current(): User {
    const user = this.user();
    if (user.stored?.isOutdated === true)
      throw new Unidentified('outdated-token', 'users or roles have changed; log in again');
    return user;
  }

  checkMethod(path: string, permission: 'user' | 'admin'): User {
    const user = this.user();
    if (permission === 'admin' && !user.isAdmin) throw permissionDenied(user, `call ${path}`);
    return user;
  }

  checkGet(key: string): User {
    const user = this.#current();
    // Clerks ask for the empty key, which does not exist, to learn the cluster of a replica.
    if (key !== '' && !user.read.covers(oneKey(toBinaryString(Buffer.from(key)))))
      throw permissionDenied(user, 'get this key');
    return user;
  }

  checkWrite(write: EncodedWrite): User {
    const user = this.#current();
    const range = oneKey(toBinaryString(keyOf(write)));
    // PutHash returns the previous value, so it reads too.
    if (!user.write.covers(range) || (write.kind === 'put-hash' && !user.read.covers(range)))
      throw permissionDenied(user, `${write.kind} this key`);
    return user;
  }

  /** For requests that belong to no key. */
  checkAnyWrite(): User {
    const user = this.user();
    if (user.write.isEmpty) throw permissionDenied(user, 'write');
    return user;
  }

  checkRead(ranges: Iterable<KeyRange>): User {
    const user = this.#current();
    // Some requests read no key, but the leases or the revision of the store.
    if ((user.read.isEmpty && !mayHaveLeases(user)) || !isCovered(user.read, ranges))
      throw permissionDenied(user, 'read these keys');
    this.#reader = user;
    return user;
  }

  /** For the events of an open watch. As in etcd, it outlasts the expiry of its token, but not a revocation or the loss of its permission. */
  checkWatching(range: KeyRange): void {
    const user = this.#reader && this.recall(this.#reader);
    if (user === undefined) this.checkRead([range]);
    else if (!user.read.covers(range)) throw permissionDenied(user, 'read these keys');
  }

  /** @param reveals the keys whose previous values the response will contain */
  checkOperation(operation: SessionOperation, reveals: readonly KeyRange[], keysOf: KeysOfLease): User {
    const user = operation.kind === 'transaction' ? this.#current() : this.user();
    if (!isCovered(user.read, reveals) || !permitsOperation(user, operation, keysOf))
      throw permissionDenied(user, operation.kind === 'transaction' ? 'use these keys' : 'write');
    return user;
  }

  checkLease(id: LeaseId, keysOf: KeysOfLease): User {
    const user = this.user();
    if (!permitsLease(user, id, keysOf)) throw permissionDenied(user, 'use this lease');
    return user;
  }
}

function permitsOperation(user: User, operation: SessionOperation, keysOf: KeysOfLease): boolean {
  switch (operation.kind) {
    case 'transaction': {
      const leases = new Set<LeaseId>();
      return (
        permitsKeys(user, operation.transaction, leases) &&
        [...leases].every((id) => permitsLease(user, id, keysOf))
      );
    }
    case 'revoke-lease':
      return permitsLease(user, operation.id, keysOf);
    // They belong to no key.
    case 'grant-lease':
      return mayHaveLeases(user);
    case 'change-auth':
    case 'change-quota':
      return user.isAdmin;
    case 'compact':
      return user.isAdmin || user.mayCompact === true;
  }
}
