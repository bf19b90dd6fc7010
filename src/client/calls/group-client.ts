import { CallError } from '../../rpc/call-error.js';
import type { CallOptions } from '../../rpc/call.js';
import { withDeadline } from '../../runtime/abort.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { ClientSession, sessionFor, type OpenedSession } from '../../state/sessions/client-session.js';
import type { ClientId, Operation, Request, Result, Session, WriteOperation } from '../../state/operation.js';
import { stateVersionOf } from '../../state/versions.js';
import type {
  EndpointSelector,
  Locate,
  Location,
  ReplicaConnection,
} from '../endpoints/endpoint-selector.js';
import { ClerkError } from '../errors.js';
import { withFallback } from '../endpoints/fallback-selector.js';
import { PrefixSessions, sessionReplaced } from './prefix-sessions.js';
import { RetryLoop, sessionExpired, type Attempt } from './retry-loop.js';
import { noDescription, type Bytes, type Description } from '../store/requests.js';

export interface GroupClientOptions {
  readonly selector: EndpointSelector;
  /** Timeout of one attempt at one replica. */
  readonly attemptTimeoutMs: number;
  /** Maximum number of concurrent writes in a session. */
  readonly sequenceWindow: number;
  readonly clock: Clock;
  /** Returns a client whose replicas relay to this group, if its own are not reachable. Running calls keep their sessions. */
  readonly relay?: (() => GroupClient | undefined) | undefined;
}

/** A write of either API. */
export interface Write<Reply> {
  /** One of its keys, as text or bytes. Undefined for a lease, which belongs to group 1. */
  readonly key: Bytes | undefined;
  readonly send: (connection: ReplicaConnection, options: CallOptions, session: Session) => Promise<Reply>;
  /** Executes the write by other means if the replicas are not upgraded. Absent if they all take it in a session. */
  readonly beforeUpgrade?: () => Promise<Reply>;
  /** See `RetryLoop.run`. */
  readonly closing?: CancelSignal;
}

export const textWrite = (operation: WriteOperation): Write<Result> => ({
  key: operation.key,
  send: (connection, options, session) =>
    connection.execute({ kind: 'operation', operation, session }, options),
});

/** The state version rises without a new connection, so a group that is not upgraded is asked again after this time. */
const recheckMs = 1000;

/** Longest wait of `close` for the end of the session. */
const closeTimeoutMs = 500;

/** Executes operations in one group of replicas. */
export class GroupClient {
  readonly retryLoop: RetryLoop;
  readonly #options: GroupClientOptions;
  readonly #sessions: PrefixSessions;
  readonly #closing = new Cancellation();
  #waitingCalls = 0;
  #isUpgraded = false;
  #checkedMs = -Infinity;
  #checking: Promise<void> | undefined;

  constructor(options: GroupClientOptions) {
    this.#options = options;
    const { selector, relay } = options;
    this.retryLoop = new RetryLoop({
      ...options,
      selector: relay ? withFallback(selector, () => relay()?.selectorIfUpgraded()) : selector,
      closing: this.#closing,
      onHeld: (prefix) => this.#sessions.separate(prefix),
    });
    this.#sessions = new PrefixSessions(
      (windowLimit) =>
        new ClientSession(() => this.#openSession(), Math.min(windowLimit, options.sequenceWindow)),
    );
  }

  /** @throws ClerkError */
  execute(operation: Operation, deadlineMs: number, signal: CancelSignal | undefined): Promise<Result> {
    if (operation.kind !== 'get') return this.write(textWrite(operation), deadlineMs, signal);
    const request: Request = { kind: 'operation', operation, session: undefined };
    return this.retryLoop
      .run((connection, options) => connection.execute(request, options), deadlineMs, signal)
      .then((result) => (result === sessionExpired ? unexpected(result) : result));
  }

