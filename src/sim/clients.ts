import type { History } from '../check/history/history.js';
import { HistoryRecorder } from '../check/history/recorder.js';
import { callClerk } from '../check/load/call-clerk.js';
import { Workload, workloadKeys } from '../check/load/workload.js';
import { ClerkError } from '../client/errors.js';
import type { Operation } from '../state/operation.js';
import type { CallReason } from '../rpc/call-error.js';
import type { Random } from '../runtime/random.js';
import { clientConnection, etcdClientConnection } from './clusters/client-connection.js';
import type { SimulatedCluster } from './clusters/cluster.js';
import type { SimulatedProcess } from './core/process.js';
import type { Simulation } from './core/simulation.js';
import { logUniform } from './faults/schedule.js';
import { PlainClient, type CallableClient } from './plain-client.js';
import { TimedCalls } from './timed-calls.js';
import type { ClientPlan, Plan } from './plan.js';

/** Range of short deadlines, in milliseconds. */
const shortDeadlineMs = [20, 4000] as const;
/** Errors that no fault explains: a correct client never receives them. */
const unexpectedReasons: readonly CallReason[] = [
  'ALREADY_ACKNOWLEDGED',
  'SEQUENCE_OUTSIDE_WINDOW',
  'SEQUENCE_REUSED',
  'SESSION_NEVER_ISSUED',
  'BAD_REQUEST',
  'NOT_HERE',
];

interface Client {
  /** Client name in the history. */
  readonly name: string;
  /** Host name in the network. */
  readonly host: string;
  readonly plan: ClientPlan;
  readonly process: SimulatedProcess;
  readonly callable: CallableClient;
  readonly workload: Workload;
  readonly random: Random;
  started: number;
  inFlight: number;
  /**
   * Key that a call with unknown outcome may have changed. The next call reads it, which keeps the history checkable.
   */
  uncertainKey: string | undefined;
}

/** The clients that have no session, as clients in other languages. The second one names its writes, and repeats them. */
const [plainClient, repeatingClient] = [1, 2];

/** Simulated clients, each on its own host: real clerks and a plain client. Issues the planned calls and records the history. */
export class Clients {
  readonly recorder: HistoryRecorder;
  readonly #simulation: Simulation;
  readonly #cluster: SimulatedCluster;
  readonly #plan: Plan;
  readonly #clients: readonly Client[];
  #hasThinkTime = true;
  /** End of the period with think time. */
  #endMs = 0;
  /** Number of answered operations. */
  #answered = 0;
  /** Writes that the quota refused. They count as finished, because the cluster has decided them. */
  #overQuota = 0;

  constructor(simulation: Simulation, cluster: SimulatedCluster, plan: Plan) {
    this.#simulation = simulation;
    this.#cluster = cluster;
    this.#plan = plan;
    // Histories use simulated time, not client clocks, so that real-time order is exact.
    this.recorder = new HistoryRecorder({ now: () => simulation.time.nowMs });
    this.#clients = plan.clients.map((client, index) => this.#newClient(client, index));
  }

  get hosts(): readonly string[] {
    return this.#clients.map(({ host }) => host);
  }

  get history(): History {
    return this.recorder.history;
  }

