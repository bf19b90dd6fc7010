import { setTimeout as sleep } from 'node:timers/promises';
import { shuffled } from '../random-choices.js';
import { eventually } from '../wait-until.js';
import { onEachEngine } from './engines.js';
import { killAll, repeated, runWithFaults, waitForSnapshots, type Fault } from './faults.js';
import { isStopped } from './resource-usage.js';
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
  await eventually('the replicas are stopped', () => ids.every((id) => isStopped(cluster.replica(id).pid)));
  await sleep(random.below(isFullRun ? 2500 : 1000));
  for (const id of ids) cluster.replica(id).kill('SIGCONT');
};

describe('durability', () => {
  // Starts of processes take most of the time, so the faults share a cluster.
  onEachEngine('Replicas killed and stopped', ({ engine, random, observe }) => {
    const rounds = isFullRun ? roundCount : 1;
    const earlier = [killAll, killOne, pause].flatMap((fault) => repeated(fault, rounds));
    const faults = [...shuffled(earlier, random), killAll];
    return runWithFaults({
      engine,
      settings: {},
      faults,
      beforeLastFault: waitForSnapshots,
      random,
      observe,
    });
  });
});
