import type { Clock } from '../../../runtime/clock.js';
import { History } from './history.js';
import { limits, steadyProbes, timeouts, trials, type Quality } from './rules.js';

const maxOpenProbes = 128;
/** The usual round trip is the shortest one among the last 256 to 512. */
const usualProbes = 256;

type Limit = keyof typeof limits;
/** The limits that have a history. */
const scales = ['late', 'backlog'] as const;
export type Scale = (typeof scales)[number];
type Trial = (typeof trials)[keyof typeof trials];
/** With the numbers of the padded probe and of the probe whose response must come next, and the time of the first response. */
type Series = Trial & { readonly first: number; next: number; paddedMs: number };

/** What is known about one peer. Probes wait on its stream like any other message, so they suffer what real traffic does. */
export class Link {
  readonly histories = { late: new History(), backlog: new History() };
  /** Whether it has sent one on this connection. It gets probes only then. */
  hasSentHeartbeat = false;
  /** Whether its latest heartbeat or response has said so. */
  hearsLeader = false;
  /** What its latest response has said of its own links. */
  reportedQuality: Quality = 'steady';
  /** Whether it was silent when its connection last closed. */
  hasTimedOut = false;
  /** Whether entries have arrived in this period. */
  hasCarriedEntries = false;
  /** When the latest probe that has a response was sent. */
  answeredSentMs = -Infinity;
  /** A trial that fails is `none` again. */
  trial: 'none' | 'running' | 'passed' = 'none';
  #series: Series = { ...trials.short, first: 0, next: 0, paddedMs: -Infinity };
  /** The probes without a response, the oldest first. */
  #open: { readonly number: number; readonly sentMs: number }[] = [];
  #lastNumber = 0;
  #shortestMs = { earlier: Infinity, recent: Infinity, recentCount: 0 };
  #promptInARow = steadyProbes;
  /** When the last two stalls ended, and whether the link has been steady since. */
  #stalls = { earlierMs: -Infinity, lastMs: -Infinity, isOver: true };

  constructor(
    private readonly clock: Pick<Clock, 'now'>,
    private readonly timeoutMs: number,
  ) {}

  get isSteady(): boolean {
    return this.#promptInARow >= steadyProbes && !this.#isOverdue('late');
  }

  get quality(): Quality {
    const { earlierMs, isOver } = this.#stalls;
    if (this.clock.now() - earlierMs < timeouts.memory * this.timeoutMs) return 'lossy';
    if (!isOver || this.isSilent) return 'stalled';
    return this.isSteady ? 'steady' : 'unsteady';
  }

  get isSilent(): boolean {
    return this.#isOverdue('stall');
  }

  /** Infinite before the first response. */
  limitMs(limit: Limit): number {
    const usualMs = Math.min(this.#shortestMs.earlier, this.#shortestMs.recent);
    return limits[limit].roundTrips * usualMs + limits[limit].timeouts * this.timeoutMs;
  }

  /** The next probe must be the padded one. */
  beginTrial(trial: Trial): void {
    this.trial = 'running';
    this.#series = { ...trial, first: this.#lastNumber + 1, next: this.#lastNumber + 1, paddedMs: -Infinity };
  }

  /** Returns the number of the probe. */
  onSent(): number {
    this.#lastNumber += 1;
    // The oldest ones stay, because the next response is for them. A response to the newest shows that they were lost.
    if (this.#open.length === maxOpenProbes) this.#open.pop();
    this.#open.push({ number: this.#lastNumber, sentMs: this.clock.now() });
    return this.#lastNumber;
  }

  onResponse(number: number): void {
    const probe = this.#open.find((each) => each.number === number);
    this.#open = this.#open.filter((each) => each.number > number);
    if (probe === undefined) return;
    const roundTripMs = this.clock.now() - probe.sentMs;
    this.answeredSentMs = probe.sentMs;
    this.#advanceTrial(number, probe.sentMs);
    if (number === this.#series.first) return;
    for (const scale of scales) this.histories[scale].record(roundTripMs > this.limitMs(scale));
    this.#endWait(probe.sentMs);
    const shortest = this.#shortestMs;
    shortest.recent = Math.min(shortest.recent, roundTripMs);
    shortest.recentCount += 1;
    if (shortest.recentCount === usualProbes)
      this.#shortestMs = { earlier: shortest.recent, recent: Infinity, recentCount: 0 };
  }

  onDisconnected(): void {
    if (this.hasSentHeartbeat) this.hasTimedOut = this.isSilent;
    if (this.#open[0] !== undefined) this.#endWait(this.#open[0].sentMs);
    this.#open = [];
    this.trial = 'none';
    this.hasSentHeartbeat = false;
    this.hearsLeader = false;
  }

  endPeriod(): void {
    for (const scale of scales) {
      const isWaiting = this.#isOverdue(scale);
      // A response that is overdue while entries arrive waits behind a growing queue of them.
      if (this.hasCarriedEntries && this.isSilent && isWaiting) this.histories[scale].record(true);
      this.histories[scale].endPeriod(isWaiting);
    }
    this.hasCarriedEntries = false;
  }

  #isOverdue(limit: Limit): boolean {
    return this.#open[0] !== undefined && this.clock.now() - this.#open[0].sentMs > this.limitMs(limit);
  }

  /** A probe that has waited behind the padding is timed from the response to that. */
  #advanceTrial(number: number, sentMs: number): void {
    const series = this.#series;
    if (this.trial !== 'running' || number < series.first) return;
    const limitMs = this.limitMs(number === series.first ? series.paddedLimit : series.limit);
    const waitMs = this.clock.now() - Math.max(sentMs, series.paddedMs);
    if (number === series.first) series.paddedMs = this.clock.now();
    if (number !== series.next || waitMs > limitMs) this.trial = 'none';
    else if (number === series.first + series.probes) this.trial = 'passed';
    series.next += 1;
  }

  /** All probes that waited at the same time count as one stall. */
  #endWait(sentMs: number): void {
    const nowMs = this.clock.now();
    const { lastMs } = this.#stalls;
    this.#promptInARow = nowMs - sentMs > this.limitMs('late') ? 0 : this.#promptInARow + 1;
    if (this.#promptInARow >= steadyProbes) this.#stalls.isOver = true;
    if (nowMs - sentMs > this.limitMs('stall') && sentMs >= lastMs)
      this.#stalls = { earlierMs: lastMs, lastMs: nowMs, isOver: false };
  }
}
