/**
 * A run with the archive. The production backups and archiver write to a simulated directory while faults strike them. Every few seconds,
 * restores are compared with a model. After the last fault, the latest write must become restorable.
 */

import type { EngineName } from '../../replica/engine/engine.js';
import type { Simulation } from '../core/simulation.js';
import type { Plan } from '../plan.js';
import { ArchivedCluster } from './cluster.js';
import { ArchiveNemesis } from './nemesis.js';
import { RestoreChecker } from './restores.js';
import { Savers, type RunningSaver } from './savers.js';

const pollIntervalMs = 250;
const roundIntervalMs = 3000;
/** A replica must notice a loss, and recover from any fault, within this time. */
const recoveryLimitMs = 15_000;
/** The clock of a healthy status is at most this far from the wall clock. */
const reportAgeLimitMs = 1500;
/** A wipe at the end of the phase has begun its history after this time. */
const settleMs = 1000;

export class ArchiveRun {
  readonly #savers: Savers;
  readonly #cluster: ArchivedCluster;
  readonly #checker: RestoreChecker;

  constructor(
    private readonly simulation: Simulation,
    private readonly plan: Plan,
    engine: EngineName,
    private readonly stepLimit: number,
  ) {
    this.#savers = new Savers(simulation);
    this.#cluster = new ArchivedCluster(simulation, plan, engine, this.#savers);
    this.#checker = new RestoreChecker(simulation, this.#savers, this.#cluster.models, plan.groups > 1);
  }

  /** Ends early with the first violation. */
  async execute(): Promise<void> {
    const { time } = this.simulation;
    this.#cluster.beginHistory();
    this.#scheduleFaults();
    const endMs = this.plan.safetyPhaseMs + settleMs;
    while (time.nowMs < endMs && (await this.#pass(Math.min(roundIntervalMs, endMs - time.nowMs)))) {
      await this.#checker.checkRound();
      await this.#checkReports();
    }
    this.#cluster.stopClient();
    await this.#awaitRecovery();
    await this.#checker.checkRound();
  }

  #scheduleFaults(): void {
    const nemesis = new ArchiveNemesis(this.simulation, this.#cluster, this.#savers);
    for (const number of this.plan.enabledFaults) {
      const fault = this.plan.faults[number];
      if (fault?.kind === 'archive') this.simulation.time.schedule(fault.atMs, () => nemesis.begin(fault));
    }
  }

  async #checkReports(): Promise<void> {
    const { lastLossMs = -Infinity, running } = this.#savers;
    if (this.simulation.time.nowMs < lastLossMs + recoveryLimitMs) return;
    for (const each of running)
      if (!(await this.#checker.isReportTrue(each)))
        this.simulation.reportViolation(
          'the status is true',
          `${each.saver.host} reports ${JSON.stringify(each.backups.restorable)}`,
        );
  }

  async #awaitRecovery(): Promise<void> {
    const { time } = this.simulation;
    const endMs = time.nowMs + recoveryLimitMs;
    while (await this.#pass(2 * pollIntervalMs)) {
      const { running } = this.#savers;
      let reason = running.length < this.#cluster.archiving.length ? 'an archiver is down' : undefined;
      for (const each of running) reason ??= await this.#unhealthyReason(each);
      if (reason === undefined) return;
      if (time.nowMs > endMs)
        this.simulation.reportViolation('the archive recovers after the last fault', reason);
    }
  }

  async #unhealthyReason(running: RunningSaver): Promise<string | undefined> {
    const { host, model } = running.saver;
    const { restorable, trouble, lastMs, options } = running.backups;
    const nowMs = this.#savers.wallClockMs();
    if (trouble !== '') return `${host}: ${trouble}`;
    if (restorable === undefined || restorable.revision < model.latestRevision)
      return `${host} lacks the last write`;
    if (Math.abs(nowMs - restorable.timeMs) > reportAgeLimitMs) return `${host} reports another time`;
    if (lastMs > nowMs || lastMs < nowMs - options.intervalMs) return `${host} misdates its newest backup`;
    return (await this.#checker.isReportTrue(running)) ? undefined : `${host} reports what the files lack`;
  }

  /** Returns false if the run has ended. */
  async #pass(durationMs: number): Promise<boolean> {
    const { simulation } = this;
    const { time } = simulation;
    const endMs = time.nowMs + durationMs;
    time.schedule(endMs, () => undefined);
    for (let nextPollMs = 0; time.nowMs < endMs;) {
      if (simulation.violation !== undefined || time.steps >= this.stepLimit) return false;
      await simulation.step();
      if (time.nowMs < nextPollMs) continue;
      nextPollMs = time.nowMs + pollIntervalMs;
      this.#savers.poll();
    }
    return true;
  }
}
