import { expect } from 'chai';
import type { Random } from '../../../../src/runtime/random.js';
import { repetitions } from '../report.js';
import type { OmnipaxosCluster } from './cluster.js';
import { figures, survivesCut, type Figure } from './partial-connectivity.js';
import { omnipaxosScenario } from './scenario.js';

describe('omnipaxos', () => {
  omnipaxosScenario('Basic persistence', { serverCount: 3, onDisk: true }, async (cluster) => {
    await cluster.one('11', 3, true);
    for (const server of cluster.servers) await cluster.crashAndRestart(server);
    for (const server of cluster.servers) cluster.disconnect(server);
    for (const server of cluster.servers) cluster.connect(server);
    await cluster.one('12', 3, true);

    const first = await cluster.checkOneLeader();
    cluster.disconnect(first);
    await cluster.crashAndRestart(first);
    cluster.connect(first);
    await cluster.one('13', 3, true);

    const second = await cluster.checkOneLeader();
    cluster.disconnect(second);
    const slot = await cluster.one('14', 2, true);
    await cluster.crashAndRestart(second);
    cluster.connect(second);
    // The restarted server has caught up before the next one stops.
    await cluster.waitForApplied(slot, cluster.servers);

    const follower = cluster.after(await cluster.checkOneLeader(), 1);
    cluster.disconnect(follower);
    await cluster.one('15', 2, true);
    await cluster.crashAndRestart(follower);
    cluster.connect(follower);
    await cluster.one('16', 3, true);
    expectInOrder(cluster, '11', '12', '13', '14', '15', '16');
  });

  omnipaxosScenario('All servers down at once', { serverCount: 3, onDisk: true }, async (cluster) => {
    await cluster.one('11', 3, true);
    await cluster.one('12', 3, true);
    const leader = await cluster.checkOneLeader();
    await Promise.all(cluster.servers.map((server) => cluster.crash(server)));
    // The log on the followers' disks must be sufficient.
    for (const server of cluster.others(leader)) await cluster.restart(server);
    await cluster.one('13', 2, true);
    await cluster.restart(leader);
    await cluster.one('14', 3, true);
    expectInOrder(cluster, '11', '12', '13', '14');
  });

  omnipaxosScenario('More persistence', { serverCount: 5, onDisk: true }, rotatingMajorities);

  omnipaxosScenario('Partitioned leader and crash', { serverCount: 3, onDisk: true }, async (cluster) => {
    await cluster.one('101', 3, true);
    const leader = await cluster.checkOneLeader();
    const [next, off] = [cluster.after(leader, 1), cluster.after(leader, 2)];
    cluster.disconnect(off);
    await cluster.one('102', 2, true);

    await cluster.crash(leader);
    await cluster.crash(next);
    cluster.connect(off);
    await cluster.restart(leader);
    await cluster.one('103', 2, true);
    await cluster.restart(next);
    await cluster.one('104', 3, true);
    expectInOrder(cluster, '101', '102', '103', '104');
  });

  omnipaxosScenario('Crash over divergent logs', { serverCount: 5, onDisk: true }, replacedPermanently);

  for (const { figure, serverCount } of figures) {
    omnipaxosScenario(`Fig ${figure} with crashes`, { serverCount, onDisk: true }, (cluster, { random }) =>
      retainsDecisionsAcross(figure, cluster, random),
    );
  }
});

/** Changing majorities decide, and restarted servers rejoin them. */
async function rotatingMajorities(cluster: OmnipaxosCluster): Promise<void> {
  const values: string[] = [];
  const next = (): string => {
    values.push(String(11 + values.length));
    return values.at(-1) ?? '';
  };
  for (let round = 0; round < repetitions(5); round += 1) {
    await cluster.one(next(), 5, true);
    const leader = await cluster.checkOneLeader();
    const follower = (distance: number) => cluster.after(leader, distance);
    const [first, second, third, fourth] = [follower(1), follower(2), follower(3), follower(4)] as const;

    cluster.disconnect(first, second);
    await cluster.one(next(), 3, true);
    cluster.disconnect(leader, third, fourth);
    await cluster.crashAndRestart(first);
    await cluster.crashAndRestart(second);
    cluster.connect(first, second);
    await cluster.checkNoLeader();

    await cluster.crashAndRestart(third);
    cluster.connect(third);
    await cluster.one(next(), 3, true);
    cluster.connect(fourth, leader);
  }
  await cluster.one('1000', 5, true);
  expectInOrder(cluster, ...values, '1000');
}

/**
 * After all servers have stopped, the long log of a minority meets the shorter log of a majority and must be replaced
 * permanently.
 */
async function replacedPermanently(cluster: OmnipaxosCluster): Promise<void> {
  await cluster.one('before', 5, true);
  const leader = await cluster.waitUntilSettled();
  const pair = [leader.server, cluster.after(leader.server, 1)] as const;
  const others = cluster.others(...pair);
  cluster.disconnect(...others);
  const lost = Array.from({ length: 50 }, (_, entry) => `lost ${entry}`);
  for (const value of lost) cluster.proposeAtLeader(leader.server, value);
  await cluster.waitForAccepted(leader, pair[1]);
  cluster.disconnect(...pair);
  cluster.connect(...others);
  for (let entry = 0; entry < 10; entry += 1) await cluster.one(`decided ${entry}`, 3, true);

  const [witness = 0, ...late] = others;
  await Promise.all(cluster.servers.map((server) => cluster.crash(server)));
  cluster.heal();
  for (const server of [...pair, witness]) await cluster.restart(server);
  await cluster.one('known to one of three', 3, true);
  for (const server of late) await cluster.restart(server);
  await cluster.one('everywhere', 5, true);

  await Promise.all(cluster.servers.map((server) => cluster.crash(server)));
  for (const server of cluster.servers) await cluster.restart(server);
  await cluster.one('once more', 5, true);
  expectInOrder(
    cluster,
    'before',
    'decided 0',
    'decided 9',
    'known to one of three',
    'everywhere',
    'once more',
  );
  expect(cluster.applied.values.filter((value) => lost.includes(value))).to.deep.equal([]);
}

/** All servers of a partially connected cluster except the leader stop at once, after decisions under that leader. */
async function retainsDecisionsAcross(
  figure: Figure,
  cluster: OmnipaxosCluster,
  random: Random,
): Promise<void> {
  const successor = await survivesCut(figure, cluster, random);
  for (const value of ['102', '103', '104']) await cluster.one(value, 1, false);

  const others = cluster.others(successor);
  await Promise.all(others.map((server) => cluster.crash(server)));
  for (const server of others) await cluster.restart(server);
  cluster.heal();
  await cluster.one('105', cluster.peerCount, true);
  if (figure !== '5A') await cluster.one('106', cluster.peerCount, true);
  expectInOrder(cluster, '101', '102', '103', '104', '105');
}

/** Checks that these values were applied in this order. Duplicates of retried proposals may lie between them. */
function expectInOrder(cluster: OmnipaxosCluster, ...expected: readonly string[]): void {
  const slots = expected.map((value) => cluster.applied.values.indexOf(value));
  expect(slots, 'values that were applied').to.not.include(-1);
  expect(slots).to.deep.equal([...slots].sort((left, right) => left - right));
}