  /** Whether every client has started all its calls and every call has ended. */
  get areDone(): boolean {
    return this.#clients.every(
      ({ started, plan, inFlight }) => started === plan.operations && inFlight === 0,
    );
  }

  /** Number of calls in flight, over all clients. */
  get inFlight(): number {
    return this.#clients.reduce((sum, { inFlight }) => sum + inFlight, 0);
  }

  start(): void {
    this.#endMs = this.#simulation.time.nowMs + this.#plan.safetyPhaseMs;
    for (const client of this.#clients) {
      for (let call = 0; call < client.plan.pipeline; call += 1) {
        client.process.after(this.#thinkTimeMs(client), () => this.#callNext(client));
      }
    }
  }

  /** Clients call without pauses from now on. */
  endThinkTime(): void {
    this.#hasThinkTime = false;
  }

  /** Opens idle sessions, so that older ones expire. */
  floodSessions(count: number): void {
    const process = this.#simulation.newProcess(
      `crowd-${this.#simulation.counters.of('idle sessions opened')}`,
    );
    for (let opened = 0; opened < count; opened += 1) {
      this.#simulation.counters.add('idle sessions opened');
      const host = `crowd-${this.#simulation.counters.of('idle sessions opened')}`;
      const clerk = this.#cluster.clerk(host, process, opened);
      // Any write opens a session. No client uses this key.
      process.after(1 + opened, () => void clerk.put('crowd', host).catch(ignoreClerkError));
    }
  }

  /** Reads every key once, each with a fresh clerk. */
  readAll(): { readonly isDone: () => boolean } {
    const keys = workloadKeys(this.#plan.keyPrefix, this.#plan.keyCount);
    let remaining = keys.length;
    const process = this.#simulation.newProcess('reader');
    for (const [index, key] of keys.entries()) {
      const clerk = this.#cluster.clerk(`reader-${index}`, process, index);
      process.after(0, () => {
        void this.#record(`reader-${index}`, clerk, { kind: 'get', key }, undefined).finally(
          () => (remaining -= 1),
        );
      });
    }
    return { isDone: () => remaining === 0 };
  }

  recordFinalCounters(): void {
    const { counters } = this.#simulation;
    counters.add('operations finished', this.#answered + this.#overQuota);
    counters.add('operations certainly not executed', this.recorder.notExecuted - this.#overQuota);
  }

  /** A copy of a write that the restored backup does not contain would run in the new cluster. */
  get #remembersRequests(): boolean {
    const { engine, faults } = this.#plan;
    return engine !== 'primary-backup' && faults.every(({ kind }) => kind !== 'restore');
  }

  #newClient(plan: ClientPlan, index: number): Client {
    const host = `client-${index + 1}`;
    const name = `${index + 1}`;
    const process = this.#simulation.newProcess(host);
    const random = this.#simulation.randomFor(host);
    return {
      name,
      host,
      plan,
      process,
      callable:
        index === plainClient || index === repeatingClient
          ? new PlainClient(
              (
                this.#cluster.allEnds?.(host, process, index) ??
                this.#cluster.clientEnds(host, process, index)
              ).map(
                index === plainClient && this.#plan.seed % 2 === 1 ? etcdClientConnection : clientConnection,
              ),
              process.clock,
              index === repeatingClient && this.#remembersRequests ? random : undefined,
              index === repeatingClient && this.#plan.keptRequestLimits
                ? new TimedCalls(this.#simulation, process, random)
                : undefined,
            )
          : this.#cluster.clerk(host, process, index),
      workload: new Workload({
        random,
        prefix: this.#plan.keyPrefix,
        keyCount: this.#plan.keyCount,
        client: name,
      }),
      random,
      started: 0,
      inFlight: 0,
      uncertainKey: undefined,
    };
  }

  #callNext(client: Client): void {
    const { plan, process, random } = client;
    if (client.started === plan.operations) return;
    client.started += 1;
    client.inFlight += 1;
    const hasShortDeadline = random.between(0, 1) < plan.shortDeadlineShare;
    const timeoutMs = hasShortDeadline ? logUniform(random, ...shortDeadlineMs) : undefined;
    const operation = client.workload.next(client.uncertainKey);
    const ended = (end: 'answered' | 'unknown' | 'not-executed') => {
      client.inFlight -= 1;
      if (end === 'answered') client.uncertainKey = undefined;
      else if (end === 'unknown') client.uncertainKey = operation.key;
      process.after(this.#thinkTimeMs(client), () => this.#callNext(client));
    };
    this.#record(client.name, client.callable, operation, timeoutMs).then(ended, (error: unknown) => {
      this.#simulation.reportViolation('clients receive valid errors', String(error));
      ended('unknown');
    });
  }

  /** Rejects if the call ends with an error that a clerk must never report. */
  async #record(
    name: string,
    client: CallableClient,
    operation: Operation,
    timeoutMs: number | undefined,
  ): Promise<'answered' | 'unknown' | 'not-executed'> {
    const { counters } = this.#simulation;
    try {
      await this.recorder.record(name, operation, () =>
        callClerk(client, operation, timeoutMs === undefined ? {} : { timeoutMs }),
      );
      this.#answered += 1;
      return 'answered';
    } catch (error) {
      if (!(error instanceof ClerkError)) throw error;
      if (error.reason !== undefined && unexpectedReasons.includes(error.reason)) throw error;
      if (error.reason === 'QUOTA_EXCEEDED' && error.outcome === 'not-executed') this.#overQuota += 1;
      counters.add(
        `calls that ${error.outcome === 'unknown' ? 'ended unknown' : 'did not execute'}: ${error.kind}`,
      );
      if (error.outcome === 'unknown') counters.add('operations unknown');
      return error.outcome;
    }
  }

  /** Spreads the calls over the period in which faults begin. */
  #thinkTimeMs(client: Client): number {
    const soonMs = client.random.between(0, 20);
    if (!this.#hasThinkTime) return soonMs;
    const leftMs = this.#endMs - this.#simulation.time.nowMs;
    return Math.min(this.#spacedThinkTimeMs(client), leftMs + soonMs);
  }

  #spacedThinkTimeMs({ plan, random }: Client): number {
    const { safetyPhaseMs, burstIntervalMs } = this.#plan;
    const spacingMs = (safetyPhaseMs * plan.pipeline) / plan.operations;
    if (burstIntervalMs === undefined) return random.between(0, 2 * spacingMs);
    const jitterMs = random.between(0, 5);
    if (random.between(0, burstIntervalMs) >= spacingMs) return jitterMs;
    const bursts = Math.max(1, Math.round(spacingMs / burstIntervalMs));
    return burstIntervalMs * bursts - (this.#simulation.time.nowMs % burstIntervalMs) + jitterMs;
  }
}

const ignoreClerkError = (error: unknown): void => {
  if (!(error instanceof ClerkError)) throw error;
};
