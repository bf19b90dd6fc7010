import { expect } from 'chai';
import { AuthService, KVService, LeaseService } from '../../gen/etcdserverpb/rpc.js';
import { KVServiceService as keyValues } from '../../gen/synod/kv/v1/kv.js';
import { ShardServiceService as shards } from '../../gen/synod/shard/v1/shard.js';
import { Phase } from '../../gen/synod/shard/v1/state.js';
import type { EngineName } from '../../src/replica/engine/engine.js';
import type { Replica } from '../../src/replica/replica.js';
import { mapCommand } from '../../src/replica/shards/local-group.js';
import { CallError } from '../../src/rpc/call-error.js';
import type { VotingCluster } from '../../src/sim/clusters/voting-cluster.js';
import { withPrefix } from '../../src/state/mvcc/key-range.js';
import { groupOf, isVacant } from '../../src/state/shards/map.js';
import { mapOf } from '../../src/state/shards/map-versions.js';
import { partAt } from '../../src/state/shards/search.js';
import { put, puts, txn } from '../api/etcd/etcd-client.js';
import { SimulatedGroups } from '../support/simulated-groups.js';
import { pagedListsDuringMoves } from './paged-lists.js';

/** The loss and the replacement of a group, with the mistakes of operators. Tests run these scenarios, and so do mutants. */

/** Three groups. Group 1 has `plain`, group 2 `t/a/1` and a leased key, and group 3 `t/b/1`. */
async function threeGroups(engine: EngineName, seed: number) {
  const groups = new SimulatedGroups(engine, seed);
  const { root, control } = groups;
  await groups.start(root);
  const [two, three] = [await groups.add('two'), await groups.add('three')];
  const addressOf = ({ machines }: VotingCluster) => machines[seed % machines.length]!.host;
  const write = (at: VotingCluster, key: string, value = 'saved') =>
    groups.call(at, KVService.put, put(key, value));
  for (const key of ['plain', 't/a/1', 't/b/1']) await write(root, key);
  const { ID } = await groups.call(root, LeaseService.leaseGrant, { TTL: 600n, ID: 0n });
  await groups.call(root, KVService.put, put('t/a/lock', '', { lease: ID }));
  await groups.call(root, shards.allow, { prefix: Buffer.from('t/'), depth: 1 });
  const beforeGroups = await groups.save(root);
  await groups.call(root, shards.join, { peerAddresses: [two, three].map(addressOf) });
  const map = () => mapOf(groups.latest(root).group.sharding);
  const move = async (prefix: string, value: number) => {
    await groups.call(root, shards.move, { prefix: Buffer.from(prefix), action: { $case: 'group', value } });
    await control.until(() => map().moves.length === 0);
  };
  await move('t/a/', 2);
  await move('t/b/', 3);
  await control.pass(1000);
  /** Begins `synod group add --as`. Resolves with the error, or with an empty text. */
  const replace = async (by: VotingCluster, acceptsUnknownOrigin = false, replaces = 2) => {
    const request = { peerAddresses: [addressOf(by)], replaces, acceptsUnknownOrigin };
    const response = await groups.send(root, shards.join, request, seed);
    return response instanceof CallError ? response.message : '';
  };
  const contentOf = (cluster: VotingCluster) => {
    const { store, versions, administration } = groups.latest(cluster).group.options.state;
    const { sharding, auth } = administration;
    return { keys: [...store.texts()], leases: versions.leases.size, roles: auth.roles.size, sharding };
  };
  const expectRefusal = async (by: VotingCluster, text: string, acceptsUnknownOrigin = false) => {
    const [content, group] = [contentOf(by), groupOf(map(), 2)!.clusterId];
    const refusal = await control.run(replace(by, acceptsUnknownOrigin));
    expect(contentOf(by), 'the data of the refused cluster').to.deep.equal(content);
    expect(groupOf(map(), 2)!.clusterId, 'group 2').to.equal(group);
    expect(refusal).to.include(text);
  };
  const expectReplacement = async (by: VotingCluster, acceptsUnknownOrigin = false) => {
    expect(await control.run(replace(by, acceptsUnknownOrigin))).to.equal('');
    expect(await groups.call(root, keyValues.get, { key: 't/a/1' })).to.include({ value: 'saved' });
    expect(contentOf(by)).to.deep.include({ keys: [['t/a/1', 'saved']], leases: 0 });
  };
  const random = control.simulation.randomFor('scenario');
  return {
    ...{ groups, control, root, two, three, random, beforeGroups },
    ...{ map, write, replace, contentOf, expectRefusal, expectReplacement },
  };
}

