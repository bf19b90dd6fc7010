// What the planner knows of each shard and each group. A shard counts at its target.

import type { Load, QuotaUse } from '../../../gen/synod/group/v1/group.js';
import type { Assignment, Place, ShardMap } from '../../../gen/synod/shard/v1/state.js';
import { isFree } from './map-plans.js';
import { neededBytesOf, spareBytesOf } from './room.js';
import { ruleOf } from './units.js';

export interface Measurements {
  readonly loadOf: (shard: Assignment) => Load | undefined;
  /** By group. Replicas of earlier releases report none. */
  readonly quotas: ReadonlyMap<number, QuotaUse>;
  /** These groups neither give nor receive shards. */
  readonly silent: ReadonlySet<number>;
}

export interface Weighed {
  readonly shard: Assignment;
  readonly bytes: number;
  /** Of the quota of its group. */
  readonly neededBytes: number;
  readonly weight: number;
  readonly middle: string | undefined;
  readonly isMovable: boolean;
}

export interface Account {
  readonly number: number;
  readonly shards: readonly Weighed[];
  /** 0 if it has none. */
  readonly quotaBytes: number;
  weight: number;
  /** After the moves that the map orders. */
  spareBytes: number;
  /** Its part of all weight: an equal one of the requests, and one of the bytes in proportion to its quota. */
  fairWeight: number;
  /** The fair weight, or what the group cannot give away if that is more. */
  goal: number;
}

/** Less than this in the whole cluster is not worth a move, unless a group has used half of its quota. */
const countsFrom = { bytes: 64 * 2 ** 20, quotaShare: 0.5, requestsPerSecond: 1000 } as const;

export const sum = <Item>(items: readonly Item[], of: (item: Item) => number): number =>
  items.reduce((total, item) => total + of(item), 0);

export const placeOf = ({ shard: { start, end } }: Weighed, { number }: Account): Place => ({
  start,
  end,
  group: number,
});

/** The totals of which shards have shares; Infinity for one that does not count. */
interface Totals {
  readonly bytes: number;
  readonly requestsPerSecond: number;
}

function totalsOf({ shards }: ShardMap, { loadOf, quotas }: Measurements): Totals {
  const bytes = sum(shards, (shard) => loadOf(shard)?.bytes ?? 0);
  const requestsPerSecond = sum(shards, (shard) => loadOf(shard)?.requestsPerSecond ?? 0);
  const isTight = [...quotas.values()].some(
    ({ quotaBytes, usedBytes }) => quotaBytes > 0 && usedBytes > countsFrom.quotaShare * quotaBytes,
  );
  return {
    bytes: bytes >= (isTight ? 1 : countsFrom.bytes) ? bytes : Infinity,
    requestsPerSecond: requestsPerSecond >= countsFrom.requestsPerSecond ? requestsPerSecond : Infinity,
  };
}

/** The weight of a shard is its share of all bytes plus its share of all requests. */
function weigh({ shards, rules }: ShardMap, { loadOf }: Measurements, totals: Totals): Weighed[] {
  return shards.map((shard) => {
    const {
      keys = 0,
      bytes = 0,
      requestsPerSecond = 0,
      middleByBytes,
      middleByRequests,
    } = loadOf(shard) ?? {};
    const parts = [
      { weight: bytes / totals.bytes, middle: middleByBytes },
      { weight: requestsPerSecond / totals.requestsPerSecond, middle: middleByRequests },
    ].sort((one, other) => other.weight - one.weight);
    return {
      shard,
      bytes,
      neededBytes: neededBytesOf(keys, bytes),
      weight: sum(parts, ({ weight }) => weight),
      middle: parts.find(({ weight, middle }) => weight > 0 && middle !== undefined)?.middle,
      isMovable: isFree(shard) && ruleOf(rules, shard.start) !== undefined,
    };
  });
}

function setFairWeights(accounts: readonly Account[], totals: Totals): void {
  const allWeight = sum(accounts, ({ weight }) => weight);
  const allQuotas = sum(accounts, ({ quotaBytes }) => quotaBytes);
  // Without a quota, nothing says how much a group can hold.
  const weighsQuotas = accounts.every(({ quotaBytes }) => quotaBytes > 0);
  const byQuota = weighsQuotas
    ? sum(accounts, ({ shards }) => sum(shards, ({ bytes }) => bytes)) / totals.bytes
    : 0;
  for (const account of accounts)
    account.fairWeight =
      (allWeight - byQuota) / accounts.length + (byQuota && (byQuota * account.quotaBytes) / allQuotas);
}

function setGoals(accounts: readonly Account[]): void {
  for (const account of accounts) {
    const pinned = sum(account.shards, ({ weight, isMovable }) => (isMovable ? 0 : weight));
    account.goal = Math.max(
      pinned,
      ...account.shards.map(({ weight, middle }) => (middle === undefined ? weight : 0)),
    );
  }
  let rest = sum(accounts, ({ weight }) => weight);
  if (rest === 0) return;
  let restFair = rest;
  const sorted = accounts.toSorted((one, other) => other.goal / other.fairWeight - one.goal / one.fairWeight);
  for (const [position, account] of sorted.entries()) {
    const level = (rest * account.fairWeight) / restFair;
    if (account.goal <= level || position === sorted.length - 1) account.goal = level;
    else [rest, restFair] = [rest - account.goal, restFair - account.fairWeight];
  }
}

/** Returns all shards, and the groups that can receive some. */
export function accountsOf(
  map: ShardMap,
  measurements: Measurements,
): { readonly shards: readonly Weighed[]; readonly accounts: readonly Account[] } {
  const totals = totalsOf(map, measurements);
  const shards = weigh(map, measurements, totals);
  const byTarget = new Map(map.groups.map(({ number }) => [number, new Array<Weighed>()]));
  for (const weighed of shards) byTarget.get(weighed.shard.target)?.push(weighed);
  const accounts = map.groups
    .filter(({ number, isDraining }) => !isDraining && !measurements.silent.has(number))
    .map(({ number }): Account => {
      const [own, use] = [byTarget.get(number) ?? [], measurements.quotas.get(number)];
      const comingBytes = sum(own, ({ shard, neededBytes }) => (shard.group === number ? 0 : neededBytes));
      return {
        ...{ number, shards: own, quotaBytes: use?.quotaBytes ?? 0, fairWeight: 0, goal: 0 },
        weight: sum(own, ({ weight }) => weight),
        spareBytes: Math.max(0, spareBytesOf(use) - comingBytes),
      };
    });
  setFairWeights(accounts, totals);
  setGoals(accounts);
  return { shards, accounts };
}
