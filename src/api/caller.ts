import { invalidArgument, logCallError } from '../replica/call-errors.js';
import type { Frontend, Origin, ServiceBackend } from '../replica/service-backend.js';
import { LogError } from '../replicated-log/errors.js';
import { requestedCluster, requestIdKey } from '../rpc/metadata.js';
import { Cancellation } from '../runtime/cancellation.js';
import type { EncodedWrite } from '../state/codec/encoded-write.js';
import { encodeStoreOperation } from '../state/codec/store-wire.js';
import type { RequestLimits } from '../state/limits.js';
import type { KeyRange } from '../state/mvcc/key-range.js';
import type { StoreOperation } from '../state/mvcc/operation.js';
import type { Outcome } from '../state/mvcc/transaction.js';
import type { LeaseId } from '../state/mvcc/version.js';
import type { GetOperation, Result, Session, SessionRequest } from '../state/operation.js';
import type { SetAlarm } from '../state/quota.js';
import { StoreRefused, type ReadView } from '../state/read-view.js';
import { storeOperationProblem } from '../state/store-validate.js';
import type { AccessControl } from './access/access-control.js';
import type { KeysOfLease, Rights } from './access/rights.js';
import type { MethodContext } from './method.js';

export type CalledReplica = Pick<ServiceBackend, 'frontend' | 'view' | 'requestLimits'>;

/**
 * Makes the requests of one call or stream to the replica: checks the rights of the client, encodes the command, and proposes it.
 * All methods throw or reject with `CallError`.
 */
export class Caller {
  private constructor(
    private readonly replica: CalledReplica,
    private readonly frontend: Frontend,
    private readonly rights: Rights | undefined,
    private readonly origin: Origin,
    /** Names the call's only write, so that a retry does not run it again. */
    readonly requestId: string | undefined,
  ) {}

  /**
   * @param writes `one` for a call that makes at most one write, to which its request id applies; `many` for a stream; `uncancelled`
   * for a call whose writes must complete even if the client gives up
   * @param waitsForLeader see `Origin`; it does not apply to a clerk, which names its cluster and fails over by itself
   */
  static of(
    replica: CalledReplica,
    access: AccessControl | undefined,
    context: MethodContext,
    writes: 'one' | 'many' | 'uncancelled',
    waitsForLeader = false,
  ): Caller {
    const { metadata, connection, intercept } = context;
    const signal = writes === 'uncancelled' ? new Cancellation() : context.signal;
    const clusterId = requestedCluster(metadata);
    return new Caller(
      replica,
      intercept?.(replica.frontend) ?? replica.frontend,
      context.rights ?? access?.rightsOf(context),
      { signal, clusterId, client: connection, waitsForLeader: waitsForLeader && clusterId === undefined },
      writes === 'one' ? metadata.get(requestIdKey) : undefined,
    );
  }

  /** Makes the requests of the replica itself, which need no rights. */
  static internal(replica: CalledReplica): Caller {
    return new Caller(replica, replica.frontend, undefined, { signal: new Cancellation() }, undefined);
  }

  get limits(): RequestLimits {
    return this.replica.requestLimits;
  }

  get(operation: GetOperation): Promise<Result> {
    this.rights?.checkGet(operation.key);
    return this.frontend.get(operation, this.origin);
  }

  write(write: EncodedWrite, session: Session | undefined): Promise<Result> {
    this.rights?.checkWrite(write);
    return this.frontend.propose({ kind: 'write', write, session, requestId: this.requestId }, this.origin);
  }

  changeSession(request: SessionRequest): Promise<Result> {
    this.rights?.checkAnyWrite();
    return this.frontend.propose(request, this.origin);
  }

  /**
   * Resolves when the local store contains every write that was acknowledged before, or at once for a serializable read. The view
   * must be used for the given ranges only.
   */
  read(ranges: Iterable<KeyRange>, isSerializable: boolean): Promise<ReadView> {
    this.checkRead(ranges);
    return this.frontend.read(isSerializable, this.origin);
  }

  /** Resolves when this replica has applied everything that was acknowledged before. It needs no rights to keys. */
  async barrier(): Promise<void> {
    await this.frontend.read(false, this.origin);
  }

  checkRead(ranges: Iterable<KeyRange>): void {
    this.rights?.checkRead(ranges);
  }

  /**
   * Runs an operation on the versioned store.
   * @param reveals the keys whose previous values the response will contain
   * @throws StoreRefused
   */
  async run(operation: StoreOperation, reveals: readonly KeyRange[] = []): Promise<Outcome> {
    this.rights?.checkOperation(operation, reveals, this.#keysOfLease());
    const problem = storeOperationProblem(operation);
    if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
    const write = encodeStoreOperation(operation);
    const { length } = write.fields;
    if (length > this.limits.bytes) {
      const detail = `the operation has ${length} bytes; the limit is ${this.limits.bytes}`;
      throw logCallError(new LogError({ kind: 'refused', reason: 'command-too-large', detail }));
    }
    const proposal = { kind: 'write', write, session: undefined, requestId: this.requestId } as const;
    const result = await this.frontend.propose(proposal, this.origin);
    if (result.kind !== 'stored') throw new Error(`an operation returned ${result.kind}`);
    if (typeof result.outcome === 'string') throw new StoreRefused(result.outcome);
    return result.outcome;
  }

  /** Renews a lease, if it exists. */
  async renewLease(id: LeaseId): Promise<void> {
    this.rights?.checkLease(id, this.#keysOfLease());
    await this.frontend.propose({ kind: 'renew-lease', id }, this.origin);
  }

  /** For methods in which only some requests need the role `root`. */
  checkAdmin(action: string): void {
    this.rights?.checkMethod(action, 'admin');
  }

  async setAlarm(command: SetAlarm): Promise<void> {
    await this.frontend.propose(command, this.origin);
  }

  #keysOfLease(): KeysOfLease {
    const view = this.replica.view();
    return (id) => (view.isAvailable ? view.leases.keys(id) : []);
  }
}
