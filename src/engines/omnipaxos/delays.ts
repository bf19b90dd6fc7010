/** Measurements of one source of delays: the link to a peer, or the timers of this process. */

/** The history is divided into periods of this many election timeouts. */
export const periodTimeouts = 5;
const historyPeriods = 16;
/** A period is late if one of this many measurements in it was. */
const lateOneIn = 3;
/** The wide gap between these limits keeps equally slow members from looking different by chance. */
const slowLatePeriods = 8;
const promptLatePeriods = 2;
const promptPeriods = 6;

/** A stall or a long transfer ends with all its late responses at once, so it spoils one period however long it was. */
export class DelayHistory {
  /** The oldest first. A period without a measurement is empty. */
  readonly #periods: ('late' | 'prompt' | 'empty')[] = [];
  #count = 0;
  #lateCount = 0;

  record(isLate: boolean): void {
    this.#count += 1;
    if (isLate) this.#lateCount += 1;
  }

  get isPeriodEmpty(): boolean {
    return this.#count === 0;
  }

  get wasLastPeriodLate(): boolean {
    return this.#periods.at(-1) === 'late';
  }

  endPeriod(): void {
    if (this.isPeriodEmpty) this.#periods.push('empty');
    else this.#periods.push(lateOneIn * this.#lateCount >= this.#count ? 'late' : 'prompt');
    if (this.#periods.length > historyPeriods) this.#periods.shift();
    this.#count = 0;
    this.#lateCount = 0;
  }

  /** Whether delays have lasted for some seconds, and have not ended. */
  get isSlow(): boolean {
    const latest = this.#periods.filter((period) => period !== 'empty').slice(-2);
    return this.#countOf('late') >= slowLatePeriods && latest.includes('late');
  }

  /** Whether there were more than a few delays. */
  get isDisturbed(): boolean {
    return this.#countOf('late') > promptLatePeriods;
  }

  get isPrompt(): boolean {
    return !this.isDisturbed && this.#countOf('prompt') >= promptPeriods;
  }

  #countOf(kind: 'late' | 'prompt'): number {
    return this.#periods.filter((period) => period === kind).length;
  }
}

/** A link that loses a tenth of its packets passes this many round trips without a loss once in a thousand times. */
export const steadyProbes = 32;
const maxOpenProbes = 128;
/** The usual round trip is the shortest one among the last 256 to 512. */
const usualProbes = 256;
/** The delays of a long link vary more. */
const usualFactor = 1.5;
/** TCP needs several round trips to reach its rate on a link that has carried little. */
const paddedFactor = 6;

/** The probes on the link to one peer. A response is late if it takes `lateMs` longer than is usual there. */
export class ProbedLink {
  readonly history = new DelayHistory();
  /** Whether the latest probe with padding has returned in time. */
  hasCarriedPadding = false;
  /** When the latest probe that has a response was sent. */
  answeredSentMs = -Infinity;
  /** The probes without a response, the oldest first. */
  #open: { readonly number: number; readonly sentMs: number; readonly isPadded: boolean }[] = [];
  #lastNumber = 0;
  #shortestMs = { earlier: Infinity, recent: Infinity, recentCount: 0 };
  #promptInARow = steadyProbes;

  constructor(private readonly lateMs: number) {}

  /** Returns the number of the probe. */
  onSent(nowMs: number, isPadded = false): number {
    this.#lastNumber += 1;
    // The oldest ones stay, because the next response is for them. A response to the newest shows that they were lost.
    if (this.#open.length === maxOpenProbes) this.#open.pop();
    this.#open.push({ number: this.#lastNumber, sentMs: nowMs, isPadded });
    return this.#lastNumber;
  }

  onResponse(number: number, nowMs: number): void {
    const probe = this.#open.find((each) => each.number === number);
    this.#open = this.#open.filter((each) => each.number > number);
    if (probe === undefined) return;
    this.answeredSentMs = probe.sentMs;
    const roundTripMs = nowMs - probe.sentMs;
    const isLate = this.#isLate(roundTripMs, probe.isPadded ? paddedFactor : usualFactor);
    if (probe.isPadded) this.hasCarriedPadding = !isLate;
    this.history.record(isLate);
    this.#promptInARow = isLate ? 0 : this.#promptInARow + 1;
    this.#updateUsual(roundTripMs);
  }

  #updateUsual(roundTripMs: number): void {
    const shortest = this.#shortestMs;
    shortest.recent = Math.min(shortest.recent, roundTripMs);
    shortest.recentCount += 1;
    if (shortest.recentCount === usualProbes)
      this.#shortestMs = { earlier: shortest.recent, recent: Infinity, recentCount: 0 };
  }

  /**
   * Returns false if the period goes on, because one long transfer follows another. Empty periods between them would hide a slow link.
   * @param hasEntries whether entries have arrived in the period. If no response has, it waits behind a growing queue of them.
   */
  endPeriod(hasEntries: boolean, nowMs: number): boolean {
    if (this.history.isPeriodEmpty && this.#isOverdue(nowMs)) {
      if (hasEntries) this.history.record(true);
      else if (this.history.wasLastPeriodLate) return false;
    }
    this.history.endPeriod();
    return true;
  }

  onDisconnected(nowMs: number): void {
    if (this.#isOverdue(nowMs)) this.#promptInARow = 0;
    this.#open = [];
  }

  /** Whether a probe has waited for `limitMs` longer than is usual. */
  isSilent(nowMs: number, limitMs: number): boolean {
    const [oldest] = this.#open;
    return oldest !== undefined && nowMs - oldest.sentMs > usualFactor * this.#usualMs + limitMs;
  }

  get hasOpenProbes(): boolean {
    return this.#open.length > 0;
  }

  /** Makes the link unsteady until enough further probes have returned in time. */
  requireProof(): void {
    this.#promptInARow = 0;
  }

  /** Whether none of the latest probes was late, or is now. */
  isSteady(nowMs: number): boolean {
    return this.#promptInARow >= steadyProbes && !this.#isOverdue(nowMs);
  }

  #isOverdue(nowMs: number): boolean {
    const [oldest] = this.#open;
    return oldest !== undefined && this.#isLate(nowMs - oldest.sentMs);
  }

  /** The time that a padded probe gets because of the length of the link. Infinite before the first response. */
  get paddingAllowanceMs(): number {
    return paddedFactor * this.#usualMs;
  }

  get #usualMs(): number {
    return Math.min(this.#shortestMs.earlier, this.#shortestMs.recent);
  }

  #isLate(roundTripMs: number, factor = usualFactor): boolean {
    return roundTripMs > factor * this.#usualMs + this.lateMs;
  }
}
