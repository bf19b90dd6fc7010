import { LeaseService as service } from '../../../gen/etcdserverpb/rpc.js';
import type {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from '../../../gen/etcdserverpb/rpc.js';
import type { FlowControl } from '../../grpc-server/call.js';
import { everyKey, oneKey, type KeyRange } from '../../state/mvcc/key-range.js';
import { isTimed, type Lease } from '../../state/mvcc/leases.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import { leaderWaitLimitMs } from '../../replica/leader-wait.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { SendReply } from '../../rpc/handlers.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { Clock } from '../../runtime/clock.js';
import { hash64Bytes, Hasher } from '../../runtime/hash.js';
import type { Random } from '../../runtime/random.js';
import { StoreRefused } from '../../state/read-view.js';
import { rootGroup } from '../../state/shards/map.js';
import type { Caller } from '../caller.js';
import { RequestThrottle } from '../request-throttle.js';
import { GroupUnavailable, NotHere } from '../shards/placement.js';
import type { SharedLeases } from '../shards/shared-leases.js';
import { noLeader, outcomeUnknown, refusalError, requestErrors } from './errors.js';
import { Headers } from './header.js';
import type { EtcdBackend } from './kv.js';

/** As in etcd. */
const ttlLimitSeconds = 9_000_000_000n;

const max = (one: bigint, other: bigint): bigint => (one > other ? one : other);

/** A positive number of 63 bits. @param digits 16 hexadecimal digits */
const leaseNumber = (digits: string): bigint => max(1n, BigInt.asUintN(63, BigInt(`0x${digits}`)));

/** The lease for a request that names none. Different requests have different leases. */
const leaseIdOf = (requestId: string): bigint =>
  leaseNumber(Buffer.from(hash64Bytes(new Hasher().text(requestId).finish())).toString('hex'));

/** The service `etcdserverpb.Lease`, without its transport. */
export class LeaseApi {
  readonly #headers: Headers;

  constructor(
    private readonly backend: EtcdBackend &
      Pick<ServiceBackend, 'leaseRemainingMs' | 'electionTimeoutMs' | 'hasLeader'>,
    private readonly clock: Clock,
    private readonly random: Random,
    private readonly shared?: SharedLeases,
  ) {
    this.#headers = new Headers(backend);
  }

  async grant({ TTL, ID }: LeaseGrantRequest, caller: Caller): Promise<LeaseGrantResponse> {
    if (TTL > ttlLimitSeconds) throw requestErrors.ttlTooLarge();
    // A shorter lease would hardly survive a change of the leader.
    const minimum = BigInt(Math.ceil((1.5 * this.backend.electionTimeoutMs) / 1000));
    const ttl = max(TTL, minimum);
    const { requestId } = caller;
    // A retry of the call must grant the same lease.
    const id = ID || (requestId === undefined ? leaseNumber(this.random.hex(16)) : leaseIdOf(requestId));
    const operation = { kind: 'grant-lease', id: String(id), ttlSeconds: Number(ttl) } as const;
    // A client can see the keys of a lease vanish before its id is free.
    if (ID !== 0n && this.#spread) {
      await caller.read([], false);
      if (!(await this.#spread.hasEnded(operation.id, caller.signal)))
        throw new GroupUnavailable('the earlier lease is still ending');
    }
    try {
      const { revision } = await caller.run(operation);
      return { header: this.#headers.at(revision), ID: id, TTL: ttl, error: '' };
    } catch (error) {
      const isTaken = error instanceof StoreRefused && error.refusal === 'lease-exists';
      if (isTaken && ID === 0n && requestId === undefined) return this.grant({ TTL, ID }, caller);
      throw error;
    }
  }

  /** Grants a lease within another call, which cannot be passed on. */
  async grantForLock(TTL: bigint, caller: Caller): Promise<LeaseGrantResponse> {
    try {
      return await this.grant({ TTL, ID: 0n }, caller);
    } catch (error) {
      const router = this.shared?.queries.router;
      if (!(error instanceof NotHere) || router === undefined) throw error;
      return router.atRoot(() => router.call(rootGroup, service.leaseGrant, { TTL, ID: 0n }), caller.signal);
    }
  }

  async revoke({ ID }: LeaseRevokeRequest, caller: Caller): Promise<LeaseRevokeResponse> {
    if (ID === 0n) throw refusalError('lease-not-found');
    // The rights of the client depend on the keys that the lease has now.
    await caller.read([], false);
    const { revision } = await caller.run({ kind: 'revoke-lease', id: String(ID) });
    if (this.#spread === undefined) return { header: this.#headers.at(revision) };
    if (!(await this.#spread.hasEnded(String(ID), caller.signal))) throw outcomeUnknown();
    return { header: this.#headers.current };
  }

  /** Renews a lease. A TTL of 0 in the response means that there is none. A stream has no deadline, so the wait is limited as in etcd. */
  keepAlive(request: LeaseKeepAliveRequest, caller: Caller): Promise<LeaseKeepAliveResponse> {
    return new Promise((resolve, reject) => {
      const timer = this.clock.timer(leaderWaitLimitMs, () =>
        reject(this.backend.hasLeader ? outcomeUnknown() : noLeader()),
      );
      this.#renew(request, caller)
        .finally(() => timer.cancel())
        .then(resolve, reject);
    });
  }

  async #renew({ ID }: LeaseKeepAliveRequest, caller: Caller): Promise<LeaseKeepAliveResponse> {
    const id = String(ID);
    try {
      if (ID !== 0n) await caller.renewLease(id);
    } catch (error) {
      if (!(error instanceof NotHere) || this.shared === undefined) throw error;
      return this.shared.renewAtRoot(id, caller.signal);
    }
    // The lease may have ended since the renewal.
    const { revision, leases } = this.backend.view();
    const lease = leases.get(id);
    return {
      header: this.#headers.at(revision),
      ID,
      TTL: BigInt(lease && isTimed(lease) ? lease.ttlSeconds : 0),
    };
  }

  async timeToLive(
    { ID, keys: hasKeys }: LeaseTimeToLiveRequest,
    caller: Caller,
  ): Promise<LeaseTimeToLiveResponse> {
    const id = String(ID);
    const { revision, leases } = await caller.read([], false);
    const router = this.#spread?.queries.router;
    if (router !== undefined && router.local.number !== rootGroup) {
      const response = await router.atRoot(
        () => router.call(rootGroup, service.leaseTimeToLive, { ID, keys: hasKeys }),
        caller.signal,
      );
      caller.checkRead(rangesOf(response.keys.map(toBinaryString)));
      return response;
    }
    const header = this.#headers.at(revision);
    const lease = leases.get(id);
    if (lease === undefined) return { header, ID, TTL: -1n, grantedTTL: 0n, keys: [] };
    const remainingMs = this.backend.leaseRemainingMs(id) ?? 0;
    const keys = hasKeys
      ? (this.#spread ? await this.#spread.keysOf(id, caller.signal) : [...leases.keys(id)]).sort()
      : [];
    if (hasKeys) caller.checkRead(keys.map(oneKey));
    return {
      header,
      ID,
      TTL: BigInt(Math.floor(remainingMs / 1000)),
      grantedTTL: BigInt(lease.ttlSeconds),
      keys: keys.map(fromBinaryString),
    };
  }

  async leases(caller: Caller): Promise<LeaseLeasesResponse> {
    const { revision, leases } = await caller.read([], false);
    caller.checkRead(this.#spread ? [everyKey] : rangesOf(leases.allKeys()));
    if ((this.#spread?.local.number ?? rootGroup) !== rootGroup) throw new NotHere(rootGroup, true);
    const ids = this.#byExpiry(leases.view().entries()).map((id) => ({ ID: BigInt(id) }));
    return { header: this.#headers.at(revision), leases: ids };
  }

  /** Undefined until a group is added. */
  get #spread(): SharedLeases | undefined {
    return this.shared?.local.hasLanes === true ? this.shared : undefined;
  }

  /** The ids of the leases, beginning with the one that expires first. */
  #byExpiry(leases: Iterable<Lease>): LeaseId[] {
    // The clock runs meanwhile. Reading the last renewal first keeps leases with equal TTLs in the order of their renewals.
    return [...leases]
      .sort((one, other) => other.renewal - one.renewal)
      .map(({ id, renewal }) => ({ id, renewal, remainingMs: this.backend.leaseRemainingMs(id) ?? 0 }))
      .sort((one, other) => one.remainingMs - other.remainingMs || one.renewal - other.renewal)
      .map(({ id }) => id);
  }
}

/** Requests of one stream that are not answered, or whose responses the client has not taken. Further ones wait. */
const streamLimitRequests = 4096;

/** Answers the requests of one stream of `LeaseKeepAlive` in their order. */
export class KeepAliveStream {
  readonly #throttle: RequestThrottle;
  #answered: Promise<void> = Promise.resolve();

  constructor(
    private readonly api: LeaseApi,
    private readonly caller: Caller,
    private readonly send: SendReply<LeaseKeepAliveResponse>,
    flow: FlowControl | undefined,
  ) {
    this.#throttle = new RequestThrottle(flow, streamLimitRequests);
  }

  /** Resolves when all requests so far are answered. */
  get answered(): Promise<void> {
    return this.#answered;
  }

  /** Rejects with the error that ends the stream. */
  receive(request: LeaseKeepAliveRequest): Promise<void> {
    const onSent = this.#throttle.begin();
    const response = this.api.keepAlive(request, this.caller);
    this.#answered = Promise.all([response, this.#answered]).then(([reply]) => this.send(reply, onSent));
    return this.#answered;
  }
}

function* rangesOf(keys: Iterable<string>): Generator<KeyRange> {
  for (const key of keys) yield oneKey(key);
}
