import { oneKey, withPrefix, type KeyRange } from '../../state/mvcc/key-range.js';
import type { PutOperation, Transaction, TransactionOperation } from '../../state/mvcc/transaction.js';
import type { Version } from '../../state/mvcc/version.js';
import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { Caller, type CalledReplica } from '../caller.js';
import type { WatchFeed } from './watch-feed.js';

export interface LockClaim {
  readonly name: string;
  readonly lease: bigint;
  /** Undefined: empty, or that of an earlier claim with this lease. */
  readonly value: string | undefined;
}

/** The key of a claim. The first one created of a name has the lock. */
export interface ClaimKey {
  readonly key: string;
  readonly createRevision: number;
}

export interface AcquiredLock extends ClaimKey {
  /** When the claim was made. */
  readonly claimedRevision: number;
  /** When the claim was seen to have the lock. */
  readonly revision: number;
}

/** Calls of this replica with the same key, for instance because a client gave up and called again. */
interface Callers {
  count: number;
  /** A key that the last of them removes, unless one of them acquires the lock. */
  unused: ClaimKey | undefined;
  removal: Promise<void> | undefined;
}

/** The error of a lock or an election. Clients of etcd receive the text alone. */
export const lockError = (message: string): CallError =>
  new CallError({ code: 'UNKNOWN', reason: 'UNKNOWN', message });

export const keysOfLock = (name: string): KeyRange => withPrefix(`${name}/`);

/** A transaction that runs an operation if the key of a claim still exists. */
export const whileClaimed = (
  { key, createRevision }: ClaimKey,
  operation: TransactionOperation,
): Transaction => ({
  compares: [{ range: oneKey(key), relation: 'equal', target: 'create', operand: createRevision }],
  success: [operation],
  failure: [],
});

export const putClaim = (key: string, value: string, lease: bigint): PutOperation => ({
  kind: 'put',
  key,
  value,
  lease: String(lease),
  keepsLease: false,
});

const removalAttempts = 3;
const removalPauseMs = 500;

/**
 * Acquires locks by the recipe that clients of etcd also follow by themselves: each claim is a key under the name of the lock, and waits
 * until the key before it is gone.
 */
export class LockQueue {
  /** By key. */
  readonly #callers = new Map<string, Callers>();

  constructor(
    private readonly backend: CalledReplica,
    private readonly feed: WatchFeed,
    private readonly clock: Clock,
  ) {}

  /**
   * Waits for a lock. A caller who gives up leaves no key behind.
   * @param caller must continue after the client has given up, because the key could else appear later
   * @param signal aborts when the caller gives up
   * @throws CallError
   */
  async acquire(claim: LockClaim, caller: Caller, signal: CancelSignal): Promise<AcquiredLock> {
    const key = `${claim.name}/${claim.lease.toString(16)}`;
    const callers = this.#callers.get(key) ?? { count: 0, unused: undefined, removal: undefined };
    this.#callers.set(key, callers);
    callers.count += 1;
    try {
      await callers.removal;
      const lock = await this.#acquire(key, claim, callers, caller, signal);
      callers.unused = undefined;
      return lock;
    } finally {
      callers.count -= 1;
      if (callers.count === 0) this.#leave(key, callers);
    }
  }

  async #acquire(
    key: string,
    claim: LockClaim,
    callers: Callers,
    caller: Caller,
    signal: CancelSignal,
  ): Promise<AcquiredLock> {
    const { own, isNew, claimedRevision } = await this.#claim(key, claim, caller, signal);
    if (isNew) callers.unused = own;
    let before = await this.#before(claim.name, own);
    if (before !== undefined) {
      callers.unused = own;
      while (before !== undefined) {
        while (this.#exists(before)) {
          this.#checkClaim(own, signal);
          await this.feed.nextChange([oneKey(before.key), oneKey(key)], signal);
        }
        before = await this.#before(claim.name, own);
      }
      // This replica can be behind the others, where the lease may have ended.
      await caller.read([oneKey(key)], false);
    }
    this.#checkClaim(own, signal);
    return { ...own, claimedRevision, revision: this.backend.view().revision };
  }

  /** @throws CallError if the caller has given up, or the key is gone */
  #checkClaim(own: ClaimKey, signal: CancelSignal): void {
    if (signal.aborted) throw lockError('context canceled');
    if (!this.#exists(own)) throw lockError('mutex: session is expired');
  }

  /** Creates the key, unless the lease has claimed the lock before. */
  async #claim(key: string, { name, lease, value }: LockClaim, caller: Caller, signal: CancelSignal) {
    const transaction: Transaction = {
      compares: [{ range: oneKey(key), relation: 'equal', target: 'create', operand: 0 }],
      success: [putClaim(key, value ?? '', lease)],
      failure: [],
    };
    while (!signal.aborted) {
      const { revision, changes } = await caller.run({ kind: 'transaction', transaction }, [
        keysOfLock(name),
      ]);
      if (changes > 0)
        return { own: { key, createRevision: revision }, isNew: true, claimedRevision: revision };
      const present = this.backend.view().get(key);
      if (present === undefined) continue;
      const own: ClaimKey = { key, createRevision: present.createRevision };
      if (value !== undefined && present.value !== value) {
        const change = whileClaimed(own, putClaim(key, value, lease));
        await caller.run({ kind: 'transaction', transaction: change });
      }
      return { own, isNew: false, claimedRevision: revision };
    }
    throw lockError('context canceled');
  }

  #exists({ key, createRevision }: ClaimKey): boolean {
    return this.backend.view().get(key)?.createRevision === createRevision;
  }

  /** The last claim before another one. Further ones cannot appear. */
  async #before(name: string, { createRevision }: ClaimKey): Promise<Version | undefined> {
    const last: { version?: Version } = {};
    await this.backend.view().scan(keysOfLock(name), (version) => {
      const isBefore = version.createRevision < createRevision;
      if (isBefore && version.createRevision > (last.version?.createRevision ?? 0)) last.version = version;
    });
    return last.version;
  }

  #leave(key: string, callers: Callers): void {
    const { unused } = callers;
    callers.unused = undefined;
    const forget = () => {
      callers.removal = undefined;
      if (callers.count === 0) this.#callers.delete(key);
    };
    if (unused !== undefined) callers.removal = this.#remove(unused).then(forget);
    else if (callers.removal === undefined) forget();
  }

  /** If this fails, the key stays until its lease ends. */
  async #remove(claim: ClaimKey): Promise<void> {
    const transaction = whileClaimed(claim, { kind: 'delete', range: oneKey(claim.key) });
    const caller = Caller.internal(this.backend);
    for (let attempt = 1; attempt <= removalAttempts; attempt += 1) {
      try {
        await caller.run({ kind: 'transaction', transaction });
        return;
      } catch {
        if (attempt < removalAttempts) await this.clock.sleep(removalPauseMs);
      }
    }
  }
}
