import type { Report } from '../../gen/synod/group/v1/group.js';
import type { MapChange } from '../../gen/synod/shard/v1/state.js';
import { notSent } from '../../src/api/shards/group-stream.js';
import { Coordinator } from '../../src/replica/shards/coordinator.js';
import { ShardDuties } from '../../src/replica/shards/duties.js';
import { LoadMeter } from '../../src/replica/shards/load-meter.js';
import {
  LocalGroup,
  mapCommand,
  type ApplyIn,
  type LocalGroupOptions,
} from '../../src/replica/shards/local-group.js';
import type { ProposedCommand } from '../../src/replicated-log/replicated-log.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { seededRandom } from '../../src/runtime/random.js';
import { SimulatedProcess } from '../../src/sim/core/process.js';
import { VirtualTime } from '../../src/sim/core/virtual-time.js';
import { encodeCommand } from '../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { hashBytes } from '../../src/state/mvcc/version.js';
import { ReadView } from '../../src/state/reads/read-view.js';
import { mapOf } from '../../src/state/shards/map-versions.js';
import { Planner } from '../../src/state/shards/planner.js';
import { partAt } from '../../src/state/shards/search.js';

const commitMs = 5;

export const keyAt = (index: number) => String(index).padStart(6, '0');

/** Groups in simulated time that are one state machine with a delay each. The map, the movers, the meters and the planner are real. */
export class LightGroups {
  readonly time = new VirtualTime();
  readonly groups: { readonly local: LocalGroup; readonly meter: LoadMeter }[] = [];
  readonly down = new Set<number>();
  movedKeys = 0;
  readonly #clock = new SimulatedProcess({
    time: this.time,
    name: '',
    clockRate: 1,
    onTimer: () => 0,
    onActivity: () => 0,
  }).clock;
  readonly #coordinator: Coordinator;

  /** @param bytesPerKey what each key stands for in the reports */
  constructor(bytesPerKey: number) {
    this.#coordinator = new Coordinator(
      this.#newGroup(),
      async (group, { revision, wantsLoads }): Promise<Report> => {
        const { local, meter } = this.#reach(group);
        await local.close(revision);
        const loads = wantsLoads
          ? meter.loads().map((load) => ({ ...load, bytes: load.keys * bytesPerKey }))
          : [];
        return { revision: local.revision, loads, silentGroups: [], quotas: [local.quotaUse] };
      },
    );
  }

  get map() {
    return mapOf(this.groups[0]!.local.sharding);
  }

  get planner() {
    return new Planner(this.map, this.#coordinator.measurements);
  }

  get keyCounts() {
    return this.groups.map(({ local }) => local.options.state.versions.keyCount);
  }

  ownerOf(key: string) {
    return this.groups[partAt(this.map.shards, key).group - 1]!;
  }

  async change(kind: MapChange['kind']) {
    const [{ local }, { planner }] = [this.groups[0]!, this];
    const byLoad = planner.hasLoad
      ? planner.drain(kind?.$case === 'leave' ? kind.value.numbers : [])
      : undefined;
    await Promise.all([local.apply(mapCommand(kind, local.describe(), byLoad)), this.pass(1)]);
  }

  async add(count: number) {
    const added = Array.from({ length: count }, () => this.#newGroup());
    for (const local of added) void local.apply({ kind: { $case: 'enrol', value: 'group-1' } });
    await this.change({ $case: 'join', value: { groups: added.map((local) => local.describe()) } });
  }

  setQuota(group: number, quotaBytes: number) {
    const { state } = this.groups[group - 1]!.local.options;
    const command = encodeCommand({
      kind: 'set-limits',
      quotaBytes,
      historyBytes: 2 ** 20,
      isDefault: false,
    });
    state.apply((state.applied ?? -1) + 1, [command]);
  }

  fill(count: number) {
    for (let index = 0; index < count; index += 1) {
      const store = this.ownerOf(keyAt(index)).local.options.state.versions;
      store.put(hashBytes(keyAt(index)), hashBytes(''));
      store.commit();
    }
  }

  async pass(seconds: number) {
    const endMs = this.time.nowMs + 1000 * seconds;
    this.time.schedule(endMs, () => undefined);
    while (this.time.nowMs < endMs) await this.time.step();
  }

  /** Runs until the map has not changed for some time. Returns the seconds until its last change. */
  async untilCalm(calmSeconds: number, eachSecond?: () => void) {
    for (let seconds = 0, changed = 0; seconds < 20_000; seconds += 1) {
      const { version } = this.map;
      eachSecond?.();
      await this.pass(1);
      if (this.map.version > version) changed = seconds;
      if (seconds - changed >= calmSeconds) return changed;
    }
    throw new Error('the map keeps changing');
  }

  #reach(group: number) {
    if (this.down.has(group)) throw notSent('the group is down');
    return this.groups[group - 1]!;
  }

  readonly #applyIn: ApplyIn = (group, command) => {
    if (command.kind?.$case === 'step') this.movedKeys += command.kind.value.piece?.versions.length ?? 0;
    return this.#reach(group).local.apply(command);
  };

  #newGroup() {
    const [clock, clusterId] = [this.#clock, `group-${this.groups.length + 1}`];
    const state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
    const propose = ({ command }: ProposedCommand) =>
      clock.sleep(commitMs).then(() => state.apply((state.applied ?? -1) + 1, [command])[0]);
    const error = (...details: unknown[]) => {
      throw new Error(JSON.stringify(details));
    };
    const local = new LocalGroup({
      settings: { clock, random: seededRandom(1), logger: { ...silentLogger, error } },
      phase: { whenOpen: (start: () => void) => start() },
      registry: { clusterId, me: 1, members: [{ id: 1, address: clusterId }], clientAddresses: new Map() },
      ...{ state, log: { propose }, leader: () => 1, closing: new Cancellation() },
    } as unknown as LocalGroupOptions);
    new ShardDuties(local, this.#applyIn);
    this.groups.push({ local, meter: new LoadMeter(local, () => new ReadView(state, clock)) });
    return local;
  }
}

export function deviationOf(loads: readonly number[]) {
  const mean = loads.reduce((sum, load) => sum + load) / loads.length;
  return Math.max(...loads.map((load) => Math.abs(load / mean - 1)));
}

/** Fills some groups with 1,000 keys that stand for 10 MiB each, and adds nine times as many groups. */
export async function growTenfold(count: number, calmSeconds: number) {
  const cluster = new LightGroups(10 * 1024 * 1024);
  await cluster.change({ $case: 'allow', value: { prefix: '', depth: 0 } });
  await cluster.add(count - 1);
  await cluster.change({
    $case: 'split',
    value: { keys: Array.from({ length: count - 1 }, (_, index) => keyAt(1000 * (index + 1))) },
  });
  await cluster.untilCalm(2);
  cluster.fill(1000 * count);
  await cluster.untilCalm(40);
  await cluster.add(9 * count);
  const seconds = await cluster.untilCalm(calmSeconds);
  const { keyCounts, movedKeys, map } = cluster;
  return {
    seconds,
    shards: map.shards.length,
    moves: map.lastMove,
    deviation: deviationOf(keyCounts),
    movedOfLeast: movedKeys / (900 * count),
  };
}
