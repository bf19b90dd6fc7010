import type {
  CampaignRequest,
  CampaignResponse,
  LeaderKey,
  LeaderRequest,
  LeaderResponse,
  ProclaimRequest,
  ProclaimResponse,
  ResignRequest,
  ResignResponse,
} from '../../../gen/v3electionpb/v3election.js';
import { oneKey } from '../../state/mvcc/key-range.js';
import type { ReadView } from '../../state/read-view.js';
import { revisionOf, type Version } from '../../state/mvcc/version.js';
import { isAborted } from '../../runtime/abort.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Caller } from '../caller.js';
import { requestErrors } from './errors.js';
import { Headers } from './header.js';
import type { EtcdBackend } from './kv.js';
import type { LeaseApi } from './lease.js';
import {
  keysOfLock,
  lockError,
  putClaim,
  whileClaimed,
  type ClaimKey,
  type LockQueue,
} from './lock-queue.js';
import { leaseOrNew } from './lock.js';
import { keyValueOf } from './range.js';
import { nearestExact } from './transaction-wire.js';
import type { WatchFeed } from './watch-feed.js';

/** The service `v3electionpb.Election`, without its transport. An election is a lock: who has it is the leader. */
export class ElectionApi {
  readonly #headers: Headers;

  constructor(
    private readonly backend: EtcdBackend,
    private readonly queue: LockQueue,
    private readonly feed: WatchFeed,
    private readonly leases: LeaseApi,
  ) {
    this.#headers = new Headers(backend);
  }

  /** See `LockQueue.acquire`. */
  async campaign(request: CampaignRequest, caller: Caller, signal: CancelSignal): Promise<CampaignResponse> {
    const lease = await leaseOrNew(request.lease, this.leases, caller);
    const claim = { name: toBinaryString(request.name), lease, value: toBinaryString(request.value) };
    const { key, createRevision, claimedRevision } = await this.queue.acquire(claim, caller, signal);
    return {
      header: this.#headers.at(claimedRevision),
      leader: { name: request.name, key: fromBinaryString(key), rev: BigInt(createRevision), lease },
    };
  }

  async proclaim({ leader, value }: ProclaimRequest, caller: Caller): Promise<ProclaimResponse> {
    const claim = claimOf(leader);
    const lease = await leaseOrNew(leader?.lease ?? 0n, this.leases, caller);
    const transaction = whileClaimed(claim, putClaim(claim.key, toBinaryString(value), lease));
    const { revision, changes } = await caller.run({ kind: 'transaction', transaction });
    if (changes === 0) throw lockError('election: not leader');
    return { header: this.#headers.at(revision) };
  }

  async resign({ leader }: ResignRequest, caller: Caller): Promise<ResignResponse> {
    const claim = claimOf(leader);
    const transaction = whileClaimed(claim, { kind: 'delete', range: oneKey(claim.key) });
    const { revision } = await caller.run({ kind: 'transaction', transaction });
    return { header: this.#headers.at(revision) };
  }

  async leader({ name }: LeaderRequest, caller: Caller): Promise<LeaderResponse> {
    const { revision, leader } = await this.#leaderOf(toBinaryString(name), caller);
    if (leader === undefined) throw lockError('election: no leader');
    return this.#responseOf(leader, revision);
  }

  /** Yields each leader, and the values that it proclaims. Can skip what happened between two leaders. */
  async *observe(
    request: LeaderRequest,
    caller: Caller,
    signal: CancelSignal,
  ): AsyncGenerator<LeaderResponse> {
    const name = toBinaryString(request.name);
    const range = keysOfLock(name);
    while (!isAborted(signal)) {
      const { revision, leader } = await this.#leaderOf(name, caller);
      if (leader !== undefined) {
        yield this.#responseOf(leader, revision);
        yield* this.#valuesAfter(leader, caller, signal);
      } else if (isEmpty(this.backend.view().range(range))) {
        await this.feed.nextChange([range], signal);
      }
    }
  }

  /** Yields the later values of a leader until its key is deleted. */
  async *#valuesAfter(leader: Version, caller: Caller, signal: CancelSignal): AsyncGenerator<LeaderResponse> {
    const range = oneKey(leader.key);
    let last = leader;
    while (!isAborted(signal)) {
      const view = this.backend.view();
      if (view.get(leader.key)?.createRevision !== leader.createRevision) return;
      const versions = versionsAfter(view, last);
      if (versions.length === 0) await this.feed.nextChange([range], signal);
      for (const version of versions) {
        // The rights of the client can have changed.
        caller.checkWatching(range);
        yield this.#responseOf(version, revisionOf(version));
        last = version;
      }
    }
  }

  async #leaderOf(name: string, caller: Caller) {
    const range = keysOfLock(name);
    const view = await caller.read([range], false);
    const first: { version?: Version } = {};
    await view.scan(range, (version) => {
      if (version.createRevision < (first.version?.createRevision ?? Infinity)) first.version = version;
    });
    return { revision: view.revision, leader: first.version };
  }

  #responseOf(leader: Version, revision: number): LeaderResponse {
    return { header: this.#headers.at(revision), kv: keyValueOf(leader) };
  }
}

/** @throws CallError if the client names none */
function claimOf(leader: LeaderKey | undefined): ClaimKey {
  if (leader === undefined) throw lockError('"leader" field must be provided');
  if (leader.key.length === 0) throw requestErrors.emptyKey();
  return { key: toBinaryString(leader.key), createRevision: nearestExact(leader.rev) };
}

const isEmpty = ([first]: Iterable<Version>): boolean => first === undefined;

/** The versions that followed one, as far as they are kept. */
function versionsAfter(view: ReadView, last: Version): Version[] {
  const [key, modRevision] = [last.key, revisionOf(last)];
  const versions: Version[] = [];
  let version = view.get(key);
  while (version !== undefined && revisionOf(version) > modRevision) {
    versions.push(version);
    const revision = revisionOf(version) - 1;
    version = revision < view.compactRevision ? undefined : view.get(key, revision);
  }
  return versions.reverse();
}
