import { expect } from 'chai';
import { KVService } from '../../gen/etcdserverpb/rpc.js';
import { KVServiceService as keyValues } from '../../gen/synod/kv/v1/kv.js';
import { ShardServiceService as shards } from '../../gen/synod/shard/v1/shard.js';
import { Clerk, ClerkError } from '../../src/client/index.js';
import { Lease } from '../../src/client/recipes/lease.js';
import { Lock } from '../../src/client/recipes/lock.js';
import { Namespace } from '../../src/client/namespace.js';
import type { Random } from '../../src/runtime/random.js';
import { ApiTransport } from '../../src/sim/clusters/api-transport.js';
import type { VotingCluster } from '../../src/sim/clusters/voting-cluster.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { RecentRequests } from '../../src/state/sessions/recent-requests.js';
import { mapOf } from '../../src/state/shards/map-versions.js';
import { put } from '../api/etcd/etcd-client.js';
import { seedsOfRun } from '../support/exhaustive.js';
import { SimulatedGroups } from '../support/simulated-groups.js';
import { clerkWrites, otherMembers, type ClerkWrite } from './clerk-writes.js';
import { LossyClerk } from './lossy-clerk.js';

/** Of the tables of request ids and of sessions. */
const tableSize = 4;
/** The first writes of a run must all return their results. */
const writesInLiveSessions = 14;
const unit = 't/a/';

/** Two groups, a clerk, and what others do while that is cut off. */
class World {
  readonly groups: SimulatedGroups;
  readonly random: Random;
  clusters: VotingCluster[] = [];
  /** The groups of state version 18. */
  old: VotingCluster[] = [];
  clerk!: LossyClerk;
  /** The clerk notices the end of a session only with its next write in that group. */
  hasEndedSessions = false;
  writeCount = 0;
  #owner = 1;
  #names = 0;

  constructor(private readonly seed: number) {
    this.groups = new SimulatedGroups(
      seed % 5 === 0 ? 'paxos' : 'omnipaxos',
      seed,
      seed % 3 === 0 ? 18 : undefined,
      {
        sessionParameters: { ...defaultSessionParameters, sessionLimit: tableSize },
        replicaCount: seed % 7 === 1 ? 3 : 1,
        electionTimeoutMs: 1000,
        usedHistoryLimitBytes: 1024 * 1024,
        logLimits: { slots: 256, bytes: 256 * 1024 },
      },
    );
    this.groups.control.checksInvariants = false;
    this.random = this.groups.control.simulation.randomFor('scenario');
  }

  async start() {
    const { groups, seed, random } = this;
    const [root, two] = [await groups.start(groups.root), await groups.add('two')];
    this.clusters = [root, two];
    if (seed % 3 === 0) this.old = [root, two];
    await groups.call(root, shards.allow, { prefix: Buffer.from('t/'), depth: 1 });
    await groups.call(root, shards.balance, { isOn: false });
    await groups.call(root, shards.join, { peerAddresses: [two.machines[0]!.host] });
    await this.move(true);
    this.clerk = new LossyClerk(
      groups.control.simulation,
      this.clusters,
      random.below(4) === 0 ? two : root,
      { isDirect: seed % 2 === 0 },
    );
  }

  get leaseCount() {
    return this.groups.latest(this.groups.root).versions.leases.size;
  }

  /** Returns the value of a key, and sets it to "0", so that a second execution has the same effect as the first. */
  async reset(key: string) {
    const { prevKv } = await this.groups.call(
      this.groups.root,
      KVService.put,
      put(key, '0', { prevKv: true }),
    );
    return prevKv?.value.toString() ?? null;
  }

