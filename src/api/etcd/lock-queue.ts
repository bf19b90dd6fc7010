import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Random } from '../../runtime/random.js';
import { oneKey, withPrefix, type KeyRange } from '../../state/mvcc/key-range.js';
import { revisionOf, type Version } from '../../state/mvcc/version.js';
import type { Call } from '../call/call.js';
import { untimed } from '../call/untimed.js';
import type { LockCleanup } from './lock-cleanup.js';
import type { Changed, ClaimChange, Found, LockKeys } from './lock-keys.js';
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

/** Calls of this replica with the same key, for instance because a client gave up and called again. A pending cleanup counts as one. */
interface Callers {
  readonly key: string;
  count: number;
  /** The revision of a write of the key with which no caller has acquired the lock. The last caller removes the key if it has not changed since. */
  unusedRevision: number | undefined;
}

/** One call that is acquiring a lock. */
interface Contender {
  readonly claim: LockClaim;
  readonly callers: Callers;
  readonly call: Call;
  readonly signal: CancelSignal;
}

interface WrittenClaim {
  readonly own: ClaimKey;
  readonly claimedRevision: number;
}

/** The error of a lock or an election. Clients of etcd receive the text alone. */
export const lockError = (message: string): CallError =>
  new CallError({ code: 'UNKNOWN', reason: 'UNKNOWN', message });

const cancelled = (): CallError => lockError('context canceled');

export const keysOfLock = (name: string): KeyRange => withPrefix(`${name}/`);

/** @throws CallError if the caller has given up, or the key is gone */
function checkedVersion(own: ClaimKey, { version }: Found, signal: CancelSignal): Version {
  if (signal.aborted) throw cancelled();
  if (version?.createRevision !== own.createRevision) throw lockError('mutex: session is expired');
  return version;
}

function recordUnused(callers: Callers, changed: Changed | undefined): void {
  if (changed?.succeeded === true)
    callers.unusedRevision = Math.max(callers.unusedRevision ?? 0, changed.revision);
}

const requestIdDigits = 32;

/**
 * Acquires locks by the recipe that clients of etcd also follow by themselves: each claim is a key under the name of the lock, and waits
 * until the key before it is gone.
 *
 * The key of a caller who gives up can be removed much later, when another call with the same lease relies on it, possibly at another
 * member. A removal therefore requires that the key is unchanged, and a call writes a key again before it relies on it.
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
    private readonly cleanup: LockCleanup,
    private readonly random: Random,
  ) {}

  /**
   * Waits for a lock. A caller who gives up leaves no key behind.
   * @param call must continue after the client has given up, because the key could else appear later
   * @param signal aborts when the caller gives up
   * @throws CallError
   */
  async acquire(claim: LockClaim, call: Call, signal: CancelSignal): Promise<AcquiredLock> {
    const key = `${claim.name}/${claim.lease.toString(16)}`;
    const callers = this.#callers.get(key) ?? { key, count: 0, unusedRevision: undefined };
    this.#callers.set(key, callers);
    return this.#asCaller(callers, async () => {
      const lock = await this.#acquire({ claim, callers, call, signal });
      callers.unusedRevision = undefined;
      return lock;
    });
  }

  async #acquire(contender: Contender): Promise<AcquiredLock> {
    const { claim, callers, call, signal } = contender;
    const { key } = callers;
    const { own, claimedRevision } = await this.#claim(contender);
    let hasWaited = false;
    for (;;) {
      const listed = await this.#placeOf(own, claim.name, signal);
      const { before } = listed;
      if (before !== undefined) {
        hasWaited = true;
        checkedVersion(own, listed, signal);
        const watched = [oneKey(before.key), oneKey(key)];
        await untimed(call, () => this.keys.feed.nextChange(watched, listed.revision, signal));
        continue;
      }
      // This replica can be behind the others, where the lease may have ended.
      const latest = hasWaited
        ? await this.keys.confirmed(oneKey(key), call, () => this.keys.get(key, signal))
        : listed;
      const version = checkedVersion(own, latest, signal);
      const isShared = callers.count > 1 || revisionOf(version) !== claimedRevision;
      if (!isShared) return { ...own, claimedRevision, revision: latest.revision };
      const { revision, succeeded } = await this.#rewrite(contender, version, undefined, 'first');
      if (signal.aborted) throw cancelled();
      if (succeeded) return { ...own, claimedRevision, revision };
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
  async #claim(contender: Contender): Promise<WrittenClaim> {
    const { claim, callers, signal } = contender;
    const { key } = callers;
    const put = { value: claim.value ?? '', lease: claim.lease };
    const unusedAtStart = callers.unusedRevision;
    while (!signal.aborted) {
      const created = await this.#writeUnused(contender, { key, createRevision: 0, put });
      if (created.succeeded)
        return { own: { key, createRevision: created.revision }, claimedRevision: created.revision };
      const { version: present } = await this.keys.get(key, signal);
      if (present === undefined) continue;
      const own: ClaimKey = { key, createRevision: present.createRevision };
      // Concurrent callers share one write. Otherwise only one of them would succeed in each round.
      const writtenRevision = revisionOf(present);
      const isFresh = writtenRevision === callers.unusedRevision && writtenRevision !== unusedAtStart;
      if (isFresh && present.value === put.value) return { own, claimedRevision: writtenRevision };
      const { before } = await this.#placeOf(own, claim.name, signal);
      const place = before === undefined ? 'first' : 'waiting';
      const rewritten = await this.#rewrite(contender, present, claim.value, place);
      if (rewritten.succeeded) return { own, claimedRevision: rewritten.revision };
    }
    throw cancelled();
  }

  /** Writes the key again, so that the pending removals of other calls fail. */
  #rewrite(
    contender: Contender,
    present: Version,
    value: string | undefined,
    place: 'first' | 'waiting',
  ): Promise<Changed> {
    const { claim, callers, call } = contender;
    const modRevision = revisionOf(present);
    const { key, createRevision } = present;
    const put = { value, lease: claim.lease };
    // A call that fails must not release the lock that another call with this lease has acquired.
    const mayBeHeld = place === 'first' && modRevision !== callers.unusedRevision;
    if (mayBeHeld) return this.keys.change({ key, createRevision, put }, call);
    return this.#writeUnused(contender, { key, modRevision, put });
  }

  /** Makes a write of the key that is undone unless a caller acquires the lock. */
  async #writeUnused({ claim, callers, call }: Contender, change: ClaimChange): Promise<Changed> {
    const requestId = this.random.hex(requestIdDigits);
    try {
      const changed = await this.keys.change(change, { ...call, requestId }, [keysOfLock(claim.name)]);
      recordUnused(callers, changed);
      return changed;
    } catch (error) {
      if (error instanceof CallError && error.reason === 'OUTCOME_UNKNOWN')
        void this.#asCaller(callers, () => this.#resolveDoubt(callers, change, requestId));
      throw error;
    }
  }

  /** The key does not show which call has written it. A retry with the same request id returns the outcome of this write. */
  async #resolveDoubt(callers: Callers, change: ClaimChange, requestId: string): Promise<void> {
    recordUnused(callers, await this.cleanup.change(change, requestId));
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
    const { key, unusedRevision } = callers;
    if (unusedRevision === undefined) this.#callers.delete(key);
    else void this.#asCaller(callers, () => this.#remove(callers, unusedRevision));
  }

  async #remove(callers: Callers, modRevision: number): Promise<void> {
    await this.cleanup.change({ key: callers.key, modRevision });
    // A caller that has come meanwhile can have recorded a later write.
    if (callers.unusedRevision === modRevision) callers.unusedRevision = undefined;
  }
}