async function replacementByStrangers(engine: EngineName, seed: number): Promise<void> {
  const { groups, two, three, write, beforeGroups, expectRefusal, expectReplacement } = await threeGroups(
    engine,
    seed,
  );
  const [ofTwo, ofThree] = [groups.salvage(two), groups.salvage(three)];
  groups.kill(two);
  const unrelated = await groups.add('unrelated');
  await expectRefusal(unrelated, 'deletes 0 of its 0 keys');
  await write(unrelated, 'precious');
  await expectRefusal(unrelated, 'no restore of this release', true);
  const copy = await groups.restore('copy', await groups.save(unrelated));
  await expectRefusal(copy, 'comes from cluster unrelated', true);
  const wrongGroup = await groups.restore('wrong-group', ofThree);
  await expectRefusal(wrongGroup, 'comes from group 3', true);
  for (const cluster of [unrelated, copy, wrongGroup]) groups.kill(cluster);
  await expectReplacement(await groups.restore('right', seed % 2 === 0 ? beforeGroups : ofTwo));
}

async function replacementByUsedCopies(engine: EngineName, seed: number): Promise<void> {
  const { groups, control, root, two, write, replace, contentOf, expectRefusal, expectReplacement } =
    await threeGroups(engine, seed);
  const { ID } = await groups.call(root, LeaseService.leaseGrant, { TTL: 3n, ID: 0n });
  await groups.call(root, KVService.put, put('brief', '', { lease: ID }));
  const backup = await groups.save(root);
  await control.until(() => groups.latest(root).versions.get('brief') === undefined);
  groups.kill(two);
  const changes = [
    (at: VotingCluster) => write(at, 'plain', 'new'),
    (at: VotingCluster) => groups.call(at, LeaseService.leaseGrant, { TTL: 600n, ID: 0n }),
    (at: VotingCluster) => groups.call(at, AuthService.roleAdd, { name: 'new' }),
  ];
  for (const [index, change] of changes.entries()) {
    const used = await groups.restore(`used-${index}`, backup);
    await change(used);
    await expectRefusal(used, 'written to since its restore', true);
    groups.kill(used);
  }
  // This write is ordered after the last check of the proposer, and before its command.
  const late = await groups.restore('late', backup);
  for (const { group } of groups.replicasOf(late)) {
    const apply = group.apply.bind(group);
    group.apply = async (command) => {
      await groups.send(late, KVService.put, put('precious', ''));
      return apply(command);
    };
  }
  expect(await control.run(replace(late))).to.include('written to since its restore');
  expect(contentOf(late).keys).to.deep.include(['precious', '']);
  groups.kill(late);
  // Reads and expiries change nothing that the backup lacks.
  const right = await groups.restore('right', backup);
  await groups.call(right, keyValues.get, { key: 'plain' });
  expect(groups.latest(right).versions.get('brief')).not.to.equal(undefined);
  await control.until(() => groups.latest(right).versions.get('brief') === undefined);
  await expectReplacement(right);
}

async function replacementOfLiveGroup(engine: EngineName, seed: number): Promise<void> {
  const { groups, control, root, two, three, random, map, replace, expectRefusal } = await threeGroups(
    engine,
    seed,
  );
  const copy = await groups.restore('copy', await groups.save(root));
  const stalled = groups.cut(root.machines, two.machines);
  control.clock.timer(random.between(2000, 8000), stalled);
  await expectRefusal(copy, 'still responds');
  for (const reachable of two.machines) {
    const heal = groups.cut(
      root.machines,
      two.machines.filter((machine) => machine !== reachable),
    );
    await expectRefusal(copy, `still responds at ${reachable.host}`);
    heal();
  }
  // The group returns while the copy deletes its keys.
  const heal = groups.cut(root.machines, two.machines);
  for (const { group } of groups.replicasOf(copy)) {
    const apply = group.apply.bind(group);
    group.apply = async (command) => {
      heal();
      await group.clock.sleep(2000);
      return apply(command);
    };
  }
  expect(await control.run(replace(copy))).to.include('still responds');
  // What is left are the keys of group 2, which must not make it group 3.
  groups.kill(three);
  const before = map().groups;
  expect(await control.run(replace(copy, true, 3))).to.include('it is in use');
  expect(map().groups).to.deep.equal(before);
}

