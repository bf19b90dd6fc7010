import { expect } from 'chai';
import type { QueryResponse } from '../../../../gen/synod/shard/v1/shard.js';
import type { Clerk } from '../../../../src/index.js';
import type { Random } from '../../../../src/runtime/random.js';
import { Groups, type GroupsOptions } from '../../../support/groups.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { FaultTally } from '../fault-tally.js';
import { drawLoss } from '../receiver-faults.js';
import { isExhaustive, scenario } from '../report.js';
import { engineFor } from '../variant.js';

/** One key in each of the ten shards. */
export const keys = Array.from({ length: 10 }, (_, shard) => `${shard}/key`);

/** Up to twelve replicas share one event loop, and need more than a minute of CPU time. Each wait has its own limit. */
const timeoutMs = 5 * hangLimitMs;

interface Lab {
  readonly random: Random;
  /** Loses requests and responses of clients, and those between groups. */
  readonly setLossy: (isLossy: boolean) => void;
}

/** The size of the groups in a scenario that followers take part in. */
export const replicated = isExhaustive ? 3 : 1;

/** Declares a scenario. Group 1 has ten shards, and three further groups can join. By default, each group has one replica. */
export function shardScenario(
  title: string,
  body: (groups: Groups, lab: Lab) => Promise<void>,
  options: Partial<GroupsOptions> = {},
) {
  const { groups: count = 4, replicas = 1 } = options;
  const engine = engineFor(title);
  scenario('shards', `${title} (${engine})`, timeoutMs, ({ random, observe }) => {
    const tally = new FaultTally();
    const counts = observe({
      peerCount: count * replicas,
      rpcCount: 0,
      operationCount: 0,
      faults: { tally },
    });
    let isLossy = false;
    const injectFault = (path: string) => {
      counts.rpcCount += 1;
      if (/KVService|ShardService/.test(path)) counts.operationCount += 1;
      const lost = isLossy && path.includes('KVService') ? drawLoss(random) : undefined;
      if (lost !== undefined) tally.hit('loss');
      return lost && { lost };
    };
    // All replicas share one event loop.
    const optionsOf = (group: number) => ({
      engine,
      injectFault,
      electionTimeoutMs: 200,
      ...options.optionsOf?.(group),
    });
    return Groups.with({ groups: count, replicas, optionsOf }, async (groups) => {
      await groups.allow('');
      await groups.split(...keys.slice(1).map((key) => key[0]!));
      groups.isLost = () => isLossy && random.below(30) === 0;
      const setLossy = (next: boolean): void => {
        isLossy = next;
        tally.set('loss', next);
      };
      await body(groups, { random, setLossy });
    });
  });
}

/** Adds groups, and leaves group 1 without keys, as the lab's controller is. */
export async function begin(groups: Groups, ...numbers: number[]) {
  await groups.join(...numbers);
  await groups.leave(1);
  return groups.settled();
}

export const ownersIn = (map: QueryResponse) => map.shards.map(({ group }) => group);

export const countsIn = (map: QueryResponse, numbers: readonly number[]) =>
  numbers.map((number) => ownersIn(map).filter((owner) => owner === number).length);

export function expectEven(map: QueryResponse, numbers: readonly number[]) {
  expect(map.groups.filter(({ isDraining }) => !isDraining).map(({ number }) => number)).to.have.members(
    numbers,
  );
  expect(numbers).to.include.members(ownersIn(map));
  const counts = countsIn(map, numbers);
  expect(Math.max(...counts) - Math.min(...counts), counts.join()).to.be.at.most(1);
}

/** Returns a function that checks some keys, and appends to them. */
export async function written(clerk: Clerk) {
  const values = new Map(keys.map((key) => [key, key]));
  for (const key of keys) await clerk.put(key, key);
  return async (some = keys, by = clerk) => {
    for (const key of some) {
      expect(await by.get(key)).to.equal(values.get(key));
      await by.append(key, '+');
      values.set(key, `${values.get(key)!}+`);
    }
  };
}
