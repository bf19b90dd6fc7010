import { expect } from 'chai';
import { internalCall } from '../../../src/api/call/call.js';
import type { TaskRunner } from '../../../src/api/call/task.js';
import { LockCleanup } from '../../../src/api/etcd/lock-cleanup.js';
import { LockKeys } from '../../../src/api/etcd/lock-keys.js';
import { LockQueue } from '../../../src/api/etcd/lock-queue.js';
import type { WatchFeed } from '../../../src/api/etcd/watch-feed.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import type { KeyRange } from '../../../src/state/mvcc/key-range.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { countRows, instantClock, PairedStates } from '../../replica/state-file/paired-states.js';
import { putting, transaction } from '../../state/driven-state.js';
import { turns } from '../../support/fake-clock.js';

describe('many callers that wait for one lock', () => {
  it('share the reads of its keys, and each waits for the one before it', async () => {
    const leases = Array.from({ length: 300 }, (_, index) => BigInt(index + 1));
    const names = leases.map((lease) => `lock/${lease.toString(16)}`);
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 1000);
    for (const name of names) pair.run(transaction(putting(name, '')));
    await pair.keeper.commit();
    const revisions = new Map(names.map((name) => [name, pair.store.get(name)!.createRevision]));
    const awaited = new Map<string, string>();
    const feed = {
      nextChange: ([before, own]: KeyRange[]) => new Promise(() => awaited.set(own!.key, before!.key)),
    };
    const { administration } = pair.state;
    const tasks = { replica: { administration, view: () => new ReadView(pair.state, instantClock) } };
    const keys = new LockKeys(tasks as unknown as TaskRunner, feed as unknown as WatchFeed);
    keys.change = ({ key }) => Promise.resolve({ revision: revisions.get(key)!, succeeded: true });
    const queue = new LockQueue(keys, new LockCleanup(instantClock, new Cancellation(), 0));
    const rows = countRows(pair, 'k');

    const [first] = leases.map((lease) =>
      queue.acquire({ name: 'lock', lease, value: undefined }, internalCall(), new Cancellation()),
    );
    expect((await first!).key).to.equal(names[0]);
    await turns();
    expect(names.slice(1).map((name) => awaited.get(name))).to.deep.equal(names.slice(0, -1));
    expect(rows.take()).to.be.within(names.length, 3 * names.length);
  });
});
