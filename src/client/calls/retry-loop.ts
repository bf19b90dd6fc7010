import type { CallOptions } from '../../rpc/call.js';
import { toCallError, type CallError } from '../../rpc/call-error.js';
import { anySignal, isAborted, withDeadline } from '../../runtime/abort.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { EndpointCursor, EndpointSelector, ReplicaConnection } from '../endpoints/endpoint-selector.js';
import { ClerkError } from '../errors.js';
import {
  canFollowExecution,
  retryDecision,
  type Executed,
  type FinalFailure,
  type RetryableFailure,
} from './retry-policy.js';

export interface CallLimits {
  /** Milliseconds for the whole call, including all retries. Default: that of the clerk. Infinity: no limit. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/** Result of a call whose session expired before any attempt executed. The caller retries under a new session. */
export const sessionExpired = Symbol('session expired');

export interface RetryLoopOptions extends Pick<CallOptions, 'onHeld'> {
  readonly selector: EndpointSelector;
  readonly attemptTimeoutMs: number;
  readonly clock: Clock;
  /** Aborts when the clerk closes. */
  readonly closing: CancelSignal;
}

/** Longest timeout of an attempt, as a multiple of the configured one. */
const longestAttempt = 8;
/** By default, etcd gives up on a write after 7 s. */
const etcdTimeoutMs = 8000;

/**
 * Timeout of the next attempt, shared by all calls of a clerk. It doubles after an attempt without an answer: if an overloaded
 * store answered each request too late, the repeated requests would keep it overloaded. A fast answer halves it again.
 */
class AttemptTimeout {
  #multiple = 1;

  constructor(
    private readonly shortestMs: number,
    private readonly clock: Clock,
  ) {}

  get ms(): number {
    return this.#multiple * this.shortestMs;
  }

  /** Short attempts speed up a failover, and must not turn the slow writes of etcd into unknown outcomes. */
  get longestMs(): number {
    return Math.max(etcdTimeoutMs, longestAttempt * this.shortestMs);
  }

  /** Many calls can have the same timeout, which doubles once. */
  onTimeout(timeoutMs: number): void {
    if (timeoutMs === this.ms) this.#multiple = Math.min(longestAttempt, 2 * this.#multiple);
  }

  onAnswer(sentMs: number): void {
    if (this.#multiple > 1 && this.clock.now() - sentMs < this.shortestMs / 2) this.#multiple /= 2;
  }
}

/** Sends a request to one replica. */
export type Attempt<Reply> = (connection: ReplicaConnection, options: CallOptions) => Promise<Reply>;

/** A call that has not ended, with the state of its latest attempt. */
class Call<Reply> implements CallOptions {
  /** Whether an earlier attempt may have executed. */
  executed: Executed = 'no';
  /** Of the replica. */
  address = '';
  sentMs = 0;
  timeoutMs = 0;
  longestTimeoutMs = 0;
  transferLimitMs = 0;
  isFailover = false;
  mayHaveExecuted = false;
  leader: string | undefined;
  readonly onLeader = (address: string): void => {
    this.leader = address;
  };

  constructor(
    readonly attempt: Attempt<Reply>,
    readonly deadlineMs: number,
    readonly signal: CancelSignal,
    readonly cursor: EndpointCursor,
    readonly onHeld: CallOptions['onHeld'],
  ) {}
}

type Outcome<Reply> = Reply | typeof sessionExpired;

/** Sends a request to one replica after another until a replica answers or the limits of the call are reached. */
export class RetryLoop {
  readonly #options: RetryLoopOptions;
  readonly #attemptTimeout: AttemptTimeout;

  constructor(options: RetryLoopOptions) {
    this.#options = options;
    this.#attemptTimeout = new AttemptTimeout(options.attemptTimeoutMs, options.clock);
  }

  /**
   * @param attempt called for each attempt, with the replica to use
   * @param closing replaces the signal of the loop for calls that must be aborted earlier when the clerk closes
   * @throws ClerkError
   */
  run<Reply>(
    attempt: Attempt<Reply>,
    deadlineMs: number,
    signal: CancelSignal | undefined,
    closing = this.#options.closing,
  ): Promise<Outcome<Reply>> {
    const { selector, onHeld } = this.#options;
    if (signal === undefined)
      return this.#begin(new Call(attempt, deadlineMs, closing, selector.startCall(), onHeld));
    const either = anySignal(signal, closing);
    const call = new Call(attempt, deadlineMs, either.signal, selector.startCall(), onHeld);
    return this.#begin(call).finally(either.release);
  }

  #begin<Reply>(call: Call<Reply>): Promise<Outcome<Reply>> {
    if (isAborted(call.signal)) return Promise.reject(this.incompleteCallError('aborted', 'no'));
    const connection = call.cursor.connection();
    return connection instanceof Promise
      ? this.#inTime(connection, call).then((found) => this.#firstAttempt(call, found))
      : this.#firstAttempt(call, connection);
  }

