/**
 * The time of day, as far as a majority of the voters vouches for it. Agreement never depends on it. But a start of a call or a first
 * revision stays in the state for long, so the wrong clock of one machine must not put it there.
 *
 * The responses to Hellos bring the clocks of the peers. Each is kept as a distance from the monotonic clock of this replica, so it stays
 * valid while its peer is down, and when the wall clock of this machine is set.
 */

import type { ReplicaId } from '../replicated-log/ids.js';
import { majorityOfVoters } from '../replicated-log/membership.js';
import type { PeerRegistry } from '../replicated-log/peer-registry.js';
import type { Clock } from '../runtime/clock.js';

/** Both ends are included. */
export interface TimeSpan {
  readonly earliestMs: number;
  readonly latestMs: number;
}

export interface MajorityClockOptions {
  readonly registry: Pick<PeerRegistry, 'me' | 'peers' | 'epochs'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly unixTimeMs: () => number;
  /** Clocks that differ by no more than this agree. */
  readonly toleranceMs: number;
}

/** A smaller error stays, because each response moves the time of the majority a little, also backwards. */
const uncorrectedMs = 500;

const ascending = (one: number, other: number): number => one - other;
const seconds = (durationMs: number): string => `${Math.round(durationMs / 1000)} s`;

export class MajorityClock {
  /** What each peer's wall clock showed when the monotonic clock was 0. A peer of a release that reports no time counts as this replica. */
  readonly #origins = new Map<ReplicaId, TimeSpan | 'own'>();

  constructor(private readonly options: MajorityClockOptions) {}

  /** @param askedMs when the request was sent; the peer has read its clock since then */
  onResponse(peer: ReplicaId, unixTimeMs: number | undefined, askedMs: number): void {
    const { registry, clock, toleranceMs } = this.options;
    const nowMs = clock.now();
    // A response that has waited, as for a stalled process, says less than the previous one.
    if (nowMs - askedMs > toleranceMs / 2) return;
    if (unixTimeMs === undefined) this.#origins.set(peer, 'own');
    else this.#origins.set(peer, { earliestMs: unixTimeMs - nowMs, latestMs: unixTimeMs - askedMs });
    for (const id of this.#origins.keys()) if (!registry.peers.includes(id)) this.#origins.delete(id);
  }

  /**
   * The clocks of a majority have reached the start of this span, and those of a majority have not passed its end. It therefore contains the
   * true time unless half of the clocks are wrong. Undefined until the clocks of a majority are known.
   */
  now(): TimeSpan | undefined {
    const { registry, clock, unixTimeMs } = this.options;
    const epoch = registry.epochs.current;
    const ownMs = unixTimeMs();
    const nowMs = clock.now();
    const earliest: number[] = [];
    const latest: number[] = [];
    for (const id of epoch.voters) {
      const origin = id === registry.me ? 'own' : this.#origins.get(id);
      if (origin === undefined) continue;
      earliest.push(origin === 'own' ? ownMs : origin.earliestMs + nowMs);
      latest.push(origin === 'own' ? ownMs : origin.latestMs + nowMs);
    }
    const majority = majorityOfVoters(epoch);
    const earliestMs = earliest.sort(ascending).at(-majority);
    const latestMs = latest.sort(ascending).at(majority - 1);
    return earliestMs === undefined || latestMs === undefined ? undefined : { earliestMs, latestMs };
  }

  /** The latest that the time can be; undefined unless a majority agrees on it. */
  agreedMs(): number | undefined {
    const span = this.now();
    return span !== undefined && this.#isAgreed(span) ? span.latestMs : undefined;
  }

  /** The clock of this machine in whole milliseconds, or the nearest time of the majority if that shows it to be wrong. */
  correctedMs(): number {
    const ownMs = this.options.unixTimeMs();
    const { earliestMs = ownMs, latestMs = ownMs } = this.now() ?? {};
    const nearestMs = Math.min(Math.max(ownMs, earliestMs), latestMs);
    return Math.round(Math.abs(nearestMs - ownMs) > uncorrectedMs ? nearestMs : ownMs);
  }

  /** Names a wrong clock, for the status; empty if none is known. */
  get trouble(): string {
    const { unixTimeMs, toleranceMs } = this.options;
    const span = this.now();
    if (span === undefined) return '';
    const { earliestMs, latestMs } = span;
    if (!this.#isAgreed(span))
      return `the clocks of the voters differ by ${seconds(latestMs - earliestMs)}, and no majority agrees on the time. Set the clocks`;
    const aheadMs = unixTimeMs() - latestMs;
    if (Math.abs(aheadMs) <= toleranceMs) return '';
    const direction = aheadMs > 0 ? 'ahead of' : 'behind';
    return `its clock is ${seconds(Math.abs(aheadMs))} ${direction} the majority of the voters. Set the clock`;
  }

  #isAgreed({ earliestMs, latestMs }: TimeSpan): boolean {
    return latestMs - earliestMs <= this.options.toleranceMs;
  }
}
