import type { Request, Result } from '../../state/operation.js';
import type { CallOptions } from '../../rpc/call.js';
import { CallError, toCallError } from '../../rpc/call-error.js';
import { isAborted } from '../../runtime/abort.js';
import type { Clock } from '../../runtime/clock.js';
import type { Random } from '../../runtime/random.js';
import {
  EndpointFailures,
  type EndpointCursor,
  type EndpointSelector,
  type ReplicaConnection,
  type View,
  type ViewServiceConnection,
} from './endpoint-selector.js';
import { backoffMs, retryAfterMs } from '../calls/retry-policy.js';

/** A connection that closes after its last running call once it is drained. A later call opens it again. */
class DrainableConnection implements ReplicaConnection {
  #connection: ReplicaConnection | undefined;
  #isDraining = false;
  #runningCalls = 0;

  /** @param connect may throw */
  constructor(
    readonly address: string,
    private readonly connect: (address: string) => ReplicaConnection,
  ) {
    this.#connection = connect(address);
  }

  async execute(request: Request, options: CallOptions): Promise<Result> {
    this.#connection ??= this.connect(this.address);
    this.#runningCalls += 1;
    try {
      return await this.#connection.execute(request, options);
    } finally {
      this.#runningCalls -= 1;
      this.#closeIfDrained();
    }
  }

  drain(): void {
    this.#isDraining = true;
    this.#closeIfDrained();
  }

  /** Cancels `drain`. */
  keepOpen(): void {
    this.#isDraining = false;
  }

  /** Closes the connection and ends its running calls. */
  close(): void {
    this.#connection?.close();
    this.#connection = undefined;
  }

  #closeIfDrained(): void {
    if (this.#isDraining && this.#runningCalls === 0) this.close();
  }
}

/** Minimum time between two requests to the view service: half the default ping interval of the servers. */
const requestIntervalMs = 50;

export interface PrimarySelectorOptions {
  readonly viewService: ViewServiceConnection;
  readonly connect: (address: string) => ReplicaConnection;
  /** Timeout of one request to the view service. */
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly random: Random;
}

/** The primary of one view. A new view with the same primary is a new target: calls that failed before may succeed there. */
interface Target {
  readonly viewNumber: number;
  readonly connection: DrainableConnection;
}

/**
 * Selects the primary of the current view. Requests the view before the first attempt, and after an attempt that failed at
 * the known primary. Concurrent calls share one request. The last known view remains valid while the view service does not
 * answer.
 */
export class PrimarySelector implements EndpointSelector {
  readonly failures = new EndpointFailures();
  readonly #options: PrimarySelectorOptions;
  /** Connections to all primaries so far. */
  readonly #connections = new Map<string, DrainableConnection>();
  readonly #closing = new AbortController();
  #target: Target | undefined;
  #pendingRequest: Promise<void> | undefined;
  #nextRequestMs = -Infinity;

  constructor(options: PrimarySelectorOptions) {
    this.#options = options;
  }

  startCall(): EndpointCursor {
    let tried: Target | undefined;
    let failures = 0;
    const hasNewTarget = () => this.#target !== undefined && this.#target !== tried;
    return {
      connection: () => {
        tried = this.#target;
        if (tried !== undefined) return tried.connection;
        return this.#updateView().then(() => (tried = this.#target)?.connection ?? this.#unavailable());
      },
      onFailure: async (failure) => {
        const { clock, random } = this.#options;
        if (failure.kind === 'wait') return retryAfterMs(failure.ms, random);
        const failedAtMs = clock.now();
        // Without a known primary, `connection` has just requested the view.
        if (!hasNewTarget() && tried !== undefined) await this.#updateView();
        failures = hasNewTarget() ? 0 : failures + 1;
        if (failures === 0) return 0;
        return Math.max(0, backoffMs(failures, random) - (clock.now() - failedAtMs));
      },
      onAnswer: () => {
        // Older failures do not explain the failure of a later call.
        if (tried === this.#target) this.failures.clear();
      },
    };
  }

  close(): void {
    this.#closing.abort();
    this.#options.viewService.close();
    for (const connection of this.#connections.values()) connection.close();
  }

  /** Requests the view, or joins the pending request. Never rejects. */
  #updateView(): Promise<void> {
    this.#pendingRequest ??= this.#requestView().finally(() => (this.#pendingRequest = undefined));
    return this.#pendingRequest;
  }

  async #requestView(): Promise<void> {
    const { clock, viewService, timeoutMs } = this.#options;
    const { signal } = this.#closing;
    if (this.#nextRequestMs > clock.now()) await clock.sleep(this.#nextRequestMs - clock.now(), signal);
    if (isAborted(signal)) return;
    this.#nextRequestMs = clock.now() + requestIntervalMs;
    const isFirst = this.#target === undefined && this.failures.problemAt(viewService.address) === undefined;
    if (isFirst) this.failures.record(viewService.address, 'no response yet');
    try {
      const view = await viewService.getView(undefined, { timeoutMs, signal });
      if (!isAborted(signal)) this.#setView(view);
    } catch (error) {
      this.failures.record(viewService.address, toCallError(error).message);
    }
  }

  #setView({ number, primary, unavailableReason }: View): void {
    const { address } = this.#options.viewService;
    const connection = primary === undefined ? undefined : this.#connectionTo(primary);
    const problem =
      connection === undefined && unavailableReason === '' ? 'there is no view yet' : unavailableReason;
    if (problem === '') this.failures.remove(address);
    else this.failures.record(address, problem);
    if (connection !== this.#target?.connection) this.#target?.connection.drain();
    connection?.keepOpen();
    if (connection === undefined) this.#target = undefined;
    else if (connection !== this.#target?.connection || number !== this.#target.viewNumber) {
      this.#target = { viewNumber: number, connection };
    }
  }

  #connectionTo(address: string): DrainableConnection {
    const connection =
      this.#connections.get(address) ?? new DrainableConnection(address, this.#options.connect);
    this.#connections.set(address, connection);
    return connection;
  }

  /** Returns a connection whose calls fail with the last problem of the view service. */
  #unavailable(): ReplicaConnection {
    const { address } = this.#options.viewService;
    const message = this.failures.problemAt(address) ?? 'no primary is known';
    const execute = () =>
      Promise.reject(new CallError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message }));
    return { address, execute, close: () => undefined };
  }
}