  /** Usually succeeds, and then avoids the cost of an async function. */
  #firstAttempt<Reply>(call: Call<Reply>, connection: ReplicaConnection): Promise<Outcome<Reply>> {
    return this.#attempt(call, connection).then(
      (result) => this.#onAnswer(call, result),
      (error: unknown) => this.#retry(call, error),
    );
  }

  #attempt<Reply>(call: Call<Reply>, connection: ReplicaConnection): Promise<Reply> {
    call.address = connection.address;
    call.sentMs = this.#options.clock.now();
    const leftMs = call.deadlineMs - call.sentMs;
    call.timeoutMs = Math.max(1, Math.min(this.#attemptTimeout.ms, leftMs));
    call.longestTimeoutMs = Math.max(1, Math.min(this.#attemptTimeout.longestMs, leftMs));
    call.transferLimitMs = leftMs;
    call.mayHaveExecuted = call.executed === 'unknown';
    return call.attempt(connection, call);
  }

  #onAnswer<Reply>({ address, cursor, leader, sentMs }: Call<Reply>, result: Reply): Reply {
    this.#attemptTimeout.onAnswer(sentMs);
    this.#options.selector.failures.remove(address);
    cursor.onAnswer(leader);
    return result;
  }

  /** Makes further attempts after a failed one. */
  async #retry<Reply>(call: Call<Reply>, failure: unknown): Promise<Outcome<Reply>> {
    const { cursor, deadlineMs, signal } = call;
    const { clock } = this.#options;
    for (let cause = failure; ;) {
      const error = toCallError(cause);
      if (error.code === 'DEADLINE_EXCEEDED') this.#attemptTimeout.onTimeout(call.timeoutMs);
      this.#recordFailure(call, error);
      const decision = retryDecision(error, call.executed);
      if (!('executed' in decision)) {
        const failure = this.#finalFailure(decision, error, call);
        // A refusal also shows that the replica is available.
        cursor.onAnswer();
        if (failure === sessionExpired) return failure;
        throw failure;
      }
      // Reported before the limits are checked, so that the next call does not start at the failed replica.
      const wait = cursor.onFailure(decision);
      call.executed = worse(call.executed, decision);
      call.isFailover = decision.kind !== 'wait';
      if (isAborted(signal)) throw this.incompleteCallError('aborted', call.executed);
      if (clock.now() >= deadlineMs) throw this.incompleteCallError('timed-out', call.executed);
      const waitMs = wait instanceof Promise ? await this.#inTime(wait, call) : wait;
      const leftMs = deadlineMs - clock.now();
      await clock.sleep(Math.min(waitMs, leftMs), signal);
      if (isAborted(signal)) throw this.incompleteCallError('aborted', call.executed);
      // An attempt without time for its response would only make the outcome unknown.
      if (waitMs >= leftMs) throw this.incompleteCallError('timed-out', call.executed);
      const next = cursor.connection();
      const connection = next instanceof Promise ? await this.#inTime(next, call) : next;
      try {
        return this.#onAnswer(call, await this.#attempt(call, connection));
      } catch (error) {
        cause = error;
      }
    }
  }

  #inTime<Value>(promise: Promise<Value>, { deadlineMs, signal, executed }: Call<unknown>): Promise<Value> {
    const { clock } = this.#options;
    return withDeadline(promise, { clock, deadlineMs, signal }, (reason) =>
      this.incompleteCallError(reason, executed),
    );
  }

  /** Creates the error of a call without an answer. Its message contains the last failure of each endpoint. */
  incompleteCallError(kind: 'timed-out' | 'aborted' | 'session-ended', executed: Executed): ClerkError {
    const reason = {
      'timed-out': 'timed out',
      aborted: 'was aborted',
      'session-ended': 'failed because its session expired',
    }[kind];
    const failures = this.#options.selector.failures.all;
    const tried = failures.map(({ endpoint, problem }) => `${endpoint}: ${problem}`).join('; ');
    return new ClerkError({
      kind,
      message: `the call ${reason}${tried === '' ? '' : ` (${tried})`}`,
      outcome: executed === 'no' ? 'not-executed' : 'unknown',
      failures,
    });
  }

  #recordFailure({ address, timeoutMs }: Call<unknown>, { code, message }: CallError): void {
    const { attemptTimeoutMs, selector } = this.#options;
    // The deadline of the call shortened this attempt, so an earlier failure is more informative than this timeout.
    const isShortened = code === 'DEADLINE_EXCEEDED' && timeoutMs < attemptTimeoutMs;
    const previous = isShortened ? selector.failures.problemAt(address) : undefined;
    selector.failures.record(address, previous ?? message);
  }

  #finalFailure(
    decision: FinalFailure,
    error: CallError,
    { executed, signal }: Call<unknown>,
  ): ClerkError | typeof sessionExpired {
    const { reason, message } = error;
    if (reason === 'OUTCOME_UNKNOWN') {
      const kind = isAborted(signal) ? 'aborted' : 'timed-out';
      const failures = this.#options.selector.failures.all;
      return new ClerkError({ kind, message, outcome: 'unknown', reason, failures });
    }
    if (isAborted(signal)) return this.incompleteCallError('aborted', executed);
    if (decision.kind === 'session-expired') {
      return executed === 'no' ? sessionExpired : this.incompleteCallError('session-ended', 'unknown');
    }
    return new ClerkError({
      kind: 'refused',
      message,
      outcome:
        (executed === 'no' && !canFollowExecution(error)) || decision.kind === 'recorded'
          ? 'not-executed'
          : 'unknown',
      reason,
      failures: this.#options.selector.failures.all,
    });
  }
}

const worse = (executed: Executed, failure: RetryableFailure): Executed =>
  failure.executed === 'unknown' ? 'unknown' : executed;
