/**
 * Measures how long this replica has known each request id, and lets the state forget those that are old enough (R8). The monotonic clock
 * measures that, so no wall clock can shorten it. A replica that has just started underestimates all ages, which is safe.
 */

import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { encodeCommand } from '../../state/parts/command.js';
import type { KeptRequestLimits } from '../../state/limits.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { notRemembered, startInFuture } from './call-errors.js';

export interface RequestAgesOptions {
  readonly state: Pick<KeyValueStateMachine, 'requests' | 'changed' | 'version'>;
  readonly log: Pick<ReplicatedLog<unknown>, 'propose'>;
  readonly limits: KeptRequestLimits;
  readonly clock: Clock;
  readonly unixTimeMs: () => number;
  readonly canPropose: () => boolean;
  readonly closing: CancelSignal;
}

/** Ages are measured in this many steps. */
const stepCount = 64;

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

  /**
   * Returns a promise if a call with this start must wait for it.
   * @throws CallError if the call must not be proposed
   */
  admit(startMs: number): Promise<unknown> | undefined {
    const { state, limits, unixTimeMs } = this.options;
    if (!state.version.keepsRequests) throw notRemembered();
    const aheadMs = startMs - unixTimeMs();
    // Once such a call was forgotten, the calls that really begin at its start would be refused.
    if (aheadMs > limits.aheadMs) throw startInFuture(aheadMs);
    this.#noteLoss();
    if (this.#loss === undefined) return undefined;
    const lostThroughMs = Math.max(
      0,
      Math.ceil(unixTimeMs() - this.#ageOf(this.#loss.seenAtMs) + limits.aheadMs),
    );
    return (this.#dating ??= this.#propose(lostThroughMs).finally(() => (this.#dating = undefined)));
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
    if (nowMs < this.#pausedUntilMs || !kept.canForget(this.#oldThrough, limits) || !canPropose()) return;
    this.#pausedUntilMs = Infinity;
    this.#propose(undefined).then(
      () => (this.#pausedUntilMs = 0),
      () => (this.#pausedUntilMs = clock.now() + stepMs),
    );
  }

  #propose(lostThroughMs: number | undefined): Promise<unknown> {
    const { log, closing } = this.options;
    const command = { kind: 'forget-requests', through: this.#oldThrough, lostThroughMs } as const;
    return log.propose({ command: encodeCommand(command), signal: closing });
  }
}
