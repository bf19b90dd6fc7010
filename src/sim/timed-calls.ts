import { isDeepStrictEqual } from 'node:util';
import { CallError } from '../rpc/call-error.js';
import type { Result } from '../state/operation.js';
import { hasStart, requestName, startIn } from '../state/sessions/request-name.js';
import type { Random } from '../runtime/random.js';
import type { SimulatedProcess } from './core/process.js';
import type { Simulation } from './core/simulation.js';
import { epochMs } from './monitors/trail-times.js';
import type { Plan } from './plan.js';

/** Most calls have the right time. The clock of a replica can be a year ahead too. */
const clockErrorsMs = [-60_000, -2000, -300, 150, 2000, 5000, 365 * 24 * 3_600_000] as const;
const lateLimitMs = 8000;

/** Returns a function that adds the time of its first attempt to each request id of a client that states none. */
export function startsOfCalls(simulation: Simulation): (requestId: string) => string {
  const starts = new Map<string, number>();
  return (id) =>
    hasStart(id) ? id : requestName(id, starts.getOrInsert(id, Math.floor(epochMs + simulation.time.nowMs)));
}

export type LateAttempt = () => Promise<Result | CallError>;

/** Gives the writes of a client their start by a wrong clock, and delivers some of their attempts long after the call (R8). */
export class TimedCalls {
  constructor(
    private readonly simulation: Simulation,
    private readonly process: SimulatedProcess,
    private readonly random: Random,
    private readonly plan: Pick<
      Plan,
      'keptRequestLimits' | 'clockDrift' | 'clockJumpsMs' | 'changesMembers' | 'replicas'
    >,
  ) {}

  newName(): string {
    const { random } = this;
    const errorMs = random.below(4) === 0 ? (clockErrorsMs[random.below(clockErrorsMs.length)] ?? 0) : 0;
    return requestName(random.hex(16), Math.floor(epochMs + this.simulation.time.nowMs + errorMs));
  }

  /** No flood, and no wrong clock of a client or of one replica, may get a call refused as old that has just begun (R8). */
  onRefused(name: string, { reason }: CallError): void {
    const { keptRequestLimits, clockDrift, clockJumpsMs, changesMembers, replicas } = this.plan;
    // A monotonic clock that is fast shortens the ages, and a lone voter is the majority of the clocks.
    if (clockDrift > 0 || clockJumpsMs > 0 || changesMembers || replicas === 1) return;
    const ageMs = epochMs + this.simulation.time.nowMs - (startIn(name) ?? 0);
    if (reason === 'REQUEST_EXPIRED' && ageMs < (keptRequestLimits?.aheadMs ?? 0))
      this.simulation.reportViolation(
        'the forgotten starts lie in the past',
        `a start ${ageMs} ms ago is refused`,
      );
  }

  /** The check of the history notices if the late attempt runs again. @param first undefined if the outcome of the call is unknown */
  repeatLate(attempt: LateAttempt, first: Result | undefined): void {
    const { simulation } = this;
    const check = (late: Result | CallError): void => {
      if (late instanceof CallError) {
        if (late.reason === 'REQUEST_EXPIRED') simulation.counters.add('late attempts refused');
      } else if (first !== undefined && !isDeepStrictEqual(late, first))
        simulation.reportViolation('a late attempt gets the first result', JSON.stringify({ first, late }));
    };
    this.process.after(this.random.between(0, lateLimitMs), () => void attempt().then(check));
  }
}
