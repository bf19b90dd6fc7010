import { KVServiceService as keyValues } from '../../../gen/synod/kv/v1/kv.js';
import { ShardServiceService as service } from '../../../gen/synod/shard/v1/shard.js';
import { Step, type ShardCommand } from '../../../gen/synod/shard/v1/state.js';
import type { Stub } from '../../api/table.js';
import { itemAt } from '../../check/linearizable/arrays.js';
import type { Replica } from '../../replica/replica.js';
import { mapCommand } from '../../replica/shards/local-group.js';
import { CallError, type CallReason } from '../../rpc/call-error.js';
import type { Random } from '../../runtime/random.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { ApiTransport } from '../clusters/api-transport.js';
import { compaction } from '../clusters/etcd-connection.js';
import type { VotingCluster } from '../clusters/voting-cluster.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';
import { logUniform } from '../faults/schedule.js';
import { leasedPrefix } from '../monitors/store-changes.js';
import { movingPrefix, unitPrefix } from './monitor.js';
import { drawRemoval, type Removal } from './removal.js';

const callOptions = { timeoutMs: 1500 };
/** The requests of the operator are well formed, and name no cluster or group. */
const invalidReasons: readonly CallReason[] = ['BAD_REQUEST', 'WRONG_CLUSTER'];

/** Adds the groups to a cluster that already has keys, and then moves shards. It also injects the faults that only shards have. */
export class ShardOperator {
  /** The groups that receive no copies of the map now. */
  readonly withOldMap = new Set<number>();
  readonly #process: SimulatedProcess;
  readonly #random: Random;
  /** In some seeds, one group is removed. */
  readonly #removal: Removal | undefined;
  #hasJoined = false;
  #isHealed = false;

  constructor(
    private readonly simulation: Simulation,
    private readonly groups: readonly VotingCluster[],
    private readonly keys: readonly string[],
    hasQuota: boolean,
  ) {
    this.#process = simulation.newProcess('shard-operator');
    this.#random = simulation.randomFor('shard operator');
    // A quota can leave no room for the keys of a drained group.
    this.#removal = hasQuota ? undefined : drawRemoval({ simulation, groups, keys, process: this.#process });
  }

  /** What the operator still waits for; undefined if nothing. */
  get unfinished(): string | undefined {
    return this.#hasJoined ? this.#removal?.unfinished : 'the groups have not joined';
  }

  start(): void {
    this.#process.after(logUniform(this.#random, 10, 1000), () => void this.#run());
  }

  onHealed(): void {
    this.#isHealed = true;
    this.#removal?.onHealed();
  }

  /** Must be called once for each command. A copy of it can arrive late, and a cancellation or a compaction at the worst moment. */
  onApplied(group: number, command: ShardCommand): void {
    if (this.#isHealed) return;
    const random = this.#random;
    const { kind } = command;
    // A join that an operator repeats after a removal is a new order, and not a late copy.
    const undoesRemoval = this.#removal && kind?.$case === 'change' && kind.value.kind?.$case === 'join';
    if (random.below(8) === 0 && !undoesRemoval)
      this.#applyLater(group, command, logUniform(random, 5, 5000), 'shards: late commands');
    if (kind?.$case === 'enrol') this.#delayFirstMap(group);
    if (kind?.$case !== 'step' || kind.value.move === undefined) return;
    const { move, step, piece } = kind.value;
    const cancel: ShardCommand = {
      kind: { $case: 'step', value: { move, step: Step.CANCEL, piece: undefined } },
    };
    if (random.below(piece?.isLast ? 5 : 60) === 0)
      this.#applyLater(move.source, cancel, random.between(0, 20), 'shards: cancellations');
    if (step === Step.IMPORT && random.below(30) === 0)
      this.#process.after(0, () => this.#compact(move.source));
  }

  async #run(): Promise<void> {
    const { clock } = this.#process;
    const peerAddresses = (): string[] =>
      this.groups.slice(1).map(({ machines }) => this.#pick(machines).host);
    for (const prefix of [movingPrefix, leasedPrefix])
      while (!(await this.#call(service.allow, { prefix: Buffer.from(prefix), depth: 1 }, 1)))
        await clock.sleep(100);
    while (!(await this.#call(service.join, { peerAddresses: peerAddresses() }, 1))) await clock.sleep(100);
    this.#hasJoined = true;
    while (!this.#isHealed) {
      await this.#removal?.runIfDue();
      this.#act();
      await clock.sleep(this.#random.between(0, 500));
    }
  }

  #act(): void {
    const random = this.#random;
    const group = this.#anyGroup();
    // The first key gets the most calls.
    const prefix = Buffer.from(
      this.#pick([
        this.#pick(this.keys),
        ...this.keys.slice(0, 1),
        unitPrefix,
        'moving/k',
        leasedPrefix + this.#pick(['', 'lock/', 'one/']),
      ]),
    );
    const draw = random.below(20);
    if (random.below(8) === 0) this.#balance(prefix.toString(), group);
    if (draw < 12) void this.#call(service.move, { prefix, action: { $case: 'group', value: group } });
    else if (draw < 14)
      void this.#call(service.move, {
        prefix,
        action: { $case: draw < 13 ? 'cancel' : 'unpin', value: true },
      });
    else if (draw < 15) void this.#drain(group);
    else if (draw < 16)
      this.#applyLater(
        group,
        {
          kind: {
            $case: 'advance',
            value: (this.#replicaOf(group)?.versions.revision ?? 0) + random.below(2 ** 31),
          },
        },
        0,
        'shards: advances',
      );
    else if (draw < 17) this.#compact(group);
    else if (draw < 18) this.#separate(group, this.#anyGroup());
    else this.#withholdMap(group);
  }

  /** In some seeds, a client calls a group that still waits for its first map. */
  #delayFirstMap(group: number): void {
    if (this.simulation.randomFor(`first map of group ${group}`).below(4) > 0) return;
    this.#withholdMap(group);
    this.#process.after(0, () => void this.#call(keyValues.describe, { wantsHistoryId: false }, group));
  }

