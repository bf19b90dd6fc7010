import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Clerk } from '../../../../src/index.js';
import { PendingCall } from '../pending-call.js';
import { disturbedMs, randomFor, scenario, timeoutMs } from '../report.js';
import { expectValue, KvpaxosCluster } from './cluster.js';

const suite = 'kvpaxos';
const minorityWaitMs = disturbedMs(1000);

/** The tests share one cluster and depend on their order. */
describe('kvpaxos', () => {
  describe('Partitioned servers and client', () => {
    let cluster: KvpaxosCluster;
    let each: readonly Clerk[];
    let stuckPut: PendingCall<void>;
    let stuckGet: PendingCall<string>;

    before(async () => {
      cluster = await KvpaxosCluster.start({ serverCount: 5, random: randomFor('partition') });
      each = cluster.clerkForEach();
    });
    after(() => cluster.close());

    scenario(suite, 'No partition', timeoutMs, async ({ observe }) => {
      observe(cluster);
      await each[0]!.put('1', '12');
      await each[2]!.put('1', '13');
      await expectValue(each[3]!, '1', '13');
    });

    scenario(suite, 'Progress in majority', timeoutMs, async ({ observe }) => {
      observe(cluster);
      cluster.faults.partition([2, 3, 4], [0, 1]);
      await each[2]!.put('1', '14');
      await expectValue(each[4]!, '1', '14');
    });

    scenario(suite, 'No progress in minority', timeoutMs, async ({ observe }) => {
      observe(cluster);
      stuckPut = new PendingCall(each[0]!.put('1', '15'));
      stuckGet = new PendingCall(each[1]!.get('1'));
      await sleep(minorityWaitMs);
      expect(stuckPut.isSettled, 'the Put in the minority has returned').to.equal(false);
      expect(stuckGet.isSettled, 'the Get in the minority has returned').to.equal(false);
      await expectValue(each[4]!, '1', '14');
      await each[3]!.put('1', '16');
      await expectValue(each[4]!, '1', '16');
    });

    scenario(suite, 'Completion after heal', timeoutMs, async ({ observe }) => {
      observe(cluster);
      cluster.faults.partition([0, 2, 3, 4], [1]);
      await stuckPut.result('the Put of the healed server');
      expect(stuckGet.isSettled, 'the Get in the minority has returned').to.equal(false);
      await expectValue(each[4]!, '1', '15');
      await expectValue(each[0]!, '1', '15');
      cluster.faults.partition([0, 1, 2], [3, 4]);
      // The Get ran during all these writes, so any of their values is linearizable.
      const read = await stuckGet.result('the Get of the healed server');
      expect(read).to.be.oneOf(['14', '15', '16']);
      await expectValue(each[1]!, '1', '15');
    });
  });
});
