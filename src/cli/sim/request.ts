import { z } from 'zod';
import { simulateTwice, type Simulate } from '../../sim/determinism.js';
import { seedResult, seedResultOf, simulatedEngines } from '../../sim/seed-result.js';
import type { RunOptions } from '../../sim/simulate.js';
import { replayCommand } from './replay.js';

/** Schema of a `SeedRequest`, for IPC. */
export const seedRequest = z.object({
  engine: z.enum(simulatedEngines),
  seed: z.number(),
  replicas: z.number(),
  groups: z.number().optional(),
  archive: z.boolean().optional(),
  operations: z.number(),
  /** Ends the simulation after this many events. */
  steps: z.number().optional(),
  /** Numbers of the faults to inject. Default: all. */
  onlyFaults: z.array(z.number()).optional(),
  /** Whether to simulate the seed twice and compare the traces. */
  isRepeated: z.boolean(),
  /** Whether to explain and draw a linearizability violation. */
  isExplained: z.boolean(),
  /** Whether to print the trace. */
  isTraced: z.boolean(),
  /** Whether to draw the run. */
  isDrawn: z.boolean().optional(),
});

const violation = z.object({
  /** A few sentences. */
  explanation: z.string(),
  /** A page of HTML. */
  picture: z.string(),
});

/** Schema of a `SeedReply`, for IPC. */
export const seedReply = z.object({
  result: seedResult,
  /** Null unless `isExplained` was set and the history is not linearizable. */
  violation: violation.nullable(),
  /** The run as a page of HTML, if `isDrawn` was set. */
  page: z.string().optional(),
  /** End of the worker's standard error; empty unless the worker crashed. */
  stderr: z.string(),
});

export type SeedRequest = Readonly<z.infer<typeof seedRequest>>;
export type SeedReply = Readonly<z.infer<typeof seedReply>>;

/** Simulates seeds, one at a time. */
export interface SeedRunner {
  /**
   * Never rejects; a crash of the simulated code is a failed seed. Resolves to undefined once the runner is closed.
   * @param limitMs limit in real time
   */
  run(request: SeedRequest, limitMs?: number): Promise<SeedReply | undefined>;
  close(): void;
}

export interface SeedRequestOptions {
  readonly simulate: Simulate;
  /** Receives the trace if `isTraced` is set. */
  readonly onTraceLine: (line: string) => void;
}

/** More than ten times the events of a run of the default size. A browser needs seconds to open a page with more. */
const eventLimit = 300_000;

/** Simulates a seed. Rejects if the simulated code throws an uncaught error. */
export async function runSeedRequest(
  request: SeedRequest,
  { simulate, onTraceLine }: SeedRequestOptions,
): Promise<SeedReply> {
  const { isRepeated, isExplained, isTraced, isDrawn = false, ...simulation } = request;
  const recordedEvents = isDrawn || isExplained ? eventLimit : undefined;
  const options: RunOptions = {
    ...simulation,
    recordedEvents,
    hasTrace: isRepeated || isTraced,
    onTraceLine: isTraced ? onTraceLine : undefined,
  };
  const outcome = isRepeated ? await simulateTwice(options, simulate) : await simulate(options);
  const reply = { result: seedResultOf(outcome), violation: null, stderr: '' };
  if (recordedEvents === undefined) return reply;
  const { drawRun, drawViolation } = await import('./pages.js');
  const command = replayCommand(request);
  return isDrawn
    ? { ...reply, page: drawRun(outcome, command) }
    : { ...reply, violation: drawViolation(outcome, command) };
}
