import { expect } from 'chai';
import type { BaseClerk } from '../../../src/client/base-clerk.js';
import { ClerkError } from '../../../src/client/errors.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { chainHash } from '../../../src/state/texts/fnv.js';
import type { ClientId, Result } from '../../../src/state/operation.js';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import { LogError } from '../../../src/replicated-log/errors.js';
import { limits } from '../../../src/replicated-log/limits.js';
import type { ReplicatedLog } from '../../../src/replicated-log/replicated-log.js';
import { seededRandom, type Random } from '../../../src/runtime/random.js';
import { turns } from '../../support/fake-clock.js';
import { rejection } from '../../support/rejection.js';
import { SimulatedCluster, type SimulatedClusterOptions } from '../../support/simulated-cluster.js';
import { seed as firstSeed } from '../../support/run-settings.js';
import { execute } from '../../support/execute.js';

const never = (): AbortSignal => new AbortController().signal;

/** The result of a proposal or read as a text: its kind, or the kind and reason of its failure. */
const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    (result) => (result as Result | undefined)?.kind ?? 'passed',
    (error: unknown) => {
      if (!(error instanceof LogError)) throw error;
      const { failure } = error;
      return failure.kind === 'refused' ? failure.reason : failure.kind;
    },
  );

/** Proposes PutHash commands of one session directly to logs. The result of a command identifies the command applied before. */
class Session {
  #sequence = 0;

  private constructor(readonly clientId: ClientId) {}

  static async open(cluster: SimulatedCluster): Promise<Session> {
    const { log } = cluster.replica(cluster.proposer).engine;
    const opened = await cluster.run(
      log.propose({ command: encodeCommand({ kind: 'open-session', idOffset: 0 }), signal: never() }),
    );
    if (opened.kind !== 'session-opened') throw new Error(`OpenSession returned ${opened.kind}`);
    return new Session(opened.clientId);
  }

  propose(log: ReplicatedLog<Result>, value: string, signal = never()): Promise<Result> {
    this.#sequence += 1;
    const session = { clientId: this.clientId, sequence: this.#sequence, acknowledgedThrough: 0 };
    const operation = { kind: 'put-hash', key: 'chain', value } as const;
    return log.propose({ command: encodeCommand({ kind: 'write', session, operation }), signal });
  }
}

/** Clients that append numbers to one value and read it, and check every read against the calls that ended before it began. */
class Clients {
  readonly counts = { writes: 0, reads: 0, failedReads: 0, concurrentReads: 0 };
  inFlight = 0;
  /** When the latest successful read began. */
  servedMs = 0;
  readonly #clerks: readonly BaseClerk[];
  readonly #acknowledged = new Set<string>();
  #longestRead = '';
  #writes = 0;
  #failure: { readonly cause: unknown } | undefined;

  constructor(
    readonly cluster: SimulatedCluster,
    readonly random: Random,
  ) {
    this.#clerks = Array.from({ length: 5 }, () => cluster.clerk());
  }

