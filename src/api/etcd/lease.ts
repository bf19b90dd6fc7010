import type {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  LeaseTimeToLiveRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { SendReply, StreamHandler } from '../../rpc/handlers.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { hash64Bytes, Hasher } from '../../runtime/hash.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';
import type { Random } from '../../runtime/random.js';
import { TimeSlices, type Steps } from '../../runtime/time-slices.js';
import { everyKey, oneKey } from '../../state/mvcc/key-range.js';
import { isTimed } from '../../state/mvcc/leases.js';
import { anyLease, type LeaseId } from '../../state/mvcc/version.js';
import { StoreRefused, type ReadView } from '../../state/reads/read-view.js';
import { idIn } from '../../state/sessions/request-name.js';
import { permissionDenied, type Rights } from '../access/rights.js';
import { rightsOf, type Call } from '../call/call.js';
import { changeTask, stateTask, unchanged, type TaskRunner } from '../call/task.js';
import type { DuplexCall } from '../call/method.js';
import { refusalError, requestErrors } from './errors.js';
import { Headers } from './header.js';
import { KeepAliveStream } from './keep-alive.js';
import type { EtcdBackend } from './kv.js';
import { encodeTimeToLive } from './lease-keys.js';
import { encodeLeaseList, listedLeaseBytes } from './lease-list.js';
import { sentWithin, type EncodedReply } from './range-encoding.js';

/** As in etcd. */
export const ttlLimitSeconds = 9_000_000_000n;

const max = (one: bigint, other: bigint): bigint => (one > other ? one : other);

/** A positive number of 63 bits. @param digits 16 hexadecimal digits */
const leaseNumber = (digits: string): bigint => max(1n, BigInt.asUintN(63, BigInt(`0x${digits}`)));

/** The lease for a request that names none. Different requests have different leases. */
const leaseIdOf = (requestId: string): bigint =>
  leaseNumber(Buffer.from(hash64Bytes(new Hasher().text(requestId).finish())).toString('hex'));

const renewalTags = tagsOf('etcdserverpb.LeaseKeepAliveResponse', { header: 1, ID: 2, TTL: 3 });

const encodeRenewal = Writer.encoder((writer, header: Uint8Array, id: LeaseId, ttlSeconds: number) =>
  writer
    .bytes(renewalTags.header, header)
    .optionalNumber(renewalTags.ID, id === '0' ? undefined : id)
    .number(renewalTags.TTL, ttlSeconds),
);

/** The service `etcdserverpb.Lease`, without its transport. */
export class LeaseApi {
  protected readonly headers: Headers;

  constructor(
    private readonly backend: EtcdBackend &
      Pick<ServiceBackend, 'leaseRemainingMs' | 'electionTimeoutMs' | 'hasLeader'>,
    protected readonly tasks: TaskRunner,
    protected readonly clock: Clock,
    private readonly random: Random,
  ) {
    this.headers = new Headers(backend);
  }

  async grant({ TTL, ID }: LeaseGrantRequest, call: Call): Promise<LeaseGrantResponse> {
    if (TTL > ttlLimitSeconds) throw requestErrors.ttlTooLarge();
    // A shorter lease would hardly survive a change of the leader.
    const minimum = BigInt(Math.ceil((1.5 * this.backend.electionTimeoutMs) / 1000));
    const ttl = max(TTL, minimum);
    const { session } = call;
    const name = session
      ? `\n${session.clientId} ${session.sequence}`
      : call.requestId && idIn(call.requestId);
    // A retry of the call must grant the same lease. No request id has a line break.
    const id = ID || (name === undefined ? leaseNumber(this.random.hex(16)) : leaseIdOf(name));
    const operation = { kind: 'grant-lease', id: String(id), ttlSeconds: Number(ttl) } as const;
    try {
      const { revision } = await this.tasks.run(changeTask(operation, unchanged), call);
      return { header: this.headers.at(revision), ID: id, TTL: ttl, error: '' };
    } catch (error) {
      const isTaken = error instanceof StoreRefused && error.refusal === 'lease-exists';
      if (isTaken && ID === 0n && name === undefined) return this.grant({ TTL, ID }, call);
      throw error;
    }
  }

  /** Grants a lease within another call. */
  grantForLock(TTL: bigint, call: Call): Promise<LeaseGrantResponse> {
    return this.grant({ TTL, ID: 0n }, call);
  }

  async revoke({ ID }: LeaseRevokeRequest, call: Call): Promise<LeaseRevokeResponse> {
    if (ID === 0n) throw refusalError('lease-not-found');
    // The rights of the client depend on the keys that the lease has now.
    await this.tasks.run(stateTask(unchanged), call);
    const { revision } = await this.tasks.run(
      changeTask({ kind: 'revoke-lease', id: String(ID) }, unchanged),
      call,
    );
    return { header: this.headers.at(revision) };
  }

  /** Opens a stream of renewals, whose responses are encoded. */
  keepAlive(send: SendReply<Uint8Array>, call: DuplexCall): StreamHandler<LeaseId> {
    const { tasks } = this;
    const stream = new KeepAliveStream(this.backend, this.clock, send, call);
    const onMessage = (id: LeaseId): void => {
      const respond = (): Uint8Array => this.#renewed(id);
      stream.add(
        id === '0'
          ? Promise.resolve(respond())
          : tasks.run({ kind: 'renew', id, respond }, call, tasks.groups?.detours.renewal),
      );
    };
    return { onMessage, onHalfClose: () => stream.idle() };
  }

  /** A TTL of 0 means that there is no such lease. It may have ended since the renewal. */
  #renewed(id: LeaseId): Uint8Array {
    const { revision, leases } = this.backend.view();
    const lease = leases.get(id);
    return encodeRenewal(
      this.headers.encodedAt(revision),
      id,
      lease && isTimed(lease) ? lease.ttlSeconds : 0,
    );
  }

  timeToLive(request: LeaseTimeToLiveRequest, call: Call): Promise<EncodedReply> {
    const task = stateTask((view) => this.describe(request, view, call));
    return this.tasks.run({ ...task, listsKeys: request.keys }, call);
  }

  leases(call: Call): Promise<EncodedReply> {
    const task = stateTask((view) => this.list(view, call));
    return this.tasks.run({ ...task, listsKeys: true }, call);
  }

  protected async describe(
    { ID, keys: hasKeys }: LeaseTimeToLiveRequest,
    view: ReadView,
    call: Call,
  ): Promise<EncodedReply> {
    const id = String(ID);
    const header = this.headers.at(view.revision);
    const lease = view.leases.get(id);
    const TTL =
      lease === undefined ? -1n : BigInt(Math.floor((this.backend.leaseRemainingMs(id) ?? 0) / 1000));
    const fields = { header, ID, TTL, grantedTTL: BigInt(lease?.ttlSeconds ?? 0) };
    const keys = hasKeys && lease !== undefined ? await this.keysOf(id, view, call.signal) : [];
    const memory = view.memory ?? view.copyMemory();
    const reply = encodeTimeToLive(
      fields,
      readable(keys, rightsOf(call)),
      memory,
      new TimeSlices(this.clock),
    );
    return view.runningRead().through(reply);
  }

  protected keysOf(id: LeaseId, view: ReadView, _signal: CancelSignal): Promise<Steps<string>> {
    return Promise.resolve(view.leaseReads.keys(id, view.memory));
  }

  protected async list(
    { revision, leases, leaseReads, memory }: ReadView,
    call: Call,
  ): Promise<EncodedReply> {
    const user = rightsOf(call)?.checkRead([]);
    if (user?.read.covers(everyKey) === false) {
      const key = await leaseReads.run(() => leaseReads.keyOutside(anyLease, user.read));
      if (key !== undefined) throw permissionDenied(user, 'read these keys');
    }
    const all = leases.view();
    memory?.countBytes(listedLeaseBytes * all.size);
    const remainingMsOf = (id: LeaseId): number => this.backend.leaseRemainingMs(id) ?? 0;
    const encode = () => encodeLeaseList(this.headers.at(revision), all.entries(), remainingMsOf);
    const reply = await leaseReads.run(encode, call.signal);
    return sentWithin(memory?.keep(), reply);
  }
}

/** Passes on the keys that a client may read now, and throws a `CallError` at any other. */
export function* readable(keys: Steps<string>, rights: Rights | undefined): Steps<string> {
  const user = rights?.checkRead([]);
  for (const key of keys) {
    if (key !== undefined && user?.read.covers(oneKey(key)) === false)
      throw permissionDenied(user, 'read these keys');
    yield key;
  }
}
