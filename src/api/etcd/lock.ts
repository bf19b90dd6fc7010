import type {
  LockRequest,
  LockResponse,
  UnlockRequest,
  UnlockResponse,
} from '../../../gen/v3lockpb/v3lock.js';
import { oneKey } from '../../state/mvcc/key-range.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { requestErrors } from './errors.js';
import { Headers } from './header.js';
import { run, type EtcdBackend, type Execute } from './kv.js';
import type { LeaseApi } from './lease.js';
import type { LockQueue } from './lock-queue.js';

/** Of the lease for a client that names none. */
const defaultTtlSeconds = 60n;

/** Returns the lease that a client names, or a new one. */
export const leaseOrNew = async (lease: bigint, leases: LeaseApi, execute: Execute): Promise<bigint> =>
  lease === 0n ? (await leases.grant({ TTL: defaultTtlSeconds, ID: 0n }, execute)).ID : lease;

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
  async lock(request: LockRequest, execute: Execute, signal: CancelSignal): Promise<LockResponse> {
    const lease = await leaseOrNew(request.lease, this.leases, execute);
    const claim = { name: toBinaryString(request.name), lease, value: undefined };
    const { key, revision } = await this.queue.acquire(claim, execute, signal);
    return { header: this.#headers.at(revision), key: fromBinaryString(key) };
  }

  async unlock({ key }: UnlockRequest, execute: Execute): Promise<UnlockResponse> {
    if (key.length === 0) throw requestErrors.emptyKey();
    const deletion = { kind: 'delete', range: oneKey(toBinaryString(key)) } as const;
    const transaction = { compares: [], success: [deletion], failure: [] };
    const { revision } = await run({ kind: 'transaction', transaction }, [], execute);
    return { header: this.#headers.at(revision) };
  }
}
