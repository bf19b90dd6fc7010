/**
 * Acquires locks by the recipe that clients of etcd also follow by themselves: each claim is a key under the name of the lock, and waits
 * until the key before it is gone. The key is named after the lease, so all calls with that lease share it, at any member.
 *
 * The key of a call that fails must be removed, possibly after a long outage. By then another call may hold the lock with it. These
 * rules keep a removal from ending that lock:
 *
 * 1. A write of a key is *unused* if no call can hold the lock with what it has replaced: it created the key, or the key was still
 *    waiting, or it replaced a write that this member had abandoned. The transaction itself checks that.
 * 2. A member abandons only its own unused writes, and only when all of its calls with the key have failed. The removal requires that
 *    the key has not been written since.
 * 3. A call acquires the lock either with an unused write of its member, which is then never abandoned, or by writing the key again
 *    once it is first. That write is not unused. A key that is first stays first, so no later write of it is unused either.
 *
 * A removal thus finds the revision that it requires only if no call has acquired the lock with that key. A full quota can refuse the
 * write of rule 3, but only for a key that has reached `claimVersionLimit`. The removal of such a key also requires that it still waits.
 *
 * etcd does not follow rule 3, and grants the locks after a move back. A removal is therefore repeated only briefly,
 * unless `allRewriteClaims` held before its write was made. The same decides whether a write in doubt is followed up.
 */

import { CallError, toCallError } from '../../rpc/call-error.js';
import { abortable } from '../../runtime/abort.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { TextMap } from '../../runtime/text-map.js';
import { oneKey, withPrefix, type KeyRange } from '../../state/mvcc/key-range.js';
import { revisionOf, type Version } from '../../state/mvcc/version.js';
import { claimVersionLimit } from '../../state/writes/claim-rewrite.js';
import { internalCall, type Call } from '../call/call.js';
import { untimed } from '../call/untimed.js';
import { toEtcdError } from './errors.js';
import type { LockCleanup } from './lock-cleanup.js';
import type { Changed, ClaimChange, ClaimKey, Found, LockKeys } from './lock-keys.js';
import type { Doubt } from './lock-session.js';
import { SharedScans } from './shared-scans.js';

export interface LockClaim {
  readonly name: string;
  readonly lease: bigint;
  /** Undefined: empty, or that of an earlier claim with this lease. */
  readonly value: string | undefined;
}

export interface AcquiredLock extends ClaimKey {
  /** When the claim was made. */
  readonly claimedRevision: number;
  /** When the claim was seen to have the lock. */
  readonly revision: number;
}

/** A write of a key that is undone unless a call acquires the lock. */
interface Unused {
  readonly revision: number;
  /** If present, the removal requires that this claim still exists, because other calls may use the key without writing it. */
  readonly behind: ClaimKey | undefined;
  /** Whether the removal may be repeated through an outage. */
  readonly isLasting: boolean;
}

/** Calls of this replica with the same key, for instance because a client gave up and called again. */
interface Callers {
  readonly key: string;
  /** Includes the writes in doubt. */
  count: number;
  /** The last of them abandons this. */
  unused: Unused | undefined;
  /** The latest write that is being removed. */
  abandoned: (Unused & { readonly removal: Promise<void> }) | undefined;
}

/** One call that is acquiring a lock. */
interface Contender {
  readonly claim: LockClaim;
  readonly callers: Callers;
  readonly call: Call;
  readonly signal: CancelSignal;
}

interface Claimed {
  readonly own: ClaimKey;
  readonly claimedRevision: number;
  readonly hasLock: boolean;
}

/** The error of a lock or an election. Clients of etcd receive the text alone. */
export const lockError = (message: string): CallError =>
  new CallError({ code: 'UNKNOWN', reason: 'UNKNOWN', message });

const cancelled = (): CallError => lockError('context canceled');

const sessionExpired = (): CallError => lockError('mutex: session is expired');

export const keysOfLock = (name: string): KeyRange => withPrefix(`${name}/`);

/** @throws CallError if the caller has given up, or the key is gone */
function checkClaim(own: ClaimKey, { version }: Found, signal: CancelSignal): Version {
  if (signal.aborted) throw cancelled();
  if (version?.createRevision !== own.createRevision) throw sessionExpired();
  return version;
}

const claimKeyOf = ({ key, createRevision }: ClaimKey): ClaimKey => ({ key, createRevision });

const bytesOf = ({ key, behind, put }: ClaimChange): number =>
  key.length + (behind?.key.length ?? 0) + (put?.value?.length ?? 0);

