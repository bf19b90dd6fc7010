import { expect } from 'chai';
import { internalCall } from '../../../src/api/call/call.js';
import { ElectionApi } from '../../../src/api/etcd/election.js';
import { LockKeys } from '../../../src/api/etcd/lock-keys.js';
import { LockQueue } from '../../../src/api/etcd/lock-queue.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { instantClock, PairedStates } from '../../replica/state-file/paired-states.js';
import { putting, transaction } from '../../state/driven-state.js';
import { WatchedStore } from './watched-store.js';

describe('an observer of an election', () => {
  it('skips the values that were deleted while it did not read', async () => {
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)));
    const tasks = {
      run: () => Promise.resolve(),
      replica: { view: () => new ReadView(pair.state, instantClock) },
    };
    const queue = new LockQueue(new LockKeys(tasks as never, undefined as never), undefined as never);
    const api = new ElectionApi(new WatchedStore(), queue, undefined as never);
    const responses = api.observe({ name: Buffer.from('e') }, internalCall(), new Cancellation());
    const proclaim = (value: string) => pair.run(transaction(putting('e/1', value.repeat(500))));

    proclaim('a');
    let seen = '';
    for await (const { kv } of responses) {
      seen += String(kv!.value).charAt(0);
      if (seen === 'a') {
        for (const value of 'bcde') proclaim(value);
        await pair.keeper.commit();
      } else if (seen === 'ab') {
        pair.run({ kind: 'compact', revision: pair.store.revision });
        await pair.keeper.defragment();
      } else break;
    }
    expect(seen).to.equal('abe');
  });

  it('releases the values that it holds when its stream ends', async () => {
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)));
    const tasks = {
      run: () => Promise.resolve(),
      replica: { view: () => new ReadView(pair.state, instantClock) },
    };
    let holdCount = 0;
    const add = () => {
      holdCount += 1;
      return { onProgress: () => undefined, release: () => (holdCount -= 1) };
    };
    const backend = Object.assign(new WatchedStore(), { view: () => ({ waitingResponses: { add } }) });
    const queue = new LockQueue(new LockKeys(tasks as never, undefined as never), undefined as never);
    const api = new ElectionApi(backend, queue, undefined as never);
    const responses = api.observe({ name: Buffer.from('e') }, internalCall(), new Cancellation());

    for (const value of 'ab') {
      pair.run(transaction(putting('e/1', value)));
      await responses.next();
    }
    expect(holdCount).to.equal(1);
    await responses.return(undefined);
    expect(holdCount).to.equal(0);
  });
});
