import { expect } from 'chai';
import { EventEmitter, once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClerkError, type Clerk } from '../../../../src/index.js';
import { CallError } from '../../../../src/rpc/call-error.js';
import type { Random } from '../../../../src/runtime/random.js';
import { RawClient } from '../../../support/raw-client.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { Power } from '../power.js';
import { ownStream, shuffled } from '../random-choices.js';
import { disturbedMs, repetitions, scenario, timeoutMs } from '../report.js';
import { eventually } from '../wait-until.js';
import { KvomnipaxosCluster } from './kv-cluster.js';
import { row, suite, workload, type Row } from './kv-row.js';

const restarted = [0, 1];
const steps = 15;
const serverCount = 5;
const falls = repetitions(4);
/** Number of clients of each kind. */
const clientCount = 4;
/** Calls answered between two restarts of all servers. */
const callsBetween = repetitions(60);
/** Calls answered while the former leader is still down. */
const callsWithoutOne = repetitions(30);
/** The longest timeout of an impatient client. */
const impatienceMs = 40;
/** The longest pause of a client after a timeout. */
const pauseLimitMs = 250;

/** Reads all values from one server, with links that only let that server lead. */
async function valuesAt(cluster: KvomnipaxosCluster, server: number, keys: readonly string[]) {
  cluster.faults.isolate(cluster.servers);
  cluster.faults.link(server, cluster.servers);
  await cluster.untilLedBy(server);
  const client = new RawClient(cluster.endpoint(server));
  const read = async (key: string) => (await client.get({ key }, { timeoutMs: hangLimitMs })).value;
  try {
    // A late heartbeat makes the server refuse calls until it is elected again.
    return await until(`server ${server} serves reads`, hangLimitMs, () =>
      Promise.all(keys.map(read)).catch((error: unknown) => {
        if (error instanceof CallError && error.code === 'UNAVAILABLE' && cluster.wasLate) return undefined;
        throw error;
      }),
    );
  } finally {
    client.close();
    cluster.faults.heal();
  }
}

/** Stops two of five servers and restarts them from disk. Finally reads the state through each of them alone. */
async function persist(run: Row): Promise<void> {
  const { cluster, clientCount } = run;
  await workload(run, steps);
  await cluster.stopServers(restarted);
  await sleep(disturbedMs(1000));
  await cluster.startServers(restarted);
  await cluster.untilSynced();
  await workload(run, steps);
  const keys = Array.from({ length: clientCount }, (_, client) => String(client));
  const values = await valuesAt(cluster, 2, keys);
  for (const server of restarted) {
    expect(await valuesAt(cluster, server, keys), `through server ${server}`).to.deep.equal(values);
  }
}

/** The outcome of an Append as reported to the caller. */
type Outcome = 'answered' | 'unknown' | 'not-executed';

/** Appends to its own key, one call at a time, and records the outcomes. */
class Appender {
  readonly outcomes: Outcome[] = [];

  constructor(
    readonly key: string,
    private readonly clerk: Clerk,
    /** Timeout of a call; undefined: none. */
    private readonly limitMs: (() => number) | undefined,
  ) {}

  /**
   * Pauses after a timeout until any client gets an answer. The clients share the event loop with all servers, so calls at a
   * fixed rate would leave the servers no time on a slow machine.
   */
  async run(goesOn: () => boolean, answers: EventEmitter): Promise<void> {
    while (goesOn()) {
      const outcome = await this.#append(`x ${this.outcomes.length} y`);
      this.outcomes.push(outcome);
      if (outcome === 'answered') answers.emit('answer');
      else
        await once(answers, 'answer', { signal: AbortSignal.timeout(pauseLimitMs) }).catch(() => undefined);
    }
  }

  async #append(value: string): Promise<Outcome> {
    try {
      await this.clerk.append(this.key, value, this.limitMs && { timeoutMs: this.limitMs() });
      return 'answered';
    } catch (error) {
      if (!(error instanceof ClerkError) || error.kind !== 'timed-out') throw error;
      return error.outcome;
    }
  }

  /**
   * Checks that every acknowledged Append is present once and in order, and that every other one may have been
   * executed.
   */
  check(value: string): void {
    const held = [...value.matchAll(/x (\d+) y/g)].map(([, count]) => Number(count));
    expect(held.map((count) => `x ${count} y`).join(''), `${this.key} holds markers only`).to.equal(value);
    expect(held, `${this.key}, once and in order`).to.deep.equal([...new Set(held)].sort((a, b) => a - b));
    const isHeld = new Set(held);
    for (const [count, outcome] of this.outcomes.entries()) {
      if (outcome === 'unknown') continue;
      expect(isHeld.has(count), `${this.key}: append ${count}, ${outcome}, is there`).to.equal(
        outcome === 'answered',
      );
    }
  }
}

