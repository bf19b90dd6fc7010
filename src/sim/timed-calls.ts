import { isDeepStrictEqual } from 'node:util';
import type { Replica } from '../replica/replica.js';
import { CallError } from '../rpc/call-error.js';
import type { Result } from '../state/operation.js';
import { hasStart, requestName } from '../state/sessions/request-name.js';
import type { Random } from '../runtime/random.js';
import type { SimulatedProcess } from './core/process.js';
import type { Simulation } from './core/simulation.js';
import { epochMs } from './monitors/trail-times.js';

/** Most calls have the right time. The clock of a replica can be a year ahead too. */
const clockErrorsMs = [-60_000, -2000, -300, 150, 2000, 5000, 365 * 24 * 3_600_000] as const;
const lateLimitMs = 8000;

/** Returns a function that adds the time of its first attempt to each request id of a client that states none. */
export function startsOfCalls(simulation: Simulation): (requestId: string) => string {
  const starts = new Map<string, number>();
  return (id) =>
    hasStart(id) ? id : requestName(id, starts.getOrInsert(id, Math.floor(epochMs + simulation.time.nowMs)));
}

/** No flood, and no wrong clock of a client or of one replica, may get the calls refused that begin now or later (R8). */
export function checkForgottenStarts(simulation: Simulation, replica: Replica): void {
  const latestMs = replica.group.options.state.requests.kept.forgotten.at(-1)?.throughMs ?? 0;
  const aheadMs = latestMs - epochMs - simulation.time.nowMs;
  if (aheadMs >= 0)
    simulation.reportViolation(
      'the forgotten starts lie in the past',
      `one is ${Math.round(aheadMs)} ms ahead`,
    );
}

export type LateAttempt = () => Promise<Result | CallError>;

/** Gives the writes of a client their start by a wrong clock, and delivers some of their attempts long after the call (R8). */
export class TimedCalls {
  constructor(
    private readonly simulation: Simulation,
    private readonly process: SimulatedProcess,
    private readonly random: Random,
  ) {}

  newName(): string {
    const { random } = this;
    const errorMs = random.below(4) === 0 ? (clockErrorsMs[random.below(clockErrorsMs.length)] ?? 0) : 0;
    return requestName(random.hex(16), Math.floor(epochMs + this.simulation.time.nowMs + errorMs));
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
