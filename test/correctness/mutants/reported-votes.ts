import type { Mutant } from './mutant.js';

const engine = 'omnipaxos';

/** Mutants of decisions by followers, and of the reads that must cover them. */
export const reportedVoteMutants: readonly Mutant[] = [
  {
    name: 'vote-reported-before-sync',
    rule: 'R28: a leader reports only its durable vote',
    engine,
    edits: [
      { file: 'engines/omnipaxos/leader.js', find: 'end <= (acceptedEnds.get(me) ?? 0)', replace: 'true' },
    ],
  },
  {
    name: 'own-vote-before-sync',
    rule: 'R28: a follower counts only its durable vote',
    engine,
    edits: [
      { file: 'engines/omnipaxos/known-votes.js', find: 'this.durableEnd(ballot) ?? 0', replace: 'Infinity' },
    ],
  },
  {
    name: 'read-ignores-reports',
    rule: 'R28: a read at the leader covers the reported votes',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: 'reports: this.#openReports(),',
        replace: 'reports: [],',
      },
    ],
  },
  {
    name: 'read-index-ignores-reports',
    rule: 'R28: a read at a follower covers the votes reported to the other one',
    engine,
    detectedBy: 'sim/follower-decisions',
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: 'Math.max(this.#readIndex(), endOf(this.#openReports()))',
        replace: 'this.#readIndex()',
      },
    ],
  },
  {
    name: 'read-trusts-decided-index',
    rule: 'R28: a restarted follower may have decided all of its log',
    engine,
    detectedBy: 'sim/follower-decisions',
    edits: [
      {
        file: 'engines/omnipaxos/known-votes.js',
        find: 'recovered.acceptedEnd',
        replace: 'recovered.decidedEnd',
      },
    ],
  },
  {
    name: 'read-joins-earlier-round',
    rule: 'R7: a response counts for no later round',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: 'this.#rounds.slice(0, index + 1)',
        replace: 'index < 0 ? [] : [...this.#rounds]',
      },
    ],
  },
  {
    name: 'read-waits-for-full-disks',
    rule: 'R15: a confirmation releases a read from a report that its sender cannot match',
    engine,
    detectedBy: 'sim/follower-decisions',
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: 'Math.min(report.end, durableEnd)',
        replace: 'report.end',
      },
    ],
  },
  {
    name: 'dropped-report-counts',
    rule: 'R28: a follower decides nothing with a report from before its last promise',
    engine,
    detectedBy: 'sim/follower-decisions',
    edits: [{ file: 'engines/omnipaxos/sequence-paxos.js', find: 'this.#votes.dropReport();', replace: '' }],
  },
  {
    name: 'read-waits-for-dropped-report',
    rule: 'R15: a dropped report releases the reads that already wait for it',
    engine,
    detectedBy: 'engines/omnipaxos/read-barrier',
    edits: [
      { file: 'engines/omnipaxos/read-barrier.js', find: 'this.#lowerDropped(round.reports);', replace: ';' },
    ],
  },
  {
    name: 'read-trusts-damaged-log',
    rule: 'R6: a damaged log may have lost votes with which its replica has decided',
    engine,
    detectedBy: 'engines/omnipaxos/known-votes',
    edits: [{ file: 'engines/omnipaxos/known-votes.js', find: 'recovered.isIntact', replace: 'true' }],
  },
];
