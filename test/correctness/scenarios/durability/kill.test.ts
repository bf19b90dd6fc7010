import { setTimeout as sleep } from 'node:timers/promises';
import { isExhaustive } from '../../../support/run-settings.js';
import { shuffled } from '../random-choices.js';
import { onEachEngine } from './engines.js';
import { killAll, repeated, runWithFaults, type Fault } from './faults.js';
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
  for (const id of ids) cluster.replica(id).kill('SIGSTOP');
  await sleep(random.below(isFullRun ? 2500 : 1000));
  for (const id of ids) cluster.replica(id).kill('SIGCONT');
};

describe('durability', () => {
  // Starts of processes take most of the time, so the faults share a cluster.
  onEachEngine('Replicas killed and stopped', ({ engine, random, observe }) => {
    const faults = [killAll, killOne, pause].flatMap((fault) =>
      repeated(fault, isExhaustive ? roundCount : 1),
    );
    return runWithFaults({ engine, settings: {}, faults: shuffled(faults, random), random, observe });
  });
});
