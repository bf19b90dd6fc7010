import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { unjoined } from '../../../src/state/shards/holdings.js';
import { configureStore } from '../../../src/state/shards/commands.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { summary, WatchedStore } from '../../api/etcd/watched-store.js';
import { DrivenState, putting, transaction } from '../../state/driven-state.js';
import { everything, instantClock, PairedStates } from './paired-states.js';

const value = 'x'.repeat(900_000);
const keys = ['a', 'b', 'c', 'd', 'e'];
const deletion = transaction({ kind: 'delete', range: { key: 'a', end: 'f' } });

describe('a compaction at the revision of a large deletion', () => {
  for (const isLast of [true, false]) {
    it(`frees the values in memory and on disk if ${isLast ? 'no' : 'another'} write has followed`, async () => {
      const pair = new PairedStates(new SimulatedDisk(seededRandom(1)));
      pair.run(transaction(putting('kept', 'old')));
      pair.run({ kind: 'compact', revision: pair.store.revision });
      for (const key of keys) pair.run(transaction(putting(key, value)));
      await pair.keeper.commit();
      pair.run(deletion);
      const { revision } = pair.store;
      const hash = async () => ({ ...(await new ReadView(pair.state, instantClock).hash(revision)) });
      const hashBefore = await hash();
      if (!isLast) pair.run(transaction(putting('kept', 'new')));
      pair.run({ kind: 'compact', revision });
      expect(pair.store.historyBytes).to.be.below(1000);

      const steps = [
        () => pair.expectNoLeak(),
        () => pair.restart(),
        () => pair.transfer(),
        () => pair.run(transaction(putting('kept', 'newer'), putting('a', 'again'))),
        () => pair.expectNoLeak(),
      ];
      for (const step of steps) {
        await step();
        pair.expectSame();
        const values = Array.from(pair.store.range(everything, { revision }), (version) => version.value);
        expect([values, pair.store.compactRevision, await hash()]).to.deep.equal([
          ['old'],
          revision,
          hashBefore,
        ]);
      }
    });
  }

  it('keeps them before state version 10', () => {
    const driven = new DrivenState();
    driven.state = new KeyValueStateMachine({
      sessionParameters: defaultSessionParameters,
      initialStateVersion: 9,
    });
    driven.apply({ kind: 'open-session', idOffset: 0 });
    for (const key of keys) driven.run(transaction(putting(key, value)));
    driven.run(deletion);
    const store = driven.state.versions;
    driven.run({ kind: 'compact', revision: store.revision });
    expect(store.historyBytes).to.be.above(keys.length * value.length);
  });

  function compactedUnderWatch() {
    const store = new WatchedStore();
    store.put(...keys.map((key) => [key, value] as const));
    const running = store.open();
    running.create(everything);
    running.take();
    const revision = store.delete('a', 'f');
    store.compact(revision);
    store.versions.dropLargeCompactedRevision();
    store.put(['later', '']);
    store.settle();
    return { store, running, revision };
  }

  it('lets a running watch receive the deletion, and reports to a new one where the history begins', () => {
    const { store, running, revision } = compactedUnderWatch();
    const responses = running.take();
    store.settle();
    responses.push(...running.take());
    expect(responses.flatMap(({ events }) => events)).to.have.length(keys.length + 1);
    const lastResponseFrom = (start: number) => {
      const client = store.open();
      client.create(everything, { startRevision: BigInt(start) });
      store.settle();
      return summary(client.take().at(-1)!);
    };
    expect(lastResponseFrom(revision)).to.include({ canceled: true, compactRevision: revision + 1 });
    expect(lastResponseFrom(revision + 1)).to.deep.include({ events: [`${revision + 1} later=`] });
  });

  it('leaves no gap before the history once there are shards, because a move copies from the compacted revision', () => {
    const { versions } = compactedUnderWatch().store;
    configureStore(versions, unjoined('root'));
    expect(versions.compactRevision).to.equal(versions.historyRevision);
  });
});
