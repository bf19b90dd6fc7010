import {
  pipelineFrameLimitBytes,
  pipelineFrameLimitOperations,
  quotaCountLimit,
} from '../../state/limits.js';
import { valueLengthOf, type Operation, type Result, type Session } from '../../state/operation.js';
import type {
  ReceivedFrame,
  ReceivedOperation,
  ResultFrame,
  TaggedOperation,
  TaggedResult,
} from '../../state/codec/pipeline-frame.js';
import type { KeyValueRequest } from '../../state/codec/wire.js';
import { CallError, toCallError } from '../../rpc/call-error.js';
import { invalidArgument } from '../../replica/requests/call-errors.js';
import { deadlineExceeded, type SharedDeadline } from './deadlines.js';

/** Maximum number of operations in flight on one stream. Each further operation is refused. */
const streamLimitOperations = 4096;
/** A response frame is sent when its values reach this size. */
const responseFrameBytes = 1024 * 1024;

/** A long value from another group holds memory, which is released when its response is encoded. */
export type HeldResult = Result & {
  readonly hold?: { readonly bytes: number; readonly release: () => void };
};

export function releaseResult(outcome: HeldResult | Error): void {
  if ('hold' in outcome) outcome.hold.release();
}

/** Observes the operations within streams. */
export interface OperationObserver {
  /** Returns the time, which is passed to `onEnd`. */
  onStart(kind: Operation['kind']): number;
  onEnd(kind: Operation['kind'], outcome: Result | Error, startMs: number): void;
}

export interface PipelineServerOptions {
  readonly observer?: OperationObserver | undefined;
  readonly execute: (request: KeyValueRequest, deadline: SharedDeadline | undefined) => Promise<Result>;
  readonly startDeadline: (timeoutMs: number) => SharedDeadline;
  readonly send: (frame: ResultFrame) => void;
  /** The address of the leader, if that is another server. */
  readonly leader: () => string | undefined;
  /** See `ServiceBackend.membersHash`. */
  readonly members: () => number;
}

const textBytes = (operation: ReceivedOperation): number => {
  if (operation === undefined) return 0;
  if ('fields' in operation) return operation.fields.length;
  const value = operation.kind === 'get' ? '' : operation.value;
  return Buffer.byteLength(operation.key, 'utf8') + Buffer.byteLength(value, 'utf8');
};

const resultUnits = (outcome: HeldResult | Error): number => {
  if ('hold' in outcome) return outcome.hold.bytes;
  return outcome instanceof Error ? 0 : valueLengthOf(outcome);
};

/** @throws CallError if the frame is too large */
function checkFrame({ operations }: ReceivedFrame): void {
  if (operations.length > pipelineFrameLimitOperations) {
    throw invalidArgument(
      'BAD_REQUEST',
      `the frame has ${operations.length} operations; the limit is ${pipelineFrameLimitOperations}`,
    );
  }
  const bytes = operations.reduce((sum, { operation }) => sum + textBytes(operation), 0);
  if (bytes > pipelineFrameLimitBytes) {
    throw invalidArgument(
      'BAD_REQUEST',
      `the frame has ${bytes} bytes of keys and values; the limit is ${pipelineFrameLimitBytes}`,
    );
  }
}

const sessionOf = ({ clientId, acknowledgedThrough }: ReceivedFrame, sequence: number): Session | undefined =>
  clientId && { clientId, sequence, acknowledgedThrough };

/**
 * Serves one Pipeline stream. The operations of a frame run concurrently, each like a unary call. Results are sent in the
 * order of completion; results of the same turn share a frame.
 */
export class PipelineServer {
  readonly #options: PipelineServerOptions;
  /** Tags of the operations in flight. */
  readonly #inFlight = new Set<number>();
  readonly #heldPrefixes: string[] = [];
  #ready: TaggedResult[] = [];
  #readyUnits = 0;
  /** The latest deadline in the frame that is being received. */
  #deadline: SharedDeadline | undefined;
  #onIdle: () => void = () => undefined;

