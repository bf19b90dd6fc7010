import type { Edit, Mutant } from './mutant.js';

/** More changes fit into a run, and more slots are near one. */
const shortDistance: Edit = {
  file: 'sim/clusters/voting-cluster.js',
  find: 'const shortDistanceSlots = 20;',
  replace: 'const shortDistanceSlots = 2;',
};

/** Mutants of the rules for changes of the members. */
export const membershipMutants: readonly Mutant[] = [
  {
    name: 'new-voters-at-once',
    rule: 'R17: a change of the voters holds from a later slot on, which every replica knows by then',
    engine: 'paxos',
    changesMembers: true,
    edits: [
      {
        file: 'replicated-log/membership.js',
        find: 'found === undefined || epoch.firstSlot <= slot',
        replace: 'true',
      },
    ],
  },
  {
    name: 'votes-of-learners-count',
    rule: 'R17: only the voters of a slot decide it',
    engine: 'paxos',
    changesMembers: true,
    edits: [
      {
        file: 'engines/paxos/round.js',
        find: `if (!epoch.voters.includes(from))
        return round;
    const accepted`,
        replace: 'const accepted',
      },
    ],
  },
  {
    name: 'settled-without-evidence',
    rule: 'R18: the old voters are needed until a majority of the new ones holds all earlier slots on disk',
    engine: 'paxos',
    changesMembers: true,
    edits: [
      {
        file: 'replica/membership/changes.js',
        find: 'return includesMajority(latest, holders)\n',
        replace: 'return holders.length >= 0\n',
      },
    ],
  },
  {
    name: 'change-returns-when-accepted',
    rule: 'R18: a call that removes voters returns only when they are not needed any more',
    engine: 'omnipaxos',
    changesMembers: true,
    edits: [
      {
        file: 'replica/membership/operations.js',
        find: 'const epoch = await this.begin(change, signal, caller);',
        replace: 'const epoch = await this.begin(change, signal, caller); if (epoch) return epoch;',
      },
    ],
  },
  {
    name: 'promise-ahead-of-the-epoch',
    rule: 'R20: a replica promises nothing in an epoch before it has everything that was decided before',
    engine: 'omnipaxos',
    changesMembers: true,
    edits: [
      {
        file: 'engines/omnipaxos/sequence-paxos.js',
        find: "if ('ballot' in message && this.#isOfOtherEpoch(from, message))",
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'log-not-filled',
    rule: 'R17: replicas fill the log up to the first slot of the new voters',
    engine: 'omnipaxos',
    scenario: 'power-cut',
    edits: [{ file: 'replica/membership/changes.js', find: 'log.fillThrough(step.through);', replace: '' }],
  },
  {
    name: 'paxos-log-not-filled',
    rule: 'R17: replicas fill the log up to the first slot of the new voters',
    engine: 'paxos',
    scenario: 'power-cut',
    edits: [{ file: 'replica/membership/changes.js', find: 'log.fillThrough(step.through);', replace: ';' }],
  },
  {
    name: 'voters-of-far-slots-guessed',
    rule: 'R17: a replica proposes only where it has applied the slot that names the voters',
    engine: 'paxos',
    changesMembers: true,
    setting: [shortDistance],
    edits: [
      { file: 'state/machine.js', find: 'slot <= (this.#applied ?? -1) + distance ?', replace: 'true ?' },
    ],
  },
  {
    name: 'changes-not-compared',
    rule: 'R18: a change has no effect if another one came first',
    engine: 'paxos',
    changesMembers: true,
    edits: [
      { file: 'replicated-log/membership.js', find: 'if (!isSettled(membership))', replace: 'if (false)' },
      {
        file: 'replicated-log/membership.js',
        find: 'if (epoch !== latest.number)\n',
        replace: 'if (false)\n',
      },
    ],
  },
  {
    name: 'settled-before-in-force',
    rule: 'R18: the old voters are needed at least until the new ones decide',
    engine: 'omnipaxos',
    changesMembers: true,
    edits: [
      {
        file: 'replica/membership/changes.js',
        find: "{ kind: 'fill', through: latest.firstSlot - 1 }",
        replace: "{ kind: 'settle-members', epoch: latest.number }",
      },
      { file: 'replicated-log/membership.js', find: ' || slot < latest.firstSlot', replace: '' },
    ],
  },
  {
    name: 'settled-by-memory',
    rule: 'R18: slots that the new voters hold only in memory release no disk',
    engine: 'paxos',
    scenario: 'power-cut-during-handover',
    edits: [
      {
        file: 'replica/membership/changes.js',
        find: 'registry.watermarks.throughOf(id)',
        replace: '(id === registry.me ? registry : registry.peer(id)).decidedThrough',
      },
    ],
  },
  {
    name: 'read-confirmed-by-former-voters',
    rule: 'R7 and R17: a read asks the voters of the next slot',
    engine: 'paxos',
    scenario: 'reads-at-removed-voters',
    edits: [
      {
        file: 'engines/paxos/read-barrier.js',
        find: 'if (peer.registry.epochs.at(slot + 1)?.number !== asked.number) {',
        replace: 'if (false) {',
      },
    ],
  },
  {
    name: 'harm-not-checked',
    rule: 'R18: the voters that answer are a majority after a change',
    engine: 'paxos',
    scenario: 'harmful-requests',
    edits: [
      {
        file: 'replica/membership/operations.js',
        find: 'this.#checkHarm(latest, { add, remove });',
        replace: '',
      },
    ],
  },
  {
    name: 'absent-learner-promoted',
    rule: 'R18: only a learner that has caught up becomes a voter',
    engine: 'paxos',
    scenario: 'harmful-requests',
    edits: [
      { file: 'replica/membership/operations.js', find: 'if (behind.length === 0)', replace: 'if (true)' },
    ],
  },
  {
    name: 'ballot-outlives-its-epoch',
    rule: 'R20: a ballot decides only slots of its epoch',
    engine: 'omnipaxos',
    changesMembers: true,
    setting: [shortDistance],
    edits: [
      {
        file: 'engines/omnipaxos/peer.js',
        find: '!core.isInEpoch(core.log.acceptedEnd + count - 1)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'end-of-epoch-not-stored',
    rule: 'R20: the first promise in an epoch stores that the epoch before is over',
    engine: 'omnipaxos',
    detectedBy: 'engines/omnipaxos/epochs',
    edits: [
      { file: 'engines/omnipaxos/accepted-log.js', find: 'return isNewEpoch ?', replace: 'return false ?' },
    ],
  },
  {
    name: 'id-issued-again',
    rule: 'R19: the id of a removed replica stays unused',
    engine: 'paxos',
    changesMembers: true,
    edits: [
      {
        file: 'replicated-log/membership.js',
        find: 'const id = replicaId(nextId);',
        replace: 'const id = replicaId(replicas.at(-1).id + 1);',
      },
    ],
  },
  {
    name: 'later-members-refused',
    rule: 'R21: a replica accepts members that joined while it was away',
    engine: 'paxos',
    scenario: 'return-among-strangers',
    edits: [
      { file: 'replica/membership/handshake.js', find: 'registry.addProvisional(sender);', replace: ';' },
    ],
  },
  {
    name: 'snapshot-with-one-epoch',
    rule: 'R17: a snapshot has the voters of every epoch that is not over',
    engine: 'paxos',
    scenario: 'snapshot-during-change',
    edits: [
      {
        file: 'state/machine.js',
        find: 'version.hasMembership ? membership :',
        replace: 'version.hasMembership ? { ...membership, epochs: membership.epochs.slice(-1) } :',
      },
    ],
  },
  {
    name: 'omni-read-confirmed-by-former-voters',
    rule: 'R7 and R20: a read at the end of an epoch asks the next voters',
    engine: 'omnipaxos',
    scenario: 'reads-at-removed-voters',
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: 'if (peer.registry.epochs.at(end)?.number !== epoch) {',
        replace: 'if (false) {',
      },
    ],
  },
  {
    name: 'end-of-epoch-not-fetched',
    rule: 'R20: a replica fetches the end of an epoch that has no leader any more',
    engine: 'omnipaxos',
    changesMembers: true,
    edits: [
      {
        file: 'engines/omnipaxos/omnipaxos-log.js',
        find: 'this.#onPeerCompacted(peer, decidedEnd + 1);',
        replace: ';',
      },
    ],
  },
  {
    name: 'directories-not-compared',
    rule: 'R19: an id belongs to the directory that the log names',
    engine: 'paxos',
    scenario: 'empty-directory-among-strangers',
    edits: [
      {
        file: 'replicated-log/peer-registry.js',
        find: 'if (id === this.me || directory === undefined ||',
        replace: 'if (true ||',
      },
    ],
  },
  {
    name: 'running-predecessor-replaced',
    rule: 'seats: a learner replaces only a silent voter',
    engine: 'omnipaxos',
    detectedBy: 'replica/membership/seats',
    edits: [
      {
        file: 'replica/membership/seats.js',
        find: 'former.some((id) => active.includes(id))',
        replace: 'false',
      },
    ],
  },
  {
    name: 'stop-not-announced',
    rule: 'seats: of two replicas that stop at once, at least one sees the other leave',
    engine: 'omnipaxos',
    detectedBy: 'replica/membership/seat-keeper',
    edits: [
      { file: 'replica/membership/seat-keeper.js', find: 'if (!awaitsRemoval)', replace: 'if (false)' },
    ],
  },
];
