import type { Operation, Result, Session } from '../../state/operation.js';
import type { OperationFrame, ResultFrame } from '../../state/codec/pipeline-frame.js';
import type { CallOptions, Duplex, OpenDuplex } from '../../rpc/call.js';
import { CallError, type CallCode } from '../../rpc/call-error.js';
import { linkCheckMs } from '../../rpc/slow-link.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import { framesOf, groupBySession } from './frames.js';

/** Opens Pipeline streams to one replica. The operations of a stream are for one cluster; see `CallOptions.clusterId`. */
export type OpenPipeline = (clusterId: string | undefined) => OpenDuplex<OperationFrame, ResultFrame>;

/** A timer that is later than this shows that the process has stalled. */
const stallMs = 20;

/** By default, nginx ends a stream whose requests add up to 1 MiB. */
const shortStreamBytes = 900 * 1024;
const operationOverheadBytes = 64;

const bytesOf = (operation: Operation): number =>
  operationOverheadBytes +
  Buffer.byteLength(operation.key) +
  (operation.kind === 'get' ? 0 : Buffer.byteLength(operation.value));

/** A proxy ends a stream with HTTP's status for a large body, or resets it if the response has begun. */
const mayBeTooLong = (error: Error | undefined): error is CallError =>
  error instanceof CallError &&
  error.reason === 'UNKNOWN' &&
  (error.code === 'INTERNAL' || error.message.endsWith('status code 413'));

const failure = (code: CallCode, message: string): CallError =>
  new CallError({ code, reason: 'UNKNOWN', message });

/**
 * Sends the operations of one client to one replica. Operations that begin in the same turn of the event loop share a frame.
 * Each has its own outcome, timeout and signal, as if it were a unary call.
 */
export class Pipeline {
  readonly #open: OpenPipeline;
  readonly #clock: Clock;
  readonly #onMembers: (hash: number) => void;
  /** The stream for the next operation. Earlier ones end after their last result. */
  #stream: OperationStream | undefined;
  /** Of that stream. They are counted only after a proxy has ended one. */
  #sentBytes: number | undefined;

  /** @param onMembers receives the hash of the members' addresses in each frame */
  constructor(open: OpenPipeline, clock: Clock, onMembers: (hash: number) => void = () => undefined) {
    this.#open = open;
    this.#clock = clock;
    this.#onMembers = onMembers;
  }

  /** Whether a caller waits for an operation. */
  get isBusy(): boolean {
    return this.#stream?.isOpen === true;
  }

  /** Rejects with `CallError`. */
  execute(operation: Operation, session: Session | undefined, options: CallOptions): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (options.signal?.aborted) throw failure('CANCELLED', 'cancelled before it was sent');
      const deadlineMs = this.#clock.now() + options.timeoutMs;
      this.#streamFor(operation, options).add(
        new PendingOperation(operation, session, options, deadlineMs, resolve, reject),
      );
    });
  }

  #streamFor(operation: Operation, options: CallOptions): OperationStream {
    const stream = this.#stream;
    const { clusterId } = options;
    const hasRoom =
      this.#sentBytes === undefined || (this.#sentBytes += bytesOf(operation)) <= shortStreamBytes;
    if (hasRoom && stream?.isOpen === true && stream.clusterId === clusterId) return stream;
    this.#sentBytes &&= bytesOf(operation);
    const open: OpenDuplex<OperationFrame, ResultFrame> = ({ onMessage, onEnd }) =>
      this.#open(clusterId)({ onMessage, onEnd: (error) => onEnd(this.#shortenAfter(error)) });
    return (this.#stream = new OperationStream(open, options, this.#clock, this.#onMembers));
  }

  /** Makes the error retryable. An operation that is too large by itself then fails in its unary call. */
  #shortenAfter(error: Error | undefined): Error | undefined {
    if (!mayBeTooLong(error)) return error;
    this.#sentBytes = shortStreamBytes;
    return failure('INTERNAL', error.message);
  }
}

/** An operation without an outcome. */
class PendingOperation {
  tag = 0;
  /** As sent to the replica; 0 before that. */
  timeoutMs = 0;
  /** The limit for extensions of the deadline. */
  #latestMs: number;
  readonly startMs: number;
  isAbandoned = false;
  /** The listener on its own signal; undefined if the stream listens for it. */
  cancel: (() => void) | undefined;

