import { expect } from 'chai';
import { steadyProbes } from '../../../src/engines/omnipaxos/judge/rules.js';
import { seededRandom } from '../../../src/runtime/random.js';
import type { CutMode } from '../../correctness/scenarios/peer-calls.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { seed } from '../../support/run-settings.js';
import { OmnipaxosPeers } from './omnipaxos-peers.js';

const seeds = seedsOfRun(2, 6);
const cutModes: readonly CutMode[] = ['black-hole', 'fail-at-once'];
/** Election timeouts until a new leader decides, and for how many more no other server may claim a ballot. */
const recoveryTimeouts = 5;
const stableTimeouts = 6;
/** A leader repeats a lost Prepare after at most 16 election timeouts. */
const healTimeouts = 16 + recoveryTimeouts;

type Body = (peers: OmnipaxosPeers, leader: number, follower: number) => Promise<void>;
type Cut = (...roles: Parameters<Body>) => Promise<void> | void;

/** Runs `body` on settled clusters with either kind of cut, at a random point of a heartbeat round. */
async function onClusters(serverCount: number, electionTimeoutMs: number, body: Body): Promise<void> {
  for (const clusterSeed of seeds) {
    for (const cuts of cutModes) {
      const random = seededRandom(clusterSeed);
      const peers = new OmnipaxosPeers({ serverCount, electionTimeoutMs, cuts, seed: clusterSeed });
      await peers.settle(recoveryTimeouts);
      await peers.pass(2 + random.between(0, 1));
      const leader = await peers.settle(0);
      await body(peers, leader, peers.others(leader)[random.below(serverCount - 1)]!);
    }
  }
}

/** The cuts of figure 5 in the OmniPaxos paper, which test/correctness/scenarios/omnipaxos/partial-connectivity.ts describes. */
const figures: readonly (readonly [string, number, Cut])[] = [
  ['5A', 5, (peers, _leader, hub) => peers.cut(peers.others(hub), peers.others(hub))],
  [
    '5B',
    5,
    async (peers, leader, hub) => {
      peers.cut([leader], [hub]);
      await peers.within(1, peers.propose(leader, peers.others(hub)));
      peers.cut(peers.others(hub), peers.others(hub));
    },
  ],
  ['5C', 3, (peers, leader, end) => peers.cut([leader], [end])],
];

describe(`The timing of the OmniPaxos library, in election timeouts (seed ${seed})`, () => {
  for (const [figure, serverCount, cut] of figures) {
    for (const electionTimeoutMs of [50, 100, 500]) {
      it(`has a lasting successor that decides within 5 after the cut of figure ${figure}, at ${electionTimeoutMs} ms`, () =>
        onClusters(serverCount, electionTimeoutMs, async (peers, leader, successor) => {
          await cut(peers, leader, successor);
          const cutMs = peers.clock.now();
          await peers.within(recoveryTimeouts, () => peers.leaders.includes(successor));
          await peers.within(1, peers.propose(successor, [successor]));
          expect((peers.clock.now() - cutMs) / electionTimeoutMs).to.be.at.most(recoveryTimeouts);
          const ballot = peers.highestPromise;
          for (let step = 0; step < 4 * stableTimeouts; step += 1) {
            for (const each of peers.leaders) peers.propose(each, []);
            await peers.pass(1 / 4);
          }
          expect(peers.highestPromise).to.equal(ballot);
          expect(peers.leaders).to.deep.equal([successor]);
          peers.heal();
          await peers.settle(healTimeouts);
        }));
    }
  }

  it('replaces an isolated leader within 5, and has no leader 5 after the majority is lost', () =>
    onClusters(3, 100, async (peers, leader) => {
      peers.cut([leader], peers.servers);
      await peers.within(recoveryTimeouts, () => peers.leaders.some((each) => each !== leader));
      peers.cut(peers.servers, peers.servers);
      await peers.within(recoveryTimeouts, () => peers.leaders.length === 0);
    }));

  it('keeps its leader for 20 while idle, and for 20 more without one follower', () =>
    onClusters(3, 100, async (peers, leader, follower) => {
      const ballot = peers.highestPromise;
      await peers.pass(20);
      peers.cut([follower], peers.servers);
      await peers.pass(20);
      await peers.within(1 / 4, peers.propose(leader, peers.others(follower)));
      expect(peers.highestPromise).to.equal(ballot);
    }));

  it('decides each entry at all servers within a quarter, without waiting for a heartbeat', () =>
    onClusters(3, 100, async (peers, leader) => {
      for (let entry = 0; entry < 30; entry += 1)
        await peers.within(1 / 4, peers.propose(leader, peers.servers));
    }));

  it('repairs the loss of the last entry at an idle follower within 3', () =>
    onClusters(3, 500, async (peers, leader, follower) => {
      peers.cut([follower], peers.servers);
      await peers.within(1, peers.propose(leader, peers.others(follower)));
      peers.heal();
      await peers.within(3, () => peers.peer(follower).decidedEnd === peers.peer(leader).decidedEnd);
    }));

  it('tests no links with a series of probes after an undisturbed election', async () => {
    for (const clusterSeed of seeds) {
      const peers = new OmnipaxosPeers({
        serverCount: 3,
        electionTimeoutMs: 100,
        cuts: 'black-hole',
        seed: clusterSeed,
      });
      await peers.settle(recoveryTimeouts);
      const elected = peers.rpcCount;
      await peers.pass(2);
      expect(peers.rpcCount - elected).to.be.below(steadyProbes);
    }
  });

  it('keeps the limits of the lab for RPCs, heartbeats included', async () => {
    for (const clusterSeed of seeds) {
      const peers = new OmnipaxosPeers({
        serverCount: 3,
        electionTimeoutMs: 100,
        cuts: 'black-hole',
        seed: clusterSeed,
      });
      const leader = await peers.settle(recoveryTimeouts);
      await peers.pass(10);
      const election = peers.rpcCount;
      const decisions = Array.from({ length: 11 }, () => peers.propose(leader, peers.servers));
      await peers.within(1, () => decisions.every((isDecided) => isDecided()));
      const agreement = peers.rpcCount - election;
      await peers.pass(10);
      expect(election, 'until a second after the election').to.be.within(1, 119);
      expect(agreement, 'for 11 entries').to.be.below(140);
      expect(peers.rpcCount - election - agreement, 'in an idle second').to.be.at.most(90);
    }
  });
});
