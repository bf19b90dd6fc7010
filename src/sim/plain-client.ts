import type { BaseClerk } from '../client/base-clerk.js';
import type { ReplicaConnection } from '../client/endpoints/endpoint-selector.js';
import { ClerkError } from '../client/errors.js';
import type { CallLimits } from '../client/calls/retry-loop.js';
import { retryDecision } from '../client/calls/retry-policy.js';
import type { Operation, Request, Result } from '../state/operation.js';
import { toCallError, type CallError } from '../rpc/call-error.js';
import type { Clock } from '../runtime/clock.js';
import type { Random } from '../runtime/random.js';
import type { LateAttempt, TimedCalls } from './timed-calls.js';

/** Calls of a client that the simulation records. */
export type CallableClient = Pick<BaseClerk, 'find' | 'put' | 'append' | 'putHash'>;

/** Deadline of a call without one. */
const defaultTimeoutMs = 5000;
const attemptTimeoutMs = 1000;
const retryMs = 50;
/** A retry would fail in the same way. Earlier software rejects a request id with `NOT_AVAILABLE`. */
const finalReasons: readonly CallError['reason'][] = [
  'NOT_AVAILABLE',
  'QUOTA_EXCEEDED',
  'VALUE_LIMIT',
  'REQUEST_EXPIRED',
  'RESPONSE_LOST',
  'START_IN_FUTURE',
];

/**
 * A gRPC client without sessions, as in other languages. It stays at one server, and uses the next one after a failure. It
 * repeats reads, and writes that have certainly not executed. With request ids, it repeats all writes.
 */
export class PlainClient implements CallableClient {
  readonly #connections: readonly ReplicaConnection[];
  #index = 0;

  readonly #clock: Clock;
  readonly #random: Random | undefined;
  readonly #timed: TimedCalls | undefined;

  /**
   * @param random for request ids; undefined for a client that sends none
   * @param timed for a client that states the start of its calls
   */
  constructor(
    connections: readonly ReplicaConnection[],
    clock: Clock,
    random: Random | undefined,
    timed?: TimedCalls,
  ) {
    this.#timed = timed;
    this.#connections = connections;
    this.#clock = clock;
    this.#random = random;
  }

  async find(key: string, limits?: CallLimits): Promise<string | undefined> {
    const result = await this.#call({ kind: 'get', key }, limits);
    return result.kind === 'get' && result.found ? result.value : undefined;
  }

  async put(key: string, value: string, limits?: CallLimits): Promise<void> {
    await this.#call({ kind: 'put', key, value }, limits);
  }

  async append(key: string, value: string, limits?: CallLimits): Promise<void> {
    await this.#call({ kind: 'append', key, value }, limits);
  }

  async putHash(key: string, value: string, limits?: CallLimits): Promise<string> {
    const result = await this.#call({ kind: 'put-hash', key, value }, limits);
    return result.kind === 'put-hash' ? result.previousValue : '';
  }

  async #call(operation: Operation, { timeoutMs = defaultTimeoutMs }: CallLimits = {}): Promise<Result> {
    const endMs = this.#clock.now() + timeoutMs;
    const requestId =
      operation.kind === 'get' ? undefined : (this.#timed?.newName() ?? this.#random?.hex(16));
    const isRepeatable = operation.kind === 'get' || requestId !== undefined;
    const request = { kind: 'operation', operation, session: undefined } as const;
    let mayHaveExecuted = false;
    for (;;) {
      const connection = this.#connections[this.#index];
      if (connection === undefined) throw new RangeError('a plain client needs a connection');
      try {
        const leftMs = endMs - this.#clock.now();
        const limits = { timeoutMs: isRepeatable ? Math.min(leftMs, attemptTimeoutMs) : leftMs };
        const result = await connection.execute(request, {
          ...limits,
          ...(requestId !== undefined && { requestId }),
        });
        if (requestId !== undefined) this.#repeatLate(request, requestId, result);
        return result;
      } catch (cause) {
        const error = toCallError(cause);
        this.#index = (this.#index + 1) % this.#connections.length;
        const { message, reason } = error;
        mayHaveExecuted ||= !hasNotExecuted(error);
        const outcome = mayHaveExecuted ? 'unknown' : 'not-executed';
        const isFinal = finalReasons.includes(reason) || (mayHaveExecuted && !isRepeatable);
        if (isFinal || this.#clock.now() + retryMs >= endMs) {
          if (requestId !== undefined && mayHaveExecuted) this.#repeatLate(request, requestId, undefined);
          throw new ClerkError({ kind: 'refused', message, outcome, reason, failures: [] });
        }
      }
      await this.#clock.sleep(retryMs);
    }
  }

  #repeatLate(request: Request, requestId: string, first: Result | undefined): void {
    const connection = this.#connections[(this.#index + 1) % this.#connections.length];
    if (connection === undefined) return;
    const attempt = (): ReturnType<LateAttempt> =>
      connection.execute(request, { timeoutMs: attemptTimeoutMs, requestId }).catch(toCallError);
    this.#timed?.repeatLate(attempt, first);
  }
}

/** Whether the documented meaning of the error is that the only attempt has not executed. */
function hasNotExecuted(error: CallError): boolean {
  if (['NOT_AVAILABLE', 'REQUEST_EXPIRED', 'START_IN_FUTURE'].includes(error.reason)) return true;
  const decision = retryDecision(error);
  return 'executed' in decision ? decision.executed === 'no' : decision.kind !== 'final';
}
