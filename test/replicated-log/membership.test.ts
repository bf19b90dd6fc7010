import { expect } from 'chai';
import * as fc from 'fast-check';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import { memberCommandProblem, membershipProblem } from '../../src/replicated-log/membership-check.js';
import {
  applyMemberCommand,
  changeDistanceSlots,
  countVoters,
  epochOfSlot,
  foundedBy,
  includesMajority,
  isSettled,
  latestEpoch,
  neededReplicas,
  type MemberCommand,
  type MemberResult,
  type Membership,
} from '../../src/replicated-log/membership.js';
import { memberCommands } from '../support/member-commands.js';
import { idsOf } from '../support/registries.js';

const register = (id: number | undefined, directory: string, address = `${directory}:1`): MemberCommand => ({
  kind: 'register',
  id: id === undefined ? undefined : replicaId(id),
  directory: incarnation(directory),
  address,
});

const change = (epoch: number, add: readonly number[], remove: readonly number[]): MemberCommand => ({
  kind: 'change-members',
  epoch,
  add: idsOf(...add),
  remove: idsOf(...remove),
});

const settle = (epoch: number): MemberCommand => ({ kind: 'settle-members', epoch });

/** A cluster that changes 10 slots after a command. */
class Cluster {
  readonly #distanceSlots = 10;

  constructor(public membership: Membership) {}

