import { expect } from 'chai';
import type { HistoryEntry } from '../../../src/check/history/history.js';
import { axisOf, callsAround, intervalOf, pausesIn } from '../../../src/check/report/layout.js';
import { ScriptedClient } from '../../support/history-entries.js';
import { violationIn } from '../../support/history-violation.js';

const [a, b] = [new ScriptedClient('1'), new ScriptedClient('2')];

describe('the layout of a picture', () => {
  it('overlaps calls that touch, and no others', () => {
    const intervals = [a.put('1', 0, 5), b.get('1', 5, 6), a.put('2', 6.001)].map(intervalOf);
    const [first, touching, open] = intervals.map(axisOf(intervals));
    expect(touching!.left).to.be.below(first!.left + first!.width);
    expect(open!.left).to.be.above(touching!.left + touching!.width);
    expect(open!.left + open!.width).to.be.within(90, 100);
  });

  it('selects the last calls before the answer, and an early one that still runs', () => {
    const before = Array.from({ length: 1000 }, (_entry, index) => a.append('x', 2 * index, 2 * index + 1));
    const [slow, odd] = [b.append('y', 3, 5000), b.get('?', 2500, 2501)];
    const history = [...before, slow, odd, a.append('x', 3000, 3001)];
    expect(callsAround(history, violationIn(history), 5)).to.deep.equal([slow, ...before.slice(-5), odd]);
  });

  it('finds pauses only while calls wait and no key is answered', () => {
    const timedOut: HistoryEntry = { ...a.put('3', 5000), end: { kind: 'unknown', gaveUpAt: 6000 } };
    const history = [a.put('1', 0, 1), a.put('2', 1000, 1900), b.on('other').put('x', 1050, 1100), timedOut];
    expect(pausesIn(history).map(({ fromMs, toMs }) => [fromMs, toMs])).to.deep.equal([
      [1100, 1900],
      [5000, 6000],
    ]);
  });
});