async function concurrentReplacements(engine: EngineName, seed: number): Promise<void> {
  const { groups, control, root, two, replace } = await threeGroups(engine, seed);
  const backup = await groups.save(root);
  groups.kill(two);
  const [one, other] = [await groups.restore('copy-1', backup), await groups.restore('copy-2', backup)];
  const first = replace(one);
  await control.pass(1000);
  // The last call is a retry of the first.
  const results = await control.run(Promise.all([first, replace(other), replace(one)]));
  expect(results).to.deep.equal(['', 'another cluster has replaced group 2 meanwhile', '']);
}

async function returnOfReplacedGroup(engine: EngineName, seed: number) {
  const { groups, control, root, two, three, map, write, contentOf, expectReplacement } = await threeGroups(
    engine,
    seed,
  );
  const copy = await groups.restore('copy', await groups.save(root));
  const heals = [root, three].map(({ machines }) => groups.cut(two.machines, machines));
  const isDown = seed % 2 === 0;
  if (isDown) groups.kill(two);
  // Group 3 misses the change, so its map lacks the new group, and still has the old one.
  const healOldMap = groups.cut(root.machines, three.machines);
  await expectReplacement(copy);
  const healRoot = groups.cut(root.machines, copy.machines);
  await control.pass(4000);
  await write(copy, 't/a/2');
  healRoot();
  healOldMap();
  await control.until(() =>
    groups.replicasOf(three).every(({ group }) => mapOf(group.sharding).version === map().version),
  );

  const expectNoService = async () => {
    for (const index of two.machines.keys())
      for (const response of await control.run(
        Promise.all([
          groups.send(two, KVService.put, put('t/a/1', 'unread'), index),
          groups.send(two, keyValues.get, { key: 't/a/1' }, index),
        ]),
      ))
        expect(response, 'a response of the replaced group').to.be.instanceOf(CallError);
    expect(contentOf(two).keys).to.deep.include(['t/a/1', 'saved']);
  };
  // It reaches one other group, which is not always group 1.
  heals[Math.floor(seed / 2) % 2]!();
  if (isDown) for (const machine of two.machines) two.boot(machine);
  await control.pass(3000);
  await expectNoService();
  groups.cut(two.machines, [...root.machines, ...three.machines]);
  groups.kill(two);
  for (const machine of two.machines) two.boot(machine);
  await control.pass(3000);
  await expectNoService();
  for (const replica of groups.replicasOf(two)) {
    expect(replica.serving).to.equal(false);
    expect(replica.status().trouble).to.include('has replaced this group');
  }
}

/** Group 2 loses its power for good in the event in which `synod group drain` would return. */
async function powerCutAfterDrain(engine: EngineName, seed: number): Promise<void> {
  const { groups, control, root, two, three, map, write } = await threeGroups(engine, seed);
  await groups.call(two, shards.leave, { groups: [2] });
  const isDrained = async () =>
    (await groups.call(root, shards.query, {})).shards.every(
      ({ group, isMoving }) => group !== 2 && !isMoving,
    );
  for (let polls = 0; !(await isDrained()); polls += 1) expect(polls).to.be.below(5000);
  groups.kill(two);
  await groups.call(three, shards.remove, { group: 2 });
  for (const at of [root, three]) {
    expect(await groups.call(at, keyValues.get, { key: 't/a/1' })).to.include({ value: 'saved' });
    await write(at, 't/a/2');
  }
  // A range whose last move has not finished could never move again.
  await groups.call(root, shards.move, { prefix: Buffer.from('t/'), action: { $case: 'group', value: 3 } });
  await control.until(() => map().moves.length === 0);
  const { ID } = (await groups.call(root, LeaseService.leaseLeases, {})).leases[0]!;
  await groups.call(root, LeaseService.leaseRevoke, { ID });
  expect(groups.latest(three).versions.get('t/a/lock')).to.equal(undefined);
}

