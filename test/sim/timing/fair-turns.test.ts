import { expect } from 'chai';
import { AuthService, KVService } from '../../../gen/etcdserverpb/rpc.js';
import { internalCall } from '../../../src/api/call/call.js';
import { taskRunner } from '../../../src/api/call/pipeline.js';
import { changeTask, unchanged } from '../../../src/api/call/task.js';
import { put, range, remove } from '../../api/etcd/etcd-client.js';
import { execute } from '../../support/execute.js';
import { contextOf, textOf } from './etcd-api.js';
import { FloodedCluster } from './floods.js';

const short = Buffer.from('value');

async function timeOf(cluster: FloodedCluster, request: Promise<unknown>): Promise<number> {
  const startMs = cluster.clock.now();
  await cluster.run(request);
  return cluster.clock.now() - startMs;
}

describe('A quiet client with links of 8 MB/s', () => {
  for (const engine of ['omnipaxos', 'paxos'] as const)
    it(`does not wait for the large puts of another (${engine})`, async () => {
      const cluster = await FloodedCluster.of(engine, 1, 8e6);
      const [follower = 0] = cluster.followers;
      cluster.floodWithPuts(follower, {}, 200, 50_000);
      await cluster.pass(300);
      expect(await timeOf(cluster, cluster.put(follower, 'quiet', short))).to.be.below(300);
      expect(cluster.replica(follower).queue.counts()[0]).to.include({ cause: 'writes', rejected: 0 });
    });

  it('waits for few of the pages of another', async () => {
    const cluster = await FloodedCluster.of('omnipaxos', 1, 8e6);
    const flood = contextOf();
    let pages = 0;
    for (let count = 0; count < 500; count += 1)
      void cluster
        .api(1)
        .call(KVService.range, range('a', 'b'), flood)
        .then(() => (pages += 1));
    const quiet = cluster.api(1).call(KVService.range, range('a', 'b'), contextOf());
    expect(await cluster.run(quiet.then(() => pages))).to.be.below(100);
  });

  for (const method of ['roleAdd', 'roleList'] as const)
    it(`waits for few calls of ${method}, whose work grows with the roles`, async () => {
      const cluster = await FloodedCluster.of('omnipaxos', 1, 8e6);
      const api = cluster.api(1);
      const flood = contextOf();
      await cluster.run(api.call(AuthService.roleAdd, { name: 'r'.repeat(500_000) }, flood));
      let ended = 0;
      for (let count = 0; count < 100; count += 1)
        void api.call(AuthService[method] as never, { name: `${count}` }, flood).then(() => (ended += 1));
      await cluster.pass(1);
      const quiet = api.call(KVService.put, put('a', ''), contextOf());
      expect(await cluster.run(quiet.then(() => ended))).to.be.below(20);
    });

  it('gets an early error without a majority, although the writes of another hold all places', async () => {
    const cluster = await FloodedCluster.of('omnipaxos', 1, 8e6);
    const leader = cluster.proposer;
    await cluster.run(cluster.put(leader, 'first', short));
    for (const id of cluster.followers) cluster.limit(id, leader, 1);
    cluster.floodWithPuts(leader, {}, 20, 50_000);
    const request = put('quiet', 'v'.repeat(50_000));
    const outcome = cluster
      .api(leader)
      .call(KVService.put, request, contextOf({ hasleader: 'true' }))
      .catch(textOf);
    expect(await timeOf(cluster, outcome)).to.be.below(2000);
    expect(await outcome).to.include('UNAVAILABLE');
  });
});

