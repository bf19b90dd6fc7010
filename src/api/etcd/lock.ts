import type {
  LockRequest,
  LockResponse,
  UnlockRequest,
  UnlockResponse,
} from '../../../gen/v3lockpb/v3lock.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Call } from '../call/call.js';
import { requestErrors } from './errors.js';
import { Headers } from './header.js';
import type { EtcdBackend } from './kv.js';
import type { LeaseApi } from './lease.js';
import type { LockQueue } from './lock-queue.js';

/** Of the lease for a client that names none. */
const defaultTtlSeconds = 60n;

/** Returns the lease that a client names, or a new one. */
export const leaseOrNew = async (lease: bigint, leases: LeaseApi, call: Call): Promise<bigint> =>
  lease === 0n ? (await leases.grantForLock(defaultTtlSeconds, call)).ID : lease;

/** The service `v3lockpb.Lock`, without its transport. */
export class LockApi {
  readonly #headers: Headers;

  constructor(
    backend: EtcdBackend,
    private readonly queue: LockQueue,
    private readonly leases: LeaseApi,
  ) {
    this.#headers = new Headers(backend);
  }

  /** See `LockQueue.acquire`. */
  async lock(request: LockRequest, call: Call, signal: CancelSignal): Promise<LockResponse> {
    const lease = await leaseOrNew(request.lease, this.leases, call);
    const claim = { name: toBinaryString(request.name), lease, value: undefined };
    const { key, revision } = await this.queue.acquire(claim, call, signal);
    return { header: this.#headers.at(revision), key: fromBinaryString(key) };
  }

  async unlock({ key }: UnlockRequest, call: Call): Promise<UnlockResponse> {
    if (key.length === 0) throw requestErrors.emptyKey();
    const { revision } = await this.queue.keys.change({ key: toBinaryString(key) }, call);
    return { header: this.#headers.at(revision) };
  }
}
