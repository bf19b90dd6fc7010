import { expect } from 'chai';
import { AuthService, KVService, MaintenanceService, WatchService } from '../../gen/etcdserverpb/rpc.js';
import { recordProtection } from '../../src/api/admin/protection.js';
import { internalCall } from '../../src/api/call/call.js';
import { taskRunner } from '../../src/api/call/pipeline.js';
import { changeTask, unchanged } from '../../src/api/call/task.js';
import type { Stub } from '../../src/api/table.js';
import { CallError, toCallError } from '../../src/rpc/call-error.js';
import { metadataOf } from '../../src/rpc/metadata.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { reads, secretKey } from '../../src/sim/auth/requests.js';
import { simulate } from '../../src/sim/simulate.js';
import { put, range } from '../api/etcd/etcd-client.js';
import { putting, transaction } from '../state/driven-state.js';
import { rejection } from '../support/rejection.js';
import { seedsOfRun } from '../support/exhaustive.js';
import { seed } from '../support/run-settings.js';
import { SimulatedCluster } from '../support/simulated-cluster.js';
import { enableAuth } from '../support/users.js';
import { change } from './member-scenarios.js';

const contextOf = (token?: string) => ({
  metadata: metadataOf({ token }),
  connection: {},
  signal: new Cancellation(),
});

function tableAt(cluster: SimulatedCluster, machine: number) {
  const process = cluster.simulation.newProcess('client');
  return cluster.cluster.clientEnds(process.name, process, machine - 1)[0]!.api().table;
}

const callAt =
  (cluster: SimulatedCluster, machine: number, token?: string) =>
  <Request, Response>(stub: Stub<Request, Response>, request: Request) =>
    cluster.run(tableAt(cluster, machine).call(stub, request, contextOf(token)));

/** Opens a watch stream. `create` adds a watch of the secret key. */
function watchStream(cluster: SimulatedCluster, machine: number, token?: string) {
  const stream = { values: [] as string[], end: undefined as CallError | undefined };
  const context = contextOf(token);
  const handler = tableAt(cluster, machine).open(
    WatchService.watch,
    ({ events }, onSent) => {
      stream.values.push(...events.map(({ kv }) => kv!.value.toString()));
      void Promise.resolve().then(onSent);
    },
    {
      ...context,
      end: (error) => {
        stream.end = toCallError(error);
        context.signal.abort();
      },
    },
  );
  const request = WatchService.watch.requestDeserialize(reads.get(WatchService.watch.path)!);
  return Object.assign(stream, { create: () => handler.onMessage(request) });
}

