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
import type { VersionedStore } from '../../state/mvcc/store.js';
import type { Version } from '../../state/mvcc/version.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { isAborted } from '../../runtime/abort.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { requestErrors } from './errors.js';
import { Headers } from './header.js';
import type { KeyChanges } from './key-changes.js';
import { run, storeOf, type Execute } from './kv.js';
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
import { keyValueOf, visitRange } from './range.js';
import { nearestExact } from './transaction-wire.js';

/** The service `v3electionpb.Election`, without its transport. An election is a lock: who has it is the leader. */
export class ElectionApi {
  readonly #headers: Headers;

  constructor(
    private readonly backend: Pick<ServiceBackend, 'identity' | 'versions'>,
    private readonly queue: LockQueue,
    private readonly changes: KeyChanges,
    private readonly leases: LeaseApi,
    private readonly clock: Clock,
  ) {
    this.#headers = new Headers(backend);
  }

  /** See `LockQueue.acquire`. */
  async campaign(
    request: CampaignRequest,
    execute: Execute,
    signal: CancelSignal,
  ): Promise<CampaignResponse> {
    const lease = await leaseOrNew(request.lease, this.leases, execute);
    const claim = { name: toBinaryString(request.name), lease, value: toBinaryString(request.value) };
    const { key, createRevision, claimedRevision } = await this.queue.acquire(claim, execute, signal);
    return {
      header: this.#headers.at(claimedRevision),
      leader: { name: request.name, key: fromBinaryString(key), rev: BigInt(createRevision), lease },
    };
  }

  async proclaim({ leader, value }: ProclaimRequest, execute: Execute): Promise<ProclaimResponse> {
    const claim = claimOf(leader);
    const lease = await leaseOrNew(leader?.lease ?? 0n, this.leases, execute);
    const transaction = whileClaimed(claim, putClaim(claim.key, toBinaryString(value), lease));
    const { revision, changes } = await run({ kind: 'transaction', transaction }, [], execute);
    if (changes === 0) throw lockError('election: not leader');
    return { header: this.#headers.at(revision) };
  }

  async resign({ leader }: ResignRequest, execute: Execute): Promise<ResignResponse> {
    const claim = claimOf(leader);
    const transaction = whileClaimed(claim, { kind: 'delete', range: oneKey(claim.key) });
    const { revision } = await run({ kind: 'transaction', transaction }, [], execute);
    return { header: this.#headers.at(revision) };
  }

  async leader({ name }: LeaderRequest, execute: Execute): Promise<LeaderResponse> {
    const { revision, leader } = await this.#leaderOf(toBinaryString(name), execute);
    if (leader === undefined) throw lockError('election: no leader');
    return this.#responseOf(leader, revision);
  }

  /** Yields each leader, and the values that it proclaims. Can skip what happened between two leaders. */
  async *observe(
    request: LeaderRequest,
    execute: Execute,
    signal: CancelSignal,
  ): AsyncGenerator<LeaderResponse> {
    const name = toBinaryString(request.name);
    const range = keysOfLock(name);
    while (!isAborted(signal)) {
      const { revision, leader } = await this.#leaderOf(name, execute);
      if (leader !== undefined) {
        yield this.#responseOf(leader, revision);
        yield* this.#valuesAfter(leader, execute, signal);
      } else if (storeOf(this.backend).range(range).next().done === true) {
        await this.changes.next([range], signal);
      }
    }
  }

  /** Yields the later values of a leader until its key is deleted. */
  async *#valuesAfter(
    leader: Version,
    execute: Execute,
    signal: CancelSignal,
  ): AsyncGenerator<LeaderResponse> {
    const range = oneKey(leader.key);
    let last = leader;
    while (!isAborted(signal)) {
      const store = storeOf(this.backend);
      if (store.get(leader.key)?.createRevision !== leader.createRevision) return;
      const versions = versionsAfter(store, last);
      if (versions.length === 0) await this.changes.next([range], signal);
      for (const version of versions) {
        // The rights of the client can have changed.
        await execute({ kind: 'read', ranges: [range], isSerializable: true });
        yield this.#responseOf(version, version.modRevision);
        last = version;
      }
    }
  }

  async #leaderOf(name: string, execute: Execute) {
    const range = keysOfLock(name);
    await execute({ kind: 'read', ranges: [range], isSerializable: false });
    const store = storeOf(this.backend);
    const { revision } = store;
    const first: { version?: Version } = {};
    await visitRange(store, range, revision, this.clock, (version) => {
      if (version.createRevision < (first.version?.createRevision ?? Infinity)) first.version = version;
    });
    return { revision, leader: first.version };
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

/** The versions that followed one, as far as they are kept. */
function versionsAfter(store: VersionedStore, { key, modRevision }: Version): Version[] {
  const versions: Version[] = [];
  let version = store.get(key);
  while (version !== undefined && version.modRevision > modRevision) {
    versions.push(version);
    const revision = version.modRevision - 1;
    version = revision < store.compactRevision ? undefined : store.get(key, { revision });
  }
  return versions.reverse();
}
