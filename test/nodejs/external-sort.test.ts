import { expect } from 'chai';
import { readdir } from 'node:fs/promises';
import { ExternalSort } from '../../src/nodejs/external-sort.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';

describe('an external sort', () => {
  for (const count of [0, 4, 5, 400])
    it(`sorts ${count} items stably with memory for five, in files without names`, async () => {
      const directory = await temporaryDirectory();
      const items = Array.from({ length: count }, (_, index) => ({
        index,
        rank: (index * 7) % 13,
        text: '\xff\0',
      }));
      const compare = (one: { rank: number }, other: { rank: number }) => one.rank - other.rank;
      const sort = new ExternalSort({
        compare,
        bytesOf: () => 10_000,
        memoryBytes: 50_000,
        directory: directory.path,
      });
      try {
        for (const item of items) await sort.add(item);
        expect(await readdir(directory.path)).to.deep.equal([]);
        const sorted = [];
        for await (const item of sort.sorted()) sorted.push(item);
        expect(sorted).to.deep.equal(items.toSorted(compare));
      } finally {
        await sort.close();
        await directory.remove();
      }
    });
});