describe('a client without credentials', () => {
  const runs = [
    { engine: 'omnipaxos', changesMembers: true },
    { engine: 'paxos', changesMembers: false },
    { engine: 'omnipaxos', groups: 2 },
  ] as const;
  for (const run of runs)
    it(`reads and changes nothing after Auth is enabled, amid faults: ${JSON.stringify(run)}`, async () => {
      const seedCount = seedsOfRun(1, 1).length;
      let wasEnabled = false;
      // Faults can keep a seed from enabling Auth, so further seeds follow until one has.
      for (let next = seed; next < seed + seedCount + (wasEnabled ? 0 : 20); next += 1) {
        const { verdict, tally } = await simulate({ ...run, seed: next, enablesAuth: true, hasTrace: false });
        expect(verdict, `seed ${next}`).to.deep.equal({ kind: 'passed' });
        wasEnabled ||= tally['groups that enabled Auth'] !== undefined;
      }
      expect(wasEnabled, 'Auth was enabled').to.equal(true);
    });

  for (const engine of ['omnipaxos', 'paxos'] as const)
    it(`is not admitted by a new member that has not received the state yet: ${engine}`, async () => {
      const cluster = await SimulatedCluster.start({
        engine,
        seed,
        replicaCount: 4,
        enablesAuth: true,
      });
      await change(cluster, 1, [], [4]);
      await cluster.pass(5000);
      await callAt(cluster, 1)(KVService.put, put(secretKey, 'before Auth'));
      await enableAuth(callAt(cluster, 1));
      cluster.isolate(4);
      cluster.cluster.rejoin(cluster.machine(4));
      await cluster.until(() => cluster.cluster.replicaOn(cluster.machine(4)) !== undefined);

      const status = await rejection(callAt(cluster, 4)(MaintenanceService.status, {}), CallError);
      expect(status.message).to.include('has not received the state');
      const stream = watchStream(cluster, 4);
      stream.create();
      const outcomes: Promise<string>[] = [];
      const read = () =>
        void outcomes.push(
          tableAt(cluster, 4)
            .call(KVService.range, { ...range(secretKey), serializable: true }, contextOf())
            .then(
              () => 'admitted',
              (error: unknown) => toCallError(error).reason,
            ),
        );
      read();
      cluster.replica(4).stateChanged.add(read);
      await cluster.pass(500);
      cluster.heal();
      await cluster.until(() => cluster.replica(4).view().administration.auth.isEnabled);
      await callAt(cluster, 1, 'root')(KVService.put, put(secretKey, 'after Auth'));
      await cluster.pass(1000);
      const reasons = await cluster.run(Promise.all(outcomes));
      expect(reasons).to.include('INVALID_CREDENTIALS').and.not.include('admitted');
      expect(stream.values).to.deep.equal([]);
      const { kvs } = await callAt(cluster, 4, 'root')(KVService.range, range(secretKey));
      expect(kvs[0]!.value.toString()).to.equal('after Auth');
    });

  for (const engine of ['omnipaxos', 'paxos'] as const)
    it(`reads and writes nothing at a replica that has missed the mark of an access file: ${engine}`, async () => {
      const cluster = await SimulatedCluster.start({ engine, seed, enablesAuth: true });
      const stream = watchStream(cluster, 3);
      stream.create();
      cluster.isolate(3);
      await cluster.pass(2000);
      const { clock } = cluster.simulation.newProcess('replica with a file');
      await cluster.run(recordProtection(cluster.replica(1), 'protect', clock, new Cancellation()));
      const secret = changeTask(transaction(putting(secretKey, 'secret')), unchanged);
      await cluster.run(taskRunner(cluster.replica(1)).run(secret, internalCall()));

      const table = tableAt(cluster, 3);
      const calls = [
        table.call(KVService.range, range(secretKey), contextOf()),
        table.call(KVService.put, put(secretKey, 'changed'), contextOf()),
      ].map((call) => rejection(call, CallError));
      cluster.heal();
      for (const { message } of await cluster.run(Promise.all(calls)))
        expect(message).to.include('--access FILE');
      await cluster.pass(1000);
      expect(stream.values).to.deep.equal([]);
      expect(stream.end?.code).to.equal('UNAVAILABLE');
    });

  it('loses a watch from a time without Auth, also on a stream that was opened with Auth', async () => {
    const cluster = await SimulatedCluster.start({ engine: 'omnipaxos', seed, enablesAuth: true });
    const root = callAt(cluster, 1, 'root');
    const write = (value: string) => root(KVService.put, put(secretKey, value)).then(() => cluster.pass(500));
    const early = watchStream(cluster, 2);
    early.create();
    await write('open');
    await enableAuth(root);
    await write('closed');
    const [late, ofRoot] = [watchStream(cluster, 2), watchStream(cluster, 2, 'root')];
    ofRoot.create();
    await cluster.pass(500);
    await write('for root');
    await root(AuthService.authDisable, {});
    await cluster.pass(500);
    late.create();
    await write('open again');
    await root(AuthService.authEnable, {});
    await write('closed again');
    expect([early.values, late.values]).to.deep.equal([['open'], ['open again']]);
    expect(ofRoot.values).to.deep.equal(['for root', 'open again']);
    // This code makes a client with credentials resume its watch.
    expect([early, late, ofRoot].map(({ end }) => end?.code)).to.deep.equal(Array(3).fill('UNAVAILABLE'));
  });
});
