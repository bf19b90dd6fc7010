import { expect } from 'chai';
import * as fc from 'fast-check';
import { InFlightMap } from '../../src/runtime/in-flight-map.js';

describe('InFlightMap', () => {
  it('has the entries of a Map, in the same order', async () => {
    const steps = fc.array(fc.tuple(fc.nat(4), fc.boolean()), { minLength: 200 });
    await fc.assert(
      fc.property(steps, (changes) => {
        const [map, model] = [new InFlightMap<number, number>(), new Map<number, number>()];
        changes.forEach(([key, isSet], value) => {
          if (isSet) for (const each of [map, model]) each.set(key, value);
          else expect(map.delete(key)).to.equal(model.delete(key));
          expect(String([...map])).to.equal(String([...model]));
        });
      }),
      { numRuns: 20 },
    );
  });
});
