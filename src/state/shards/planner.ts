import type { Load } from '../../../gen/synod/group/v1/group.js';
import type { Assignment, Place, Plan, ShardMap } from '../../../gen/synod/shard/v1/state.js';
import { movingShards } from './map.js';
import { mapLimits } from './map-changes.js';
import { canMerge, isFree } from './map-plans.js';
import { ruleOf } from './units.js';

export interface Measurements {
  readonly loadOf: (shard: Assignment) => Load | undefined;
  /** These groups neither give nor receive shards. */
  readonly silent: ReadonlySet<number>;
}

interface Weighed {
  readonly shard: Assignment;
  readonly bytes: number;
  readonly weight: number;
  readonly middle: string | undefined;
  readonly isMovable: boolean;
}

interface Account {
  readonly number: number;
  readonly shards: Weighed[];
  weight: number;
  /** The mean, or what the group cannot give away if that is more. */
  goal: number;
}

const mebibyte = 1024 * 1024;
/** Less than this in the whole cluster is not worth a move. */
const countsFrom = { bytes: 64 * mebibyte, requestsPerSecond: 1000 } as const;
const shardBytes = { split: 256 * mebibyte, merged: 64 * mebibyte } as const;
/** Shares of a group's mean weight. Balancing goes on until well within the limit, so that noise does not begin it again. */
export const margins = { begin: 0.1, end: 0.05, overshoot: 0.04, merged: 1 / 32, negligible: 0.001 } as const;

const sum = <Item>(items: readonly Item[], of: (item: Item) => number): number =>
  items.reduce((total, item) => total + of(item), 0);
const excessOf = ({ weight, goal }: Account): number => weight - goal;
const heaviestFirst = (one: Weighed, other: Weighed): number => other.weight - one.weight;
const placeOf = ({ shard: { start, end } }: Weighed, { number }: Account): Place => ({
  start,
  end,
  group: number,
});

/** The weight of a shard is its share of all bytes plus its share of all requests. */
function weigh({ shards, rules }: ShardMap, { loadOf }: Measurements): Weighed[] {
  const allBytes = sum(shards, (shard) => loadOf(shard)?.bytes ?? 0);
  const allRequests = sum(shards, (shard) => loadOf(shard)?.requestsPerSecond ?? 0);
  return shards.map((shard) => {
    const { bytes = 0, requestsPerSecond = 0, middleByBytes, middleByRequests } = loadOf(shard) ?? {};
    const parts = [
      { weight: allBytes < countsFrom.bytes ? 0 : bytes / allBytes, middle: middleByBytes },
      {
        weight: allRequests < countsFrom.requestsPerSecond ? 0 : requestsPerSecond / allRequests,
        middle: middleByRequests,
      },
    ].sort((one, other) => other.weight - one.weight);
    return {
      shard,
      bytes,
      weight: sum(parts, ({ weight }) => weight),
      middle: parts.find(({ weight, middle }) => weight > 0 && middle !== undefined)?.middle,
      isMovable: isFree(shard) && ruleOf(rules, shard.start) !== undefined,
    };
  });
}

function setGoals(accounts: readonly Account[]): void {
  for (const account of accounts) {
    const pinned = sum(account.shards, ({ weight, isMovable }) => (isMovable ? 0 : weight));
    account.goal = Math.max(
      pinned,
      ...account.shards.map(({ weight, middle }) => (middle === undefined ? weight : 0)),
    );
  }
  let [rest, count] = [sum(accounts, ({ weight }) => weight), accounts.length];
  for (const account of accounts.toSorted((one, other) => other.goal - one.goal)) {
    if (account.goal <= rest / count || count === 1) account.goal = rest / count;
    else [rest, count] = [rest - account.goal, count - 1];
  }
}

/** Plans splits, merges and moves from one version of the map and its loads. A shard counts at its target. */
export class Planner {
  readonly #shards: readonly Weighed[];
  readonly #accounts: readonly Account[];
  readonly #moving: ReadonlySet<Assignment>;
  /** The unit of `margins`; 0 if the loads are too small to count. */
  readonly #mean: number;

