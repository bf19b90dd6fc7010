import { expect } from 'chai';
import { KVService, LeaseService, WatchService } from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService } from '../../../gen/synod/kv/v1/kv.js';
import { ElectionService } from '../../../gen/v3electionpb/v3election.js';
import { callUnary } from '../../../src/api/call/pipeline.js';
import type { MethodTable } from '../../../src/api/table.js';
import { clusterKey, requestIdKey } from '../../../src/rpc/metadata.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { put, range } from '../../api/etcd/etcd-client.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { contextOf, etcdApiOf, textOf } from './etcd-api.js';
import { evenDisks } from './writers.js';

const hasleader = { hasleader: 'true' };
const noLeader = 'UNAVAILABLE etcdserver: no leader';
const notExecuted = 'UNAVAILABLE there is no connection available';
const timedOut = 'UNAVAILABLE etcdserver: request timed out';

describe(`The etcd API of a replica that loses its leader (seed ${seed})`, () => {
  let cluster: SimulatedCluster;
  let table: MethodTable;
  let id: number;

  /** Resolves with `OK` or the error, and with the time that the call took. */
  async function timed(call: Promise<unknown>) {
    const startMs = cluster.clock.now();
    const outcome = await call.then(() => 'OK', textOf);
    return { outcome, ms: Math.round(cluster.clock.now() - startMs) };
  }

  const putting = (headers = {}, value = 'value', signal = new Cancellation()) =>
    timed(table.call(KVService.put, put('key', value), contextOf(headers, signal)));

  async function loseLeader(): Promise<void> {
    cluster.isolate(id);
    await cluster.pass(1500);
  }

  beforeEach(async () => {
    cluster = await SimulatedCluster.start({ engine: 'omnipaxos', seed, ...evenDisks });
    id = cluster.ids.find((one) => one !== cluster.proposer)!;
    table = etcdApiOf(cluster, id);
    await cluster.run(table.call(LeaseService.leaseGrant, { ID: 7n, TTL: 600n }, contextOf()));
  });

  it('executes a waiting read, and a waiting write once, when the leader returns', async () => {
    await loseLeader();
    const calls = [putting(), timed(table.call(KVService.range, range('key'), contextOf()))];
    await cluster.pass(4000);
    cluster.heal();
    const ends = await cluster.run(Promise.all(calls));
    expect(ends.map(({ outcome }) => outcome)).to.deep.equal(['OK', 'OK']);
    expect(cluster.replica(id).view().get('key')?.version).to.equal(1);
  });

  it('rejects a call as not executed after 7 s, or when it is cancelled', async () => {
    await loseLeader();
    const signal = new Cancellation();
    cluster.clock.timer(2000, () => signal.abort());
    const [patient, cancelled] = await cluster.run(Promise.all([putting(), putting({}, 'value', signal)]));
    expect([patient.outcome, cancelled.outcome]).to.deep.equal([notExecuted, notExecuted]);
    expect(patient.ms).to.be.within(7000, 7200);
    expect(cancelled.ms).to.be.within(2000, 2200);
    cluster.heal();
    await cluster.run(table.call(KVService.range, range('key'), contextOf()));
    expect(cluster.replica(id).view().get('key')).to.equal(undefined);
  });

  for (const role of ['follower', 'leader'])
    it(`executes a write once that a ${role} had sent when it was cut off for 5 s`, async () => {
      if (role === 'leader') [id, table] = [cluster.proposer, etcdApiOf(cluster, cluster.proposer)];
      await cluster.run(putting());
      cluster.isolate(id);
      const calls = [putting(), putting(hasleader)];
      await cluster.pass(5000);
      cluster.heal();
      const ends = await cluster.run(Promise.all(calls));
      expect(ends.map(({ outcome }) => outcome)).to.deep.equal(['OK', 'OK']);
      await cluster.pass(1000);
      expect(cluster.replica(id).view().get('key')?.version).to.equal(3);
    });

  it('executes the first write of a replica, whose session was being opened when the leader was lost', async () => {
    id = cluster.ids.find((one) => one !== cluster.proposer && one !== id)!;
    table = etcdApiOf(cluster, id);
    cluster.isolate(id);
    const call = putting();
    await cluster.pass(3000);
    cluster.heal();
    expect((await cluster.run(call)).outcome).to.equal('OK');
  });

  it('gives up a sent write after 7 s or at its deadline, and sooner if a retry is safe', async () => {
    cluster.isolate(id);
    const signal = new Cancellation();
    cluster.clock.timer(2000, () => signal.abort());
    const calls = [putting(), putting({}, 'value', signal), putting({ [requestIdKey]: 'id' })] as const;
    const [patient, cancelled, named] = await cluster.run(Promise.all(calls));
    expect([patient.outcome, cancelled.outcome, named.outcome]).to.deep.equal(Array(3).fill(timedOut));
    expect(patient.ms).to.be.within(7000, 7200);
    expect(cancelled.ms).to.equal(2000);
    expect(named.ms).to.be.below(1000);
  });

  it('serves serializable reads while more writes wait for their outcome than may run', async () => {
    cluster.isolate(id);
    const writes = Promise.all(Array.from({ length: 1100 }, () => putting()));
    await cluster.pass(1500);
    const read = table.call(KVService.range, { ...range('key'), serializable: true }, contextOf());
    expect(await cluster.run(timed(read))).to.deep.equal({ outcome: 'OK', ms: 0 });
    await cluster.run(writes);
  });

  it('lets at most 64 MiB of requests wait', async () => {
    await loseLeader();
    const value = 'v'.repeat(2 ** 20);
    const ends = await cluster.run(Promise.all(Array.from({ length: 70 }, () => putting({}, value))));
    // The rest is left to other users.
    expect(ends.filter(({ ms }) => ms >= 7000)).to.have.length(61);
    const refused = { outcome: 'RESOURCE_EXHAUSTED etcdserver: too many requests', ms: 0 };
    expect(ends.filter(({ ms }) => ms < 7000)).to.deep.equal(Array(9).fill(refused));
  });

  it('rejects at once the calls of clients that fail over', async () => {
    await loseLeader();
    const ends = await cluster.run(
      Promise.all([
        putting({ [requestIdKey]: 'id' }),
        putting({ [clusterKey]: cluster.replica(id).identity.clusterId }),
        timed(table.call(KVServiceService.get, { key: 'key' }, contextOf())),
      ]),
    );
    for (const { outcome, ms } of ends) expect([outcome.split(' ')[0], ms]).to.deep.equal(['UNAVAILABLE', 0]);
  });

  it('rejects a new call with hasleader at once, in every method', async () => {
    await loseLeader();
    const etcd = [...table.methods].filter(({ path }) => !path.startsWith('/synod.'));
    expect(etcd.length).to.be.above(40);
    for (const method of etcd) {
      const context = { ...contextOf(hasleader), end: () => undefined };
      const call = async () => {
        if (method.kind === 'duplex') method.open(() => undefined, context);
        else if (method.kind === 'unary') await callUnary(method, Buffer.alloc(0), context);
        else await method.handle(Buffer.alloc(0), context)[Symbol.asyncIterator]().next();
      };
      expect(await cluster.run(timed(call())), method.path).to.deep.equal({ outcome: noLeader, ms: 0 });
    }
  });

  describe('with open streams that have hasleader', () => {
    let ends: Map<string, { outcome: string; atMs: number }>;
    let renewed: bigint[];
    let renew: () => void;

    const endOf = (name: string) => (error?: unknown) => {
      if (!ends.has(name)) ends.set(name, { outcome: textOf(error), atMs: cluster.clock.now() });
    };

    async function observe(): Promise<void> {
      const method = [...table.methods].find(({ path }) => path === ElectionService.observe.path);
      if (method?.kind !== 'response-stream') throw new Error('Observe is missing');
      const request = ElectionService.observe.requestSerialize({ name: Buffer.from('election') });
      await method.handle(request, contextOf(hasleader))[Symbol.asyncIterator]().next();
    }

    beforeEach(async () => {
      [ends, renewed] = [new Map<string, never>(), []];
      table.open(WatchService.watch, () => undefined, { ...contextOf(hasleader), end: endOf('watch') });
      const keepAlive = table.open(LeaseService.leaseKeepAlive, ({ TTL }) => renewed.push(TTL), {
        ...{ ...contextOf(hasleader), end: endOf('keep-alive') },
      });
      renew = () => keepAlive.onMessage({ ID: 7n });
      observe().then(endOf('observe'), endOf('observe'));
      await cluster.pass(500);
    });

    it('keeps them through 2 s without a leader, and responds to the renewals of that time', async () => {
      cluster.isolate(id);
      renew();
      await cluster.pass(1500);
      table.open(WatchService.watch, () => undefined, {
        ...contextOf(hasleader),
        end: endOf('resumed watch'),
      });
      renew();
      await cluster.pass(500);
      cluster.heal();
      await cluster.pass(5000);
      expect([...ends]).to.deep.equal([]);
      expect(renewed).to.deep.equal([600n, 600n]);
    });

    it('ends all of them after 3 s', async () => {
      cluster.isolate(id);
      await cluster.until(() => !cluster.replica(id).hasLeader);
      const lostMs = cluster.clock.now();
      await cluster.pass(5000);
      expect([...ends.keys()]).to.have.members(['watch', 'keep-alive', 'observe']);
      for (const { outcome, atMs } of ends.values()) {
        expect(outcome).to.equal(noLeader);
        expect(Math.round(atMs - lostMs)).to.be.within(3000, 3200);
      }
    });
  });
});

for (const engine of ['paxos', 'omnipaxos'] as const)
  describe(`An open keep-alive stream without hasleader at a replica of ${engine} (seed ${seed})`, () => {
    for (const delayMs of [0, 1500])
      it(`ends with "no leader" 7 s after a renewal that arrives ${delayMs} ms after the loss of the majority`, async () => {
        const cluster = await SimulatedCluster.start({ engine, seed, ...evenDisks });
        const table = etcdApiOf(cluster, 1);
        await cluster.run(table.call(LeaseService.leaseGrant, { ID: 7n, TTL: 600n }, contextOf()));
        let outcome: string | undefined;
        const end = (error?: unknown) => void (outcome ??= textOf(error));
        const stream = table.open(LeaseService.leaseKeepAlive, () => undefined, { ...contextOf(), end });
        cluster.isolate(1);
        await cluster.pass(delayMs);
        stream.onMessage({ ID: 7n });
        await cluster.pass(6900);
        expect(outcome).to.equal(undefined);
        await cluster.pass(200);
        expect(outcome).to.equal(noLeader);
      });
  });
