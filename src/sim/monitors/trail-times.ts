import { clockToleranceMs } from '../../replicated-log/authors-wire.js';
import type { Random } from '../../runtime/random.js';
import { agreedRevision, coversTime, isFound } from '../../trail/revision-at.js';
import type { Trail } from '../../trail/trail.js';
import type { Machine } from '../core/machine.js';
import type { Simulation } from '../core/simulation.js';

type Answer = Awaited<ReturnType<Trail['findRevision']>>;

/** The Unix time at which a run begins. */
export const epochMs = 1_893_456_000_000;
const errorsMs = [0, 0, -60_000, -5000, 5000, 60_000, 365 * 24 * 3_600_000] as const;
const timeCount = 12;

/** Gives one machine of a group a wrong clock for a while, and checks the revisions that the trails find for times (R32). */
export class TrailTimes {
  readonly #random: Random;
  readonly #error: { readonly ms: number; readonly fromMs: number; readonly toMs: number };
  readonly #beginMs: number;
  #wrongMachine: Machine | undefined;
  /** When each revision was first applied, in the order of the revisions. */
  readonly #visibleMs = new Map<number, number>();
  /** The answers of the members for each time that is checked. */
  readonly #answers = new Map<number, Map<Machine, Answer>>();

  constructor(private readonly simulation: Simulation) {
    const random = simulation.randomFor('wall clocks');
    this.#random = random;
    this.#beginMs = this.#nowMs;
    const fromMs = this.#beginMs + random.between(-5000, 15_000);
    const toMs = fromMs + random.between(1000, 30_000);
    this.#error = { ms: errorsMs[random.below(errorsMs.length)] ?? 0, fromMs, toMs };
  }

  get #nowMs(): number {
    return epochMs + this.simulation.time.nowMs;
  }

  unixTimeMsOn(machine: Machine): number {
    const { ms, fromMs, toMs } = this.#error;
    const nowMs = this.#nowMs;
    if (ms === 0 || nowMs < fromMs || nowMs >= toMs) return nowMs;
    this.#wrongMachine ??= machine;
    return machine === this.#wrongMachine ? nowMs + ms : nowMs;
  }

  onApplied(revision: number): void {
    if (!this.#visibleMs.has(revision)) this.#visibleMs.set(revision, this.#nowMs);
  }

  /** Must be called after the last change. */
  async ask(machine: Machine, trail: Trail, presentRevision: number): Promise<void> {
    // The API answers only after a read barrier, which a member that has just joined has not passed.
    if (presentRevision < Math.max(...this.#visibleMs.keys())) return;
    if (this.#answers.size === 0)
      for (const timeMs of this.#drawTimes()) this.#answers.set(timeMs, new Map());
    for (const [timeMs, answers] of this.#answers)
      answers.set(machine, await trail.findRevision(timeMs, presentRevision));
  }

  /** Must be called once all members have answered. */
  check(): void {
    for (const [timeMs, answers] of this.#answers) {
      const voters = [...answers].filter(([, answer]) => coversTime(answer));
      // No other clock can correct the only trail that has a time.
      if (voters.every(([machine]) => machine === this.#wrongMachine)) continue;
      const agreed = agreedRevision([...answers.values()]);
      this.simulation.counters.add(isFound(agreed) ? 'times found in trails' : 'times refused by trails');
      if (isFound(agreed)) this.#compare(timeMs, agreed.revision);
    }
    this.#answers.clear();
  }

  /** Two thirds of the times are just beyond the tolerance from the ends of a pause, where an error shows first. */
  #drawTimes(): number[] {
    const changes = [...this.#visibleMs.values()];
    const distanceMs = 1.1 * clockToleranceMs;
    const edges = changes.flatMap((endMs, index) => {
      const startMs = changes[index - 1] ?? endMs;
      return endMs - startMs > distanceMs ? [startMs + distanceMs, endMs - distanceMs] : [];
    });
    return Array.from({ length: timeCount }, (_, index) => {
      const [edgeMs] = index % 3 === 0 ? [] : edges.splice(this.#random.below(Math.max(1, edges.length)), 1);
      return edgeMs ?? this.#random.between(this.#beginMs, changes.at(-1) ?? this.#beginMs);
    });
  }

  #compare(timeMs: number, found: number): void {
    for (const [revision, visibleMs] of this.#visibleMs) {
      const errorMs = revision <= found ? visibleMs - timeMs : timeMs - visibleMs;
      // The records have whole milliseconds.
      if (errorMs > clockToleranceMs + 1)
        this.simulation.reportViolation(
          'a time leads to the revision that clients saw',
          `the trails find revision ${found} for ${timeMs - epochMs} ms, but revision ${revision} was applied at ${visibleMs - epochMs} ms`,
        );
    }
  }
}