  constructor(
    private readonly map: ShardMap,
    private readonly measurements: Measurements,
  ) {
    this.#shards = weigh(map, measurements);
    this.#moving = movingShards(map);
    this.#accounts = map.groups
      .filter(({ number, isDraining }) => !isDraining && !measurements.silent.has(number))
      .map(({ number }) => ({ number, shards: [], weight: 0, goal: 0 }));
    const byNumber = new Map(this.#accounts.map((account) => [account.number, account]));
    for (const weighed of this.#shards) byNumber.get(weighed.shard.target)?.shards.push(weighed);
    for (const account of this.#accounts) account.weight = sum(account.shards, ({ weight }) => weight);
    setGoals(this.#accounts);
    this.#mean = sum(this.#accounts, ({ weight }) => weight) / Math.max(1, this.#accounts.length);
  }

  get hasLoad(): boolean {
    return this.#shards.some(({ weight }) => weight > 0);
  }

  get isMeasured(): boolean {
    const { loadOf, silent } = this.measurements;
    return this.map.shards.every(
      (shard) => silent.has(shard.group) || loadOf(shard)?.requestsPerSecond !== undefined,
    );
  }

  /** The largest distance of a group from its goal, as a share of the mean. */
  get deviation(): number {
    return (
      this.#mean && Math.max(...this.#accounts.map((account) => Math.abs(excessOf(account)))) / this.#mean
    );
  }

  /** The shards that exceed a group's share, and cannot be divided. */
  get hot(): Assignment[] {
    return this.#shards.flatMap(({ shard, weight, middle }) =>
      middle === undefined && weight > (1 + margins.begin) * this.#mean ? shard : [],
    );
  }

  /** @param evensOut whether to move shards */
  plan(evensOut: boolean): Plan {
    const plan: Plan = { splits: [], merges: [], moves: [] };
    if (!this.isMeasured || this.#accounts.length < 2) return plan;
    for (const { shard, bytes } of this.#shards) {
      const middle = this.measurements.loadOf(shard)?.middleByBytes;
      if (bytes > shardBytes.split && middle !== undefined && !this.#moving.has(shard))
        this.#split(plan, middle);
    }
    if (evensOut) this.#evenOut(plan);
    if (plan.splits.length + plan.moves.length + this.map.moves.length === 0) plan.merges = this.#merges();
    return plan;
  }

  /** Gives the shards of some groups to the others, the heaviest one to the lightest group. */
  drain(numbers: readonly number[]): Plan {
    const others = this.#accounts
      .filter(({ number }) => !numbers.includes(number))
      .map((account) => ({ ...account }));
    const leaving = this.#shards.filter(({ shard, weight }) => weight > 0 && numbers.includes(shard.target));
    const moves = leaving.sort(heaviestFirst).flatMap((weighed) => {
      const [lightest] = others.sort((one, other) => one.weight - other.weight);
      if (lightest === undefined) return [];
      lightest.weight += weighed.weight;
      return placeOf(weighed, lightest);
    });
    return { splits: [], merges: [], moves };
  }

  #evenOut(plan: Plan): void {
    const { silent } = this.measurements;
    const busy = new Set(
      this.map.moves.flatMap(({ source, target }) =>
        silent.has(source) || silent.has(target) ? [] : [source, target],
      ),
    );
    const idle = this.#accounts
      .filter(({ number }) => !busy.has(number))
      .sort((one, other) => excessOf(other) - excessOf(one));
    for (const donor of idle) {
      const receiver = idle.at(-1) ?? donor;
      const gaps = [excessOf(donor), -excessOf(receiver)];
      // A busy group can be the better partner.
      const gap = busy.size > 0 ? Math.min(...gaps) : Math.max(...gaps);
      if (Math.min(...gaps) <= 0 || gap <= margins.end * this.#mean) return;
      if (this.#relieve(plan, donor, receiver, Math.min(...gaps) + margins.overshoot * this.#mean))
        idle.pop();
    }
  }

  /** Moves a shard of up to `limit`, or prepares one by a split. Returns false if neither helps. */
  #relieve(plan: Plan, donor: Account, receiver: Account, limit: number): boolean {
    const candidates = donor.shards
      .filter(
        ({ shard, weight, isMovable }) =>
          isMovable &&
          shard.group === shard.target &&
          !this.#moving.has(shard) &&
          weight > margins.negligible * this.#mean,
      )
      .sort(heaviestFirst);
    const fitting = candidates.find(({ weight }) => weight <= limit);
    const middle = candidates.findLast(
      (weighed) => weighed.weight > limit && weighed.middle !== undefined,
    )?.middle;
    if (middle !== undefined && (fitting?.weight ?? 0) < limit / 4 && this.#split(plan, middle)) return true;
    const chosen =
      fitting ??
      candidates.findLast(
        ({ weight }) => weight <= donor.weight - receiver.weight - margins.end * this.#mean,
      );
    return chosen !== undefined && plan.moves.push(placeOf(chosen, receiver)) > 0;
  }

  #split({ splits }: Plan, border: string): boolean {
    return (
      splits.includes(border) ||
      (this.map.shards.length + splits.length < mapLimits.shards && splits.push(border) > 0)
    );
  }

  #merges(): string[] {
    const borders: string[] = [];
    for (const [index, upper] of this.#shards.entries()) {
      const lower = this.#shards[index - 1];
      if (
        lower === undefined ||
        lower.shard.start === borders.at(-1) ||
        this.measurements.silent.has(upper.shard.group)
      )
        continue;
      const isSmall =
        lower.bytes + upper.bytes < shardBytes.merged &&
        lower.weight + upper.weight <= margins.merged * this.#mean;
      if (isSmall && canMerge(lower.shard, upper.shard, this.#moving)) borders.push(upper.shard.start);
    }
    return borders;
  }
}
