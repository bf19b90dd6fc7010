import type { AnyEngineName } from '../../replica/engine/engine.js';
import { addSeed, emptyTotals, mergeTotals, type Totals } from '../../sim/totals.js';
import { formatLongDuration } from '../format.js';
import { Progress, type Terminal } from '../terminal.js';
import { explainFailure, explanationText, failureLine, toSeedFailure, type SeedFailure } from './failure.js';
import type { SeedsPlan } from './plan.js';
import { appendPart, readParts, type Part, type SourceRevision } from './record.js';
import type { SeedRequest } from './request.js';
import type { SeedPool } from './worker-pool.js';

/** Number of seeds in each recorded part. */
const seedsPerPart = 1000;
/** Every 50th seed is simulated twice, to check determinism. */
const repeatInterval = 50;
/** Only the first failures are minimized; later ones often have the same cause. */
const minimizedFailureLimit = 3;
const progressIntervalMs = 10_000;

export interface EngineRunOptions {
  readonly engine: AnyEngineName;
  readonly plan: SeedsPlan;
  readonly pool: SeedPool;
  readonly terminal: Terminal;
  readonly json: boolean;
  /** Undefined without `--record`. */
  readonly revision: SourceRevision | undefined;
}

export interface EngineResult {
  readonly totals: Totals;
  /** Failures of this run. Failures of previously recorded parts are in the totals only. */
  readonly failures: readonly SeedFailure[];
}

interface SeedRange {
  readonly from: number;
  readonly count: number;
}

/** Simulates the seeds on one engine, and minimizes the first failures. */
export class EngineRun {
  readonly #options: EngineRunOptions;
  readonly #failed: { readonly request: SeedRequest; failure: SeedFailure }[] = [];
  #totals: Totals;
  #done = 0;
  #simulatedMs = 0;

  constructor(options: EngineRunOptions) {
    this.#options = options;
    this.#totals = emptyTotals(options.engine);
  }

  /** @throws CommandFailure if the record cannot be read or written */
  async run(): Promise<EngineResult> {
    const { json, terminal, engine } = this.#options;
    const ranges = await this.#missingRanges();
    const total = ranges.reduce((sum, { count }) => sum + count, 0);
    const beganAtMs = performance.now();
    const progress = new Progress(terminal, json);
    progress.repeat(() => {
      const counts = { engine, done: this.#done, total, failed: this.#failed.length };
      const times = { simulatedMs: this.#simulatedMs, elapsedMs: performance.now() - beganAtMs };
      return seedProgressLine({ ...counts, ...times }, terminal.isInteractive);
    }, progressIntervalMs);
    try {
      for (const range of ranges) {
        if (!(await this.#runSeedRange(range))) break;
      }
    } finally {
      progress.end();
    }
    await this.#minimizeFailures();
    return { totals: this.#totals, failures: this.#failed.map(({ failure }) => failure) };
  }

  /** Returns the ranges to simulate. Adds recorded parts to the totals and skips them. */
  async #missingRanges(): Promise<readonly SeedRange[]> {
    const { plan, revision } = this.#options;
    const { from, count, record } = plan;
    if (record === undefined || revision === undefined) return [{ from, count }];
    const parts = (await readParts(record)).filter((part) => this.#isReusable(part));
    const ranges = Array.from({ length: Math.ceil(count / seedsPerPart) }, (_part, index) => ({
      from: from + index * seedsPerPart,
      count: Math.min(seedsPerPart, count - index * seedsPerPart),
    }));
    return ranges.filter((range) => {
      const part = parts.find((done) => done.from === range.from && done.seeds === range.count);
      if (part !== undefined) this.#totals = mergeTotals(this.#totals, part.totals);
      return part === undefined;
    });
  }

  /** Parts of a changed working tree are never reused, because the software may differ. */
  #isReusable({ engine, replicas, groups, operations, commit, isClean }: Part): boolean {
    const { plan, revision } = this.#options;
    return (
      engine === this.#options.engine &&
      replicas === plan.size.replicas &&
      groups === plan.size.groups &&
      operations === plan.size.operations &&
      isClean &&
      revision?.isClean === true &&
      commit === revision.commit
    );
  }

  /** Resolves to false if the run was interrupted. */
  async #runSeedRange({ from, count }: SeedRange): Promise<boolean> {
    const { engine, plan, pool, revision } = this.#options;
    let totals = emptyTotals(engine);
    const isComplete = await pool.runAll(this.#requests(from, count), (request, reply) => {
      totals = addSeed(totals, reply.result);
      this.#done += 1;
      this.#simulatedMs += reply.result.simulatedMs;
      const failure = toSeedFailure(request, reply);
      if (failure !== undefined) this.#reportFailure(request, failure);
    });
    this.#totals = mergeTotals(this.#totals, totals);
    if (isComplete && plan.record !== undefined && revision !== undefined) {
      const { replicas, groups, operations } = plan.size;
      await appendPart(plan.record, {
        engine,
        from,
        seeds: count,
        replicas,
        groups,
        operations,
        ...revision,
        totals,
      });
    }
    return isComplete;
  }

  *#requests(from: number, count: number): Generator<SeedRequest> {
    const { engine, plan } = this.#options;
    for (let seed = from; seed < from + count; seed += 1) {
      const isRepeated = (seed - plan.from) % repeatInterval === 0;
      yield { engine, seed, ...plan.size, isRepeated, isExplained: false, isTraced: false };
    }
  }

  #reportFailure(request: SeedRequest, failure: SeedFailure): void {
    const { json, terminal } = this.#options;
    this.#failed.push({ request, failure });
    if (json) return;
    terminal.progress('');
    terminal.out(failureLine(failure));
  }

  async #minimizeFailures(): Promise<void> {
    const { json, terminal, pool } = this.#options;
    const { interrupted } = terminal;
    for (const failed of this.#failed.slice(0, minimizedFailureLimit)) {
      if (interrupted.aborted) return;
      if (!json) terminal.progress(`minimizing the fault schedule of seed ${failed.failure.seed}`);
      failed.failure = await explainFailure(failed.request, failed.failure, {
        runner: pool.idle,
        interrupted,
      });
      if (json) continue;
      terminal.progress('');
      terminal.out(`${failed.failure.replay}\n${explanationText(failed.failure)}`);
    }
  }
}

const barLength = 10;

export interface SeedProgress {
  readonly engine: string;
  readonly done: number;
  readonly total: number;
  readonly failed: number;
  readonly simulatedMs: number;
  readonly elapsedMs: number;
}

/** `paxos [#####-----] 412 of 1000 seeds, 0 failed, 5.1/s, 1m55s left`. Without a bar, also the simulated time. */
export function seedProgressLine(
  { engine, done, total, failed, simulatedMs, elapsedMs }: SeedProgress,
  hasBar: boolean,
): string {
  const filled = Math.floor((barLength * done) / total);
  const bar = hasBar ? ` [${'#'.repeat(filled)}${'-'.repeat(barLength - filled)}]` : '';
  const perSecond = elapsedMs === 0 ? 0 : (done * 1000) / elapsedMs;
  const left = perSecond === 0 ? '' : `, ${formatLongDuration(((total - done) * 1000) / perSecond)} left`;
  const unit = hasBar ? '/s' : ` seeds/s, ${formatLongDuration(simulatedMs)} simulated`;
  return `${engine}${bar} ${done} of ${total} seeds, ${failed} failed, ${perSecond.toFixed(1)}${unit}${left}`;
}