/** Group 2 responds late to a repeated `synod group add`, after an operator has drained it, and then also after its removal. */
async function lateJoin(engine: EngineName, seed: number): Promise<void> {
  const { groups, control, root, two, map } = await threeGroups(engine, seed);
  const request = { peerAddresses: [two.machines[0]!.host] };
  /** @param heldCall a join asks the group twice */
  const expectRefusalAfter = async (heldCall: number, command: () => Promise<unknown>) => {
    let [calls, release] = [0, (): void => undefined];
    const released = new Promise<void>((resolve) => (release = resolve));
    for (const { frontend } of groups.replicasOf(two)) {
      const read = frontend.read.bind(frontend);
      frontend.read = async (...parameters) => {
        if ((calls += 1) === heldCall) await released;
        return read(...parameters);
      };
    }
    const joined = groups.send(root, shards.join, request);
    await control.until(() => calls >= heldCall);
    await command();
    release();
    expect(await control.run(joined))
      .to.have.property('message')
      .that.includes('group 2 has been drained or removed meanwhile');
  };
  await expectRefusalAfter(1, () => groups.call(root, shards.leave, { groups: [2] }));
  await control.until(() => map().moves.length === 0);
  expect(groupOf(map(), 2)!.isDraining).to.equal(true);
  await expectRefusalAfter(2, () => groups.call(root, shards.remove, { group: 2 }));
  expect(groupOf(map(), 2)).to.equal(undefined);
}

const lossPoints = [
  ['source', Phase.COPYING],
  ['target', Phase.INCOMING],
  ['source', Phase.FROZEN],
  ['target', Phase.COMPLETE],
  ['source', Phase.RELEASED],
  ['target', Phase.SERVING],
  ['source', Phase.DROPPED],
] as const;