describe('The write rate of a prefix', () => {
  const setRate = (cluster: FloodedCluster, rateBytesPerSecond: number, prefix = '/flood/') => {
    const change = { prefix, isRemoval: false, rateBytesPerSecond };
    const task = changeTask({ kind: 'change-quota', change }, unchanged);
    return cluster.run(taskRunner(cluster.replica(1)).run(task, internalCall()));
  };

  it('holds for all replicas together, and delays no other prefix of the connection', async () => {
    const cluster = await FloodedCluster.of('omnipaxos', 1, 1e9);
    await setRate(cluster, 100_000);
    await cluster.pass(100);
    const connection = {};
    for (const id of cluster.ids) cluster.floodWithPuts(id, connection, 30, 5000);
    await cluster.pass(2000);
    cluster.completedRequests = 0;
    await cluster.pass(3000);
    expect(cluster.completedRequests).to.be.within(50, 75);
    expect(await timeOf(cluster, cluster.put(1, '/other', short, connection))).to.be.below(50);
    const deletion = cluster
      .api(1)
      .call(KVService.deleteRange, remove('/flood/1'), { ...contextOf(), connection });
    expect(await timeOf(cluster, deletion)).to.be.below(50);
    expect(cluster.replica(1).queue.heldBack()[0]).to.include({ prefix: '/flood/', connection });
  });

  for (const heldWrites of [1, 1500])
    it(`delays no other prefix of a clerk, with ${heldWrites} of its writes held back`, async () => {
      const cluster = await FloodedCluster.of('omnipaxos', 1, 1e9);
      const prefix = Buffer.from('/flöd/').toString('latin1');
      const clerk = cluster.clerk();
      const appends = (key: string, length: number) =>
        Promise.all(Array.from({ length }, (_, index) => clerk.append(`${key}${index % 50}`, 'v')));
      await setRate(cluster, 1, prefix);
      await setRate(cluster, 1e6, '/fast/');
      await cluster.run(clerk.put('/flöd/large', 'v'.repeat(100_000)));
      await cluster.pass(100);
      const held = appends('/flöd/', heldWrites);
      let isDone = false;
      void Promise.all([appends('/other/', 1100), appends('/fast/', 50)]).then(() => (isDone = true));
      await cluster.until(() => isDone, 500);

      await setRate(cluster, 0, prefix);
      await cluster.run(held);
      expect(await cluster.run(clerk.get('/flöd/0'))).to.have.lengthOf(Math.ceil(heldWrites / 50));
      expect(await cluster.run(clerk.get('/other/0'))).to.have.lengthOf(22);
      const openSessions = () => cluster.replica(cluster.proposer).status().openSessions;
      await cluster.run(clerk.close());
      expect(openSessions(), 'only that of replica 1').to.equal(1);
    });

  it('drops the writes of a stream whose time is over, and gets few at once from a clerk', async () => {
    const cluster = await FloodedCluster.of('omnipaxos', 1, 1e9);
    const clerk = cluster.clerk();
    await setRate(cluster, 1);
    await cluster.run(clerk.put('/flood/large', 'v'.repeat(100_000)));
    await cluster.pass(100);
    // The second write keeps the stream open.
    const expired = clerk.put('/flood/expired', 'v', { timeoutMs: 100 }).catch(() => undefined);
    const kept = clerk.put('/flood/kept', 'v');
    await cluster.run(expired);
    const later = Array.from({ length: 400 }, () => clerk.put('/flood/later', 'v'));
    await cluster.pass(150);
    const waiting = cluster.replica(cluster.proposer).queue.heldBack()[0]?.requests;
    await setRate(cluster, 0);
    await cluster.run(Promise.all([clerk.put('/other', 'v'), kept, ...later]));
    expect({ waiting, expired: await cluster.run(clerk.find('/flood/expired')) }).to.deep.equal({
      waiting: 257,
      expired: undefined,
    });
  });

  it('leaves room for the writes that wait for another prefix', async () => {
    const cluster = await FloodedCluster.of('omnipaxos', 1, 1e9);
    await setRate(cluster, 1000);
    await setRate(cluster, 500_000, '/other/');
    const connection = {};
    cluster.floodWithPuts(1, connection, 200, 50_000);
    await cluster.pass(200);
    const value = Buffer.alloc(50_000);
    await cluster.run(
      Promise.all(Array.from({ length: 20 }, () => cluster.put(1, '/other/a', value, connection))),
    );
  });

  const copyingWrites: Record<string, (cluster: FloodedCluster) => Promise<unknown>> = {
    'an append': (cluster) =>
      execute(cluster.replica(1), {
        kind: 'operation',
        operation: { kind: 'append', key: '/flood/a', value: 'v' },
        session: undefined,
      }),
    'a put with ignore_value': (cluster) =>
      cluster.api(1).call(KVService.put, put('/flood/a', '', { ignoreValue: true }), contextOf()),
  };
  for (const [name, write] of Object.entries(copyingWrites))
    it(`counts the value that ${name} copies into the history`, async () => {
      const cluster = await FloodedCluster.of('omnipaxos', 1, 1e9);
      await cluster.run(cluster.put(1, '/flood/a', Buffer.alloc(10_000)));
      await setRate(cluster, 10_000);
      await cluster.run(Promise.allSettled(Array.from({ length: 100 }, () => write(cluster))));
      expect(cluster.replica(1).view().get('/flood/a')?.version).to.be.within(2, 7);
    });

  it('admits a write far above it, and then rejects writes of both APIs until it is lifted', async () => {
    const cluster = await FloodedCluster.of('omnipaxos', 1, 1e9);
    await setRate(cluster, 1000);
    await cluster.run(cluster.put(1, '/flood/a', Buffer.alloc(20_000)));
    const text = execute(cluster.replica(1), {
      kind: 'operation',
      operation: { kind: 'append', key: '/flood/b', value: 'v' },
      session: undefined,
    }).catch(textOf);
    expect(await timeOf(cluster, text)).to.be.within(750, 850);
    const patient = cluster.put(1, '/flood/b', short).catch(textOf);
    expect(await timeOf(cluster, patient)).to.be.within(3000, 3100);
    for (const outcome of [await text, await patient])
      expect(outcome).to.match(/^RESOURCE_EXHAUSTED write rate exceeded for prefix .?\/flood\//);
    expect(cluster.replica(1).view().get('/flood/b')).to.equal(undefined);
    const waiting = cluster.put(1, '/flood/b', short);
    await setRate(cluster, 0);
    expect(await timeOf(cluster, waiting)).to.be.below(1000);
  });
});
