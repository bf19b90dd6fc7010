import { expect } from 'chai';
import { parseOptions } from '../../bench/options.js';
import { describeLoad, stagesOf } from '../../bench/plan.js';

const stagesFor = (line: string) => {
  const { loads, withPause } = parseOptions(line.split(' '));
  return stagesOf(loads, withPause).map((stage) => stage.loads.map(describeLoad));
};

describe('benchmark plan', () => {
  it('creates the keys that a selected load needs on its fresh cluster', () => {
    expect(stagesFor('--parts fresh,leader --operations get --in-flight 8')).to.deep.equal([
      ['fresh: put, 256 B, 64 clients', 'fresh: get, 256 B, 64 clients'],
      ['fresh: put, 4 KiB, 64 clients', 'fresh: get, 4 KiB, 64 clients'],
      ['fresh: put, 64 clients, 2 ms links', 'fresh: get, 64 clients, 2 ms links'],
      ['get, 8 in flight'],
    ]);
  });

  it('measures each row of the page once with --summary', () => {
    expect(stagesFor('--summary').map(({ length }) => length)).to.deep.equal([1, 3, 1, 1, 5, 7, 2, 6]);
  });

  it('lets explicit flags override --summary', () => {
    expect(stagesFor('--summary --parts leader --operations put --in-flight 1')).to.deep.equal([
      ['put, 1 in flight'],
    ]);
  });
});
