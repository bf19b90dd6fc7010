import { frequentUpgrades, type Mutant } from './mutant.js';

/** Mutants of upgrades, of the snapshots that follow them, and of the limits in the state. */
export const upgradeMutants: readonly Mutant[] = [
  {
    name: 'converted-keys-joined',
    rule: 'R12: keys that an upgrade has converted stay apart in a snapshot, although they share their revision',
    engine: 'omnipaxos',
    setting: frequentUpgrades,
    edits: [{ file: 'state/snapshot/reader.js', find: ' && one.key.text === other.key.text', replace: '' }],
  },
  {
    name: 'start-of-key-dropped',
    rule: 'R12: a snapshot holds a key that exceeds a chunk',
    engine: 'omnipaxos',
    detectedBy: 'state/snapshot/extremes',
    edits: [{ file: 'state/snapshot/reader.js', find: 'this.#keyStart += chunk.text;', replace: '' }],
  },
  {
    name: 'lease-kept-before-upgrade',
    rule: 'R14: a write of KVService keeps a lease only from the state version that says so',
    engine: 'omnipaxos',
    detectedBy: 'state/text-writes',
    edits: [{ file: 'state/writes/apply.js', find: 'state.version.keepsLeasesOfTexts', replace: 'true' }],
  },
  {
    name: 'quota-ignored-by-transactions',
    rule: 'R14: the quota in the replicated state refuses every write that adds data',
    engine: 'omnipaxos',
    edits: [
      {
        file: 'state/writes/apply.js',
        find: 'operation, admits, budget',
        replace: 'operation, undefined, budget',
      },
    ],
  },
  {
    name: 'limits-not-installed',
    rule: 'R14: a replica takes the limits and alarms from a snapshot',
    engine: 'omnipaxos',
    detectedBy: 'state/quotas/quota',
    edits: [{ file: 'state/machine.js', find: 'this.#state.limits = built.limits;', replace: '' }],
  },
  {
    name: 'state-version-not-held',
    rule: 'R14: one replica that holds the state version keeps the cluster from raising it',
    engine: 'omnipaxos',
    detectedBy: 'replica/membership/state-version',
    edits: [
      {
        file: 'replica/membership/own-hello.js',
        find: 'maximumStateVersion: maximumStateVersionOf(settings, state),',
        replace: 'maximumStateVersion: settings.overrides?.maximumStateVersion,',
      },
    ],
  },
];
