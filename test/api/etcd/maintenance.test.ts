import { expect } from 'chai';
import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from '../../../gen/etcdserverpb/rpc.js';
import { Rights } from '../../../src/api/access/rights.js';
import type { User } from '../../../src/api/access/policy.js';
import { memberNumber } from '../../../src/api/etcd/header.js';
import { MaintenanceApi } from '../../../src/api/etcd/maintenance.js';
import type { ReplicaStatus } from '../../../src/replica/status.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { untilCompacted } from '../../../src/state/mvcc/history.js';
import { newLimits } from '../../../src/state/quotas/quota.js';
import { restored } from '../../state/mvcc/restored.js';
import { rejection } from '../../support/rejection.js';
import { seed } from '../../support/run-settings.js';
import { WatchedStore } from './watched-store.js';

/** The parts of a status that `Status` reads, of a replica in memory whose log is truncated. */
const inMemory = {
  ...{ id: 1, clusterId: 'c', serving: true, stateVersion: 5, peers: [] },
  log: { heldBytes: 0 },
  voters: { ids: [1], leaving: [], joining: [] },
};

describe('the Maintenance service', () => {
  let store: WatchedStore;
  let proposed: boolean[];
  const apiWith = (changes: object = {}): MaintenanceApi =>
    new MaintenanceApi({
      identity: store.identity,
      space: { limits: newLimits, members: [1, 2, 3], fullDisks: [2] },
      serving: false,
      stateFile: undefined,
      handover: { moveTo: () => Promise.resolve(false) },
      view: () => store.view(),
      status: () => ({ ...inMemory, ...changes }) as unknown as ReplicaStatus,
    });
  const dbSize = (): number => Number(apiWith().status().dbSize);

  beforeEach(() => {
    store = new WatchedStore();
    proposed = [];
  });

  it('reports a size above 0 for an empty store, because etcdctl divides by it', () => {
    expect(dbSize()).to.be.above(0);
  });

  it('reports what counts against the quota, which includes a history that is kept until it is compacted', () => {
    const value = 'x'.repeat(100_000);
    store.put(['a', value], ['b', value]);
    store.put(['a', value]);
    store.put(['a', value]);
    expect(dbSize()).to.be.within(200_000, 201_000);
    store.versions.raiseHistoryLimit(untilCompacted);
    const withHistory = dbSize();
    expect(withHistory).to.be.within(300_000, 301_000);
    store.versions = restored(store.versions);
    expect(dbSize(), 'after a snapshot').to.equal(withHistory);
    store.delete('a');
    store.compact(store.put(['c', '']));
    expect(dbSize()).to.be.within(100_000, 101_000);
  });

  const alarm = (action: AlarmAction, isAdmin: boolean) =>
    apiWith().alarm(
      { action, memberID: 1n, alarm: AlarmType.NOSPACE },
      {
        checkAdmin: (what) => new Rights(() => ({ name: 'a', isAdmin }) as User).checkMethod(what, 'admin'),
        barrier: () => expect.fail('a barrier without a majority'),
        setAlarm: ({ isActive }) => Promise.resolve(void proposed.push(isActive)),
      },
    );

  it('lists the full disk of another member for any user, also without a majority', async () => {
    const { alarms } = await alarm(AlarmAction.GET, false);
    expect(alarms).to.deep.equal([{ memberID: memberNumber('c', 2), alarm: AlarmType.NOSPACE }]);
  });

  it('lets only root raise and clear alarms, and proposes no end of an alarm that is not active', async () => {
    for (const action of [AlarmAction.ACTIVATE, AlarmAction.DEACTIVATE])
      expect((await rejection(alarm(action, false), CallError)).code).to.equal('PERMISSION_DENIED');
    expect((await alarm(AlarmAction.DEACTIVATE, true)).alarms).to.deep.equal([]);
    await alarm(AlarmAction.ACTIVATE, true);
    expect(proposed).to.deep.equal([true]);
  });

  it('reports a learner, but not a voter that is leaving', () => {
    const isLearner = (ids: number[], leaving: number[]): boolean =>
      apiWith({ voters: { ids, leaving, joining: [] } }).status().isLearner;
    expect([isLearner([2], []), isLearner([1, 2], []), isLearner([2], [1])]).to.deep.equal([
      true,
      false,
      false,
    ]);
  });

  it('reports a new voter as a learner until the change is settled', () => {
    const voters = { ids: [1, 2], leaving: [], joining: [1] };
    expect(apiWith({ voters }).status().isLearner).to.equal(true);
  });

  it('reports the state version as the storage version', () => {
    const versions = [4, 5].map((stateVersion) => apiWith({ stateVersion }).status().storageVersion);
    expect(versions).to.deep.equal(['4.0.0', '5.0.0']);
  });

  it(`keeps the hash of a revision through later writes and compactions (seed ${seed})`, async () => {
    const random = seededRandom(seed);
    const hashAt = async (revision: number): Promise<number> =>
      (await apiWith().hashKv({ revision: BigInt(revision) })).hash;
    const hashes = new Map<number, number>();
    for (let step = 0; step < 100; step += 1) {
      const key = `k${random.below(5)}`;
      const revision = random.below(4) === 0 ? store.delete(key, 'l') : store.put([key, 'v'.repeat(step)]);
      hashes.set(revision, await hashAt(0));
    }
    for (const compacted of hashes.keys()) {
      store.compact(compacted);
      for (const [revision, hash] of hashes) {
        if (revision >= compacted)
          expect(await hashAt(revision), `${revision}, compacted at ${compacted}`).to.equal(hash);
      }
    }
  });

  it('has different hashes for stores that differ in an old value', async () => {
    const hashWith = async (value: string): Promise<number> => {
      store = new WatchedStore();
      store.put(['a', value]);
      store.compact(store.put(['b', '']));
      return (await apiWith().hashKv({ revision: 0n })).hash;
    };
    expect(await hashWith('1')).not.to.equal(await hashWith('2'));
  });
});
