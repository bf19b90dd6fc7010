import { expect } from 'chai';
import { parseOptions } from '../../bench/options.js';
import { describeLoad, stagesOf } from '../../bench/plan.js';

const stagesFor = (line: string) => {
  const { loads, withPause } = parseOptions(line.split(' '));
  return stagesOf(loads, withPause).map((stage) => stage.loads.map(describeLoad));
};

describe('benchmark plan', () => {
  it('gives each value size a fresh cluster, whose first load creates the keys', () => {
    expect(stagesFor('--parts fresh,leader --operations get --in-flight 8')).to.deep.equal([
      ['fresh: put, 8 in flight', 'fresh: get, 8 in flight'],
      ['fresh: put, 8 in flight, 4096 bytes', 'fresh: get, 8 in flight, 4096 bytes'],
      ['get, 8 in flight'],
    ]);
  });

  it('measures each row of the page once with --summary', () => {
    expect(stagesFor('--summary').map(({ length }) => length)).to.deep.equal([3, 3, 6]);
  });

  it('lets explicit flags override --summary', () => {
    expect(stagesFor('--summary --parts leader --operations put --in-flight 1')).to.deep.equal([
      ['put, 1 in flight'],
    ]);
  });
});