/** One group of a move is lost soon after one of its steps, while a client writes. The seed chooses the group and the step. */
async function lossDuringMove(engine: EngineName, seed: number): Promise<void> {
  const { groups, control, root, two, three, random, map, write, replace } = await threeGroups(engine, seed);
  const [lostNumber, targetNumber] = (
    [
      [2, 3],
      [3, 3],
      [2, 1],
    ] as const
  )[seed % 3]!;
  const [side, phase] = lossPoints[Math.floor(seed / 3) % lossPoints.length]!;
  const [lost, target] = [lostNumber === 2 ? two : three, targetNumber === 3 ? three : root];
  const intact = lost === two ? target : two;
  // More keys than one command erases.
  const bulk = Array.from({ length: 600 }, (_, index) => `t/a/bulk/${index}`);
  for (let start = 0; start < bulk.length; start += 100) {
    const success = bulk.slice(start, start + 100).map((key) => puts(key, 'saved'));
    await groups.call(two, KVService.txn, txn([], success));
  }
  const backup = await groups.save(root);
  for (const key of ['plain', 't/b/1']) await write(root, key, 'newer');
  const acknowledged = { count: 0, revision: 0n };
  const count = async () => {
    const response = await groups.send(root, KVService.put, put('t/a/1', `${acknowledged.count + 1}`));
    if (response instanceof CallError) return false;
    Object.assign(acknowledged, { count: acknowledged.count + 1, revision: response.header!.revision });
    return true;
  };
  await control.run(count());
  const holdingAt = (cluster: VotingCluster) =>
    partAt(groups.latest(cluster).group.sharding!.holdings, 't/a/1');
  let salvaged: Uint8Array[] | undefined;
  let heal: (() => void) | undefined;
  const lose = () => {
    salvaged ??= groups.salvage(lost);
    heal ??= groups.cut(
      lost.machines,
      [root, two, three].flatMap((other) => (other === lost ? [] : other.machines)),
    );
  };
  const delayMs = random.below(2) * random.between(0, 60);
  for (const { group } of groups.replicasOf(side === 'source' ? two : target))
    group.options.state.changed.add(() => {
      const holding = partAt(group.sharding!.holdings, 't/a/1');
      if (holding.phase === phase && holding.move > lastMove && !heal) control.clock.timer(delayMs, lose);
    });
  const { lastMove } = map();
  await groups.call(root, shards.move, {
    prefix: Buffer.from('t/a/'),
    action: { $case: 'group', value: targetNumber },
  });
  for (let writes = 0; heal === undefined; writes += 1) {
    expect(writes, 'writes before the loss').to.be.below(5000);
    if (!(await control.run(count()))) break;
  }
  await control.until(() => heal !== undefined);
  // A group that is only cut off goes on with its steps, and returns after its replacement.
  const returns = random.below(2) === 0;
  if (!returns) groups.kill(lost);
  await control.pass(3000);
  const hasCopy = [Phase.COPYING, Phase.FROZEN, Phase.CANCELLED, Phase.COMPLETE, Phase.SERVING].includes(
    holdingAt(intact).phase,
  );
  const isUnswitched =
    holdingAt(intact).phase === Phase.RELEASED && partAt(map().shards, 't/a/1').group === 2;
  const held = Number(groups.latest(intact).versions.get('t/a/1')?.value);
  const isSalvaged = random.below(2) === 0;
  const copy = await groups.restore('copy', isSalvaged ? salvaged! : backup);
  expect(await control.run(replace(copy, false, lostNumber))).to.equal('');
  heal!();
  const clusters = [root, two, three].map((cluster) => (cluster === lost ? copy : cluster));
  await control.until(
    () => map().moves.length === 0 && map().shards.every((shard) => shard.group === shard.target),
  );

  const get = async (key: string, at = root) => (await groups.call(at, keyValues.get, { key })).value;
  for (const at of clusters) {
    const value = await get('t/a/1', at);
    if (hasCopy || isUnswitched) expect(Number(value), 'the copy of the intact group').to.be.at.least(held);
    else if (isSalvaged) expect(Number(value), 'the salvaged copy').to.be.at.least(acknowledged.count);
    else expect(value).to.equal('saved');
  }
  expect([await get('plain'), await get('t/b/1')]).to.deep.equal([
    'newer',
    lost === three && !isSalvaged ? 'saved' : 'newer',
  ]);
  expect(
    (await write(root, 't/a/1')).header!.revision > acknowledged.revision,
    'the revision rises',
  ).to.equal(true);
  const { ID } = (await groups.call(root, LeaseService.leaseLeases, {})).leases[0]!;
  await groups.call(root, LeaseService.leaseRevoke, { ID });
  await control.pass(1000);
  const keysAt = (cluster: VotingCluster) =>
    [...groups.latest(cluster).versions.range(withPrefix('t/a/'))].length;
  expect(clusters.map(keysAt)).to.deep.equal(
    [1, 2, 3].map((group) => (group === targetNumber ? bulk.length + 1 : 0)),
  );
}

/** Acts in the event in which a replica applies a step for `t/a/1`, and so before it can respond. */
function onPhase(replicas: readonly Replica[], phase: Phase, act: () => unknown): void {
  for (const { group } of replicas)
    group.options.state.changed.add(() => partAt(group.sharding!.holdings, 't/a/1').phase === phase && act());
}