  start(kind: 'read' | 'write'): void {
    const clerk = this.#clerks[this.random.below(this.#clerks.length)]!;
    this.inFlight += 1;
    (kind === 'read' ? this.#read(clerk) : this.#write(clerk))
      .catch((error: unknown) => (this.#failure ??= { cause: error }))
      .finally(() => (this.inFlight -= 1));
  }

  throwFailure(): void {
    if (this.#failure !== undefined) throw new Error('a client received a wrong answer', this.#failure);
  }

  async #write(clerk: BaseClerk): Promise<void> {
    this.#writes += 1;
    const text = `${this.#writes};`;
    if ((await answerOf(clerk.append('key', text, { timeoutMs: 3000 }))) === undefined) return;
    this.#acknowledged.add(text);
    this.counts.writes += 1;
  }

  async #read(clerk: BaseClerk): Promise<void> {
    const [earlier, beganMs] = [this.#longestRead, this.cluster.clock.now()];
    const acknowledged = [...this.#acknowledged];
    const answer = await answerOf(clerk.get('key', { timeoutMs: 3000 }));
    if (answer === undefined) {
      this.counts.failedReads += 1;
      return;
    }
    const value = String(answer.value);
    this.counts.reads += 1;
    this.servedMs = Math.max(this.servedMs, beganMs);
    expect(value.slice(0, earlier.length), 'the value of an earlier read').to.equal(earlier);
    const texts = value.split(/(?<=;)/);
    expect(texts, 'writes acknowledged before the read began').to.include.members(acknowledged);
    expect(new Set(texts).size, 'writes that were applied once').to.equal(texts.length);
    if (texts.length > acknowledged.length) this.counts.concurrentReads += 1;
    if (value.length > this.#longestRead.length) this.#longestRead = value;
  }
}

/** The answer of a call; undefined if it failed, after which the write may or may not have been applied. */
const answerOf = (call: Promise<unknown>): Promise<{ readonly value: unknown } | undefined> =>
  call.then(
    (value) => ({ value }),
    (error: unknown) => {
      if (error instanceof ClerkError) return undefined;
      throw error;
    },
  );

type Fault = (cluster: SimulatedCluster, random: Random, clients: Clients) => void;

/** Cuts a proposer off from some of the other replicas, or crashes it. */
const failProposer: Fault = (cluster, random, { servedMs }) => {
  // Crashes that follow each other faster than replicas recover leave no majority, and no engine could serve the reads.
  if (cluster.clock.now() - servedMs > 750) return;
  const { proposers, ids } = cluster;
  const proposer = proposers[random.below(proposers.length)]!;
  if (random.below(3) === 0) cluster.crash(proposer);
  else {
    for (const id of ids) {
      if (id !== proposer && random.below(3) > 0) cluster.cut(proposer, id);
    }
  }
};

/** Cuts the power of every replica at once. */
const failPower: Fault = (cluster) => {
  for (const id of cluster.ids) cluster.crash(id);
};

/** Fills the disk of one replica, or of all, and cuts the power of some replicas. */
const fillDisks: Fault = (cluster, random) => {
  const victim = 1 + random.below(2 * cluster.ids.length);
  for (const id of cluster.ids) {
    const { disk } = cluster.machine(id);
    disk.copiesOnWrite = random.below(2) === 0;
    if (id === victim || victim > cluster.ids.length) disk.capacityBytes = disk.usedBytes;
    const { process } = cluster.machine(id);
    if (random.below(2) === 0) process?.after(random.between(0, 300), () => cluster.crash(id));
  }
};

const repair = (cluster: SimulatedCluster): void => {
  cluster.heal();
  for (const id of cluster.ids) {
    const machine = cluster.machine(id);
    machine.disk.capacityBytes = Infinity;
    if (machine.process === undefined) cluster.boot(id);
  }
};

/** Runs clients while one fault follows another, repairs the cluster, and requires that all replicas converge. */
async function runUnder(
  fault: Fault,
  options: SimulatedClusterOptions,
  lossRate = 0,
): Promise<Clients['counts']> {
  const cluster = await SimulatedCluster.start(options);
  const { network } = cluster.simulation;
  const endLoss = network.degrade({ ...network.conditions, lossRate });
  const random = seededRandom(options.seed ?? 1);
  const clients = new Clients(cluster, random);
  // With some seeds the faults last so long that few writes succeed, which would leave little to check.
  for (let operation = 0; operation < (clients.counts.writes > 20 ? 150 : 600); operation += 1) {
    clients.start(random.below(3) === 0 ? 'write' : 'read');
    if (random.below(12) === 0) {
      repair(cluster);
      if (random.below(3) > 0) fault(cluster, random, clients);
    }
    await cluster.pass(random.between(0, 80));
    clients.throwFailure();
  }
  // A crash that a fault has scheduled must not follow the last repair.
  await cluster.pass(1000);
  endLoss();
  repair(cluster);
  await cluster.until(() => clients.inFlight === 0 && cluster.isConverged);
  const { writes } = clients.counts;
  clients.start('write');
  await cluster.until(() => clients.inFlight === 0);
  expect(clients.counts.writes, 'a write after the last fault').to.equal(writes + 1);
  clients.start('read');
  await cluster.until(() => clients.inFlight === 0);
  clients.throwFailure();
  return clients.counts;
}

/** Tests that the logs of an engine fulfil the contract `ReplicatedLog`, in clusters of the simulator. */
export function testReplicatedLog(engine: EngineName): void {
  describe(`the replicated log of ${engine}`, () => {
    it('applies proposals in one order on every replica, and returns to each proposal its own result', async () => {
      const network = { duplicationRate: 0.2, stragglerRate: 0.05, stragglerLimitMs: 50 };
      const cluster = await SimulatedCluster.start({ engine, network });
      const session = await Session.open(cluster);
      const successors = new Map<string, string>();
      const calls: Promise<unknown>[] = [];
      for (let number = 0; number < 60; number += 1) {
        const { proposers } = cluster;
        const { log } = cluster.replica(proposers[number % proposers.length]!).engine;
        const call = session.propose(log, `${number}`).then((result) => {
          if (result.kind !== 'put-hash') throw new Error(`PutHash returned ${result.kind}`);
          expect(successors.has(result.previousValue), 'two commands applied to one state').to.equal(false);
          successors.set(result.previousValue, `${number}`);
        });
        calls.push(call);
        if (number % 4 === 0) await cluster.pass(5);
      }
      await cluster.run(Promise.all(calls));
      let state = '';
      for (const _ of calls)
        state = chainHash(state, successors.get(state) ?? expect.fail('a result is missing'));
      await cluster.until(() => cluster.isConverged);
      expect(await cluster.run(cluster.clerk().get('chain'))).to.equal(state);
    });

    it('accepts commands and read barriers at any replica', async () => {
      const cluster = await SimulatedCluster.start({ engine });
      const session = await Session.open(cluster);
      const get = {
        kind: 'operation',
        operation: { kind: 'get', key: 'chain' },
        session: undefined,
      } as const;
      let state = '';
      for (const proposer of [...cluster.ids, ...cluster.ids]) {
        const value = `of ${proposer}`;
        const result = await cluster.run(session.propose(cluster.replica(proposer).engine.log, value));
        expect(result).to.deep.equal({ kind: 'put-hash', previousValue: state });
        state = chainHash(state, value);
        const reads = cluster.ids.map((reader) => execute(cluster.replica(reader), get, never()));
        for (const read of await cluster.run(Promise.all(reads))) expect(read).to.include({ value: state });
      }
    });

    it('completes what other replicas have accepted when a proposer fails', async () => {
      // With the last seed, a follower notices the closed connection long before the next election.
      for (const seed of [0, 1, 2, 3].map((offset) => firstSeed + offset).concat(99491361)) {
        const cluster = await SimulatedCluster.start({ engine, seed });
        const session = await Session.open(cluster);
        const { proposer } = cluster;
        const others = cluster.ids.filter((id) => id !== proposer);
        const calls: Promise<string>[] = [];
        let onElected!: () => void;
        const elected = new Promise<void>((resolve) => (onElected = resolve));
        for (let number = 0; number < 40; number += 1) {
          const { log, leader } = cluster.replica(others[number % others.length]!).engine;
          // A follower rejects new requests while it knows that its leader is unreachable. They succeed after the election.
          const followsCrashed = number > 20 && leader?.replica === proposer;
          for (const call of [() => session.propose(log, `${number}`), () => log.readBarrier(never())]) {
            const retry = (outcome: string) =>
              followsCrashed && outcome === 'not-leader' ? elected.then(() => outcomeOf(call())) : outcome;
            calls.push(outcomeOf(call()).then(retry));
          }
          if (number === 20) cluster.crash(proposer);
          await cluster.pass(3);
        }
        await cluster.until(() =>
          others.every((id) => cluster.replica(id).engine.leader?.replica !== proposer),
        );
        onElected();
        expect(new Set(await cluster.run(Promise.all(calls)))).to.deep.equal(new Set(['put-hash', 'passed']));
      }
    });

    for (const replicaCount of [3, 5]) {
      it(`serves linearizable reads while messages are lost and proposers fail, with ${replicaCount} replicas`, async () => {
        const total = { reads: 0, failedReads: 0, concurrentReads: 0 };
        for (let seed = firstSeed; seed < firstSeed + 3; seed += 1) {
          const lossRate = seed % 2 === 0 ? 0.1 : 0;
          const options = { engine, seed, replicaCount, network: { delayLimitMs: 30 } };
          const counts = await runUnder(failProposer, options, lossRate);
          total.reads += counts.reads;
          total.failedReads += counts.failedReads;
          total.concurrentReads += counts.concurrentReads;
        }
        expect(total.reads).to.be.above(150);
        expect(total.concurrentReads, 'reads concurrent with a write').to.be.above(20);
        expect(total.failedReads).to.be.below(total.reads / 4);
      });
    }

    for (const replicaCount of [1, 2, 3]) {
      it(`keeps acknowledged writes when all replicas lose power and unsynced data: ${replicaCount} replicas`, async () => {
        const diskLatency = { syncLimitMs: 100, slowFraction: 0, slowSyncLimitMs: 0 };
        const { writes } = await runUnder(failPower, { engine, seed: firstSeed, replicaCount, diskLatency });
        expect(writes).to.be.above(20);
      });
    }

    it('keeps acknowledged writes while disks are full', async () => {
      const { writes } = await runUnder(fillDisks, { engine, seed: firstSeed });
      expect(writes).to.be.above(20);
    });

    it('refuses proposals while the disk is full, and serves reads', async () => {
      const cluster = await SimulatedCluster.start({ engine });
      const session = await Session.open(cluster);
      const { log } = cluster.replica(cluster.proposer).engine;
      const { disk } = cluster.machine(cluster.proposer);
      disk.capacityBytes = disk.usedBytes;
      const outcomes = new Set<string>();
      for (let number = 0; number < 200 && !outcomes.has('no-space'); number += 1) {
        outcomes.add(await cluster.run(outcomeOf(session.propose(log, 'x'.repeat(1000)))));
      }
      expect([...outcomes]).to.deep.equal(['put-hash', 'no-space']);
      expect(log.status().queuedCommands).to.equal(0);
      expect(await cluster.run(outcomeOf(log.readBarrier(never())))).to.equal('passed');
      disk.capacityBytes = Infinity;
      await cluster.run(cluster.clerk().put('key', 'value'));
    });

    it('neither votes nor serves reads before the vote guard allows voting', async () => {
      const cluster = new SimulatedCluster({ engine });
      const endFault = cluster.simulation.network.injectMessageFault('hello reply', {
        isLost: true,
        extraDelayMs: 0,
      });
      cluster.boot(...cluster.ids);
      await cluster.pass(3000);
      const outcomes: string[] = [];
      for (const id of cluster.ids) {
        const { log } = cluster.replica(id).engine;
        for (const call of [
          log.propose({ command: encodeCommand({ kind: 'open-session', idOffset: 0 }), signal: never() }),
          log.readBarrier(never()),
        ]) {
          void outcomeOf(call).then((outcome) => outcomes.push(outcome));
        }
      }
      await cluster.pass(3000);
      expect(outcomes).to.not.include.members(['session-opened']).and.not.include.members(['passed']);
      expect(cluster.ids.map((id) => cluster.replica(id).engine.log.lastSlot)).to.deep.equal([
        undefined,
        undefined,
        undefined,
      ]);
      endFault();
      await cluster.until(() => cluster.cluster.isUp);
      await cluster.run(cluster.clerk().put('key', 'value'));
    });

    it('truncates slots that a lagging replica has not applied, which then installs a snapshot', async () => {
      const cluster = await SimulatedCluster.start({ engine });
      const { proposer } = cluster;
      const { log } = cluster.replica(proposer).engine;
      const lagging = (proposer % 3) + 1;
      const clerk = cluster.clerk();
      cluster.crash(lagging);
      for (let write = 0; write < 200; write += 1) await cluster.run(clerk.append('key', `${write};`));
      await cluster.until(() => log.applied === log.lastSlot);
      const { applied = 0, floor, held } = log.status();
      expect(applied - floor).to.be.below(100);
      expect(held).to.equal(applied - floor + 1);
      await rejection(log.truncate(applied + 1), RangeError);
      cluster.boot(lagging);
      await cluster.until(() => cluster.isConverged);
      expect(cluster.simulation.counters.of('snapshot-installed')).to.equal(1);
    });

    it('installs a snapshot in one turn, once its floor is durable', async () => {
      const cluster = await SimulatedCluster.start({ engine });
      const session = await Session.open(cluster);
      const { proposer } = cluster;
      const { log } = cluster.replica(proposer).engine;
      cluster.isolate(proposer);
      // The test installs an empty state, so the states differ from here on.
      cluster.checksInvariants = false;
      let outcome = 'in flight';
      void outcomeOf(session.propose(log, 'value')).then((ended) => (outcome = ended));
      await cluster.pass(5);
      const before = log.applied!;
      const events: unknown[] = [];
      cluster.machine(proposer).adjustSyncMs = () => 50;
      const installed = log.installSnapshot(before + 5, () => {
        events.push(log.applied);
        queueMicrotask(() => events.push(log.applied));
      });
      await cluster.pass(40);
      expect(events, 'before the floor is durable').to.deep.equal([]);
      await cluster.run(installed);
      expect(events).to.deep.equal([before, before + 5]);
      expect(log.status().floor).to.equal(before + 6);
      expect(outcome).to.equal('outcome-unknown');
      await cluster.run(log.installSnapshot(before + 5, () => events.push('installed again')));
      expect(events).to.have.length(2);
    });

    it('reports whether a command can still be applied when its caller stops waiting or the log closes', async () => {
      const cluster = await SimulatedCluster.start({ engine });
      const session = await Session.open(cluster);
      const { proposer } = cluster;
      const { log } = cluster.replica(proposer).engine;
      cluster.isolate(proposer);
      const propose = async () => {
        const abort = new AbortController();
        const outcome = outcomeOf(session.propose(log, 'x', abort.signal));
        await cluster.pass(0.5);
        return { abort, outcome };
      };
      const first = await propose();
      const last = await propose();
      const left = [outcomeOf(session.propose(log, 'x')), outcomeOf(log.readBarrier(never()))];
      first.abort.abort();
      last.abort.abort();
      expect(await cluster.run(Promise.all([first.outcome, last.outcome]))).to.deep.equal([
        'outcome-unknown',
        'cancelled',
      ]);
      await log.close();
      left.push(outcomeOf(session.propose(log, 'x')), outcomeOf(log.readBarrier(never())));
      expect(await Promise.all(left)).to.deep.equal(['closed', 'closed', 'closed', 'closed']);
    });

    it('refuses commands that the queue cannot hold', async () => {
      const cluster = await SimulatedCluster.start({ engine });
      const { proposer } = cluster;
      const { log } = cluster.replica(proposer).engine;
      const refusals: string[] = [];
      const propose = (bytes: number) =>
        void outcomeOf(log.propose({ command: new Uint8Array(bytes), signal: never() })).then((outcome) =>
          refusals.push(outcome),
        );
      propose(limits.commandBytes + 1);
      for (let bytes = 0; bytes <= limits.queueBytes + limits.commandBytes; bytes += limits.commandBytes) {
        propose(limits.commandBytes);
      }
      expect(log.status().queuedBytes).to.be.at.most(limits.queueBytes);
      await turns();
      expect(refusals[0]).to.equal('command-too-large');
      expect(new Set(refusals.slice(1))).to.deep.equal(new Set(['queue-full']));
    });
  });
}