/** Whether a full quota has refused a write that keeps the value of its key. */
const isRewriteRefused = (error: unknown, value: string | undefined): boolean =>
  value === undefined && toCallError(toEtcdError(error)).reason === 'QUOTA_EXCEEDED';

/** Whether a key is as this write has left it, and no other member uses it without writing it. */
const isExclusive = (unused: Unused | undefined, version: Version): boolean =>
  unused?.revision === revisionOf(version) && unused.behind === undefined;

/** Outcomes can arrive out of order. */
function recordUnused(callers: Callers, unused: Unused): void {
  if (unused.revision > (callers.unused?.revision ?? 0)) callers.unused = unused;
}

export class LockQueue {
  readonly scans = new SharedScans(
    (name, visit, signal) => this.keys.scan(keysOfLock(name), visit, signal),
    cancelled,
  );
  /** By key. */
  readonly #callers = new TextMap<Callers>();

  constructor(
    readonly keys: LockKeys,
    private readonly cleanup: LockCleanup,
  ) {}

  /**
   * Waits for a lock. A caller who gives up leaves no key behind.
   * @param call must continue after the client has given up, because the key could else appear later
   * @param signal aborts when the caller gives up
   * @throws CallError
   */
  async acquire(claim: LockClaim, call: Call, signal: CancelSignal): Promise<AcquiredLock> {
    const key = `${claim.name}/${claim.lease.toString(16)}`;
    const callers = this.#callers.get(key) ?? { key, count: 0, unused: undefined, abandoned: undefined };
    this.#callers.set(key, callers);
    return this.#asCaller(callers, async () => {
      // With a short removal, the group of the key may not let this call write it again.
      if (callers.abandoned?.isLasting === false)
        await abortable(callers.abandoned.removal, signal, cancelled);
      return this.#acquire({ claim, callers, call, signal });
    });
  }

  async #acquire(contender: Contender): Promise<AcquiredLock> {
    const { claim, callers, call, signal } = contender;
    const { own, claimedRevision, hasLock } = await this.#claim(contender);
    if (hasLock) return { ...own, claimedRevision, revision: claimedRevision };
    const { key } = own;
    let hasWaited = false;
    for (;;) {
      const listed = await this.#placeOf(own, claim.name, signal);
      const { before } = listed;
      if (before === undefined) {
        // This replica can be behind the others, where the lease may have ended.
        const latest = hasWaited
          ? await this.keys.confirmed(oneKey(key), call, () => this.keys.get(key, signal))
          : listed;
        const version = checkClaim(own, latest, signal);
        if (isExclusive(callers.unused, version)) {
          callers.unused = undefined;
          return { ...own, claimedRevision, revision: latest.revision };
        }
        const revision = await this.#hold(contender, own, undefined, latest.revision);
        if (revision === undefined) throw sessionExpired();
        return { ...own, claimedRevision, revision };
      }
      hasWaited = true;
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

  /** Creates the key, or takes over that of an earlier claim with this lease. */
  async #claim(contender: Contender): Promise<Claimed> {
    const { claim, callers, signal } = contender;
    const { key } = callers;
    const put = { value: claim.value ?? '', lease: claim.lease };
    while (!signal.aborted) {
      const { revision, succeeded } = await this.#writeUnused(contender, { key, createRevision: 0, put });
      if (succeeded)
        return { own: { key, createRevision: revision }, claimedRevision: revision, hasLock: false };
      const claimed = await this.#takeOver(contender);
      if (claimed !== undefined) return claimed;
    }
    throw cancelled();
  }

  /** Returns undefined if the key or the one before it has changed meanwhile. */
  async #takeOver(contender: Contender): Promise<Claimed | undefined> {
    const { claim, callers, signal } = contender;
    const { key } = callers;
    const { version: present } = await this.keys.get(key, signal);
    if (present === undefined) return undefined;
    const own = claimKeyOf(present);
    const { revision, before } = await this.#placeOf(own, claim.name, signal);
    if (signal.aborted) throw cancelled();
    const modRevision = revisionOf(present);
    const value = claim.value === present.value ? undefined : claim.value;
    if (value === undefined && modRevision === callers.unused?.revision)
      return { own, claimedRevision: revision, hasLock: false };

    const reachesLimit = present.version + 1 >= claimVersionLimit;
    const isAbandoned = isExclusive(callers.abandoned, present) && !reachesLimit;
    if (before === undefined && !isAbandoned) {
      const heldRevision = await this.#hold(contender, own, value, revision);
      return heldRevision === undefined ? undefined : { own, claimedRevision: heldRevision, hasLock: true };
    }

    const behind = before && claimKeyOf(before);
    const change = { key, modRevision, behind, put: { value, lease: claim.lease } };
    try {
      const changed = await this.#writeUnused(contender, change, reachesLimit ? behind : undefined);
      return changed.succeeded ? { own, claimedRevision: changed.revision, hasLock: false } : undefined;
    } catch (error) {
      if (behind === undefined || !isRewriteRefused(error, value)) throw error;
      recordUnused(callers, { revision: modRevision, behind, isLasting: await this.keys.allRewriteClaims() });
      return { own, claimedRevision: revision, hasLock: false };
    }
  }

  /**
   * Acquires the lock with a key that was first at `seenRevision`, by writing it again. A failure does not remove the key, because an
   * earlier call may hold the lock with it. Returns the revision of the lock, or undefined if the key is gone.
   */
  async #hold(
    { claim, callers, call }: Contender,
    own: ClaimKey,
    value: string | undefined,
    seenRevision: number,
  ): Promise<number | undefined> {
    const { revision, succeeded } = await this.keys
      .change({ ...own, put: { value, lease: claim.lease } }, call)
      .catch((error: unknown): Changed => {
        if (!isRewriteRefused(error, value)) throw error;
        return { revision: seenRevision, succeeded: true };
      });
    if (!succeeded) return undefined;
    if (callers.unused !== undefined && callers.unused.revision <= revision) callers.unused = undefined;
    return revision;
  }

  /** @param behind see `Unused` */
  async #writeUnused(contender: Contender, change: ClaimChange, behind?: ClaimKey): Promise<Changed> {
    const { claim, callers, call, signal } = contender;
    const isLasting = await this.keys.allRewriteClaims();
    const record = (changed: Changed | undefined): void => {
      if (changed?.succeeded === true)
        recordUnused(callers, { revision: changed.revision, behind, isLasting });
    };
    const onDoubt = ({ learn, end }: Doubt<Changed>): void => {
      const step = { bytes: bytesOf(change), attempt: learn, mayPersist: () => this.keys.allRewriteClaims() };
      void this.#asCaller(callers, () => this.cleanup.run(step).then(record).finally(end));
    };
    const recording = isLasting
      ? { signal, ratedPrefix: this.keys.ratedPrefixOf(change.key), onDoubt }
      : undefined;
    const changed = await this.keys.change(change, call, [keysOfLock(claim.name)], recording);
    record(changed);
    return changed;
  }

  async #asCaller<Result>(callers: Callers, run: () => Promise<Result>): Promise<Result> {
    callers.count += 1;
    try {
      return await run();
    } finally {
      callers.count -= 1;
      if (callers.count === 0) this.#leave(callers);
    }
  }

  #leave(callers: Callers): void {
    const { key, unused } = callers;
    callers.unused = undefined;
    if (unused !== undefined) callers.abandoned = { ...unused, removal: this.#remove(callers, unused) };
    else if (callers.abandoned === undefined) this.#callers.delete(key);
  }

  /** If this fails, the key stays until its lease ends. */
  async #remove(callers: Callers, { revision, behind, isLasting }: Unused): Promise<void> {
    const removal = { key: callers.key, modRevision: revision, behind };
    await this.cleanup.run({
      bytes: bytesOf(removal),
      attempt: () => this.#removeOnce(removal),
      mayPersist: async () => isLasting && (await this.keys.allRewriteClaims()),
    });
    if (callers.abandoned?.revision !== revision) return;
    callers.abandoned = undefined;
    if (callers.count === 0) this.#leave(callers);
  }

  /** A key that may be removed only while it waits can have another claim before it by now. Each round has an earlier one, so they end. */
  async #removeOnce(first: ClaimChange): Promise<void> {
    const call = internalCall();
    const name = first.key.slice(0, first.key.lastIndexOf('/'));
    for (let removal = first; ;) {
      const { succeeded } = await this.keys.change(removal, call);
      if (succeeded || removal.behind === undefined) return;
      const { version } = await this.keys.get(removal.key, call.signal);
      if (version === undefined || revisionOf(version) !== removal.modRevision) return;
      const { before } = await this.#placeOf(claimKeyOf(version), name, call.signal);
      if (before === undefined || before.createRevision >= removal.behind.createRevision) return;
      removal = { ...removal, behind: claimKeyOf(before) };
    }
  }
}
