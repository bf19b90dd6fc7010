import type { ExitCode } from '../errors.js';
import { printJson, type Terminal } from '../terminal.js';
import { EngineRun } from './engine-run.js';
import { simPlan, type SeedsPlan, type SimFlags } from './plan.js';
import { readSourceRevision, type SourceRevision } from './record.js';
import { engineReport, engineText, exitCodeOf, type EngineReport } from './report.js';
import type { SeedRunner } from './request.js';
import { simulateSeed } from './seed.js';
import { printTotals } from './totals.js';
import { SeedPool, SeedProcess } from './worker-pool.js';

/** Dependencies of the command that tests replace. */
export interface SimDependencies {
  readonly newRunner: (printsTrace: boolean) => SeedRunner;
  /** Returns the revision for `--record`. */
  readonly readRevision: () => Promise<SourceRevision>;
}

const realDependencies: SimDependencies = {
  newRunner: (printsTrace) => new SeedProcess({ printsTrace }),
  readRevision: readSourceRevision,
};

/** Runs simulations and prints their verdicts. After Ctrl-C prints the totals so far. @throws CommandFailure */
export async function simCommand(
  flags: SimFlags,
  terminal: Terminal,
  dependencies: SimDependencies = realDependencies,
): Promise<ExitCode> {
  const plan = await simPlan(flags);
  const json = flags.json ?? false;
  if (plan.kind === 'totals') return await printTotals(plan.file, json, terminal);
  const jobs = plan.kind === 'seed' ? 1 : Math.min(plan.jobs, plan.count);
  const printsTrace = plan.kind === 'seed' && plan.request.isTraced;
  const pool = new SeedPool(Array.from({ length: jobs }, () => dependencies.newRunner(printsTrace)));
  const close = () => pool.close();
  terminal.interrupted.addEventListener('abort', close, { once: true });
  if (terminal.interrupted.aborted) close();
  try {
    if (plan.kind === 'seeds') return await simulateSeeds(plan, pool, { json, terminal, dependencies });
    const { request, picture, page } = plan;
    return await simulateSeed(request, { runner: pool.idle, picture, page, json, terminal });
  } finally {
    terminal.interrupted.removeEventListener('abort', close);
    close();
  }
}

interface SeedsOptions {
  readonly json: boolean;
  readonly terminal: Terminal;
  readonly dependencies: SimDependencies;
}

/** Simulates the seeds on each engine in turn. */
async function simulateSeeds(
  plan: SeedsPlan,
  pool: SeedPool,
  { json, terminal, dependencies }: SeedsOptions,
): Promise<ExitCode> {
  const revision = plan.record === undefined ? undefined : await dependencies.readRevision();
  const reports: EngineReport[] = [];
  for (const engine of plan.engines) {
    if (terminal.interrupted.aborted) break;
    const run = new EngineRun({ engine, plan, pool, terminal, json, revision });
    const { totals, failures } = await run.run();
    const report = engineReport(totals, failures, plan.size, terminal.interrupted.aborted);
    reports.push(report);
    if (!json) terminal.out(engineText(report));
  }
  const interrupted = terminal.interrupted.aborted;
  if (json) printJson(terminal, { interrupted, engines: reports });
  else if (interrupted) terminal.note('interrupted; the totals cover the seeds simulated so far');
  return exitCodeOf(reports);
}