  async move(waits: boolean) {
    const { groups } = this;
    await this.#untilMoved();
    this.#owner = 3 - this.#owner;
    await groups.call(groups.root, shards.move, {
      prefix: Buffer.from(unit),
      action: { $case: 'group', value: this.#owner },
    });
    await (waits ? this.#untilMoved() : groups.control.pass(this.random.between(0, 300)));
  }

  #untilMoved() {
    return this.groups.control.until(
      () => mapOf(this.groups.latest(this.groups.root).group.sharding).moves.length === 0,
    );
  }

  async upgradeOneGroup() {
    const { groups } = this;
    const cluster = this.old.splice(this.random.below(this.old.length), 1)[0]!;
    for (const machine of cluster.machines) {
      machine.endProcess('kill');
      cluster.upgrade(machine);
      cluster.boot(machine);
      await groups.control.until(() => cluster.isUp);
    }
    await groups.control.until(() =>
      groups.replicasOf(cluster).every(({ group }) => group.options.state.version.number > 18),
    );
    await groups.control.pass(3000);
  }

  async fillTables(table: 'request ids' | 'sessions') {
    const { control } = this.groups;
    const process = control.simulation.newProcess(`other-${(this.#names += 1)}`);
    const fill = async (cluster: VotingCluster, key: string) => {
      const transport = new ApiTransport(cluster.clientEnds(process.name, process, 0)[0]!);
      const options = { timeoutMs: 10_000, clusterId: this.groups.latest(cluster).identity.clusterId };
      if (table === 'request ids')
        return transport.unary(KVService.put)(put(key, ''), {
          ...options,
          requestId: `${(this.#names += 1)}`,
        });
      for (let count = 0; count < tableSize; count += 1) {
        const { clientId } = await transport.unary(keyValues.openSession)({}, options);
        const session = { clientId, sequence: 1, acknowledgedThrough: 0 };
        await transport.unary(keyValues.put)({ key, value: '', session }, options);
      }
      return undefined;
    };
    const fillBoth = () => [fill(this.clusters[0]!, 'other'), fill(this.clusters[1]!, `${unit}other`)];
    await control.run(
      Promise.all(Array.from({ length: table === 'sessions' ? 1 : tableSize }, fillBoth).flat()),
    );
  }
}

/** Returns whether a response was lost. */
async function disturb(
  world: World,
  name: string,
  { prepare, after, leases = 0 }: ClerkWrite,
): Promise<boolean> {
  const { clerk, random } = world;
  const { control } = world.groups;
  const key = `${unit}${name};`;
  await world.reset(key);
  const call = await control.run(prepare(clerk, key));
  if (random.below(8) === 0) await world.move(false);
  const leasesBefore = world.leaseCount;
  const loss = clerk.loseResponse(/lock|tryLock|elect/.test(name) ? random.below(2) : 0);
  let hasEnded = false;
  const ended = call()
    .then(
      () => undefined,
      (error: unknown) => error as Error,
    )
    .finally(() => (hasEnded = true));
  await control.until(() => hasEnded || loss.heal !== undefined);
  loss.disarm();

  // The network would otherwise retransmit the response before the deadline of the attempt.
  const timedOut = control.clock.sleep(1100);
  const values = [await world.reset(key)];
  world.writeCount += 1;
  const endsSessions = random.below(3) === 0 && world.writeCount > writesInLiveSessions;
  world.hasEndedSessions ||= endsSessions;
  await world.fillTables('request ids');
  if (endsSessions) await world.fillTables('sessions');
  if (world.old.length > 0 && random.below(3) === 0) await world.upgradeOneGroup();
  if (random.below(5) === 0) await world.move(random.below(2) === 0);
  if (random.below(6) === 0) clerk.reach.isDirect = !clerk.reach.isDirect;
  await control.run(timedOut);
  loss.heal?.();

  const error = await control.run(ended);
  values.push(await world.reset(key));
  const executions = values.filter((value) => value !== '0');
  const once = after === undefined ? [] : [after];
  if (error === undefined) {
    expect(executions, name).to.deep.equal(once);
    // After an unknown outcome, a recipe requests another lease.
    if (!world.hasEndedSessions)
      expect(world.leaseCount - leasesBefore, `the leases after ${name}`).to.equal(leases);
  } else {
    if (!(error instanceof ClerkError) || !world.hasEndedSessions)
      throw new Error(`${name}: ${error.message}`, { cause: error });
    expect(error, name).to.include({ kind: 'session-ended', outcome: 'unknown' });
    expect(executions, name).to.be.deep.oneOf([[], once]);
  }
  return loss.heal !== undefined;
}

describe('the writes of a clerk whose responses are lost', () => {
  const original = Object.getOwnPropertyDescriptor(RecentRequests.prototype, 'add')!;
  before(() => {
    RecentRequests.prototype.add = function (request) {
      (original.value as RecentRequests['add']).call(Object.assign(this, { limit: tableSize }), request);
    };
  });
  after(() => Object.defineProperty(RecentRequests.prototype, 'add', original));

  it('include every method that is not known to be harmless', async () => {
    const membersOf = ({ prototype }: { prototype: object }, prefix = '') =>
      Object.getOwnPropertyNames(prototype).flatMap((name) => (name === 'constructor' ? [] : prefix + name));
    const clerk = new Clerk({ endpoints: ['127.0.0.1:1'] });
    await clerk.close();
    const ofLeases = Object.keys(clerk.leases).map((name) => `leases.${name}`);
    const members = [
      membersOf(Clerk),
      membersOf(Namespace),
      membersOf(Lease, 'Lease.'),
      membersOf(Lock, 'Lock.'),
      ofLeases,
    ];
    const covered = new Set(Object.keys(clerkWrites).map((name) => name.split(' ')[0]));
    expect(members.flat()).to.have.members([...covered, ...otherMembers]);
  });

  for (const seed of seedsOfRun(3, 5))
    it(`run once through full tables, moves and an upgrade, with seed ${seed}`, async () => {
      const world = new World(seed);
      await world.start();
      const rest = Object.entries(clerkWrites);
      let losses = 0;
      while (rest.length > 0)
        losses += Number(await disturb(world, ...rest.splice(world.random.below(rest.length), 1)[0]!));
      expect(losses, 'lost responses').to.equal(Object.keys(clerkWrites).length);
    });
});