/** Concurrent appenders: half of them without timeouts, half of them with short ones. */
class Appenders {
  readonly #appenders: readonly Appender[];
  readonly #running: Promise<unknown>;
  #failure: { readonly error: unknown } | undefined;
  #isActive = true;

  constructor(cluster: KvomnipaxosCluster, random: Random) {
    this.#appenders = Array.from({ length: 2 * clientCount }, (_, client) => {
      const own = ownStream(random);
      const clerk = cluster.clerk(...shuffled(cluster.servers, own));
      const limitMs = client % 2 === 0 ? undefined : () => 1 + own.below(impatienceMs);
      return new Appender(`key ${client}`, clerk, limitMs);
    });
    const answers = new EventEmitter();
    this.#running = Promise.all(
      this.#appenders.map((appender) => appender.run(() => this.#isActive, answers)),
    );
    this.#running.catch((error: unknown) => (this.#failure = { error }));
  }

  get counts(): Readonly<Record<Outcome, number>> {
    const outcomes = this.#appenders.flatMap((appender) => appender.outcomes);
    const count = (outcome: Outcome) => outcomes.filter((each) => each === outcome).length;
    return {
      answered: count('answered'),
      unknown: count('unknown'),
      'not-executed': count('not-executed'),
    };
  }

  /** Waits until `calls` more calls are answered. */
  async progress(calls: number): Promise<void> {
    const enough = this.counts.answered + calls;
    await until(`${calls} more calls are answered`, hangLimitMs, () => {
      if (this.#failure !== undefined) throw this.#failure.error;
      return this.counts.answered >= enough || undefined;
    });
  }

  async end(): Promise<void> {
    this.#isActive = false;
    await this.#running;
  }

  async check(clerk: Clerk): Promise<void> {
    for (const appender of this.#appenders) appender.check(await clerk.get(appender.key));
  }
}

/** Checks that all servers have applied the same slots and have the same state. */
async function expectSameState(cluster: KvomnipaxosCluster): Promise<void> {
  const statuses = () => cluster.servers.map((server) => cluster.replica(server).status());
  await until('all servers have applied the same slots', hangLimitMs, () =>
    new Set(statuses().map(({ log }) => log.applied)).size === 1 ? true : undefined,
  );
  expect(new Set(statuses().map(({ digest }) => digest)).size, 'states').to.equal(1);
}

describe('omnipaxos', () => {
  row('Basic Persist One Client', { clientCount: 1, disk: true }, persist);

  row('Basic Persist Many Client', { clientCount: 3, disk: true }, persist);

  scenario(suite, 'All servers down with operations in flight', timeoutMs, ({ random, observe }) => {
    const power = new Power(ownStream(random));
    const { wrapDisk } = power;
    return KvomnipaxosCluster.with(
      { serverCount, random, disk: true, replicaOptions: { wrapDisk } },
      async (cluster) => {
        observe(cluster);
        const appenders = new Appenders(cluster, random);
        for (let fall = 0; fall < falls; fall += 1) {
          await appenders.progress(callsBetween);
          await sleep(random.below(30));
          const leader = cluster.leader ?? 0;
          power.cut();
          await cluster.stopServers(cluster.servers);
          // Entries that only the leader acknowledged would be lost if the others continue without it.
          await cluster.startServers(shuffled(cluster.servers, random).filter((server) => server !== leader));
          await cluster.untilServing();
          await appenders.progress(callsWithoutOne);
          await cluster.startServers([leader]);
          await cluster.untilServing();
        }
        await eventually('a call times out in flight', () => appenders.counts.unknown > 0);
        await appenders.end();
        console.log(`    answers: ${JSON.stringify(appenders.counts)}`);
        await cluster.withFreshClerk(random, (clerk) => appenders.check(clerk));
        await expectSameState(cluster);
      },
    );
  });
});
