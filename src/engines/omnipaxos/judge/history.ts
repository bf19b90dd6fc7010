import type { Clock } from '../../../runtime/clock.js';
import type { SlowCause } from '../messages.js';

const keptPeriods = 16;
/** A period is late if one of this many measurements in it was. */
const lateOneIn = 3;
/** The wide gap between these limits keeps equally slow members from looking different by chance. */
const latePeriods = { slow: 8, prompt: 2 } as const;
const knownPeriods = 6;
/** These delays of a timer count, as shares of the election timeout. A response waits for several turns of the event loop. */
const lateShare = { slightly: 0.05, clearly: 0.25 } as const;
/** A process that runs for this share of the time is delayed by its own work. */
const busyShare = 0.3;

/** How often one source of delays was late. A single stall ends with all its late responses at once, so it spoils only one period. */
export class History {
  /** The oldest first. */
  readonly #periods: ('late' | 'prompt' | 'empty')[] = [];
  #count = 0;
  #lateCount = 0;

  record(isLate: boolean): void {
    this.#count += 1;
    if (isLate) this.#lateCount += 1;
  }

  /** @param isWaiting whether a response is overdue. Empty periods between one long transfer and the next would hide a slow link. */
  endPeriod(isWaiting = false): void {
    const period = lateOneIn * this.#lateCount >= this.#count ? 'late' : 'prompt';
    if (this.#count === 0 && isWaiting && this.#periods.at(-1) === 'late') return;
    this.#periods.push(this.#count === 0 ? 'empty' : period);
    if (this.#periods.length > keptPeriods) this.#periods.shift();
    this.#count = 0;
    this.#lateCount = 0;
  }

  get pace(): 'unknown' | 'prompt' | 'mixed' | 'slow' {
    const measured = this.#periods.filter((period) => period !== 'empty');
    const late = measured.filter((period) => period === 'late').length;
    if (late >= latePeriods.slow && measured.slice(-2).includes('late')) return 'slow';
    if (late > latePeriods.prompt) return 'mixed';
    return measured.length - late >= knownPeriods ? 'prompt' : 'unknown';
  }

  get isOftenLate(): boolean {
    return this.pace === 'mixed' || this.pace === 'slow';
  }
}

/** Whether this process, and not the network, explains the delays between it and its peers. */
export class OwnProcess {
  readonly #histories = { slightlyLate: new History(), clearlyLate: new History(), busy: new History() };
  #periodStart = { atMs: 0, cpuMs: 0 };

  constructor(
    private readonly clock: Pick<Clock, 'now' | 'cpuMs'>,
    private readonly timeoutMs: number,
  ) {}

  get isStalling(): boolean {
    return this.#histories.clearlyLate.isOftenLate;
  }

  onTimer(delayMs: number): void {
    this.#histories.slightlyLate.record(delayMs > lateShare.slightly * this.timeoutMs);
    this.#histories.clearlyLate.record(delayMs > lateShare.clearly * this.timeoutMs);
  }

  /** @param arePeersLateToo whether a peer with late timers finds only this replica slow, so that slightly late timers explain nothing */
  endPeriod(arePeersLateToo: boolean): SlowCause {
    const { slightlyLate, busy } = this.#histories;
    const start = this.#periodStart;
    const end = { atMs: this.clock.now(), cpuMs: this.clock.cpuMs?.() ?? 0 };
    this.#periodStart = end;
    busy.record(end.cpuMs - start.cpuMs >= busyShare * (end.atMs - start.atMs));
    for (const history of Object.values(this.#histories)) history.endPeriod();
    if (!slightlyLate.isOftenLate) return 'network';
    if (busy.isOftenLate) return 'load';
    return this.isStalling || !arePeersLateToo ? 'cpu' : 'network';
  }
}
