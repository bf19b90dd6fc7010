import { expect } from 'chai';
import { internalCall } from '../../../src/api/call/call.js';
import { ElectionApi } from '../../../src/api/etcd/election.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import type { KeyRange } from '../../../src/state/mvcc/key-range.js';
import { refusalError } from '../../../src/api/etcd/errors.js';
import { PairedStates } from '../../replica/state-file/paired-states.js';
import { putting, transaction } from '../../state/driven-state.js';
import { WatchedStore } from './watched-store.js';

describe('an observer of an election', () => {
  it('skips the values that were deleted while it did not read', async () => {
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)));
    const list = (range: KeyRange, _signal?: unknown, revision = pair.store.revision) =>
      revision < pair.store.compactRevision
        ? Promise.reject(refusalError('revision-compacted'))
        : Promise.resolve({ revision, versions: [...pair.store.range(range, { revision })] });
    const queue = { keys: { list, read: (range: KeyRange) => list(range) } };
    const api = new ElectionApi(new WatchedStore(), queue as never, undefined as never);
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
});
