import { upgradesFrom, type Edit, type Mutant } from './mutant.js';

const phase = 'replica/membership/closed-phase.js';

/** Random runs find these. */
const ofClosedPhase = (name: string, rule: string, ...edits: Edit[]): Mutant => ({
  name,
  rule: `R14: ${rule}`,
  engine: 'omnipaxos',
  setting: upgradesFrom(9),
  edits,
});

/** These need a certain order of starts. */
const directed = (name: string, rule: string, ...edits: Edit[]): Mutant => ({
  name,
  rule: `R14: ${rule}`,
  engine: 'omnipaxos',
  detectedBy: 'replica/membership/closed-phase',
  edits,
});

/** Mutants of upgrades, of the snapshots that follow them, and of the limits in the state. */
export const upgradeMutants: readonly Mutant[] = [
  ofClosedPhase('served-while-closed', 'a replica below version 18 serves no client', {
    file: 'api/call/closed.js',
    find: 'phase.checkOpen();',
    replace: '',
  }),
  ofClosedPhase(
    'duties-while-closed',
    'a replica below version 18 proposes only the raise',
    {
      file: 'replica/life-cycle.js',
      find: 'phase.whenOpen(() => this.#startDuties());',
      replace: 'this.#startDuties();',
    },
    { file: 'replica/participation.js', find: 'if (!phase.isOpen)', replace: 'if (false)' },
  ),
  directed(
    'lease-clock-runs-while-closed',
    'the lease clock stands still below version 18',
    {
      file: 'replica/life-cycle.js',
      find: 'phase.run().catch(run.fail);',
      // The earlier release of the simulator stays as it is.
      replace:
        'phase.run().catch(run.fail); if (this.parts.settings.overrides.maximumStateVersion >= 18) this.parts.leaseExpiry.start();',
    },
    {
      file: 'replica/wiring.js',
      find: 'isServing: core.participation.participates, log,',
      replace: 'isServing: () => true, log,',
    },
  ),
  {
    ...directed('shard-duties-while-closed', 'a closed group does nothing for its shards', {
      file: 'replica/shards/duties.js',
      find: 'phase.whenOpen(',
      replace: '((start) => start())(',
    }),
    detectedBy: 'api/shards/closed-group',
  },
  {
    ...directed('open-to-other-groups', 'a closed group serves no other group', {
      file: 'api/store-methods.js',
      find: 'all.peerMethods.map(gated)',
      replace: 'all.peerMethods',
    }),
    detectedBy: 'api/shards/closed-group',
  },
  directed('closed-by-dead-member', 'a majority suffices for the raise to 18', {
    file: phase,
    find: 'includesMajority(epoch, inContact)',
    replace: 'epoch.voters.every((id) => inContact.includes(id))',
  }),
  directed(
    'raised-beside-earlier-release',
    'a member in contact that runs an earlier release delays the raise',
    {
      file: phase,
      find: 'if (earlier.length > 0) return `start',
      replace: 'if (false) return `start',
    },
  ),
  directed(
    'votes-beside-earlier-release',
    'a replica exits before it votes if a peer runs an earlier release',
    {
      file: 'replica/wiring.js',
      find: 'core.phase.checkPeers();',
      replace: '',
    },
  ),
  directed('exit-after-first-vote', 'a minority of an earlier release stops no replica that votes', {
    file: phase,
    find: 'includesMajority(registry.epochs.current, earlier)',
    replace: 'earlier.length > 0',
  }),
  directed('exit-from-raised-cluster', 'a replica that is behind a raised cluster catches up', {
    file: phase,
    find: 'this.#isOpen || this.#options.registry.peers.some((peer) => this.#hasRaised(peer))',
    replace: 'this.#isOpen',
  }),
  directed('votes-for-earlier-release', 'a replica accepts only Hellos from an earlier release', {
    file: 'replica/membership/handshake.js',
    find: 'registry.withdrawHandshake(header.from);',
    replace: ';',
  }),
  directed('earlier-release-readmitted', 'a raised cluster refuses a member that cannot apply the raise', {
    file: phase,
    find: "if (!this.#isRaised && !hasRaised(hello)) return { kind: 'only-hellos' };",
    replace: "return { kind: 'only-hellos' };",
  }),
  directed('votes-beside-serving-release', 'a release that serves below version 18 is an earlier one', {
    file: phase,
    find: 'Math.min(oldestServedVersion + 1, maximumStateVersion)',
    replace: 'this.#target',
  }),
  directed(
    'holding-member-refused',
    'a raised cluster admits a member that holds the version and has missed the raise',
    {
      file: phase,
      find: 'softwareVersionOf(hello) >= this.#target',
      replace: 'hello.maximumStateVersion >= this.#target',
    },
  ),
  directed('held-below-served-version', 'a hold applies only from version 18 on', {
    file: 'replica/membership/own-hello.js',
    find: 'Math.max(state.stateVersion, oldestServedVersion)',
    replace: 'state.stateVersion',
  }),
  {
    name: 'converted-keys-joined',
    rule: 'R12: keys that an upgrade has converted stay apart in a snapshot, although they share their revision',
    engine: 'omnipaxos',
    setting: upgradesFrom(2),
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
    name: 'upgrade-not-awaited',
    rule: 'R14: without an operator, the state version rises only after every member has waited',
    engine: 'omnipaxos',
    detectedBy: 'replica/membership/upgrade-wait',
    edits: [{ file: 'replica/membership/state-version.js', find: ': longestRest(members)', replace: ': 0' }],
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
