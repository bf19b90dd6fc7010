import { defaultOperations, defaultReplicas } from '../../sim/defaults.js';
import type { RunOptions } from '../../sim/simulate.js';

/** The value of `--faults` for an empty list. */
export const noFaults = 'none';

/** Returns the command line that reproduces a seed, without flags at their default. */
export function replayCommand(request: RunOptions): string {
  const {
    engine,
    seed,
    replicas = defaultReplicas,
    operations = defaultOperations,
    groups,
    steps,
    onlyFaults,
  } = request;
  return [
    `synod sim --engine ${engine} --seed ${seed}`,
    ...(replicas === defaultReplicas ? [] : [`--replicas ${replicas}`]),
    ...(operations === defaultOperations ? [] : [`--operations ${operations}`]),
    ...(groups === undefined ? [] : [`--groups ${groups}`]),
    ...(request.archive === true ? ['--archive'] : []),
    ...(steps === undefined ? [] : [`--steps ${steps}`]),
    ...(onlyFaults === undefined ? [] : [`--faults ${onlyFaults.join(',') || noFaults}`]),
  ].join(' ');
}
