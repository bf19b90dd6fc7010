import type { CutMode } from '../peer-calls.js';
import { partOf, scenario, timeoutMs, type Scenario } from '../report.js';
import { OmnipaxosCluster, type OmnipaxosClusterOptions } from './cluster.js';

/** The body of a test on a cluster. */
export type OmnipaxosBody = (cluster: OmnipaxosCluster, given: Scenario) => Promise<void>;

/** Declares a test of the suite `omnipaxos` with its own cluster. */
export function omnipaxosScenario(
  title: string,
  options: Omit<OmnipaxosClusterOptions, 'random'>,
  body: OmnipaxosBody,
): void {
  scenario('omnipaxos', title, timeoutMs, (given) =>
    OmnipaxosCluster.with({ ...options, random: given.random }, (cluster) =>
      body(given.observe(cluster), given),
    ),
  );
}

const cutModes: readonly (readonly [CutMode, string])[] = [
  ['black-hole', ''],
  ['fail-at-once', ', both ends notice'],
];

/**
 * Declares a test with cut links twice: once with silent cuts, as in the labs, and once with cuts that both ends
 * notice. The short form runs one of the two.
 */
export function withEitherCut(
  title: string,
  options: Omit<OmnipaxosClusterOptions, 'random' | 'cuts'>,
  body: OmnipaxosBody,
): void {
  for (const [cuts, suffix] of partOf(title, cutModes))
    omnipaxosScenario(`${title}${suffix}`, { ...options, cuts }, body);
}
