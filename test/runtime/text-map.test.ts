import { expect } from 'chai';
import * as fc from 'fast-check';
import { TextMap } from '../../src/runtime/text-map.js';

const keys = [1, 16_383, 16_384].flatMap((length) => ['a', 'b', 'c'].map((last) => last.padStart(length)));

describe('TextMap', () => {
  it('behaves like a Map for short and long keys', async () => {
    const steps = fc.array(fc.tuple(fc.constantFrom(...keys), fc.option(fc.nat(), { freq: 3 })));
    await fc.assert(
      fc.property(steps, (changes) => {
        const map = new TextMap<number>();
        const model = new Map<string, number>();
        for (const [key, value] of changes) {
          expect([map.has(key), map.get(key)]).to.deep.equal([model.has(key), model.get(key)]);
          if (value === null) expect(map.delete(key)).to.equal(model.delete(key));
          else expect(map.set(key, value).size).to.equal(model.set(key, value).size);
        }
        expect([...map]).to.deep.equal([...model]);
        expect([...map.keys()]).to.deep.equal([...model.keys()]);
      }),
    );
  });
});
