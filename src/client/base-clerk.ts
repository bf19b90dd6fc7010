import { ClientSession, sessionFor, type OpenedSession } from '../state/client-session.js';
import type { ClientId, Operation, Request, Result, WriteOperation } from '../state/operation.js';
import { operationProblem } from '../state/validate.js';
import { shareable, withDeadline } from '../runtime/abort.js';
import { Cancellation, type CancelSignal } from '../runtime/cancellation.js';
import type { Clock } from '../runtime/clock.js';
import type { EndpointSelector } from './endpoint-selector.js';
import { ClerkError } from './errors.js';
import { RetryLoop, sessionExpired, type Attempt, type CallLimits } from './retry-loop.js';

export interface BaseClerkOptions {
  readonly selector: EndpointSelector;
  /** Timeout of one attempt at one replica. */
  readonly attemptTimeoutMs: number;
  /** Maximum number of concurrent writes. */
  readonly sequenceWindow: number;
  readonly clock: Clock;
  /** Of a call that has no timeout of its own. Default: none. */
  readonly timeoutMs?: number;
}

/** Longest wait of `close` for the end of the session. */
const closeTimeoutMs = 500;

/**
 * A client of the key/value store. Concurrent calls have no defined order. Each write executes at most once, even if several
 * attempts were sent (R8).
 */
export class BaseClerk {
  readonly #options: BaseClerkOptions;
  readonly #retryLoop: RetryLoop;
  readonly #session: ClientSession;
  readonly #closing = new Cancellation();

  constructor(options: BaseClerkOptions) {
    this.#options = options;
    this.#retryLoop = new RetryLoop({ ...options, closing: this.#closing });
    this.#session = new ClientSession(() => this.#openSession(), options.sequenceWindow);
  }

  /** All calls of a clerk share one loop, so that they all slow down when the cluster is overloaded. */
  protected get retryLoop(): RetryLoop {
    return this.#retryLoop;
  }

  /** Returns the value of a key, or "" if the key is missing. @throws ClerkError */
  async get(key: string, limits: CallLimits = {}): Promise<string> {
    const result = await this.#read(key, limits);
    return result !== sessionExpired && result.kind === 'get' ? result.value : unexpected(result);
  }

  /**
   * Returns the value of a key, or undefined if the key is missing.
   * @throws ClerkError
   * @example
   * ```ts
   * const color = (await clerk.find('color', { timeoutMs: 2000 })) ?? 'blue';
   * ```
   */
  async find(key: string, limits: CallLimits = {}): Promise<string | undefined> {
    const result = await this.#read(key, limits);
    if (result === sessionExpired || result.kind !== 'get') return unexpected(result);
    return result.found ? result.value : undefined;
  }

  /** Replaces the value of a key. @throws ClerkError */
  async put(key: string, value: string, limits: CallLimits = {}): Promise<void> {
    await this.#write({ kind: 'put', key, value }, limits);
  }

  /** Appends to the value of a key. Creates a missing key. @throws ClerkError */
  async append(key: string, value: string, limits: CallLimits = {}): Promise<void> {
    await this.#write({ kind: 'append', key, value }, limits);
  }

  /**
   * Stores the 32-bit FNV-1a hash of the previous value followed by `value`, as decimal text. Returns the previous value.
   * @throws ClerkError
   */
  async putHash(key: string, value: string, limits: CallLimits = {}): Promise<string> {
    const result = await this.#write({ kind: 'put-hash', key, value }, limits);
    return result.kind === 'put-hash' ? result.previousValue : unexpected(result);
  }

