import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import type { Clock, Timer } from '../../runtime/clock.js';

export interface LeaseClockOptions {
  readonly log: Pick<ReplicatedLog<unknown>, 'readBarrier' | 'applied' | 'lastSlot'>;
  /** Whether this replica accepts renewals now. */
  readonly isServing: () => boolean;
  readonly clock: Clock;
}

/** The latest time without an outage, as a replica reports it. */
export interface Uptime {
  readonly lengthMs: number;
  /** Time since the sign that ended the measurement. */
  readonly endedMsAgo: number;
}

const probeIntervalMs = 100;
/** The clock runs this long after a sign that the cluster serves, so ordinary delays do not slow it down. */
const probeValidMs = 400;
/** A longer time without such a sign is an outage. */
const outageMs = 1000;

/**
 * Measures the time in which renewals can be processed. It never runs faster than the clock of the process. The probe is a read
 * barrier, which writes nothing, and fails whether the majority, the leader or this process is missing. Behind large writes a
 * probe can take as long as an outage, so an applied write also counts as a sign that the cluster serves.
 */
export class LeaseClock {
  readonly #options: LeaseClockOptions;
  readonly #hasLeases: () => boolean;
  readonly #onProbed: () => void;
  readonly #closing = new AbortController();
  /** Is set from `start` until a probe is due and there are no leases. */
  #timer: Timer | undefined;
  /** The last successful probe: its beginning on the clock of the process, and its end on this clock. */
  #probe = { beganMs: -Infinity, countedMs: 0 };
  /** The last sign that the cluster serves, on the clock of the process and on this clock. */
  #sign = { endedMs: -Infinity, countedMs: 0 };
  /** The log after the last barrier. */
  #slots = { applied: -1, last: -1 };
  /** When the cluster is last known to have served, on the clock of the process. */
  #lastUpMs = -Infinity;
  /** When the last outage ended, on this clock. */
  #upSinceMs = 0;

  /** @param onProbed called after each successful probe */
  constructor(options: LeaseClockOptions, hasLeases: () => boolean, onProbed: () => void) {
    this.#options = options;
    this.#hasLeases = hasLeases;
    this.#onProbed = onProbed;
  }

  /** Probes until no lease is left. */
  start(): void {
    if (this.#timer === undefined) this.#probeAfter(0);
  }

  close(): void {
    this.#closing.abort();
    this.#timer?.cancel();
  }

  /** Keeps the clock running while a probe waits. Only a probe ends an outage, because a write can have been committed before that. */
  onApplied(): void {
    if (this.#timer === undefined) return;
    const nowMs = this.#options.clock.now();
    const silentMs = nowMs - this.#sign.endedMs;
    if (silentMs > probeIntervalMs && silentMs <= outageMs && this.#options.isServing())
      this.#noteSign(nowMs);
  }

  #noteSign(endedMs: number): void {
    this.#sign = { endedMs, countedMs: this.#at(endedMs) };
    this.#noteUptime(0, endedMs, endedMs);
  }

  now(): number {
    return this.#at(this.#options.clock.now());
  }

  #at(processMs: number): number {
    const { endedMs, countedMs } = this.#sign;
    return countedMs + Math.min(processMs - endedMs, probeValidMs);
  }

  /** The time of the last successful probe. An outage may have begun at any time since. */
  get probedMs(): number {
    return this.#probe.countedMs;
  }

  /** A time on the clock of the process before which no renewal was committed that has yet to be applied here. */
  get caughtUpMs(): number {
    return this.#probe.beganMs;
  }

  /** When the last outage ended; the present time while it lasts. */
  get upSinceMs(): number {
    return this.#options.clock.now() - this.#lastUpMs > outageMs ? this.now() : this.#upSinceMs;
  }

  /** Undefined without a recent sign that the cluster serves. */
  uptime(): Uptime | undefined {
    const endedMsAgo = Math.ceil(this.#options.clock.now() - this.#sign.endedMs);
    if (endedMsAgo > probeValidMs) return undefined;
    return { lengthMs: Math.max(0, Math.floor(this.#sign.countedMs - this.#upSinceMs)), endedMsAgo };
  }

  /**
   * Accepts the uptime of a peer, because it was no outage if only this replica was away.
   * @param askedMs when the request was sent that the peer has responded to
   */
  adopt({ lengthMs, endedMsAgo }: Uptime, askedMs: number): void {
    const nowMs = this.#options.clock.now();
    // A whole outage may have passed since the peer responded.
    if (nowMs - askedMs + endedMsAgo > outageMs) return;
    this.#noteUptime(lengthMs, askedMs - endedMsAgo, nowMs - endedMsAgo);
  }

  /** The cluster has served for `lengthMs`, until a time between the two others. */
  #noteUptime(lengthMs: number, earliestMs: number, latestMs: number): void {
    const sinceMs = this.now() - lengthMs;
    this.#upSinceMs = latestMs - this.#lastUpMs > outageMs ? sinceMs : Math.min(this.#upSinceMs, sinceMs);
    this.#lastUpMs = Math.max(this.#lastUpMs, earliestMs);
  }

  #probeAfter(delayMs: number): void {
    if (this.#closing.signal.aborted) return;
    this.#timer = this.#options.clock.timer(delayMs, () => {
      if (this.#hasLeases()) void this.#runProbe();
      else this.#timer = undefined;
    });
  }

  async #runProbe(): Promise<void> {
    const { clock } = this.#options;
    const beganMs = clock.now();
    if (await this.#canRenew()) {
      this.#noteSign(clock.now());
      this.#probe = { beganMs, countedMs: this.#sign.countedMs };
      this.#onProbed();
    }
    this.#probeAfter(Math.max(0, beganMs + probeIntervalMs - clock.now()));
  }

  async #canRenew(): Promise<boolean> {
    const { log, isServing } = this.#options;
    if (!isServing()) return false;
    try {
      await log.readBarrier(this.#closing.signal);
    } catch {
      return false;
    }
    const before = this.#slots;
    const { applied = -1, lastSlot: last = -1 } = log;
    this.#slots = { applied, last };
    // A barrier can pass while writes wait, for instance for disks that hang.
    const isStalled = applied === before.applied && applied < Math.min(last, before.last);
    return !isStalled && isServing();
  }
}
