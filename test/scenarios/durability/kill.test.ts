import { setTimeout as sleep } from 'node:timers/promises';
import { shuffled } from '../random-choices.js';
import { onEachEngine } from './engines.js';
import { killAll, runWithFaults, type Fault } from './faults.js';
import { isFullRun, roundCount } from './rounds.js';

const killOne: Fault = async (cluster, random) => {
  const id = cluster.ids[random.below(cluster.ids.length)]!;
  await cluster.kill(id);
  await sleep(random.below(isFullRun ? 1000 : 300));
  cluster.start(id);
};

const pause: Fault = async (cluster, random) => {
  const count = 1 + random.below(cluster.ids.length);
  const ids = shuffled(cluster.ids, random).slice(0, count);
  for (const id of ids) cluster.replica(id).signal('SIGSTOP');
  await sleep(random.below(isFullRun ? 2500 : 1000));
  for (const id of ids) cluster.replica(id).signal('SIGCONT');
};

describe('durability', () => {
  for (const [title, fault] of [
    ['All replicas killed at once', killAll],
    ['One replica killed at a time', killOne],
    ['Replicas stopped and continued', pause],
  ] as const) {
    onEachEngine(title, ({ engine, random, observe }) =>
      runWithFaults({ engine, settings: {}, fault, rounds: roundCount, random, observe }),
    );
  }
});
