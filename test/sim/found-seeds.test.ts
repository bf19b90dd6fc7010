import { expect } from 'chai';
import { simulate } from '../../src/sim/simulate.js';
import { seedsOfRun } from '../support/exhaustive.js';

/** Seeds that once failed, with the cause. Changes to the plan turn them into other runs, which must pass too. */
const found = [
  ['paxos', 50, 'a replica on a full disk filled the log for new voters in an endless loop'],
  ['paxos', 4423, 'dozens of concurrent unobserved writes: no order was found in 50 million steps'],
  ['paxos', 10_953, 'the same'],
  ['paxos', 18_116, 'a replica without its directory was to be born on a full disk, and said so'],
  [
    'paxos',
    924_466_331,
    'a watch stayed at a replica whose peers refuse it: calls between simulated replicas recorded no refusals',
  ],
  ['paxos', 139, 'a founder took the successors at the addresses of its peers for another cluster'],
  ['paxos', 15_083, 'a lock was received without renewals; no monitor followed the learner that freed it'],
  ['paxos', 7_320_129, 'an earlier release exited with the reason of a peer that had lost its directory'],
  ['paxos', 7_320_141, 'the simulator finished an upgrade at a closed replica, past its API'],
  ['omnipaxos', 810_066, 'a sync failed while a trail was recovered, and a power cut took its end'],
  ['omnipaxos', 810_186, 'a trail was continued after a failed write, and a power cut left a hole'],
  ['omnipaxos', 5873, 'a follower acknowledged the slots of a snapshot to a deposed leader'],
  ['omnipaxos', 140_307, 'the order of the applied writes lacked etcd Puts, so no order was found'],
  ['omnipaxos', 202, 'a machine started with its old disk while a backup was restored'],
  ['omnipaxos', 259, 'only removed voters had the end of their epoch, and no replica fetched it'],
  ['omnipaxos', 3767, 'a leader announced the slots of an installed snapshot as decided'],
  ['omnipaxos', 7_100_077, 'a candidate learned decisions from a backlog, which the monitor overlooked'],
  ['omnipaxos', 9342, 'a segment that was sealed while others were dropped was lost with them'],
  ['omnipaxos', 12_481, 'an unanswered PutHash had hashed unobserved writes: no order was found'],
  [
    'omnipaxos',
    602_675_895,
    'a late promise of an earlier ballot was checked against the present log, and refused',
  ],
  ['primary-backup', 4434, 'the same'],
  ['primary-backup', 6060, 'the same; and writes that their session refused at first ran later'],
] as const;

const foundWithGroups = [
  ['paxos', 300, 'the copy of a lease exceeded the quota of its group', 3],
  ['paxos', 360, 'the same', 3],
  ['paxos', 33_780_828, 'a join whose client had given up ended a later drain', 3],
  ['paxos', 7_500_199, 'a truncation on a full disk used up the reserve that the next start needed', 3],
  ['omnipaxos', 19_561_048, 'a relay that did not know the group of a session ended a write in doubt', 3],
  ['omnipaxos', 878_243_588, 'a replica without its first map took group 1 for a removed group', 3],
] as const;

describe('seeds that failed once', () => {
  // Most have become ordinary seeds by now, so each run takes an eighth of them. SYNOD_SEEDS=8 takes all.
  const all = [...found, ...foundWithGroups];
  const chosen = all.filter((_, index) => seedsOfRun(1, 1).some((seed) => (seed + index) % 8 === 0));
  for (const [engine, seed, what, groups] of chosen) {
    it(`pass: ${engine} ${seed}, ${what}`, async () => {
      const { verdict } = await simulate({ engine, seed, hasTrace: false, ...(groups && { groups }) });
      expect(verdict).to.deep.equal({ kind: 'passed' });
    });
  }
});