  constructor(
    readonly operation: Operation,
    readonly session: Session | undefined,
    readonly options: CallOptions,
    public deadlineMs: number,
    readonly resolve: (result: Result) => void,
    readonly reject: (error: CallError) => void,
  ) {
    const { timeoutMs, longestTimeoutMs = timeoutMs } = options;
    this.startMs = deadlineMs - timeoutMs;
    this.#latestMs = this.startMs + longestTimeoutMs;
  }

  /** The timeout counts from here, because the turn in which thousands of operations begin can outlast it. */
  onSend(nowMs: number): void {
    const timeoutMs = Math.min(this.options.timeoutMs, this.#latestMs - nowMs);
    this.deadlineMs = nowMs + timeoutMs;
    this.timeoutMs = timeoutOnWire(timeoutMs);
  }

  /** Extends an expired timeout once, because the result may have arrived while this process was too busy to read it. */
  onStall(nowMs: number, stalledMs: number): void {
    if (this.deadlineMs > nowMs) return;
    this.deadlineMs = Math.min(this.#latestMs, nowMs + Math.min(stalledMs, this.options.timeoutMs));
    if (this.timeoutMs > 0) this.#latestMs = this.deadlineMs;
  }

  /** The timeout counts from the last time at which a slow link held the stream back. */
  onLinkDelay(seenMs: number): void {
    const { timeoutMs, transferLimitMs = 0 } = this.options;
    this.deadlineMs = Math.max(this.deadlineMs, Math.min(seenMs + timeoutMs, this.startMs + transferLimitMs));
  }

  settle(outcome: Result | Error): void {
    if (this.cancel !== undefined) this.options.signal?.removeEventListener('abort', this.cancel);
    const { kind } = this.operation;
    if (outcome instanceof CallError) this.reject(outcome);
    else if (outcome instanceof Error) this.reject(failure('INTERNAL', outcome.message));
    else if (outcome.kind === kind) this.resolve(outcome);
    else this.reject(failure('INTERNAL', `unexpected ${outcome.kind} response to a ${kind} request`));
  }
}

/**
 * One stream. It ends when no operation is in flight. Work for an operation must not depend on their number, and must leave
 * little to the garbage collector: maps and sets with many insertions keep the objects of earlier ones alive.
 */
class OperationStream {
  isOpen = true;
  readonly clusterId: string | undefined;
  readonly #clock: Clock;
  readonly #stream: Duplex<OperationFrame>;
  /** Operations without a result, by tag. Tag 0 is not used. */
  readonly #operations: (PendingOperation | undefined)[] = [undefined];
  readonly #freeTags: number[] = [];
  #unsent: PendingOperation[] = [];
  /** Number of operations whose callers wait. */
  #pending = 0;
  /** Number of operations without a result that timed out or were cancelled. */
  #abandoned = 0;
  /** Signal of the first operation, and usually of all. The stream listens once for all of them. */
  readonly #signal: CancelSignal | undefined;
  /** Fires at or before the first deadline. */
  #deadline: { readonly atMs: number; readonly timer: Timer } | undefined;

  constructor(
    open: OpenDuplex<OperationFrame, ResultFrame>,
    { clusterId, signal, onHeld }: CallOptions,
    clock: Clock,
    private readonly onMembers: (hash: number) => void,
  ) {
    this.clusterId = clusterId;
    this.#signal = signal;
    this.#clock = clock;
    this.#stream = open({
      onMessage: (frame) => {
        if (frame.heldPrefix !== undefined) onHeld?.(frame.heldPrefix);
        this.#receive(frame);
      },
      onEnd: (error) => this.#fail(error),
    });
    signal?.addEventListener('abort', this.#cancelAll);
  }

  add(operation: PendingOperation): void {
    const { signal } = operation.options;
    operation.tag = this.#freeTags.pop() ?? this.#operations.length;
    this.#operations[operation.tag] = operation;
    this.#pending += 1;
    if (signal !== undefined && signal !== this.#signal) {
      operation.cancel = () => this.#abandon(operation, cancelled());
      signal.addEventListener('abort', operation.cancel);
    }
    this.#watch(operation.deadlineMs);
    // Sent together with all operations that begin in this turn.
    if (this.#unsent.length === 0) this.#clock.timer(0, () => this.#sendUnsent());
    this.#unsent.push(operation);
  }

  #receive({ results, leader, members }: ResultFrame): void {
    this.onMembers(members);
    for (const { tag, outcome } of results) {
      const operation = this.#operations[tag];
      if (operation === undefined) continue;
      this.#release(operation);
      if (operation.isAbandoned) continue;
      if (leader !== undefined) operation.options.onLeader?.(leader);
      this.#settle(operation, outcome);
    }
  }

  /** Makes the tag available. The replica has answered the operation, or has never received it. */
  #release({ tag, isAbandoned }: PendingOperation): void {
    this.#operations[tag] = undefined;
    this.#freeTags.push(tag);
    if (isAbandoned) this.#abandoned -= 1;
  }

