import type { Mutant } from './mutant.js';
import type { Task } from './report.js';
import type { Trial } from './trial.js';

/** What catches a mutant: a seed of its simulation, or the full title of a case in its test file. */
export type Detector = number | string;

type RunTrial = (task: Task) => Promise<Trial>;

/** Each hang takes two minutes, so a search ends after this many. */
const timeoutLimit = 3;

export const detectorOf = ({ detectedBy }: Mutant, { seed, testCase }: Trial): Detector =>
  detectedBy === undefined ? seed : testCase;

/** The task that runs nothing but the detector. */
export const taskFor = (mutant: Mutant, detector: Detector): Task =>
  typeof detector === 'number'
    ? { mutant, firstSeed: detector, seedLimit: 1 }
    : { mutant, firstSeed: 1, seedLimit: 1, onlyCase: detector };

/** The part of a task that follows the seed or case which has timed out; undefined if there is none. */
function remainderOf(task: Task, { seed, testCase }: Trial): Task | undefined {
  if (task.mutant.detectedBy !== undefined)
    return { ...task, skippedCases: [...(task.skippedCases ?? []), testCase] };
  const seedLimit = task.firstSeed + task.seedLimit - seed - 1;
  return seedLimit > 0 ? { ...task, firstSeed: seed + 1, seedLimit } : undefined;
}

/** Tries the recorded detector, and then all seeds from 1 or the whole test file. It continues after a timeout, as a later check may fail. */
export async function search(
  mutant: Mutant,
  recorded: Detector | undefined,
  seedLimit: number,
  run: RunTrial,
): Promise<Trial> {
  const isSimulated = mutant.detectedBy === undefined;
  const first = recorded ?? (isSimulated ? 1 : undefined);
  if (first !== undefined) {
    const trial = await run(taskFor(mutant, first));
    if (trial.verdict === 'caught') return trial;
  }
  let task: Task = { mutant, firstSeed: 1, seedLimit: isSimulated ? seedLimit : 1 };
  let trial = await run(task);
  for (let timeouts = 1; trial.verdict === 'timed out' && timeouts < timeoutLimit; timeouts += 1) {
    const remainder = remainderOf(task, trial);
    if (remainder === undefined) break;
    task = remainder;
    const next = await run(task);
    if (next.verdict === 'survived') break;
    trial = next;
  }
  return trial;
}