/** A target takes over a copy whose source has cancelled the move, and has then ended a lease. */
async function takeOverOfOldCopy(engine: EngineName, seed: number): Promise<void> {
  const { groups, control, root, two, three, map, write, replace } = await threeGroups(engine, seed);
  const backup = await groups.save(root);
  const { revision } = (await write(root, 't/a/1', 'copied')).header!;
  const phaseAt = (cluster: VotingCluster) =>
    partAt(groups.latest(cluster).group.sharding!.holdings, 't/a/1').phase;
  onPhase(groups.replicasOf(three), Phase.COMPLETE, () => groups.cut(two.machines, three.machines));
  await groups.call(root, shards.move, { prefix: Buffer.from('t/a/'), action: { $case: 'group', value: 3 } });
  await control.until(() => phaseAt(three) === Phase.COMPLETE && phaseAt(two) === Phase.CANCELLED);
  const { ID } = (await groups.call(root, LeaseService.leaseLeases, {})).leases[0]!;
  await groups.call(root, LeaseService.leaseRevoke, { ID });
  const lastRevision = (await write(two, 't/a/1', 'lost')).header!.revision;
  groups.kill(two);
  expect(await control.run(replace(await groups.restore('copy', backup)))).to.equal('');
  await control.until(() => map().moves.length === 0);
  expect([...groups.latest(three).group.options.state.store.texts()]).to.deep.equal([
    ['t/a/1', 'copied'],
    ['t/b/1', 'saved'],
  ]);
  const { oldest } = partAt(groups.latest(three).group.sharding!.holdings, 't/a/1');
  expect(oldest).to.be.above(Math.max(Number(revision), Number(lastRevision)) + 2 ** 30);
}

/** The source has released the keys, and asks group 1 to switch just after their target was given up. */
async function lateSwitch(engine: EngineName, seed: number): Promise<void> {
  const { groups, control, root, two, three, map, write, replace } = await threeGroups(engine, seed);
  const backup = await groups.save(root);
  await write(root, 't/a/1', 'newer');
  const phaseAt = (cluster: VotingCluster) =>
    partAt(groups.latest(cluster).group.sharding!.holdings, 't/a/1').phase;
  onPhase(groups.replicasOf(two), Phase.RELEASED, () => groups.kill(three));
  await groups.call(root, shards.move, { prefix: Buffer.from('t/a/'), action: { $case: 'group', value: 3 } });
  await control.until(() => phaseAt(two) === Phase.RELEASED);
  const value = { move: map().lastMove, floor: 0, problem: '' };
  const replaced = replace(await groups.restore('copy', backup), false, 3);
  await control.until(() => isVacant(groupOf(map(), 3)));
  const late = groups.latest(root).group.apply(mapCommand({ $case: 'switch', value }));
  await control.run(late.catch(() => undefined));
  expect(await control.run(replaced)).to.equal('');
  await control.until(() => map().moves.length === 0 && partAt(map().shards, 't/a/1').group === 3);
  expect(await groups.call(root, keyValues.get, { key: 't/a/1' })).to.include({ value: 'newer' });
  expect(groups.latest(two).versions.keyCount).to.equal(0);
}

async function lossOfBothGroupsOfMove(engine: EngineName, seed: number): Promise<void> {
  const { groups, control, root, two, three, map, replace } = await threeGroups(engine, seed);
  const backup = await groups.save(root);
  for (const cluster of [two, three]) groups.kill(cluster);
  await groups.call(root, shards.move, { prefix: Buffer.from('t/a/'), action: { $case: 'group', value: 3 } });
  const [second, third] = [await groups.restore('second', backup), await groups.restore('third', backup)];
  expect(await control.run(replace(second))).to.include('If group 3 is down, start it, or replace it too');
  expect([await control.run(replace(third, false, 3)), await control.run(replace(second))]).to.deep.equal([
    '',
    '',
  ]);
  await control.until(() => map().moves.length === 0 && partAt(map().shards, 't/a/1').group === 3);
  expect(await groups.call(root, keyValues.get, { key: 't/a/1' })).to.include({ value: 'saved' });
}

export const groupScenarios = {
  'loss-during-move': lossDuringMove,
  'paged-lists': pagedListsDuringMoves,
  'take-over-of-old-copy': takeOverOfOldCopy,
  'late-switch': lateSwitch,
  'late-join': lateJoin,
  'loss-of-both-groups': lossOfBothGroupsOfMove,
  'power-cut-after-drain': powerCutAfterDrain,
  'replacement-by-strangers': replacementByStrangers,
  'replacement-by-used-copies': replacementByUsedCopies,
  'replacement-of-live-group': replacementOfLiveGroup,
  'concurrent-replacements': concurrentReplacements,
  'return-of-replaced-group': returnOfReplacedGroup,
} as const;
