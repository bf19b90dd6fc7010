import { expect } from 'chai';
import type { HistoryEntry } from '../../../src/check/history/history.js';
import { explainViolation } from '../../../src/check/report/explanation.js';
import { renderPicture } from '../../../src/check/report/picture.js';
import { ScriptedClient } from '../../support/history-entries.js';
import { violationIn } from '../../support/history-violation.js';

const nasty = `<script>alert("1")</script>'&`;
const [a, b] = [new ScriptedClient('a'), new ScriptedClient('b<i>')];

const page = (history: readonly HistoryEntry[]) =>
  renderPicture(history, violationIn(history), { command: 'synod check' }).body;

const attributes = (tag: string): Map<string, string> =>
  new Map([...tag.matchAll(/ ([a-z-]+)="([^"]*)"/g)].map(([, name, value]) => [name!, value!]));

/** Attributes of the tags with this class. */
const withClass = (html: string, name: string): Map<string, string>[] =>
  [...html.matchAll(/<[a-z]+ [^>]*>/g)]
    .map(([tag]) => attributes(tag))
    .filter((tag) => tag.get('class')?.split(' ').includes(name));

/** Checks that all tags are closed in the right order. */
function expectBalanced(html: string): void {
  const open: string[] = [];
  for (const [, closing, name, rest] of html.matchAll(/<(\/?)([a-z][a-z0-9]*)([^>]*)>/g)) {
    if (closing === '/') expect(open.pop(), `what </${name}> closes`).to.equal(name);
    else if (name !== 'meta' && !rest!.endsWith('/')) open.push(name!);
  }
  expect(open).to.deep.equal([]);
}

describe('the picture of a violation', () => {
  const unknown: HistoryEntry = { ...b.append('?', 1), end: { kind: 'unknown', gaveUpAt: 2 } };
  const history = [a.put(nasty, 0, 3), unknown, b.get('old', 4, 5), a.put('later', 6, 7)];
  const html = page(history);

  it('has a row for each call up to the impossible answer, and numbers the legal order', () => {
    expect(
      [...html.matchAll(/<li class="(\w+)"><b class="number">(\d*)/g)].map((match) => match.slice(1)),
    ).to.deep.equal([
      ['placed', '1'],
      ['unknown', ''],
      ['culprit', ''],
    ]);
  });

  it('draws the faults during the calls, lists earlier ones, and omits later ones', () => {
    const faults = [
      { text: 'earlier', fromMs: -9, toMs: -8 },
      { text: 'during', fromMs: -1, toMs: 2 },
      { text: 'afterwards', fromMs: 6, toMs: 7 },
    ];
    const { body } = renderPicture(history, violationIn(history), { command: '', faults });
    expect(withClass(body, 'fault')).to.have.length(1);
    expect(body).to.contain('<div>during').and.contain(' earlier</li>').and.not.contain('afterwards');
  });

  it('escapes keys, values and client names', () => {
    expect(html).to.contain('&lt;script&gt;alert').and.not.contain('<script').and.not.contain('b<i>');
    expectBalanced(html);
    expectBalanced(page([new ScriptedClient('x', nasty).get('"><img src=x>', 0, 1)]));
  });

  it('stays small with long values, and marks their first difference', () => {
    const list = 'x'.repeat(300_000);
    const long = page([a.put(`${list}y`, 0, 1), b.get(`${list}z`, 2, 3)]);
    expect(long).to.have.length.below(30_000);
    expect(long)
      .to.contain('x<mark>y</mark>')
      .and.contain('x<mark>z</mark>')
      .and.contain('The first 300000 characters of the two values are identical');
  });

  it('shows the last calls and the missed write, and more on request', () => {
    const before = Array.from({ length: 3000 }, (_entry, index) =>
      a.append('x', 2 * index + 2, 2 * index + 3),
    );
    const [few, many] = page([a.put('lost', 0, 1), ...before, b.get('x', 9000, 9001)]).split('class="more"');
    expect(few).to.contain('10 of 3002 requests').and.contain('put &quot;lost&quot; → done');
    expect(withClass(many!, 'bar')).to.have.length(202);
  });
});

describe('the explanation of a violation', () => {
  const explain = (...history: HistoryEntry[]) => explainViolation(violationIn(history));

  it('names the answer and the value of the key', () => {
    expect(explain(a.put('1', 0, 1), a.put('2', 2, 3), b.get('1', 4, 5))).to.equal(
      'Client b<i> called get on key "k" and received "1" (4 to 5). No ordering of the operations started by then ' +
        'allows that response. In the order shown, the key held "2" after operations 1 to 2.',
    );
    expect(explain(b.get('1', 4, 5))).to.contain('the key was missing before the first operation');
    expect(explain(a.put('1', 0, 1), b.get(undefined, 4, 5))).to.contain('received missing');
    expect(explain(a.put('1', 0, 1), b.putHash('x', '2', 4, 5))).to.contain(
      'put-hash "x" on key "k" and received before: "2"',
    );
  });

  it('names what was not proven', () => {
    const violation = violationIn([b.get('1', 4, 5)]);
    expect(explainViolation({ ...violation, narrowed: false })).to.contain(
      'An earlier response may also be impossible',
    );
    expect(explainViolation({ ...violation, unlessHashesCollide: true })).to.contain(
      'depend on a hash collision',
    );
  });
});
