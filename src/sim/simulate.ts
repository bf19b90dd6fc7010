import { defaultUpgradeWaitMs } from '../replica/membership/state-version.js';
import type { Random } from '../runtime/random.js';
import type { VotingClusterOptions } from './clusters/voting-options.js';
import type { History } from '../check/history/history.js';
import { checkLinearizable } from '../check/linearizable/linearizable.js';
import { ArchiveRun } from './archive/run.js';
import { Root } from './auth/root.js';
import { Clients } from './clients.js';
import type { SimulatedCluster } from './clusters/cluster.js';
import { PrimaryBackupCluster } from './clusters/primary-backup-cluster.js';
import { VotingCluster } from './clusters/voting-cluster.js';
import type { Recording } from './core/recording.js';
import { Simulation, type SimulationSettings, type Violation } from './core/simulation.js';
import { Impostor } from './faults/impostor.js';
import { Nemesis } from './faults/nemesis.js';
import { Guest } from './guest.js';
import { LockClients } from './lock-clients.js';
import { SentWrites } from './monitors/sent-writes.js';
import { repeatedWrite, splitHistory } from './periods.js';
import { drawPlan, type Plan, type SimulationOptions } from './plan.js';
import { QuotaClient } from './quotas/client.js';
import { ShardedCluster } from './shards/sharded-cluster.js';
import { StoreClients } from './store-clients.js';

export interface RunOptions
  extends SimulationOptions, Pick<SimulationSettings, 'hasTrace' | 'onTraceLine' | 'recordedEvents'> {
  /** Ends the run after this many events and checks the history so far; default unlimited. */
  readonly steps?: number | undefined;
}

/** Result of one simulated run. */
export interface Outcome {
  readonly plan: Plan;
  readonly verdict: Verdict;
  /** Equal for equal options, unless Synod is not deterministic. Empty without a trace. */
  readonly traceHash: string;
  readonly steps: number;
  readonly simulatedMs: number;
  readonly tally: Readonly<Record<string, number>>;
  /**
   * Calls of one period: those of the violation if the history is not linearizable, else all calls of a run with one period. Calls
   * of several periods are not linearizable together, because a restore loses writes.
   */
  readonly history: History;
  readonly recording?: Recording | undefined;
}

export type Verdict =
  | { readonly kind: 'passed' }
  /** Outside its fault model an engine may stop permanently, provided that it reports the reason to clients. */
  | { readonly kind: 'dead-end'; readonly message: string }
  | ({ readonly kind: 'failed' } & Violation);

/** Maximum time for all servers to start, before any fault. */
const bootLimitMs = 30_000;
/** Maximum time for calls to finish and replicas to converge after the last fault. */
const livenessLimitMs = 60_000;
/** Maximum time for leases of at most 4 s to end after their last renewal, on clocks that may be slow. */
const leaseEndLimitMs = 10_000;
/** Time for which a dead end must be reported without interruption. */
const deadEndMs = 10_000;
/** Timeout of the call that tests a dead end. */
const deadEndCallMs = 3000;
/** Polling interval of supervision and progress. */
const pollIntervalMs = 50;
const probeKey = 'user';
/** More events than any run needs. */
const stepLimit = 3_000_000;
/** Far above what simulated histories need. */
const checkLimits = { stepLimit: 50_000_000 };

/** Simulates one seed and checks the result. */
export async function simulate(options: RunOptions): Promise<Outcome> {
  // `VirtualTime.step` detects the end of all promise callbacks only if it runs in one itself.
  await Promise.resolve();
  const plan = drawPlan(options);
  const simulation = new Simulation({
    ...plan,
    hasTrace: options.hasTrace,
    onTraceLine: options.onTraceLine,
    recordedEvents: options.recordedEvents,
  });
  if (options.archive === true) return simulateArchive(simulation, plan, options.steps ?? stepLimit);
  const run = new Run(simulation, plan, options.steps ?? stepLimit);
  await run.execute();
  return run.outcome(options.steps !== undefined);
}

async function simulateArchive(simulation: Simulation, plan: Plan, steps: number): Promise<Outcome> {
  if (plan.engine === 'primary-backup') throw new RangeError('primary-backup has no archive');
  await new ArchiveRun(simulation, plan, plan.engine, steps).execute();
  const { time, trace, counters, network, violation } = simulation;
  counters.add('messages delivered', network.counts.delivered);
  return {
    plan,
    verdict: violation ? { kind: 'failed', ...violation } : { kind: 'passed' },
    traceHash: trace?.digest() ?? '',
    steps: time.steps,
    simulatedMs: time.nowMs,
    tally: counters.toObject(),
    history: [],
  };
}