  constructor(options: PipelineServerOptions) {
    this.#options = options;
  }

  /** @throws CallError if the frame is too large */
  receive(frame: ReceivedFrame): void {
    checkFrame(frame);
    this.#deadline = undefined;
    for (const operation of frame.operations) this.#begin(frame, operation);
  }

  /** Notifies the client at once, because it may be unable to send other writes until it knows. */
  reportHeld(heldPrefix: string): void {
    if (this.#heldPrefixes.includes(heldPrefix)) return;
    if (this.#heldPrefixes.length === quotaCountLimit) this.#heldPrefixes.shift();
    this.#heldPrefixes.push(heldPrefix);
    const { leader, members, send } = this.#options;
    send({ results: [], leader: leader(), members: members(), heldPrefix });
  }

  /** Resolves when all results are sent. */
  async idle(): Promise<void> {
    if (this.#inFlight.size > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    this.#flush();
  }

  #begin(
    frame: ReceivedFrame,
    { tag, sequence, timeoutMs = 0, operation }: TaggedOperation<ReceivedOperation>,
  ): void {
    if (this.#inFlight.has(tag)) {
      this.#refuse(
        tag,
        operation,
        invalidArgument('BAD_REQUEST', `tag ${tag} is already in flight on this stream`),
      );
    } else if (this.#inFlight.size >= streamLimitOperations) {
      this.#refuse(tag, operation, streamFull());
    } else if (operation === undefined) {
      this.#answer(tag, invalidArgument('BAD_REQUEST', 'unknown operation kind'));
    } else {
      this.#inFlight.add(tag);
      const { kind } = operation;
      const startMs = this.#options.observer?.onStart(kind) ?? 0;
      const deadline = timeoutMs === 0 ? undefined : this.#joinDeadline(timeoutMs);
      const end = (outcome: Result | Error) => {
        deadline?.remove();
        this.#options.observer?.onEnd(kind, outcome, startMs);
        this.#inFlight.delete(tag);
        this.#answer(tag, outcome);
        if (this.#inFlight.size === 0) this.#onIdle();
      };
      const session = sessionOf(frame, sequence);
      this.#options
        .execute(
          'fields' in operation
            ? { kind: 'write', write: operation, session }
            : { kind: 'operation', operation, session },
          deadline,
        )
        .then(end, (error: unknown) =>
          end(deadline?.hasExpired === true ? deadlineExceeded : toCallError(error)),
        );
    }
  }

  #joinDeadline(timeoutMs: number): SharedDeadline {
    if (this.#deadline?.timeoutMs !== timeoutMs) this.#deadline = this.#options.startDeadline(timeoutMs);
    this.#deadline.add();
    return this.#deadline;
  }

  #refuse(tag: number, operation: ReceivedOperation, error: CallError): void {
    const { observer } = this.#options;
    if (operation !== undefined) observer?.onEnd(operation.kind, error, observer.onStart(operation.kind));
    this.#answer(tag, error);
  }

  #answer(tag: number, outcome: Result | Error): void {
    if (this.#ready.length === 0) void Promise.resolve().then(() => this.#flush());
    this.#ready.push({ tag, outcome });
    this.#readyUnits += resultUnits(outcome);
    if (this.#readyUnits >= responseFrameBytes || this.#ready.length === pipelineFrameLimitOperations) {
      this.#flush();
    }
  }

  #flush(): void {
    if (this.#ready.length === 0) return;
    const { leader, members, send } = this.#options;
    send({ results: this.#ready, leader: leader(), members: members() });
    this.#ready = [];
    this.#readyUnits = 0;
  }
}

const streamFull = (): CallError =>
  new CallError({
    code: 'RESOURCE_EXHAUSTED',
    reason: 'QUEUE_FULL',
    message: `${streamLimitOperations} operations are in flight on this stream, which is the limit; wait for results before sending more`,
    retryAfterMs: 50,
  });