  /** Asks each replica at most once. Returns undefined if none responds. */
  async locate(request: Parameters<Locate>[0]): Promise<Location | undefined> {
    const cursor = this.#options.selector.startCall();
    const options = { timeoutMs: this.#options.attemptTimeoutMs, signal: this.#closing };
    const asked = new Set<string>();
    for (;;) {
      const { address, locate } = await cursor.connection();
      if (asked.has(address) || this.#closing.aborted) return undefined;
      asked.add(address);
      const location = await locate?.(request, options).catch(() => undefined);
      if (location !== undefined) {
        cursor.onAnswer();
        return location;
      }
      await cursor.onFailure({ kind: 'next-replica', executed: 'no' });
    }
  }

  /** Ends the sessions and all running calls. Later calls fail. */
  async close(): Promise<void> {
    const { opened } = this.#sessions;
    if (opened.length > 0 && !this.#closing.aborted)
      await Promise.all(opened.map((session) => this.#closeSession(session)));
    this.#closing.abort();
    this.#options.selector.close();
  }

  /**
   * Usually needs to wait neither for the session nor for a sequence, and then avoids the cost of an async function. A write begins here
   * again only if none of its attempts can have executed.
   * @throws ClerkError
   */
  write<Reply>(write: Write<Reply>, deadlineMs: number, signal: CancelSignal | undefined): Promise<Reply> {
    if (write.beforeUpgrade !== undefined && !this.#isUpgraded) {
      if (this.#options.clock.now() - this.#checkedMs < recheckMs) return write.beforeUpgrade();
      return this.#untilChecked(deadlineMs, signal).then(() => this.write(write, deadlineMs, signal));
    }
    const session = this.#sessions.of(write.key).opened;
    const sequence = session?.window.take();
    return session === undefined || sequence === undefined
      ? this.#writeLater(write, deadlineMs, signal)
      : this.#writeAs(session, sequence, write, deadlineMs, signal);
  }

  /** Returns undefined, and asks in the background, unless the replicas are known to relay calls. */
  selectorIfUpgraded(): EndpointSelector | undefined {
    const { selector, clock, attemptTimeoutMs } = this.#options;
    if (this.#isUpgraded) return selector;
    if (clock.now() - this.#checkedMs >= recheckMs)
      this.#untilChecked(clock.now() + 2 * attemptTimeoutMs, this.#closing).catch(() => undefined);
    return undefined;
  }

  #untilChecked(deadlineMs: number, signal: CancelSignal | undefined): Promise<void> {
    this.#checking ??= this.#checkUpgrade().finally(() => (this.#checking = undefined));
    return this.#withDeadline(this.#checking, deadlineMs, signal);
  }

  /** Runs a request that all waiting calls share. It has no deadline, but is not retried for no call, which would keep the process alive. */
  #runShared<Reply>(attempt: Attempt<Reply>): Promise<Reply | typeof sessionExpired> {
    const whileNeeded: Attempt<Reply> = (connection, options) =>
      options.isFailover === true && this.#waitingCalls === 0
        ? Promise.reject(
            new CallError({ code: 'UNKNOWN', reason: 'NOT_PROPOSED', message: 'no replica has responded' }),
          )
        : attempt(connection, options);
    return this.retryLoop.run(whileNeeded, Infinity, undefined).catch(throwUnsent);
  }

  async #checkUpgrade(): Promise<void> {
    const attempt: Attempt<Description> = async ({ store }, options) =>
      store?.describe({ wantsHistoryId: false }, options) ?? noDescription;
    const description = await this.#runShared(attempt);
    this.#isUpgraded =
      description !== sessionExpired && stateVersionOf(description.stateVersion).hasSessionMetadata;
    this.#checkedMs = this.#options.clock.now();
  }

  /** Another cluster may have taken the place of this one. */
  #onEnded(session: OpenedSession): void {
    this.#sessions.invalidate(session);
    this.#isUpgraded = false;
    this.#checkedMs = -Infinity;
  }

  async #writeLater<Reply>(
    write: Write<Reply>,
    deadlineMs: number,
    signal: CancelSignal | undefined,
  ): Promise<Reply> {
    const chosen = this.#sessions.of(write.key);
    let session: OpenedSession;
    try {
      session = chosen.opened ?? (await this.#withDeadline(chosen.current(), deadlineMs, signal));
    } catch (error) {
      // A user that may write no key gets no session, but can still have a lease.
      const isDenied = error instanceof ClerkError && error.reason === 'ACCESS_DENIED';
      if (isDenied && write.beforeUpgrade !== undefined) return write.beforeUpgrade();
      throw error;
    }
    if (chosen !== this.#sessions.of(write.key)) return this.write(write, deadlineMs, signal);
    let sequence = session.window.take();
    try {
      sequence ??= await this.#nextSequence(session, deadlineMs, signal);
    } catch (error) {
      if (error !== sessionReplaced) throw error;
      return this.write(write, deadlineMs, signal);
    }
    return this.#writeAs(session, sequence, write, deadlineMs, signal);
  }

  #writeAs<Reply>(
    session: OpenedSession,
    sequence: number,
    write: Write<Reply>,
    deadlineMs: number,
    signal: CancelSignal | undefined,
  ): Promise<Reply> {
    // The acknowledged sequence may have changed before each attempt.
    const attempt: Attempt<Reply> = (connection, options) =>
      write.send(connection, options, sessionFor(session, sequence));
    // Settled also after a failure: once the sequence is acknowledged, copies still in flight cannot execute any more (R8).
    return this.retryLoop.run(attempt, deadlineMs, signal, write.closing).then(
      (result) => {
        session.window.settle(sequence);
        if (result !== sessionExpired) return result;
        this.#onEnded(session);
        return this.write(write, deadlineMs, signal);
      },
      (error: unknown) => {
        session.window.settle(sequence);
        if (error instanceof ClerkError && error.kind === 'session-ended') this.#onEnded(session);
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

  /** Waits before the first attempt of a call, so the call has not executed if the wait fails. */
  #withDeadline<Value>(
    promise: Promise<Value>,
    deadlineMs: number,
    signal: CancelSignal | undefined,
  ): Promise<Value> {
    const { clock } = this.#options;
    this.#waitingCalls += 1;
    return withDeadline(promise, { clock, deadlineMs, signal }, (reason) =>
      this.retryLoop.incompleteCallError(reason, 'no'),
    ).finally(() => (this.#waitingCalls -= 1));
  }

  async #openSession(): Promise<ClientId> {
    const attempt: Attempt<Result> = (connection, options) =>
      connection.execute({ kind: 'open-session' }, options);
    const result = await this.#runShared(attempt);
    if (result === sessionExpired || result.kind !== 'session-opened') return unexpected(result);
    return result.clientId;
  }

  async #closeSession({ clientId }: OpenedSession): Promise<void> {
    try {
      const deadlineMs = this.#options.clock.now() + closeTimeoutMs;
      const attempt: Attempt<Result> = (connection, options) =>
        connection.execute({ kind: 'close-session', clientId }, options);
      await this.retryLoop.run(attempt, deadlineMs, undefined);
    } catch {
      // The store ends abandoned sessions itself, least recently used first.
    }
  }
}

/** The writes that wait for a session were not sent, regardless of the outcome of the request for it. */
function throwUnsent(error: unknown): never {
  if (!(error instanceof ClerkError)) throw error;
  const { kind, message, reason, failures } = error;
  throw new ClerkError({ kind, message, outcome: 'not-executed', failures, ...(reason && { reason }) });
}

export const unexpected = (result: Result | typeof sessionExpired): never => {
  throw new Error(
    `unexpected response from the server: ${typeof result === 'symbol' ? 'session expired' : result.kind}`,
  );
};
