import { expect } from 'chai';
import type { HistoryEntry } from '../../../src/check/history/history.js';
import { findingOf } from '../../../src/check/report/finding.js';
import { ScriptedClient } from '../../support/history-entries.js';
import { violationIn } from '../../support/history-violation.js';

const [a, b] = [new ScriptedClient('1'), new ScriptedClient('2')];

describe('the finding of a violation', () => {
  const finding = (...history: HistoryEntry[]) => findingOf(history, violationIn(history));

  it('names the put that a stale read has missed', () => {
    const missed = a.put('new', 2, 3);
    expect(finding(a.put('old', 0, 1), missed, b.get('old', 4, 5))).to.deep.equal({
      sentence: 'Client 2 did not see the put of "new", which was acknowledged before its request began.',
      evidence: [missed],
    });
  });

  it('names a lost append among others', () => {
    const { sentence } = finding(
      a.append('x', 0, 1),
      a.append('y', 2, 3),
      a.append('z', 4, 5),
      b.get('xz', 6, 7),
    );
    expect(sentence).to.contain('did not see the append of "y"');
  });

  it('blames no write that was concurrent, or that another one may have replaced', () => {
    const general = 'Client 2 read "?", which no ordering of the requests can explain.';
    expect(finding(a.put('x', 0, 4), b.get('?', 4, 5)).sentence).to.equal(general);
    expect(finding(b.put('y', 0), a.put('x', 1, 2), b.get('?', 4, 5)).sentence).to.equal(general);
  });
});