  #abandon(operation: PendingOperation, error: CallError): void {
    operation.isAbandoned = true;
    this.#abandoned += 1;
    this.#settle(operation, error);
  }

  #settle(operation: PendingOperation, outcome: Result | Error): void {
    this.#pending -= 1;
    operation.settle(outcome);
    if (this.#pending === 0 && this.isOpen) this.#end();
  }

  #sendUnsent(): void {
    if (!this.isOpen) return;
    const unsent = this.#unsent;
    this.#unsent = [];
    for (const operation of unsent) if (operation.isAbandoned) this.#release(operation);
    const nowMs = this.#clock.now();
    for (const operation of unsent) operation.onSend(nowMs);
    const groups = groupBySession(unsent.filter(({ isAbandoned }) => !isAbandoned));
    for (const frame of groups.flatMap(framesOf)) this.#stream.send(frame);
  }

  readonly #cancelAll = (): void =>
    this.#abandonIf(({ options }) => options.signal === this.#signal, cancelled);

  /** Abandons the pending operations that `matches` selects. */
  #abandonIf(
    matches: (operation: PendingOperation) => boolean,
    error: (operation: PendingOperation) => CallError,
  ): void {
    for (const operation of this.#operations) {
      if (operation === undefined || operation.isAbandoned || !matches(operation)) continue;
      this.#abandon(operation, error(operation));
    }
  }

  /** Ensures that the operations are checked at this time. One timer for all is cheaper than one for each. */
  #watch(deadlineMs: number): void {
    if (this.#deadline !== undefined && this.#deadline.atMs <= deadlineMs) return;
    this.#deadline?.timer.cancel();
    const nowMs = this.#clock.now();
    const atMs = this.#stream.linkDelay ? Math.min(deadlineMs, nowMs + linkCheckMs) : deadlineMs;
    this.#deadline = { atMs, timer: this.#clock.timer(atMs - nowMs, () => this.#checkDeadlines(atMs)) };
  }

  #checkLink(nowMs: number): void {
    const { linkDelay } = this.#stream;
    const isLate = (operation?: PendingOperation): boolean =>
      nowMs - (operation?.startMs ?? nowMs) > linkCheckMs / 2;
    if (linkDelay === undefined || !this.#operations.some(isLate)) return;
    const seenMs = nowMs - linkDelay.lastSeenMsAgo();
    if (seenMs > -Infinity) for (const operation of this.#operations) operation?.onLinkDelay(seenMs);
  }

  #checkDeadlines(dueMs: number): void {
    this.#deadline = undefined;
    const nowMs = this.#clock.now();
    const lateMs = nowMs - dueMs;
    if (lateMs > stallMs) for (const operation of this.#operations) operation?.onStall(nowMs, lateMs);
    this.#checkLink(nowMs);
    let nextMs = Infinity;
    this.#abandonIf(({ deadlineMs }) => {
      if (deadlineMs > nowMs) nextMs = Math.min(nextMs, deadlineMs);
      return deadlineMs <= nowMs;
    }, timedOut);
    if (nextMs < Infinity) this.#watch(nextMs);
  }

  /** Ends the stream. If abandoned operations are left, the replica withdraws those that it has not proposed. */
  #end(): void {
    this.#close();
    this.#stream.end(this.#abandoned > 0 ? new Error('the operations in flight were abandoned') : undefined);
  }

  #fail(error: Error | undefined): void {
    this.#close();
    const outcome =
      error instanceof CallError ? error : failure('UNAVAILABLE', error?.message ?? 'the stream was closed');
    this.#abandonIf(
      () => true,
      () => outcome,
    );
  }

  #close(): void {
    this.isOpen = false;
    this.#deadline?.timer.cancel();
    this.#signal?.removeEventListener('abort', this.#cancelAll);
  }
}

/** 0 means no limit. */
const timeoutOnWire = (leftMs: number): number =>
  leftMs < Number.MAX_SAFE_INTEGER ? Math.max(1, Math.ceil(leftMs)) : 0;

const cancelled = (): CallError => failure('CANCELLED', 'the call was cancelled');
const timedOut = ({ options }: PendingOperation): CallError =>
  failure('DEADLINE_EXCEEDED', `no response within ${Math.round(options.timeoutMs)} ms`);