  /** Ends the session and all running calls. Later calls fail. */
  async close(): Promise<void> {
    const opened = this.#session.opened;
    if (opened !== undefined && !this.#closing.aborted) await this.#closeSession(opened);
    this.#closing.abort();
    this.#options.selector.close();
  }

  #read(key: string, limits: CallLimits): Promise<Result | typeof sessionExpired> {
    const operation: Operation = { kind: 'get', key };
    this.#check(operation);
    const request: Request = { kind: 'operation', operation, session: undefined };
    return this.#retryLoop.run(
      (connection, options) => connection.execute(request, options),
      this.#deadline(limits),
      limits.signal && shareable(limits.signal),
    );
  }

  #write(operation: WriteOperation, limits: CallLimits): Promise<Result> {
    this.#check(operation);
    return this.#execute(operation, this.#deadline(limits), limits.signal && shareable(limits.signal));
  }

  /** Usually needs to wait neither for the session nor for a sequence, and then avoids the cost of an async function. */
  #execute(operation: WriteOperation, deadlineMs: number, signal: CancelSignal | undefined): Promise<Result> {
    const session = this.#session.opened;
    const sequence = session?.window.take();
    return session === undefined || sequence === undefined
      ? this.#executeLater(operation, deadlineMs, signal)
      : this.#executeAs(session, sequence, operation, deadlineMs, signal);
  }

  async #executeLater(
    operation: WriteOperation,
    deadlineMs: number,
    signal: CancelSignal | undefined,
  ): Promise<Result> {
    const session = this.#session.opened ?? (await this.#currentSession(deadlineMs, signal));
    const sequence = session.window.take() ?? (await this.#nextSequence(session, deadlineMs, signal));
    return this.#executeAs(session, sequence, operation, deadlineMs, signal);
  }

  #executeAs(
    session: OpenedSession,
    sequence: number,
    operation: WriteOperation,
    deadlineMs: number,
    signal: CancelSignal | undefined,
  ): Promise<Result> {
    // The acknowledged sequence may have changed before each attempt.
    const attempt: Attempt<Result> = (connection, options) =>
      connection.execute({ kind: 'operation', operation, session: sessionFor(session, sequence) }, options);
    // Settled also after a failure: once the sequence is acknowledged, copies still in flight cannot execute any more (R8).
    return this.#retryLoop.run(attempt, deadlineMs, signal).then(
      (result) => {
        session.window.settle(sequence);
        if (result !== sessionExpired) return result;
        this.#session.invalidate(session);
        return this.#execute(operation, deadlineMs, signal);
      },
      (error: unknown) => {
        session.window.settle(sequence);
        if (error instanceof ClerkError && error.kind === 'session-ended') this.#session.invalidate(session);
        throw error;
      },
    );
  }

  /** Waits while the window is full. */
  async #nextSequence(
    { window }: OpenedSession,
    deadlineMs: number,
    signal: CancelSignal | undefined,
  ): Promise<number> {
    const endedError = () => new Error('the call has ended');
    // When the clerk closes, the running writes end, and this one follows them.
    if (deadlineMs === Infinity && signal === undefined) return window.wait(undefined, endedError);
    const ended = new Cancellation();
    const next = window.wait(ended, endedError);
    try {
      return await this.#withDeadline(next, deadlineMs, signal);
    } catch (error) {
      ended.abort();
      // The window may have issued the sequence in the same turn.
      next.then(
        (sequence) => window.settle(sequence),
        () => undefined,
      );
      throw error;
    }
  }

  #currentSession(deadlineMs: number, signal: CancelSignal | undefined): Promise<OpenedSession> {
    return this.#withDeadline(this.#session.current(), deadlineMs, signal);
  }

  /** Waits before the first attempt of a call, so the call has not executed if the wait fails. */
  #withDeadline<Value>(
    promise: Promise<Value>,
    deadlineMs: number,
    signal: CancelSignal | undefined,
  ): Promise<Value> {
    const { clock } = this.#options;
    return withDeadline(promise, { clock, deadlineMs, signal }, (reason) =>
      this.#retryLoop.incompleteCallError(reason, 'no'),
    );
  }

  /** Has no deadline, because all waiting calls share the request. */
  async #openSession(): Promise<ClientId> {
    const attempt: Attempt<Result> = (connection, options) =>
      connection.execute({ kind: 'open-session' }, options);
    const result = await this.#retryLoop.run(attempt, Infinity, undefined);
    if (result === sessionExpired || result.kind !== 'session-opened') return unexpected(result);
    return result.clientId;
  }

  async #closeSession({ clientId }: OpenedSession): Promise<void> {
    try {
      const deadlineMs = this.#options.clock.now() + closeTimeoutMs;
      const attempt: Attempt<Result> = (connection, options) =>
        connection.execute({ kind: 'close-session', clientId }, options);
      await this.#retryLoop.run(attempt, deadlineMs, undefined);
    } catch {
      // The store ends abandoned sessions itself, least recently used first.
    }
  }

  #deadline({ timeoutMs = this.#options.timeoutMs ?? Infinity }: CallLimits): number {
    return this.#options.clock.now() + timeoutMs;
  }

  #check(operation: Operation): void {
    const problem = argumentProblem(operation) ?? operationProblem(operation);
    if (problem === undefined) return;
    throw new ClerkError({ kind: 'invalid', message: problem, outcome: 'not-executed', failures: [] });
  }
}

/** Describes an argument that is no text. Callers without TypeScript can pass anything. */
function argumentProblem({ kind: _, ...texts }: Operation): string | undefined {
  const wrong = Object.entries<unknown>(texts).find(([, text]) => typeof text !== 'string');
  return wrong && `the ${wrong[0]} must be a string, not ${typeof wrong[1]}`;
}

const unexpected = (result: Result | typeof sessionExpired): never => {
  throw new Error(
    `unexpected response from the server: ${typeof result === 'symbol' ? 'session expired' : result.kind}`,
  );
};
