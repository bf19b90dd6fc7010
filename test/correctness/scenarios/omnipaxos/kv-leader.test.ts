import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CallOptions } from '../../../../src/rpc/call.js';
import { CallError } from '../../../../src/rpc/call-error.js';
import { RawClient } from '../../../support/raw-client.js';
import { rejection } from '../../../support/rejection.js';
import { hangLimitMs, isExhaustive } from '../../../support/run-settings.js';
import { expectValue } from '../key-value-cluster.js';
import { heads } from '../random-choices.js';
import { disturbedMs, scenario, timeoutMs, type Scenario } from '../report.js';
import { eventually } from '../wait-until.js';
import { longElectionTimeoutMs } from './election-timeout.js';
import { KvomnipaxosCluster, type KvomnipaxosClusterOptions } from './kv-cluster.js';
import { suite } from './kv-row.js';

/** A call that reaches this deadline has no reason, so it differs from every refusal. */
const patient = { timeoutMs: hangLimitMs };
const rounds = isExhaustive ? 4 : 2;
/** For tests that a needless election or a retry of the clerk would disturb. */
const undisturbed = {
  attemptTimeoutMs: hangLimitMs,
  replicaOptions: { electionTimeoutMs: longElectionTimeoutMs },
};

/** Runs `body` on a cluster with one raw client per server. */
const withRaw = (
  { random, observe }: Scenario,
  options: Omit<KvomnipaxosClusterOptions, 'random'>,
  body: (cluster: KvomnipaxosCluster, clients: readonly RawClient[]) => Promise<void>,
): Promise<void> =>
  KvomnipaxosCluster.with({ ...options, random }, async (cluster) => {
    observe(cluster);
    const clients = cluster.servers.map((server) => new RawClient(cluster.endpoint(server)));
    try {
      await body(cluster, clients);
    } finally {
      for (const client of clients) client.close();
    }
  });

const put = (client: RawClient, key: string, value: string) =>
  client.put({ key, value, session: undefined }, patient);

/** Every kind of client call. */
const everyCall = (client: RawClient, key: string, options: CallOptions = patient): Promise<unknown>[] => [
  client.get({ key }, options),
  client.put({ key, value: 'x', session: undefined }, options),
  client.append({ key, value: 'x', session: undefined }, options),
  client.putHash({ key, value: 'x', session: undefined }, options),
  client.openSession({}, options),
  client.closeSession({ clientId: 1 }, options),
];

const othersThan = ({ servers }: KvomnipaxosCluster, server: number): number[] =>
  servers.filter((each) => each !== server);

interface DeposeMethod {
  readonly name: string;
  /** Disconnects the leader of three servers from its followers. Returns the possible successors. */
  readonly depose: (cluster: KvomnipaxosCluster, leader: number) => readonly number[];
}

const deposeMethods: readonly DeposeMethod[] = [
  {
    name: 'alone',
    depose: (cluster, leader) => {
      cluster.faults.isolate(leader);
      return othersThan(cluster, leader);
    },
  },
  {
    name: 'receives nothing',
    depose: (cluster, leader) => {
      const others = othersThan(cluster, leader);
      cluster.faults.cutOneWay(others, leader);
      return others;
    },
  },
  {
    name: 'reaches no peer',
    depose: (cluster, leader) => {
      const others = othersThan(cluster, leader);
      cluster.faults.cutOneWay(leader, others);
      return others;
    },
  },
  {
    name: 'end of a chain',
    depose: (cluster, leader) => {
      const [middle, otherEnd] = othersThan(cluster, leader) as [number, number];
      cluster.faults.cut(leader, otherEnd);
      return [otherEnd, middle];
    },
  },
];

