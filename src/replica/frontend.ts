import { encodeCommand, openSessionCommand } from '../state/codec/command.js';
import { encodeWrite, encodeWriteCommand } from '../state/codec/encoded-write.js';
import { storeOperationLimitBytes, type SessionParameters } from '../state/limits.js';
import type { GetOperation, Request, Result, StoreRequest } from '../state/operation.js';
import { leaseProblem, storeOperationProblem } from '../state/store-validate.js';
import { encodeStoreOperation } from '../state/codec/store-wire.js';
import { transactionBytes } from '../state/codec/transaction-codec.js';
import { operationProblem, requestIdProblem, sessionProblem } from '../state/validate.js';
import type { ReceivedRequest, WriteRequest } from '../state/codec/wire.js';
import type { LeaseId } from '../state/mvcc/version.js';
import { LogError } from '../replicated-log/errors.js';
import type { ReplicatedLog } from '../replicated-log/replicated-log.js';
import { abortable } from '../runtime/abort.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import type { Clock } from '../runtime/clock.js';
import type { Random } from '../runtime/random.js';
import { invalidArgument, logCallError, notRemembered, throwIfRefused, wrongCluster } from './call-errors.js';
import { LeaseRenewals } from './lease-renewals.js';
import type { ReadPath } from './replica-options.js';
import { RequestQueue } from './request-queue.js';
import { ServerSession } from './server-session.js';

export type ProposableLog = Pick<ReplicatedLog<Result>, 'propose' | 'readBarrier'>;

type OperationRequest = Extract<Request, { readonly kind: 'operation' }>;
type RunRequest = Extract<StoreRequest, { readonly kind: 'run' }>;

export interface KeyValueFrontendOptions {
  readonly log: ProposableLog;
  readonly parameters: SessionParameters;
  /** How the next Get becomes linearizable: by a read barrier or by a log entry. */
  readonly reads: () => ReadPath;
  /** Whether copies of a write with a request id are recognized. */
  readonly remembersRequests: () => boolean;
  /** Reads the local state. */
  readonly read: (operation: GetOperation) => Result;
  /** This replica's cluster; undefined while it belongs to none. */
  readonly clusterId: () => string | undefined;
  readonly clock: Clock;
  readonly random: Random;
  /** Aborts when the server closes, and stops attempts to open a session. */
  readonly closing: CancelSignal;
}

/**
 * Executes client requests: validates a write, proposes it as a command, and returns the result of its apply. A Get
 * waits for a read barrier and then reads the local state.
 */
export class KeyValueFrontend {
  readonly #options: KeyValueFrontendOptions;
  readonly #log: ProposableLog;
  readonly #serverSession: ServerSession;
  readonly #leaseRenewals: LeaseRenewals;
  readonly #queue: RequestQueue;

  constructor(options: KeyValueFrontendOptions) {
    this.#options = options;
    this.#log = options.log;
    this.#serverSession = new ServerSession(options);
    this.#leaseRenewals = new LeaseRenewals(options.clock, (command) =>
      options.log.propose(encodeCommand(command), options.closing),
    );
    this.#queue = new RequestQueue(options.clock);
  }

  /**
   * Executes a request.
   * @param clusterId the cluster that the client uses; undefined accepts any
   * @param client identifies the client. While too many requests run, clients take turns
   * @throws CallError, also for a refusal by the store
   */
  async execute(
    request: ReceivedRequest,
    signal: CancelSignal,
    clusterId?: string,
    client: object = signal,
  ): Promise<Result> {
    const own = this.#options.clusterId();
    if (clusterId !== undefined && own !== undefined && clusterId !== own) throw wrongCluster(own, clusterId);
    if (!this.#queue.tryStart()) await this.#queue.wait(client, textBytes(request), signal);
    try {
      return throwIfRefused(await this.#propose(request, signal));
    } catch (error) {
      throw logCallError(error);
    } finally {
      this.#queue.end();
    }
  }

  #propose(request: ReceivedRequest, signal: CancelSignal): Promise<Result> {
    switch (request.kind) {
      case 'write':
        return this.#write(request, signal);
      case 'operation':
        return this.#operate(request, signal);
      case 'open-session':
        return this.#log.propose(encodeCommand(openSessionCommand(this.#options.random)), signal);
      case 'close-session':
        return this.#log.propose(encodeCommand(request), signal);
      case 'run':
        return this.#run(request, signal);
      case 'renew-lease':
        return this.#renewLease(request.id, signal);
      case 'read':
        return this.#read(request.isSerializable, signal);
    }
  }

  #operate({ operation, ...request }: OperationRequest, signal: CancelSignal): Promise<Result> {
    const problem = operationProblem(operation);
    if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
    if (operation.kind === 'get') return this.#get(operation, signal);
    return this.#write({ ...request, kind: 'write', write: encodeWrite(operation) }, signal);
  }

  #write({ write: anonymous, session, requestId }: WriteRequest, signal: CancelSignal): Promise<Result> {
    const write = requestId === undefined ? anonymous : this.#named(anonymous, requestId);
    if (session === undefined) return this.#serverSession.write(write, signal);
    const outside = sessionProblem(session, this.#options.parameters.sequenceWindow);
    if (outside !== undefined) throw invalidArgument('SEQUENCE_OUTSIDE_WINDOW', outside);
    return this.#log.propose(encodeWriteCommand(write, session), signal);
  }

  /** @throws CallError if copies of the write would run */
  #named<Write extends object>(write: Write, requestId: string): Write & { readonly requestId: string } {
    const problem = requestIdProblem(requestId);
    if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
    if (!this.#options.remembersRequests()) throw notRemembered();
    return { ...write, requestId };
  }

  #run({ operation, requestId }: RunRequest, signal: CancelSignal): Promise<Result> {
    const problem = storeOperationProblem(operation);
    if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
    const write = encodeStoreOperation(operation);
    const { length } = write.fields;
    if (length > storeOperationLimitBytes) {
      const detail = `the operation has ${length} bytes; the limit is ${storeOperationLimitBytes}`;
      throw new LogError({ kind: 'refused', reason: 'command-too-large', detail });
    }
    return this.#serverSession.write(requestId === undefined ? write : this.#named(write, requestId), signal);
  }

  async #renewLease(id: LeaseId, signal: CancelSignal): Promise<Result> {
    const problem = leaseProblem(id);
    if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
    const isRenewed = await abortable(
      this.#leaseRenewals.renew(id),
      signal,
      () => new LogError({ kind: 'outcome-unknown', stage: 'proposed' }),
    );
    return { kind: 'leases-renewed', ids: isRenewed ? [id] : [] };
  }

  async #read(isSerializable: boolean, signal: CancelSignal): Promise<Result> {
    if (!isSerializable) await this.#log.readBarrier(signal);
    return { kind: 'readable' };
  }

  async #get(operation: GetOperation, signal: CancelSignal): Promise<Result> {
    if (this.#options.reads() === 'log') return this.#log.propose(encodeCommand(operation), signal);
    await this.#log.readBarrier(signal);
    return this.#options.read(operation);
  }
}

/** Approximate length of key and value. */
function textBytes(request: ReceivedRequest): number {
  if (request.kind === 'write') return request.write.fields.length;
  if (request.kind === 'run') {
    const { operation } = request;
    return operation.kind === 'transaction' ? transactionBytes(operation.transaction) : 0;
  }
  if (request.kind !== 'operation') return 0;
  const { operation } = request;
  return operation.key.length + (operation.kind === 'get' ? 0 : operation.value.length);
}