  apply(slot: number, command: MemberCommand): MemberResult {
    const { membership, result } = applyMemberCommand(this.membership, slot, command, this.#distanceSlots);
    this.membership = membership;
    return result;
  }

  /** Returns the reason of a refusal, which must have no effect. */
  refusalOf(slot: number, command: MemberCommand): string {
    const before = this.membership;
    const result = this.apply(slot, command);
    expect(this.membership).to.equal(before);
    return result.kind === 'members-refused' ? result.refusal : result.kind;
  }

  votersAt(slot: number): readonly number[] {
    return epochOfSlot(this.membership, slot).voters;
  }

  get ids(): readonly number[] {
    return this.membership.replicas.map(({ id }) => id);
  }
}

/** Replicas 1, 2 and 3, which have registered. */
function registeredCluster(): Cluster {
  const cluster = new Cluster(foundedBy(idsOf(1, 2, 3)));
  for (const id of [1, 2, 3]) cluster.apply(0, register(id, `disk-${id}`));
  return cluster;
}

describe('the membership', () => {
  it('begins with the founders as voters, in the order of their ids', () => {
    const membership = foundedBy(idsOf(7, 2, 5));
    expect(membership.epochs).to.deep.equal([{ number: 0, firstSlot: 0, voters: [2, 5, 7] }]);
    expect(membership.nextId).to.equal(8);
    expect(foundedBy(idsOf(7, 2, 5), 12).nextId, 'restored').to.equal(12);
    expect(foundedBy([])).to.deep.equal({
      epochs: [{ number: 0, firstSlot: 0, voters: [] }],
      replicas: [],
      nextId: 1,
    });
  });

  it('counts only voters for a majority', () => {
    const epoch = latestEpoch(foundedBy(idsOf(1, 2, 3, 4)));
    expect(countVoters(epoch, idsOf(1, 2, 9))).to.equal(2);
    expect(includesMajority(epoch, idsOf(1, 2, 8, 9))).to.equal(false);
    expect(includesMajority(epoch, idsOf(1, 2, 4))).to.equal(true);
  });

  it('replaces a dead replica in one step, some slots after the command', () => {
    const cluster = registeredCluster();
    expect(cluster.apply(3, register(undefined, 'new'))).to.deep.equal({ kind: 'registered', id: 4 });
    expect(cluster.votersAt(99), 'a learner').to.deep.equal([1, 2, 3]);
    const epoch = { number: 1, firstSlot: 15, voters: [1, 2, 4] };
    expect(cluster.apply(5, change(0, [4], [3]))).to.deep.equal({ kind: 'members-changed', epoch });
    expect(cluster.votersAt(14)).to.deep.equal([1, 2, 3]);
    expect(cluster.votersAt(15)).to.deep.equal([1, 2, 4]);
    expect(neededReplicas(cluster.membership)).to.have.members([1, 2, 3, 4]);
    expect(cluster.ids).to.deep.equal([1, 2, 3, 4]);
    cluster.apply(15, settle(1));
    expect(neededReplicas(cluster.membership)).to.deep.equal([1, 2, 4]);
    expect(cluster.ids).to.deep.equal([1, 2, 4]);
  });

  it('changes after 256 slots unless a test shortens the distance', () => {
    const { membership } = registeredCluster();
    const changed = applyMemberCommand(membership, 5, change(0, [], [3])).membership;
    expect(latestEpoch(changed).firstSlot)
      .to.equal(5 + changeDistanceSlots)
      .and.to.equal(261);
  });

  it('accepts one of two changes that were proposed at once', () => {
    const cluster = registeredCluster();
    cluster.apply(1, register(undefined, 'new'));
    cluster.apply(2, change(0, [4], []));
    expect(cluster.refusalOf(3, change(0, [], [2]))).to.equal('in-progress');
    cluster.apply(12, settle(1));
    expect(cluster.refusalOf(13, change(0, [], [2]))).to.equal('changed-meanwhile');
    expect(cluster.apply(14, change(1, [], [2]))).to.have.nested.property('epoch.number', 2);
  });

  it('settles an epoch once, and not before its first slot', () => {
    const cluster = registeredCluster();
    expect(cluster.refusalOf(1, settle(0)), 'without a change').to.equal('members-changed');
    cluster.apply(2, change(0, [], [3]));
    for (const [slot, epoch] of [
      [11, 1],
      [12, 0],
      [12, 2],
    ] as const)
      expect(cluster.refusalOf(slot, settle(epoch)), `epoch ${epoch} in slot ${slot}`).to.equal(
        'members-changed',
      );
    expect(isSettled(cluster.membership)).to.equal(false);
    cluster.apply(12, settle(1));
    expect(isSettled(cluster.membership)).to.equal(true);
    expect(cluster.refusalOf(13, settle(1)), 'twice').to.equal('members-changed');
    cluster.apply(14, change(1, [], [2]));
    expect(cluster.refusalOf(30, settle(1)), 'late').to.equal('members-changed');
    expect(isSettled(cluster.membership)).to.equal(false);
  });

  it('never issues the id of a removed replica again', () => {
    const cluster = registeredCluster();
    cluster.apply(1, register(undefined, 'new'));
    cluster.apply(2, change(0, [], [4]));
    expect(cluster.ids, 'a learner leaves at once').to.deep.equal([1, 2, 3]);
    expect(isSettled(cluster.membership)).to.equal(true);
    expect(cluster.refusalOf(3, register(4, 'new'))).to.equal('removed');
    expect(cluster.apply(4, register(undefined, 'another'))).to.deep.equal({ kind: 'registered', id: 5 });
  });

  it('returns the same id to a directory that registers again, and stores its new address', () => {
    const cluster = registeredCluster();
    const answers = ['a:1', 'b:1'].map((address) => cluster.apply(1, register(undefined, 'new', address)));
    expect(answers).to.deep.equal(Array(2).fill({ kind: 'registered', id: 4 }));
    cluster.apply(2, register(2, 'disk-2', 'c:1'));
    expect(cluster.membership.replicas.map(({ address }) => address)).to.deep.equal([
      ...['disk-1:1', 'c:1', 'disk-3:1', 'b:1'],
    ]);
  });

  it('refuses other commands, without an effect', () => {
    const cluster = registeredCluster();
    cluster.apply(0, register(undefined, 'new'));
    for (const [command, refusal] of [
      [register(9, 'disk-9'), 'removed'],
      [register(3, 'replaced'), 'other-directory'],
      [register(4, 'disk-3'), 'other-directory'],
      [change(1, [4], []), 'changed-meanwhile'],
      [change(0, [5], []), 'unknown'],
      [change(0, [3], []), 'unknown'],
      [change(0, [], [5]), 'unknown'],
      [change(0, [], [1, 2, 3]), 'no-voter'],
    ] as const)
      expect(cluster.refusalOf(1, command), JSON.stringify(command)).to.equal(refusal);
    const founded = new Cluster(foundedBy(idsOf(1, 2, 3)));
    founded.apply(0, register(1, 'disk-1'));
    founded.apply(0, register(2, 'disk-2'));
    expect(founded.refusalOf(1, register(3, 'disk-2'))).to.equal('other-directory');
    expect(founded.refusalOf(1, change(0, [], [2]))).to.equal('unregistered');
    expect(founded.apply(1, change(0, [], [3]))).to.have.property('kind', 'members-changed');
  });

  it('refuses more replicas than a cluster can have, and ids above the highest number', () => {
    const cluster = registeredCluster();
    for (let id = 4; id <= 64; id += 1) cluster.apply(0, register(undefined, `disk-${id}`));
    expect(cluster.refusalOf(1, register(undefined, 'one too many'))).to.equal('too-many');
    expect(cluster.apply(1, register(undefined, 'disk-64'))).to.deep.equal({ kind: 'registered', id: 64 });
    const highest = new Cluster(foundedBy(idsOf(Number.MAX_SAFE_INTEGER)));
    expect(highest.refusalOf(1, register(undefined, 'new'))).to.equal('too-many');
  });
});

/** Applies commands to two founders, one in each slot, and calls `check` after each. */
function applyAll(
  commands: readonly MemberCommand[],
  check: (cluster: Cluster, slot: number, result: MemberResult) => void,
): void {
  const cluster = new Cluster(foundedBy(idsOf(1, 2)));
  for (const [slot, command] of commands.entries()) check(cluster, slot, cluster.apply(slot, command));
}

describe('random commands', () => {
  const logs = fc.array(memberCommands, { minLength: 60, maxLength: 100 });

  it('lead to each result, and to several changes', async () => {
    const outcomes = new Set<string>();
    for (const log of await fc.sample(logs, { numRuns: 300, seed: 1 }))
      applyAll(log, ({ membership }, _, result) => {
        outcomes.add(result.kind === 'members-refused' ? result.refusal : result.kind);
        outcomes.add(`epoch ${latestEpoch(membership).number}`);
        if (isSettled(membership)) outcomes.add(`settled ${latestEpoch(membership).number}`);
      });
    expect([...outcomes]).to.include.members([
      ...['registered', 'members-changed', 'removed', 'other-directory', 'changed-meanwhile', 'in-progress'],
      ...['unknown', 'unregistered', 'no-voter', 'epoch 3', 'settled 2'],
    ]);
  });

  it('never change the voters of a slot that can be open, and use no id for two directories', async () => {
    await fc.assert(
      fc.property(logs, (log) => {
        /** The voters of each slot when they became known. */
        const votersOf = Array<string>(10).fill('1,2');
        const directoryOf = new Map<number, string>();
        applyAll(log, (cluster, slot) => {
          const { epochs, replicas, nextId } = cluster.membership;
          expect(epochs.length).to.be.within(1, 2);
          expect(epochs[0]!.firstSlot, 'open slots keep their epoch').to.be.at.most(slot + 1);
          const open = Array.from({ length: 10 }, (_, index) => cluster.votersAt(slot + 1 + index).join());
          for (let next = votersOf.length; next <= slot + 10; next += 1)
            votersOf.push(cluster.votersAt(next).join());
          expect(open, `after slot ${slot}`).to.deep.equal(votersOf.slice(-10));
          expect(cluster.ids).to.include.members(epochs.flatMap(({ voters }) => voters));
          expect(new Set(cluster.ids).size).to.equal(replicas.length);
          for (const { id, directory } of replicas) {
            if (directory !== undefined && !directoryOf.has(id)) directoryOf.set(id, directory);
            if (id >= nextId || directory !== directoryOf.get(id)) expect.fail(`replica ${id} has changed`);
          }
          expect(membershipProblem(cluster.membership)).to.equal(undefined);
        });
      }),
      { numRuns: 200 },
    );
  });
});

describe('checks of what comes from peers', () => {
  it('refuse addresses and lists of ids that are too long', () => {
    for (const [length, isValid] of [
      [0, false],
      [1, true],
      [512, true],
      [513, false],
    ] as const)
      expect(
        memberCommandProblem(register(1, 'disk', 'x'.repeat(length))) === undefined,
        `${length}`,
      ).to.equal(isValid);
    const ids = Array.from({ length: 64 }, (_, index) => index + 1);
    expect(memberCommandProblem(change(0, ids, []))).to.equal(undefined);
    expect(memberCommandProblem(change(0, ids, [1]))).to.include('65 replicas; the limit is 64');
  });

  it('refuse a membership that no commands lead to', () => {
    const cluster = registeredCluster();
    cluster.apply(1, change(0, [], [3]));
    const { membership } = cluster;
    const [first, second] = [membership.epochs[0]!, membership.epochs[1]!];
    expect(membershipProblem(membership)).to.equal(undefined);
    for (const changes of [
      { nextId: 3 },
      { replicas: membership.replicas.toReversed() },
      { replicas: membership.replicas.slice(1) },
      { epochs: [] },
      { epochs: [first, second, { ...second, number: 2, firstSlot: 99 }] },
      { epochs: [first, { ...second, number: 2 }] },
      { epochs: [first, { ...second, firstSlot: 0 }] },
      { epochs: [{ ...first, voters: idsOf(1, 1) }] },
      { epochs: [{ ...first, voters: idsOf(1, 9) }] },
    ])
      expect(membershipProblem({ ...membership, ...changes }), JSON.stringify(changes)).to.be.a('string');
  });
});
