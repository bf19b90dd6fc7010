import type { Level, Load, Report, QuotaUse } from '../../../gen/synod/group/v1/group.js';
import type { Assignment, Group } from '../../../gen/synod/shard/v1/state.js';
import type { Measurements } from '../../state/shards/accounts.js';
import { groupOf, isVacant, rootGroup } from '../../state/shards/map.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { margins, Planner } from '../../state/shards/planner.js';
import { partAt } from '../../state/shards/search.js';
import { windowMs } from './load-meter.js';
import { mapCommand, type LocalGroup } from './local-group.js';
import { Retries } from './retries.js';

const silentAfterMs = 3000;
/** Spreads the polls of many groups over the second. */
const pollDelayMs = (index: number): number => 25 * Math.floor(index / 32);
/** Each round costs more with more groups. */
const secondsPerRound = (groups: number): number => (groups <= 32 ? 2 : 10);

/** Runs at the leader of group 1: keeps the groups level (S3), collects their loads, and balances them. It is not part of the log. */
export class Coordinator {
  /** By the starts of the shards. */
  readonly #loads = new Map<string, Load>();
  readonly #quotas = new Map<number, QuotaUse>();
  readonly #retries = new Retries();
  /** By cluster id, so that the silence of a lost group is not held against its successor. */
  readonly #heardMs = new Map<string, number>();
  #level = 0;
  #seconds = 0;
  #unevenSinceMs: number | undefined;
  #evensOut = false;

  constructor(
    private readonly local: LocalGroup,
    private readonly ask: (group: number, level: Level) => Promise<Report>,
  ) {
    local.eachSecond.add(() => this.#tick());
  }

  get measurements(): Measurements {
    const nowMs = this.local.clock.now();
    const { groups } = mapOf(this.local.sharding);
    const isSilent = (group: Group): boolean =>
      isVacant(group) || nowMs - (this.#heardMs.get(group.clusterId) ?? nowMs) > silentAfterMs;
    const loadOf = ({ start, end }: Assignment): Load | undefined => {
      const load = this.#loads.get(start);
      return load?.end === end ? load : undefined;
    };
    return {
      loadOf,
      quotas: new Map(
        groups.flatMap(({ number }) => this.#quotas.get(number) ?? []).map((use) => [use.group, use]),
      ),
      silent: new Set(groups.filter(isSilent).map(({ number }) => number)),
    };
  }

  /** Whether the planner would move shards, at the latest after its wait. */
  isUneven(planner: Planner): boolean {
    return planner.deviation > (this.#evensOut ? margins.end : margins.begin);
  }

  #tick(): void {
    const { local } = this;
    if (local.number !== rootGroup || !local.isLeader) {
      this.#loads.clear();
      this.#quotas.clear();
      this.#heardMs.clear();
      this.#unevenSinceMs = undefined;
      return;
    }
    const { groups } = mapOf(local.sharding);
    const period = secondsPerRound(groups.length);
    this.#seconds += 1;
    for (const [index, group] of groups.entries())
      local.tasks.start(`level group ${group.number}`, () =>
        this.#poll(group, (this.#seconds + group.number) % period === 0, pollDelayMs(index)),
      );
    if (this.#seconds % period === 0) local.tasks.start('balance the shards', () => this.#balance());
  }

  async #poll({ number: group, clusterId }: Group, wantsLoads: boolean, delayMs: number): Promise<void> {
    const { local } = this;
    if (delayMs > 0) await local.clock.sleep(delayMs);
    if (!this.#heardMs.has(clusterId)) this.#heardMs.set(clusterId, local.clock.now());
    const level = {
      revision: Math.max(this.#level, local.revision),
      compacted: local.sharding?.compacted ?? 0,
      wantsLoads,
    };
    const { revision, loads, quotas } = await this.ask(group, level);
    for (const use of quotas) this.#quotas.set(group, { ...use, group });
    this.#level = Math.max(this.#level, revision);
    this.#heardMs.set(clusterId, local.clock.now());
    for (const load of loads) {
      const before = this.#loads.get(load.start);
      // A new owner or leader needs some seconds to know the rate.
      const { requestsPerSecond, middleByRequests } =
        load.requestsPerSecond === undefined && before?.end === load.end ? before : load;
      this.#loads.set(load.start, { ...load, requestsPerSecond, middleByRequests });
    }
  }

  async #balance(): Promise<void> {
    const { local } = this;
    const [map, nowMs] = [mapOf(local.sharding), local.clock.now()];
    for (const start of this.#loads.keys())
      if (partAt(map.shards, start).start !== start) this.#loads.delete(start);
    const planner = new Planner(map, this.measurements);
    if (!planner.isMeasured) return;
    this.#unevenSinceMs = this.isUneven(planner) ? (this.#unevenSinceMs ?? nowMs) : undefined;
    // A burst leaves the window before it moves anything.
    this.#evensOut =
      this.#unevenSinceMs !== undefined &&
      (planner.isUrgent || nowMs - this.#unevenSinceMs > windowMs.longest);
    if (!map.isManual && (await this.#retry(planner))) return;
    const value = planner.plan(this.#evensOut);
    const counts = { splits: value.splits.length, merges: value.merges.length, moves: value.moves.length };
    if (map.isManual || counts.splits + counts.merges + counts.moves === 0) return;
    await local.apply(mapCommand({ $case: 'balance', value }));
    local.options.settings.logger.info('shards-balanced', 'changed the map to balance the groups', counts);
  }

  /** Frees one shard whose move was given up, so that it can move again. Returns whether the map has changed. */
  async #retry(planner: Planner): Promise<boolean> {
    const { local } = this;
    const map = mapOf(local.sharding);
    for (const shard of this.#retries.due(map.shards, local.clock.now())) {
      const { start, end, group } = shard;
      const leaving = groupOf(map, group)?.isDraining === true ? [group] : [];
      if (planner.drainProblem(leaving) !== undefined) continue;
      this.#retries.onRetried(shard, local.clock.now());
      await local.apply(
        mapCommand({ $case: 'unpin', value: { start, end, group: 0 } }, undefined, planner.drain(leaving)),
      );
      return true;
    }
    return false;
  }
}