describe('omnipaxos', () => {
  scenario(suite, 'Every server serves every call, and names the leader if it is another', timeoutMs, (run) =>
    withRaw(run, { serverCount: 3, ...undisturbed }, async (cluster, clients) => {
      const leader = await cluster.untilSynced();
      for (const server of cluster.servers) {
        const named: string[] = [];
        const options = { ...patient, onLeader: (address: string) => named.push(address) };
        const calls = everyCall(clients[server]!, `k${server}`, options);
        await Promise.all(calls);
        const expected = server === leader ? [] : calls.map(() => cluster.endpoint(leader));
        expect(named, `named by server ${server}, while ${leader} leads`).to.deep.equal(expected);
        await put(clients[server]!, 'k', `of ${server}`);
        await cluster.withClerk([leader], (clerk) => expectValue(clerk, 'k', `of ${server}`));
      }
    }),
  );

  scenario(suite, 'A clerk goes to the leader and remembers it', timeoutMs, (run) =>
    withRaw(run, { serverCount: 5, ...undisturbed }, async (cluster) => {
      const leader = await cluster.untilSynced();
      const others = othersThan(cluster, leader);
      const calls = () => cluster.servers.map((server) => cluster.callsAt(server));
      const before = calls();
      const made = () => calls().map((count, server) => count - before[server]!);
      // The clerk asks every server for its cluster, and the first one names the leader.
      const expected = cluster.servers.map((server): number => (server === others[0] ? 2 : 1));
      await cluster.withClerk([...others, leader], async (clerk) => {
        for (let call = 1; call <= 10; call += 1) {
          await clerk.get('k');
          await eventually('every server was asked', () => made().every((count) => count > 0));
          // The first call is answered through another server.
          expected[leader] = call;
          expect(made(), `calls at each server after ${call} of the clerk`).to.deep.equal(expected);
        }
      });
    }),
  );

  scenario(
    suite,
    'Calls that wait at a leader that receives nothing end soon, and run once',
    timeoutMs,
    (run) =>
      withRaw(run, { serverCount: 3, ...undisturbed }, async (cluster, clients) => {
        // Replies of followers are dropped, so followers accept the leader's entries but the leader never learns of it.
        cluster.faults.mode = 'black-hole';
        for (let round = 0; round < (isExhaustive ? rounds : 1); round += 1) {
          const leader = await cluster.untilSynced();
          const others = othersThan(cluster, leader);
          const client = clients[leader]!;
          const { clientId } = await client.openSession({}, patient);
          const keys = ['a', 'b'].map((key) => `${key} of ${round}`);
          const append = (through: RawClient, index: number) => {
            const session = { clientId, sequence: index + 1, acknowledgedThrough: 0 };
            return through.append({ key: keys[index]!, value: 'x', session }, patient);
          };
          await cluster.withClerk([leader, ...others], async (clerk) => {
            await clerk.put('of the clerk', '');
            cluster.faults.cutOneWay(others, leader);
            const waiting = keys.map((_, index) => rejection(append(client, index), CallError));
            const retried = clerk.append('of the clerk', 'x');
            for (const { code, reason } of await Promise.all(waiting)) {
              expect({ code, reason }).to.deep.equal({ code: 'UNAVAILABLE', reason: 'OUTCOME_UNKNOWN' });
            }
            await retried;
            const successor = clients[await cluster.untilLedBy(...others)]!;
            for (const [index, key] of keys.entries()) {
              await append(successor, index);
              expect((await successor.get({ key }, patient)).value, key).to.equal('x');
            }
            await expectValue(clerk, 'of the clerk', 'x');
          });
          cluster.faults.heal();
        }
      }),
  );

  scenario(suite, 'A server that hears no leader answers well before the deadline', timeoutMs, (run) =>
    withRaw(run, { serverCount: 5 }, async (cluster, clients) => {
      await cluster.withClerk([], (clerk) => clerk.put('k', 'before'));
      cluster.faults.mode = heads(run.random) ? 'black-hole' : 'fail-at-once';
      cluster.faults.isolate(cluster.servers);
      for (let round = 0; round < rounds; round += 1) {
        const outcomes = await Promise.all(
          clients.flatMap((client) => everyCall(client, 'k').map((call) => rejection(call, CallError))),
        );
        for (const { code, reason } of outcomes) {
          // A write without a session must not be retried after an unknown outcome.
          const codes = reason === 'OUTCOME_UNKNOWN' ? ['UNAVAILABLE', 'DEADLINE_EXCEEDED'] : ['UNAVAILABLE'];
          expect(code).to.be.oneOf(codes);
          // The proposal that was in flight when the leader was cut off may still be decided.
          expect(reason).to.be.oneOf(round === 0 ? ['NOT_PROPOSED', 'OUTCOME_UNKNOWN'] : ['NOT_PROPOSED']);
        }
        await sleep(disturbedMs(2000));
      }
    }),
  );

  for (const { name, depose } of deposeMethods) {
    scenario(suite, `A deposed leader answers nothing old, and then nothing: ${name}`, timeoutMs, (run) =>
      withRaw(run, { serverCount: 3 }, async (cluster, clients) => {
        for (let round = 0; round < rounds; round += 1) {
          await cluster.withClerk([], (clerk) => clerk.put('k', 'old'));
          const leader = await cluster.untilSynced();
          const client = clients[leader]!;
          const roundBefore = cluster.round;
          cluster.faults.mode = heads(run.random) ? 'black-hole' : 'fail-at-once';
          // Continuous reads make a deposed leader notice its state; without them, the next call may be the first to do
          // so.
          const early = round % 2 === 0 ? undefined : new Reader(client);
          if (early !== undefined) await eventually('a read is answered', () => early.reads.length > 0);
          const successors = depose(cluster, leader);
          const writtenMs = await cluster.withClerk(successors, async (clerk) => {
            await clerk.put('k', 'new');
            return performance.now();
          });
          const reader = early ?? new Reader(client);
          // The deposed end of a chain serves again if a further election is won by itself, or by the middle, which it reaches.
          const servesAgain = () =>
            name === 'end of a chain' &&
            (cluster.leader === successors[1] ||
              (cluster.leader === leader && cluster.round > roundBefore + 1));
          await eventually(
            'the deposed leader refuses a read',
            () => reader.refusedMs > writtenMs || servesAgain(),
          );
          const codes = await Promise.all(everyCall(client, 'other').map(codeOf));
          // In a chain, a late heartbeat may elect any server.
          if (name !== 'end of a chain' || !cluster.wasLate)
            expect(new Set(codes), `reply (${cluster.faults.mode})`).to.deep.equal(new Set(['UNAVAILABLE']));
          await reader.end();
          cluster.faults.heal();
          const stale = reader.reads.filter(({ startMs, value }) => startMs > writtenMs && value !== 'new');
          expect(stale, 'value read after the write').to.deep.equal([]);
          await cluster.withClerk([], (clerk) => expectValue(clerk, 'k', 'new'));
        }
      }),
    );
  }
});

const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'OK',
    (error: unknown) => (error instanceof CallError ? error.code : String(error)),
  );

interface Read {
  readonly startMs: number;
  readonly value: string;
}

/** Reads through one server continuously and records the answers. */
class Reader {
  readonly reads: Read[] = [];
  /** The start of the latest read that was refused. */
  refusedMs = -Infinity;
  #isActive = true;
  readonly #running: Promise<unknown>;

  constructor(client: RawClient) {
    this.#running = Promise.all([this.#run(client), this.#run(client)]);
  }

  async end(): Promise<void> {
    this.#isActive = false;
    await this.#running;
  }

  async #run(client: RawClient): Promise<void> {
    while (this.#isActive) {
      const startMs = performance.now();
      const answer = await client.get({ key: 'k' }, patient).catch(() => undefined);
      if (answer === undefined) {
        this.refusedMs = Math.max(this.refusedMs, startMs);
        await sleep(1);
      } else {
        this.reads.push({ startMs, value: answer.value });
      }
    }
  }
}
