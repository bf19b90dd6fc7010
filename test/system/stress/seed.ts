/** Runs one seed. */
import { once } from 'node:events';
import { temporaryDirectory } from '../processes/temporary-directory.js';
import { checkBackup, checkDigests, checkRestart } from './checks.js';
import { Cluster } from './cluster.js';
import { Load, type Stage } from './load.js';
import { randomFor, type NamedFeature, type Plan } from './plan.js';
import { fill, startGroups } from './setup.js';
import { writeMarker } from './space.js';
import type { Verdict } from './verdict.js';

async function runFeatures(plan: Plan, stage: Stage): Promise<void> {
  const { verdict } = stage;
  const start = ([name, run]: NamedFeature) => {
    const task = run(new Load(stage, randomFor(plan.seed, name)));
    verdict.supervise(task);
    return () => verdict.until(`the calls of the feature ${name} end`, () => task.then(() => true));
  };
  const companions = plan.companions.map(start);
  const changes = plan.changes.map(start);
  await Promise.all([verdict.sleep(0.6 * plan.durationMs), ...changes.map((untilEnded) => untilEnded())]);
  stage.isChanged = true;
  // However long the changes took, the other features also meet their result.
  await verdict.sleep(0.4 * plan.durationMs);
  await verdict.until('the rounds after the changes end', () => Promise.all(stage.awaited));
  verdict.note('ending the features');
  stage.isOver = true;
  await Promise.all(companions.map((untilEnded) => untilEnded()));
}

async function runSteps(plan: Plan, stage: Stage): Promise<void> {
  const { verdict } = stage;
  const load = new Load(stage, randomFor(plan.seed, 'steps'));
  await startGroups(load);
  verdict.note(`writing ${plan.data.describe()}; ${plan.flags.join(' ')}`);
  await fill(load);
  verdict.note('starting the features');
  await runFeatures(plan, stage);
  await writeMarker(load);
  await checkDigests(load);
  await checkRestart(load);
  await checkDigests(load);
  await checkBackup(load, plan);
  verdict.stop();
}

/** Returns when the verdict has stopped, and no process or data is left. */
export async function runSeed(
  plan: Plan,
  checkout: string,
  logsPath: string,
  verdict: Verdict,
): Promise<void> {
  const stopped = once(verdict.signal, 'abort');
  const directory = await temporaryDirectory();
  const { data, durationMs, scale, engine, flags, isInContainer } = plan;
  const cluster = new Cluster(
    {
      checkout,
      logsPath,
      engine,
      flags,
      isInContainer,
      isOld: plan.seed % 3 === 2,
      dataPath: directory.path,
    },
    verdict,
  );
  const areLeasesRenewed = plan.names.includes('lease-ends');
  verdict.supervise(
    runSteps(plan, {
      cluster,
      verdict,
      data,
      durationMs,
      scale,
      areLeasesRenewed,
      isChanged: false,
      awaited: [],
      isOver: false,
    }),
  );
  await stopped;
  await cluster.killAll();
  await directory.remove();
}
