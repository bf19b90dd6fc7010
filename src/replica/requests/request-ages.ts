/**
 * Measures how long this replica has known each request id, and lets the state forget those that are old enough (R8). The monotonic clock
 * measures that, so no wall clock can shorten it. A replica that has just started underestimates all ages, which is safe.
 *
 * The table refuses the starts that it has forgotten, so those must lie in the past. A start is therefore admitted only if the clocks of
 * a majority have nearly reached it, and its id stays until they have passed it by as much, even in a flood.
 */

import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { encodeCommand } from '../../state/parts/command.js';
import type { KeptRequestLimits } from '../../state/limits.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { isUndated } from '../../state/sessions/forgotten-starts.js';
import { timeText } from '../../trail/lines.js';
import type { MajorityClock } from '../majority-clock.js';
import { clocksUnknown, startInFuture, tooEarly } from './call-errors.js';

export interface RequestAgesOptions {
  readonly state: Pick<KeyValueStateMachine, 'requests' | 'changed' | 'version'>;
  readonly log: Pick<ReplicatedLog<unknown>, 'propose'>;
  readonly limits: KeptRequestLimits;
  readonly clock: Clock;
  readonly majorityClock: Pick<MajorityClock, 'now' | 'agreedMs'>;
  readonly canPropose: () => boolean;
  readonly closing: CancelSignal;
}

/** Ages are measured in this many steps. */
const stepCount = 64;
/** A little less than one user can take, so that the command arrives before the table refuses anybody. */
const crowdedShare = 11 / 16;
/** Only a flood that is faster than the ids can go fills more. */
const nearlyFullShare = 3 / 4;

export class RequestAges {
  /** All sequences up to `through` were known at `knownAtMs`. Oldest first. */
  readonly #steps: { through: number; readonly knownAtMs: number }[] = [];
  /** The sequences up to this one may be forgotten. */
  #oldThrough = 0;
  /** No command is proposed before this time. */
  #pausedUntilMs = 0;
  /** When this replica first saw the latest loss of ids. The cluster that had them executed nothing afterwards that this state contains. */
  #loss: { readonly name: symbol; readonly seenAtMs: number } | undefined;
  #dating: Promise<unknown> | undefined;

  constructor(private readonly options: RequestAgesOptions) {
    options.state.changed.add(() => this.#onChange());
    this.#noteLoss();
  }

  /** Says why calls that begin now are refused, for the status; empty if they are not. The first moments after a restore are no trouble. */
  get trouble(): string {
    const { state, limits, majorityClock } = this.options;
    const nowMs = majorityClock.agreedMs();
    if (nowMs === undefined) return '';
    const period = state.requests.kept.forgotten.find(
      ({ throughMs }) => throughMs > nowMs + 2 * limits.aheadMs,
    );
    if (period === undefined || isUndated(period) || period.fromMs > nowMs) return '';
    return `it refuses calls that state their start until ${timeText(period.throughMs)}, because the clocks were ahead. Sessions are not affected`;
  }

  /**
   * Returns a promise if a call with this start must wait for it.
   * @throws CallError, LogError if the call must not be proposed
   */
  admit(startMs: number): Promise<unknown> | undefined {
    const { state, limits, majorityClock } = this.options;
    const span = majorityClock.now();
    if (span === undefined) throw clocksUnknown();
    const aheadMs = startMs - span.earliestMs;
    // Once such a call was forgotten, the calls that really begin at its start would be refused.
    if (aheadMs > limits.aheadMs) throw startInFuture(aheadMs);
    // If such calls filled the table, the others would wait for room until their own starts were forgotten with these.
    if (startMs > span.latestMs && state.requests.kept.bytes >= nearlyFullShare * limits.bytes)
      throw tooEarly();
    this.#noteLoss();
    if (this.#loss === undefined) return undefined;
    const nowMs = majorityClock.agreedMs();
    // A wrong date could not be taken back. Without one, the table refuses all unknown ids.
    if (nowMs === undefined) return undefined;
    const lostThroughMs = Math.max(0, Math.ceil(nowMs - this.#ageOf(this.#loss.seenAtMs) + limits.aheadMs));
    return (this.#dating ??= this.#propose(this.#oldThrough, lostThroughMs).finally(
      () => (this.#dating = undefined),
    ));
  }

  #ageOf(timeMs: number): number {
    return this.options.clock.now() - timeMs;
  }

  #noteLoss(): void {
    const { state, clock } = this.options;
    const name = state.requests.kept.undatedLoss;
    if (name !== this.#loss?.name) this.#loss = name && { name, seenAtMs: clock.now() };
  }

  #onChange(): void {
    this.#noteLoss();
    const { state, clock, limits, canPropose } = this.options;
    const { kept } = state.requests;
    if (kept.size === 0) return;
    const nowMs = clock.now();
    const stepMs = limits.ageMs / stepCount;
    const last = this.#steps.at(-1);
    if (last !== undefined && nowMs <= last.knownAtMs) last.through = kept.next - 1;
    else this.#steps.push({ through: kept.next - 1, knownAtMs: nowMs + stepMs });
    while (nowMs - (this.#steps[0]?.knownAtMs ?? nowMs) >= limits.ageMs)
      this.#oldThrough = this.#steps.shift()?.through ?? 0;
    if (nowMs < this.#pausedUntilMs) return;
    const through = Math.max(this.#oldThrough, this.#displacedThrough(nowMs));
    if (!kept.canForget(through, limits) || !canPropose()) return;
    this.#pausedUntilMs = Infinity;
    this.#propose(through, undefined).then(
      () => (this.#pausedUntilMs = 0),
      () => (this.#pausedUntilMs = clock.now() + stepMs),
    );
  }

  /** The sequences up to this one may go before their time, so that a flood finds room. */
  #displacedThrough(nowMs: number): number {
    const { state, limits } = this.options;
    const { kept } = state.requests;
    if (kept.bytes < crowdedShare * limits.bytes) return 0;
    const passed = this.#steps.findLast(({ knownAtMs }) => nowMs - knownAtMs >= 2 * limits.aheadMs);
    return Math.min(passed?.through ?? 0, kept.timedThrough);
  }

  #propose(through: number, lostThroughMs: number | undefined): Promise<unknown> {
    const { log, closing } = this.options;
    const command = { kind: 'forget-requests', through, lostThroughMs } as const;
    return log.propose({ command: encodeCommand(command), signal: closing });
  }
}
