import type { Assignment, Plan, ShardMap } from '../../../gen/synod/shard/v1/state.js';
import { accountsOf, placeOf, sum, type Account, type Measurements, type Weighed } from './accounts.js';
import { planDrain, type Drain } from './drain.js';
import { movingShards } from './map.js';
import { mapLimits } from './map-changes.js';
import { canMerge } from './map-plans.js';
import { spareBytesOf } from './room.js';

const mebibyte = 1024 * 1024;
const shardBytes = { split: 256 * mebibyte, merged: 64 * mebibyte } as const;
/** Shares of a group's fair weight. Balancing goes on until well within the limit, so that noise does not begin it again. */
export const margins = { begin: 0.1, end: 0.05, overshoot: 0.04, merged: 1 / 32, negligible: 0.001 } as const;

/** A group with less of its quota to spare receives nothing, because shards would be split ever further to fit. */
const leastSpareShare = 0.05;

const excessOf = ({ weight, goal }: Account): number => weight - goal;
const excessShareOf = (account: Account): number =>
  account.fairWeight && excessOf(account) / account.fairWeight;
const heaviestFirst = (one: Weighed, other: Weighed): number => other.weight - one.weight;
const hasRoom = ({ spareBytes, quotaBytes }: Account): boolean => spareBytes > leastSpareShare * quotaBytes;

/** Plans splits, merges and moves from one version of the map and its loads. */
export class Planner {
  readonly #shards: readonly Weighed[];
  readonly #accounts: readonly Account[];
  readonly #moving: ReadonlySet<Assignment>;
  /** Of the weights of the groups; 0 if the loads are too small to count. */
  readonly #mean: number;

  constructor(
    private readonly map: ShardMap,
    private readonly measurements: Measurements,
  ) {
    ({ shards: this.#shards, accounts: this.#accounts } = accountsOf(map, measurements));
    this.#moving = movingShards(map);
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

  /** The largest distance of a group from its goal, as a share of its fair weight. */
  get deviation(): number {
    return this.#mean && Math.max(...this.#accounts.map((account) => Math.abs(excessShareOf(account))));
  }

  /** Whether a group has used up its margin, and so rejects writes now or soon. */
  get isUrgent(): boolean {
    return this.#accounts.some(({ number }) => spareBytesOf(this.measurements.quotas.get(number)) === 0);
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

  /** Gives the shards of some groups to the others. */
  drain(numbers: readonly number[]): Plan {
    return { splits: [], merges: [], moves: this.#drain(numbers).moves };
  }

  /** Describes why the keys of some groups do not fit into the others. The room of a silent group is unknown, so it may suffice. */
  drainProblem(numbers: readonly number[]): string | undefined {
    const { silent } = this.measurements;
    const isKnown = this.map.groups.every(
      ({ number, isDraining }) => isDraining || numbers.includes(number) || !silent.has(number),
    );
    const hasReceiver = this.#accounts.some(({ number }) => !numbers.includes(number));
    return isKnown && hasReceiver ? this.#drain(numbers).problem : undefined;
  }

  #drain(numbers: readonly number[]): Drain {
    return planDrain(
      this.#shards.filter(({ shard }) => numbers.includes(shard.target)),
      this.#accounts.filter(({ number }) => !numbers.includes(number)),
      sum(numbers, (number) => this.measurements.quotas.get(number)?.liveBytes ?? 0),
    );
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
      .sort((one, other) => excessShareOf(other) - excessShareOf(one));
    for (const donor of idle) {
      const receiver = idle.findLast(hasRoom) ?? donor;
      const unit = Math.min(donor.fairWeight, receiver.fairWeight);
      const gaps = [excessOf(donor), -excessOf(receiver)];
      // A busy group can be the better partner.
      const gap = busy.size > 0 ? Math.min(...gaps) : Math.max(...gaps);
      if (Math.min(...gaps) <= 0 || gap <= margins.end * unit) return;
      if (this.#relieve(plan, donor, receiver, Math.min(...gaps) + margins.overshoot * unit, unit))
        idle.splice(idle.indexOf(receiver), 1);
    }
  }

  /** Moves a shard of up to `limit`, or prepares one by a split. Returns false if neither helps. */
  #relieve(plan: Plan, donor: Account, receiver: Account, limit: number, unit: number): boolean {
    const candidates = donor.shards
      .filter(
        ({ shard, weight, isMovable }) =>
          isMovable &&
          shard.group === shard.target &&
          !this.#moving.has(shard) &&
          weight > margins.negligible * this.#mean,
      )
      .sort(heaviestFirst);
    const isWithin = (weighed: Weighed, limitWeight: number): boolean =>
      weighed.weight <= limitWeight && weighed.neededBytes <= receiver.spareBytes;
    const fitting = candidates.find((weighed) => isWithin(weighed, limit));
    const middle = candidates.findLast(
      (weighed) => !isWithin(weighed, limit) && weighed.middle !== undefined,
    )?.middle;
    if (middle !== undefined && (fitting?.weight ?? 0) < limit / 4 && this.#split(plan, middle)) return true;
    const gap = donor.weight - donor.fairWeight - (receiver.weight - receiver.fairWeight);
    const chosen = fitting ?? candidates.findLast((weighed) => isWithin(weighed, gap - margins.end * unit));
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
