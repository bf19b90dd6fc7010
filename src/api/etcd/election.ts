import {
  LeaderResponse,
  type CampaignRequest,
  type CampaignResponse,
  type LeaderKey,
  type LeaderRequest,
  type ProclaimRequest,
  type ProclaimResponse,
  type ResignRequest,
  type ResignResponse,
} from '../../../gen/v3electionpb/v3election.js';
import { toCallError } from '../../rpc/call-error.js';
import { isAborted } from '../../runtime/abort.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { ReadExpired } from '../../runtime/table.js';
import { oneKey } from '../../state/mvcc/key-range.js';
import { revisionOf, valueBytesOf, type Version } from '../../state/mvcc/version.js';
import { rightsOf, type Call } from '../call/call.js';
import type { Encode } from '../call/context.js';
import { requestErrors, toEtcdError } from './errors.js';
import { Headers } from './header.js';
import type { EtcdBackend } from './kv.js';
import type { LeaseApi } from './lease.js';
import type { ClaimKey } from './lock-keys.js';
import { keysOfLock, lockError, type LockQueue } from './lock-queue.js';
import { leaseOrNew } from './lock.js';
import { keyValueOf } from './range.js';
import { nearestExact } from './transaction-wire.js';

/** The service `v3electionpb.Election`, without its transport. An election is a lock: who has it is the leader. */
export class ElectionApi {
  readonly #headers: Headers;

  constructor(
    private readonly backend: EtcdBackend,
    private readonly queue: LockQueue,
    private readonly leases: LeaseApi,
  ) {
    this.#headers = new Headers(backend);
  }

  /** See `LockQueue.acquire`. */
  async campaign(request: CampaignRequest, call: Call, signal: CancelSignal): Promise<CampaignResponse> {
    const lease = await leaseOrNew(request.lease, this.leases, call);
    const claim = { name: toBinaryString(request.name), lease, value: toBinaryString(request.value) };
    const { key, createRevision, claimedRevision } = await this.queue.acquire(claim, call, signal);
    return {
      header: this.#headers.at(claimedRevision),
      leader: { name: request.name, key: fromBinaryString(key), rev: BigInt(createRevision), lease },
    };
  }

  async proclaim({ leader, value }: ProclaimRequest, call: Call): Promise<ProclaimResponse> {
    const claim = claimOf(leader);
    const lease = await leaseOrNew(leader?.lease ?? 0n, this.leases, call);
    const { revision, succeeded } = await this.queue.keys.change(
      { ...claim, put: { value: toBinaryString(value), lease } },
      call,
    );
    if (!succeeded) throw lockError('election: not leader');
    return { header: this.#headers.at(revision) };
  }

  async resign({ leader }: ResignRequest, call: Call): Promise<ResignResponse> {
    const { revision } = await this.queue.keys.change(claimOf(leader), call);
    return { header: this.#headers.at(revision) };
  }

  async leader({ name }: LeaderRequest, call: Call): Promise<Encode> {
    const { revision, leader } = await this.#leaderOf(toBinaryString(name), call);
    if (leader === undefined) throw lockError('election: no leader');
    const view = this.backend.view();
    const encode = view.runningRead().later(this.#encoderOf(leader, revision));
    const contents = { versions: [leader], isRepeatable: true };
    const held = view.waitingResponses?.later(encode, contents, call.signal) ?? encode;
    return Object.assign(held, { valueBytes: valueBytesOf(leader) });
  }

  #encoderOf(leader: Version, revision: number): Encode {
    return () => LeaderResponse.encode(this.#responseOf(leader, revision)).finish();
  }

  /** Yields each leader, and the values that it proclaims. Can skip what happened between two leaders. */
  async *observe(request: LeaderRequest, call: Call, signal: CancelSignal): AsyncGenerator<LeaderResponse> {
    const name = toBinaryString(request.name);
    const range = keysOfLock(name);
    while (!isAborted(signal)) {
      const { revision, leader } = await this.#leaderOf(name, call);
      if (leader !== undefined) {
        yield this.#responseOf(leader, revision);
        yield* this.#valuesAfter(leader, call, signal);
      } else {
        await this.queue.keys.feed.nextChange([range], revision, signal);
      }
    }
  }

  /** Yields the later values of a leader until its key is deleted. */
  async *#valuesAfter(leader: Version, call: Call, signal: CancelSignal): AsyncGenerator<LeaderResponse> {
    const range = oneKey(leader.key);
    let last = leader;
    while (!isAborted(signal)) {
      const { revision, version: newest } = await this.queue.keys.get(leader.key, signal);
      if (newest?.createRevision !== leader.createRevision) return;
      const versions = await this.#versionsAfter(last, newest, signal);
      if (versions.length === 0) await this.queue.keys.feed.nextChange([range], revision, signal);
      // Versions that are dropped while the client is slow are listed again.
      const hold = this.backend.view().waitingResponses?.add({ versions }, () => versions.splice(0), signal);
      try {
        for (const version of versions) {
          // The rights of the client can have changed.
          rightsOf(call)?.checkWatching(range);
          try {
            yield this.#responseOf(version, revisionOf(version));
          } catch (error) {
            if (!(error instanceof ReadExpired) || version === versions[0]) throw error;
            // The value was deleted while the client took the earlier ones, so the remaining versions are listed again.
            break;
          }
          last = version;
          hold?.onProgress();
        }
      } finally {
        hold?.release();
      }
    }
  }

  /** The versions that followed one, as far as they are kept. */
  async #versionsAfter(last: Version, newest: Version, signal: CancelSignal): Promise<Version[]> {
    const versions: Version[] = [];
    try {
      for (
        let version: Version | undefined = newest;
        version !== undefined && version.version > last.version;
      ) {
        versions.push(version);
        if (version.version === last.version + 1) break;
        ({ version } = await this.queue.keys.get(last.key, signal, revisionOf(version) - 1));
      }
    } catch (error) {
      if (toCallError(toEtcdError(error)).reason !== 'REVISION_COMPACTED') throw error;
    }
    return versions.reverse();
  }

  async #leaderOf(name: string, call: Call) {
    const { keys, scans } = this.queue;
    let leader: Version | undefined;
    const visit = (version: Version): void => {
      if (version.createRevision < (leader?.createRevision ?? Infinity)) leader = version;
    };
    const revision = await keys.confirmed(keysOfLock(name), call, () =>
      scans.visit(name, visit, call.signal),
    );
    return { revision, leader };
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