  #withholdMap(group: number): void {
    this.withOldMap.add(group);
    this.#endLater('shards: old maps', () => this.withOldMap.delete(group));
  }

  /** The simulated loads are too small for the planner, so these plans are random, and often outdated. */
  #balance(border: string, group: number): void {
    const { shards } = mapOf(this.#replicaOf(1)?.group.sharding);
    const value = {
      splits: [border],
      merges: shards.map(({ start }) => start),
      moves: [{ ...this.#pick(shards), group }],
    };
    this.#applyLater(
      1,
      mapCommand({ $case: 'balance', value }),
      this.#random.between(0, 300),
      'shards: plans',
    );
  }

  async #drain(group: number): Promise<void> {
    if (group === this.#removal?.group) return;
    if (await this.#call(service.leave, { groups: [group] })) this.simulation.counters.add('shards: drains');
    await this.#process.clock.sleep(1000);
    await this.#call(service.join, { peerAddresses: [this.#pick(this.#group(group).machines).host] });
  }

  /** Cuts the links from one group to another, or within one. */
  #separate(one: number, other: number): void {
    const ends = this.#group(one).machines.flatMap((from) =>
      this.#group(other).machines.map((to) => this.simulation.network.block(from.host, to.host)),
    );
    this.#endLater('shards: groups cut off', () => ends.forEach((end) => end()));
  }

  #endLater(counter: string, end: () => void): void {
    this.simulation.counters.add(counter);
    this.#process.after(logUniform(this.#random, 200, 3000), end);
  }

  #compact(group: number): void {
    const revision = this.#replicaOf(group)?.versions.revision ?? 1;
    void this.#succeeds(compaction(this.#transportTo(group))(revision, callOptions));
  }

  #applyLater(group: number, command: ShardCommand, delayMs: number, counter: string): void {
    const cluster = this.#group(group);
    const machine = cluster.leader() ?? this.#pick(cluster.machines);
    machine.process?.after(delayMs, () => {
      this.simulation.counters.add(counter);
      void this.#succeeds(cluster.replicaOn(machine)?.group.apply(command));
    });
  }

  #call<Request>(stub: Stub<Request, unknown>, request: Request, group = this.#anyGroup()): Promise<boolean> {
    return this.#succeeds(this.#transportTo(group).unary(stub)(request, callOptions));
  }

  async #succeeds(call: Promise<unknown> | undefined): Promise<boolean> {
    try {
      await call;
      return true;
    } catch (error) {
      if (!(error instanceof CallError) || error.code === 'INTERNAL' || invalidReasons.includes(error.reason))
        this.simulation.reportViolation('clients receive valid errors', String(error));
      return false;
    }
  }

  #transportTo(group: number): ApiTransport {
    return new ApiTransport(this.#pick(this.#group(group).clientEnds(this.#process.name, this.#process, 0)));
  }

  #replicaOf(group: number): Replica | undefined {
    return this.#group(group).replicaOn(this.#pick(this.#group(group).machines));
  }

  #group(number: number): VotingCluster {
    return itemAt(this.groups, number - 1);
  }

  #anyGroup(): number {
    return 1 + this.#random.below(this.groups.length);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return itemAt(items, this.#random.below(items.length));
  }
}
