import { expect } from 'chai';
import { RevisionOrder } from '../../src/etcd-data/revision-order.js';

describe('the order of revisions', () => {
  const revisions = {
    'one revision': () => 7,
    'falling revisions': (position: number) => 30_000 - position,
    'sparse and repeated revisions': (position: number) =>
      Number.MAX_SAFE_INTEGER - ((position * 7919) % 1009) * 2 ** 43,
  };
  for (const [name, revisionAt] of Object.entries(revisions)) {
    it(`sorts ${name} by revision and number, and can be read twice`, () => {
      for (const length of [0, 1, 4096, 4097, 17_000]) {
        const entries = Array.from({ length }, (_, position) => ({
          revision: revisionAt(position),
          number: (position * 2_654_435_761) % 2 ** 33,
        }));
        const order = new RevisionOrder();
        for (const { revision, number } of entries) order.add(revision, number);
        entries.sort((one, other) => one.revision - other.revision || one.number - other.number);
        expect([...order.sorted()]).to.deep.equal(entries);
        expect([...order.sorted()]).to.deep.equal(entries);
      }
    });
  }
});
