import type { Operation } from '../../state/operation.js';
import type { Clock } from '../../runtime/clock.js';

export interface Latencies {
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
}

/** Collects outcomes and latencies of calls. */
export class CallStats {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #calls: Record<Operation['kind'], number> = { get: 0, put: 0, append: 0, 'put-hash': 0 };
  readonly #latenciesMs: number[] = [];
  #startedAtMs: number;
  #lastAnswerAtMs: number;
  #longestPauseMs = 0;
  #endedAtMs: number | undefined;
  /** Calls that may have been executed, or may be later. */
  unknown = 0;
  /** Calls that certainly were not executed. */
  notExecuted = 0;
  /** Message of the most recent failure. */
  lastFailure: string | undefined;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
    this.#startedAtMs = clock.now();
    this.#lastAnswerAtMs = this.#startedAtMs;
  }

  /** By kind, including calls in flight. */
  get calls(): Readonly<Record<Operation['kind'], number>> {
    return this.#calls;
  }

  get answered(): number {
    return this.#latenciesMs.length;
  }

  /** Time from the start until now or the end. */
  get durationMs(): number {
    return (this.#endedAtMs ?? this.#clock.now()) - this.#startedAtMs;
  }

  /** Longest time without an answer, from the start until now or the end. */
  get longestPauseMs(): number {
    const untilMs = this.#endedAtMs ?? this.#clock.now();
    return Math.max(this.#longestPauseMs, untilMs - this.#lastAnswerAtMs);
  }

  /** Latencies of answered calls; undefined if there are none. */
  get latenciesMs(): Latencies | undefined {
    const sorted = Float64Array.from(this.#latenciesMs).sort();
    const quantile = (share: number) => sorted[Math.ceil(share * sorted.length) - 1];
    const [p50, p99, max] = [quantile(0.5), quantile(0.99), quantile(1)];
    if (p50 === undefined || p99 === undefined || max === undefined) return undefined;
    return { p50, p99, max };
  }

  onCall(kind: Operation['kind']): void {
    this.#calls[kind] += 1;
  }

  onAnswer(latencyMs: number): void {
    this.#latenciesMs.push(latencyMs);
    const nowMs = this.#clock.now();
    if (this.#endedAtMs !== undefined) return;
    this.#longestPauseMs = Math.max(this.#longestPauseMs, nowMs - this.#lastAnswerAtMs);
    this.#lastAnswerAtMs = nowMs;
  }

  onFailure(outcome: 'unknown' | 'not-executed', message: string): void {
    if (outcome === 'unknown') this.unknown += 1;
    else this.notExecuted += 1;
    this.lastFailure = message;
  }

  /** Starts the measurement of pauses. */
  start(): void {
    this.#startedAtMs = this.#clock.now();
    this.#lastAnswerAtMs = this.#startedAtMs;
  }

  /** Ends the measurement of pauses. */
  end(): void {
    this.#endedAtMs = this.#clock.now();
  }
}
