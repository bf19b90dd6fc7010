import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { oneKey, withPrefix, type KeyRange } from '../../state/mvcc/key-range.js';
import type { Version } from '../../state/mvcc/version.js';
import { internalCall, type Call } from '../call/call.js';
import { untimed } from '../call/untimed.js';
import type { Found, LockKeys } from './lock-keys.js';
import { SharedScans } from './shared-scans.js';
import { TextMap } from '../../runtime/text-map.js';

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

const cancelled = (): CallError => lockError('context canceled');

export const keysOfLock = (name: string): KeyRange => withPrefix(`${name}/`);

/** @throws CallError if the caller has given up, or the key is gone */
function checkClaim(own: ClaimKey, { version }: Found, signal: CancelSignal): void {
  if (signal.aborted) throw cancelled();
  if (version?.createRevision !== own.createRevision) throw lockError('mutex: session is expired');
}

const removalAttempts = 3;
const removalPauseMs = 500;

/**
 * Acquires locks by the recipe that clients of etcd also follow by themselves: each claim is a key under the name of the lock, and waits
 * until the key before it is gone.
 */
export class LockQueue {
  readonly scans = new SharedScans(
    (name, visit, signal) => this.keys.scan(keysOfLock(name), visit, signal),
    cancelled,
  );
  /** By key. */
  readonly #callers = new TextMap<Callers>();

  constructor(
    readonly keys: LockKeys,
    private readonly clock: Clock,
  ) {}

  /**
   * Waits for a lock. A caller who gives up leaves no key behind.
   * @param call must continue after the client has given up, because the key could else appear later
   * @param signal aborts when the caller gives up
   * @throws CallError
   */
  async acquire(claim: LockClaim, call: Call, signal: CancelSignal): Promise<AcquiredLock> {
    const key = `${claim.name}/${claim.lease.toString(16)}`;
    const callers = this.#callers.get(key) ?? { count: 0, unused: undefined, removal: undefined };
    this.#callers.set(key, callers);
    callers.count += 1;
    try {
      await callers.removal;
      const lock = await this.#acquire(key, claim, callers, call, signal);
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
    call: Call,
    signal: CancelSignal,
  ): Promise<AcquiredLock> {
    const { own, isNew, claimedRevision } = await this.#claim(key, claim, call, signal);
    if (isNew) callers.unused = own;
    let hasWaited = false;
    for (;;) {
      const listed = await this.#placeOf(own, claim.name, signal);
      const { before } = listed;
      if (before === undefined) {
        // This replica can be behind the others, where the lease may have ended.
        const latest = hasWaited
          ? await this.keys.confirmed(oneKey(key), call, () => this.keys.get(key, signal))
          : listed;
        checkClaim(own, latest, signal);
        return { ...own, claimedRevision, revision: latest.revision };
      }
      [callers.unused, hasWaited] = [own, true];
      checkClaim(own, listed, signal);
      const watched = [oneKey(before.key), oneKey(key)];
      await untimed(call, () => this.keys.feed.nextChange(watched, listed.revision, signal));
    }
  }

  /** Finds the key of a claim, and the last claim before it. Further ones cannot appear. */
  async #placeOf(
    own: ClaimKey,
    name: string,
    signal: CancelSignal,
  ): Promise<Found & { readonly before: Version | undefined }> {
    let version: Version | undefined;
    let before: Version | undefined;
    const visit = (other: Version): void => {
      const { createRevision } = other;
      if (createRevision === own.createRevision && other.key === own.key) version = other;
      if (createRevision < own.createRevision && createRevision > (before?.createRevision ?? 0))
        before = other;
    };
    const revision = await this.scans.visit(name, visit, signal);
    return { revision, version, before };
  }

  /** Creates the key, unless the lease has claimed the lock before. */
  async #claim(key: string, { name, lease, value }: LockClaim, call: Call, signal: CancelSignal) {
    const put = { value: value ?? '', lease };
    while (!signal.aborted) {
      const { revision, succeeded } = await this.keys.change({ key, createRevision: 0, put }, call, [
        keysOfLock(name),
      ]);
      if (succeeded)
        return { own: { key, createRevision: revision }, isNew: true, claimedRevision: revision };
      const { version: present } = await this.keys.get(key, signal);
      if (present === undefined) continue;
      const own: ClaimKey = { key, createRevision: present.createRevision };
      if (value !== undefined && present.value !== value) await this.keys.change({ ...own, put }, call);
      return { own, isNew: false, claimedRevision: revision };
    }
    throw cancelled();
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
    const call = internalCall();
    for (let attempt = 1; attempt <= removalAttempts; attempt += 1) {
      try {
        await this.keys.change(claim, call);
        return;
      } catch {
        if (attempt < removalAttempts) await this.clock.sleep(removalPauseMs);
      }
    }
  }
}