/** A phase exceeded its time limit. */
class PhaseTimeout extends Error {}
/** Clients have been shown a dead end for long enough. */
class Stalled extends Error {}
/** The run ends here, by its step limit or a violation. */
class RunEnded extends Error {}

class Run {
  readonly #simulation: Simulation;
  readonly #plan: Plan;
  readonly #steps: number;
  readonly #cluster: SimulatedCluster;
  readonly #clients: Clients;
  readonly #storeClients: StoreClients;
  readonly #lockClients: LockClients;
  /** Tries what access control must prevent. */
  readonly #accessTester: Guest | Root;
  readonly #quotaClient: QuotaClient | undefined;
  readonly #nemesis: Nemesis;
  /** Whether all faults have ended. */
  #isHealed = false;
  /** The reported dead end, and since when it has been reported without interruption. */
  #reportedDeadEnd: { readonly message: string; readonly sinceMs: number } | undefined;
  /** The dead end in which this run ended. */
  #deadEnd: string | undefined;

  constructor(simulation: Simulation, plan: Plan, steps: number) {
    this.#simulation = simulation;
    this.#plan = plan;
    this.#steps = steps;
    this.#cluster = newCluster(simulation, plan, {
      isImpostorActive: () => !this.#isHealed,
      onRestored: () => {
        simulation.recording?.add({ kind: 'restored' });
        this.#storeClients.beginPeriod();
      },
    });
    this.#clients = new Clients(simulation, this.#cluster, plan);
    this.#storeClients = new StoreClients(simulation, this.#cluster, plan, plan.storeClients);
    this.#lockClients = new LockClients(simulation, this.#cluster, plan, plan.lockClients);
    this.#accessTester = plan.enablesAuth
      ? new Root(simulation, this.#cluster, plan.safetyPhaseMs)
      : new Guest(simulation, this.#cluster);
    // Its keys would leave the other clients no room within a small quota of the store.
    if (plan.setsQuotas && plan.proposedLimits === undefined)
      this.#quotaClient = new QuotaClient(simulation, this.#cluster);
    this.#nemesis = new Nemesis({
      simulation,
      faultPolicy: plan.faultPolicy,
      cluster: this.#cluster,
      clientHosts: [this.#clients, this.#storeClients, this.#lockClients].flatMap(({ hosts }) => hosts),
      floodSessions: (count) => this.#clients.floodSessions(count),
    });
  }

  /** Runs all phases, or ends early with the first violation. */
  async execute(): Promise<void> {
    try {
      await this.#boot();
      await this.#safetyPhase();
      await this.#livenessPhase().catch((error: unknown) => this.#checkDeadEnd(error));
    } catch (error) {
      if (error instanceof RunEnded) return;
      if (!(error instanceof PhaseTimeout)) throw error;
      this.#simulation.reportViolation('the cluster recovers after the last fault', error.message);
    }
  }

  outcome(isPartial: boolean): Outcome {
    const { time, trace, counters } = this.#simulation;
    this.#clients.recordFinalCounters();
    this.#cluster.recordFinalCounters();
    const { delivered, lost, duplicated } = this.#simulation.network.counts;
    counters.add('messages delivered', delivered);
    counters.add('messages lost', lost);
    counters.add('messages duplicated', duplicated);
    const { history } = this.#clients;
    const { verdict, period } = this.#verdict(history, isPartial);
    return {
      plan: this.#plan,
      verdict,
      traceHash: trace?.digest() ?? '',
      steps: time.steps,
      simulatedMs: time.nowMs,
      recording: this.#simulation.recording,
      tally: counters.toObject(),
      history: period ?? (this.#cluster.periods.length === 1 ? history : []),
    };
  }

  #verdict(history: History, isPartial: boolean): { readonly verdict: Verdict; readonly period?: History } {
    const { violation } = this.#simulation;
    if (violation !== undefined) return { verdict: { kind: 'failed', ...violation } };
    const atMs = this.#simulation.time.nowMs;
    const failed = (check: string, message: string): Verdict => ({ kind: 'failed', check, message, atMs });
    const { periods } = this.#cluster;
    for (const part of splitHistory(history, periods)) {
      const checked = checkLinearizable(part.history, checkLimits, part.witnessOrder);
      if (checked.kind === 'violated') {
        const verdict = failed('linearizability', 'the history is not linearizable');
        return { verdict, period: part.history };
      }
      if (checked.kind === 'unknown') {
        const message = `no verdict on linearizability after ${checked.steps} steps`;
        return { verdict: failed('the history can be checked', message) };
      }
    }
    const repeated = repeatedWrite(history, periods);
    if (repeated !== undefined) {
      const message = `${repeated.kind} ${repeated.value} was executed before and after a restore`;
      return { verdict: failed('a write is executed once', message) };
    }
    const contradiction =
      this.#storeClients.check() ?? this.#lockClients.check() ?? this.#cluster.activity?.check();
    if (contradiction !== undefined)
      return { verdict: failed(`versioned store: ${contradiction.rule}`, contradiction.message) };
    if (!isPartial && history.length === 0) {
      return { verdict: failed('a run has operations', 'no request was sent') };
    }
    const deadEnd = this.#deadEnd;
    return { verdict: deadEnd === undefined ? { kind: 'passed' } : { kind: 'dead-end', message: deadEnd } };
  }

  async #boot(): Promise<void> {
    for (const machine of this.#cluster.machines) this.#cluster.boot(machine);
    await this.#runUntil(() => (this.#cluster.isUp ? undefined : 'not all servers are serving'), bootLimitMs);
  }

  /** Injects faults while clients call. Answers may be late or missing, but never wrong. */
  async #safetyPhase(): Promise<void> {
    const { time } = this.#simulation;
    const { faults, enabledFaults, safetyPhaseMs } = this.#plan;
    const beginMs = time.nowMs;
    for (const number of enabledFaults) {
      const fault = faults[number];
      if (fault !== undefined) time.schedule(beginMs + fault.atMs, () => this.#nemesis.begin(fault));
    }
    this.#restartStoppedServers();
    this.#startClients();
    this.#storeClients.start();
    this.#lockClients.start();
    this.#accessTester.start();
    this.#quotaClient?.start();
    this.#cluster.activity?.start();
    const endMs = beginMs + safetyPhaseMs;
    time.schedule(endMs, () => undefined);
    await this.#runUntil(
      () => (time.nowMs < endMs ? 'the safety phase has not completed' : undefined),
      safetyPhaseMs + 1,
    );
  }

  /** After the last fault every call must end, and all live replicas must converge. */
  async #livenessPhase(): Promise<void> {
    const { faults, enabledFaults } = this.#plan;
    const upgrade = faults.findIndex(({ kind }) => kind === 'upgrade');
    // The search for a smaller schedule can leave out the upgrade, without which an old cluster would never serve.
    if (upgrade >= 0 && !enabledFaults.includes(upgrade))
      this.#nemesis.begin({ kind: 'upgrade', atMs: this.#simulation.time.nowMs, durationMs: 0, seed: 0 });
    const live = this.#nemesis.end();
    this.#isHealed = true;
    this.#clients.endThinkTime();
    this.#storeClients.onHealed();
    this.#lockClients.onHealed();
    this.#accessTester.stop();
    this.#quotaClient?.stop();
    this.#cluster.activity?.onHealed();
    await this.#runUntil(
      () => (this.#clients.areDone ? undefined : `${this.#clients.inFlight} requests have not completed`),
      livenessLimitMs,
    );
    await this.#runUntil(
      () => this.#storeClients.unfinished ?? this.#lockClients.unfinished,
      livenessLimitMs,
    );
    await this.#runUntil(() => this.#lockClients.remainingKeys, leaseEndLimitMs);
    const reading = this.#clients.readAll();
    await this.#runUntil(() => (reading.isDone() ? undefined : 'not every key can be read'), livenessLimitMs);
    const stillLive = () => live.filter(({ retiredReason }) => retiredReason === undefined);
    await this.#runUntil(() => this.#cluster.unconvergedReason(stillLive()), livenessLimitMs);
    if (this.#plan.hasTrails)
      await this.#runUntil(
        () =>
          this.#cluster.areTrailsChecked?.(stillLive()) === false ? 'a trail is still behind' : undefined,
        livenessLimitMs,
      );
  }

  /** These clients have a fixed number of calls, which a closed cluster would waste. The other clients call it meanwhile. */
  #startClients(): void {
    const { time } = this.#simulation;
    if (this.#cluster.isClosed === true)
      time.schedule(time.nowMs + pollIntervalMs, () => this.#startClients());
    else this.#clients.start();
  }

  /** Restarts servers that stopped themselves, periodically. */
  #restartStoppedServers(): void {
    const { time } = this.#simulation;
    for (const machine of this.#cluster.machines) this.#nemesis.restartIfStopped(machine);
    time.schedule(time.nowMs + pollIntervalMs, () => this.#restartStoppedServers());
  }

  /** Runs events until `missing` returns undefined. */
  async #runUntil(missing: () => string | undefined, limitMs: number): Promise<void> {
    const { time } = this.#simulation;
    const endMs = time.nowMs + limitMs;
    let nextPollMs = 0;
    let pending: string | undefined = 'not checked yet';
    while (pending !== undefined) {
      if (time.steps >= this.#steps) throw new RunEnded();
      if (!(await this.#simulation.step())) throw new PhaseTimeout(`no events are left: ${pending}`);
      for (const machine of this.#cluster.machines)
        if (this.#simulation.hasRun(machine.process)) this.#cluster.checkInvariants(machine);
      if (this.#simulation.violation !== undefined) throw new RunEnded();
      if (time.nowMs < nextPollMs) continue;
      nextPollMs = time.nowMs + pollIntervalMs;
      this.#detectDeadEnd();
      pending = missing();
      if (pending !== undefined && time.nowMs > endMs) {
        throw new PhaseTimeout(`${(limitMs / 1000).toFixed(0)} s after the last fault: ${pending}`);
      }
    }
  }

  #detectDeadEnd(): void {
    const message = this.#isHealed ? this.#cluster.faultModel?.deadEnd : undefined;
    const { nowMs } = this.#simulation.time;
    if (message === undefined) this.#reportedDeadEnd = undefined;
    else if (message !== this.#reportedDeadEnd?.message) this.#reportedDeadEnd = { message, sinceMs: nowMs };
    else if (nowMs - this.#reportedDeadEnd.sinceMs > deadEndMs) throw new Stalled(message);
  }

  /** A dead end is allowed only outside the fault model, and only if clients receive its reason. */
  async #checkDeadEnd(error: unknown): Promise<void> {
    if (!(error instanceof Stalled)) throw error;
    const { message } = error;
    this.#isHealed = false;
    this.#deadEnd = message;
    if (this.#cluster.faultModel?.exceeded === undefined) {
      this.#simulation.reportViolation('no dead end within the fault model', message);
      return;
    }
    let reply: string | undefined;
    const process = this.#simulation.newProcess('user');
    const clerk = this.#cluster.clerk(process.name, process, 0);
    process.after(0, () => {
      clerk.get(probeKey, { timeoutMs: deadEndCallMs }).then(
        () => (reply = 'a successful response'),
        (error: unknown) => (reply = String(error)),
      );
    });
    await this.#runUntil(
      () => (reply === undefined ? 'a request has not completed' : undefined),
      2 * deadEndCallMs,
    );
    if (reply?.includes(message) === true) return;
    this.#simulation.reportViolation(
      'clients receive the reason of a dead end',
      `the reason is "${message}", but a client received: ${reply}`,
    );
  }
}

interface ClusterHooks {
  readonly isImpostorActive: () => boolean;
  /** Called when a restored cluster takes the place of the one before. */
  readonly onRestored: () => void;
}

/** Half of the clusters would wait for a day, so only the command raises their state version. */
const upgradeEnd = (random: Random): Pick<VotingClusterOptions, 'upgradeWaitMs' | 'finishesUpgrade'> =>
  random.below(2) === 0
    ? { upgradeWaitMs: defaultUpgradeWaitMs, finishesUpgrade: true }
    : { upgradeWaitMs: random.between(500, 4000) };

function newCluster(simulation: Simulation, plan: Plan, hooks: ClusterHooks): SimulatedCluster {
  const { isImpostorActive: isActive, onRestored } = hooks;
  const { engine } = plan;
  if (engine === 'primary-backup')
    return new PrimaryBackupCluster(simulation, { ...plan, replicaCount: plan.replicas });
  if (plan.groups > 1) return new ShardedCluster(simulation, plan, engine);
  return new VotingCluster(simulation, {
    ...plan,
    engine,
    replicaCount: plan.replicas,
    reads: 'barrier',
    onRestored,
    sentWrites: plan.hasTrails ? new SentWrites() : undefined,
    impostor: plan.hasImpostor
      ? new Impostor({ random: simulation.randomFor('impostor'), counters: simulation.counters, isActive })
      : undefined,
    ...upgradeEnd(simulation.randomFor('end of the upgrade')),
  });
}
