import { expect } from 'chai';
import { AuthService, KVService } from '../../gen/etcdserverpb/rpc.js';
import { toCallError } from '../../src/rpc/call-error.js';
import { requestIdKey } from '../../src/rpc/metadata.js';
import { put, range } from '../api/etcd/etcd-client.js';
import { seedsOfRun } from '../support/exhaustive.js';
import { simulatedCalls, tokenTtlMs } from '../support/simulated-calls.js';
import { SimulatedCluster } from '../support/simulated-cluster.js';
import { enableAuth, shopGrant, shopRange, tokenOf, type CallMethod } from '../support/users.js';

interface Observation {
  readonly startMs: number;
  readonly endMs: number;
  /** Undefined if the request was denied. */
  readonly revision: number | undefined;
}

/** Clients read and write at random replicas, while `root` withdraws and grants their permission and replicas fail. */
async function changePermissionsUnderLoad(cluster: SimulatedCluster) {
  const [{ clock }, at, random] = [cluster, simulatedCalls(cluster), cluster.simulation.randomFor('test')];
  await cluster.run(enableAuth(at(1)));
  const tokens = new Map<string, string>();
  const observe = async (
    user: string,
    send: (call: CallMethod) => Promise<{ header: { revision: bigint } | undefined }>,
  ): Promise<Observation> => {
    const [startMs, requestId] = [clock.now(), random.hex(16)];
    for (;;) {
      const id = 1 + random.below(3);
      try {
        if (!tokens.has(user)) tokens.set(user, await tokenOf(at(id), user));
        const { header } = await send(at(id, { token: tokens.get(user)!, [requestIdKey]: requestId }));
        return { startMs, endMs: clock.now(), revision: Number(header!.revision) };
      } catch (error) {
        const { code } = toCallError(error);
        if (code === 'PERMISSION_DENIED') return { startMs, endMs: clock.now(), revision: undefined };
        if (code === 'UNAUTHENTICATED') tokens.delete(user);
        else if (code !== 'UNAVAILABLE') throw error;
        await clock.sleep(20);
      }
    }
  };
  const requests: Observation[] = [];
  const gaps: { withdrawn: Observation; secret: Observation; granted: Observation }[] = [];
  const isRunning = () => gaps.length < 12;
  const administer = async () => {
    while (isRunning()) {
      await clock.sleep(random.between(100, 400));
      const withdrawn = await observe('root', (call) =>
        call(AuthService.roleRevokePermission, { role: 'shop', ...shopRange }),
      );
      const secret = await observe('root', (call) => call(KVService.put, put('shop/key', 'secret')));
      await clock.sleep(random.between(0, 200));
      await observe('root', (call) => call(KVService.put, put('shop/key', 'public')));
      gaps.push({
        withdrawn,
        secret,
        granted: await observe('root', (call) => call(AuthService.roleGrantPermission, shopGrant)),
      });
    }
  };
  const use = async (client: number) => {
    while (isRunning()) {
      requests.push(
        await observe('shop', (call) =>
          client % 2 === 0
            ? call(KVService.put, put('shop/own', 'x'))
            : call(KVService.range, range('shop/key')),
        ),
      );
      await clock.sleep(random.between(0, 20));
    }
  };
  const disturb = async () => {
    while (isRunning()) {
      const [id, crashes] = [1 + random.below(3), random.below(3) === 0];
      if (crashes) cluster.crash(id);
      else cluster.isolate(id);
      await clock.sleep(random.between(100, 700));
      if (crashes) cluster.boot(id);
      else cluster.heal();
      await clock.sleep(random.between(500, 1500));
    }
  };
  await cluster.run(Promise.all([administer(), disturb(), ...[0, 1, 2, 3, 4, 5].map(use)]), 600_000);
  await cluster.until(() => cluster.isConverged);
  return { requests, gaps };
}

describe('permissions in a simulated cluster', () => {
  for (const engine of ['omnipaxos', 'paxos'] as const)
    for (const seed of seedsOfRun(1, 2))
      it(`take effect at one point in the log: ${engine}, seed ${seed}`, async () => {
        const cluster = await SimulatedCluster.start({ engine, seed });
        const { requests, gaps } = await changePermissionsUnderLoad(cluster);
        const denied = requests.filter(({ revision }) => revision === undefined);
        expect(denied.length).to.be.within(1, requests.length - 1);
        for (const { withdrawn, secret, granted } of gaps) {
          expect(
            granted.revision! - withdrawn.revision!,
            'writes without the permission, with two of root',
          ).to.equal(2);
          const isLeak = ({ revision, startMs, endMs }: Observation) =>
            revision === secret.revision ||
            (revision !== undefined && startMs > withdrawn.endMs && endMs < granted.startMs);
          expect(requests.filter(isLeak), 'reads without the permission').to.deep.equal([]);
        }
        const isExplained = ({ startMs, endMs }: Observation) =>
          gaps.some(({ withdrawn, granted }) => endMs >= withdrawn.startMs && startMs <= granted.endMs);
        expect(
          denied.filter((one) => !isExplained(one)),
          'denied with the permission',
        ).to.deep.equal([]);
        expect(new Set(cluster.ids.map((id) => cluster.replica(id).digest)).size).to.equal(1);
      });

  it('a token works at every replica at once, and expires where it is not used', async () => {
    const cluster = await SimulatedCluster.start({ engine: 'omnipaxos' });
    const at = simulatedCalls(cluster);
    await cluster.run(enableAuth(at(1)));
    const token = await cluster.run(tokenOf(at(cluster.proposer), 'shop'));
    const read = (id: number) =>
      at(id, { token })(KVService.range, range('shop/a')).then(
        () => 'OK',
        (error: unknown) => toCallError(error).code,
      );
    const readAll = () => cluster.run(Promise.all(cluster.ids.map(read)));
    expect(await readAll()).to.deep.equal(['OK', 'OK', 'OK']);
    await cluster.pass(0.6 * tokenTtlMs);
    await cluster.run(read(1));
    await cluster.pass(0.6 * tokenTtlMs);
    expect(await readAll()).to.deep.equal(['OK', 'UNAUTHENTICATED', 'UNAUTHENTICATED']);
  });
});
