import type { Mutant } from './mutant.js';

const mutant = (name: string, rule: string, file: string, find: string, replace: string): Mutant => ({
  name,
  rule,
  engine: 'omnipaxos',
  detectedBy: 'sim/timing/sleep',
  edits: [{ file: `${file}.js`, find, replace }],
});

/** Bugs in the sleep of an idle replica. */
export const sleepMutants: readonly Mutant[] = [
  mutant(
    'sleep-counts-as-stall',
    'a sleep does not extend the patience',
    'engines/omnipaxos/ticker',
    'dueMs - sleptMs',
    'dueMs',
  ),
  mutant(
    'sleeps-through-closed-connection',
    'a closed connection wakes a replica',
    'engines/omnipaxos/peer',
    'this.#wasLastRoundWhole = false; this.#sleep?.wake();',
    '',
  ),
  mutant(
    'sleeps-through-entries',
    'any message but a heartbeat wakes a replica',
    'engines/omnipaxos/peer',
    "message.kind !== 'heartbeat-request') this.#sleep?.wake();",
    'false);',
  ),
  mutant(
    'sleeps-through-read',
    'a request wakes a replica',
    'engines/omnipaxos/omnipaxos-log',
    'readBarrier(signal) { this.#sleep?.wake();',
    'readBarrier(signal) {',
  ),
  mutant(
    'sleeps-through-missed-hello',
    'a sleep does not delay the report of a lost majority',
    'replica/life-cycle',
    'reachesAll && !hasShards',
    '!hasShards',
  ),
  mutant(
    'both-ends-spare-hellos',
    'sleeping replicas stay in contact',
    'replica/membership/handshake',
    'peer < registry.me &&',
    '',
  ),
  mutant(
    'probe-keeps-cluster-awake',
    'an idle cluster sleeps although its readiness is probed',
    'replica/health/read-probe',
    'slot === this.#passedSlot',
    'false',
  ),
  {
    ...mutant(
      'sleep-stretches-pause',
      'a sleep does not delay the replacement of a slow successor',
      'engines/omnipaxos/peer',
      '!this.#judge.hasForgotten',
      'false',
    ),
    detectedBy: 'sim/timing/slow-successor',
  },
];
