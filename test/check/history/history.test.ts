import { expect } from 'chai';
import { HistoryError, type Answer, type History } from '../../../src/check/history/history.js';
import { parseHistory, serializeHistory } from '../../../src/check/history/json-lines.js';
import { HistoryRecorder } from '../../../src/check/history/recorder.js';
import { callClerk } from '../../../src/check/load/call-clerk.js';
import { ClerkError } from '../../../src/client/errors.js';
import type { Operation } from '../../../src/state/operation.js';
import { ScriptedClient } from '../../support/history-entries.js';

const clockOf = (...times: number[]) => ({ now: () => times.shift() ?? NaN });
const put: Operation = { kind: 'put', key: 'k', value: '1' };
const get: Operation = { kind: 'get', key: 'k' };
const gaveUp = (outcome: 'unknown' | 'not-executed') =>
  new ClerkError({ kind: 'timed-out', message: 'late', outcome, failures: [] });

const rejection = async (promise: Promise<unknown>): Promise<unknown> => {
  try {
    await promise;
  } catch (error) {
    return error;
  }
  throw new Error('it passed');
};

describe('the history recorder', () => {
  it('records calls and their answers in the order of the calls', async () => {
    const recorder = new HistoryRecorder(clockOf(1, 2, 3, 4));
    const outer = recorder.begin('a', put);
    await recorder.record('b', get, () => Promise.resolve({ kind: 'get', value: '', found: false }));
    outer.answered({ kind: 'put' });
    expect(recorder.history).to.deep.equal([
      { client: 'a', operation: put, calledAt: 1, end: { kind: 'answered', at: 4, answer: { kind: 'put' } } },
      {
        client: 'b',
        operation: get,
        calledAt: 2,
        end: { kind: 'answered', at: 3, answer: { kind: 'get', value: '', found: false } },
      },
    ]);
  });

  it('excludes and counts calls that certainly were not executed', async () => {
    const recorder = new HistoryRecorder(clockOf(1, 2));
    const error = gaveUp('not-executed');
    expect(await rejection(recorder.record('a', put, () => Promise.reject(error)))).to.equal(error);
    expect(recorder.history).to.deep.equal([]);
    expect(recorder.notExecuted).to.equal(1);
  });

  it('records all other failures and calls in flight as unknown', async () => {
    const recorder = new HistoryRecorder(clockOf(1, 2, 3, 4, 5));
    for (const error of [gaveUp('unknown'), new Error('not a clerk error')]) {
      expect(await rejection(recorder.record('a', put, () => Promise.reject(error)))).to.equal(error);
    }
    recorder.begin('a', put);
    expect(recorder.history.map(({ end }) => end)).to.deep.equal([
      { kind: 'unknown', gaveUpAt: 2 },
      { kind: 'unknown', gaveUpAt: 4 },
      { kind: 'unknown' },
    ]);
  });

  it('accepts a single outcome for a call, and only a matching answer', () => {
    const call = new HistoryRecorder(clockOf(1, 2, 3, 4)).begin('a', put);
    expect(() => call.answered({ kind: 'append' })).to.throw(
      HistoryError,
      'a put cannot have the response of a append',
    );
    call.answered({ kind: 'put' });
    expect(() => call.unknown()).to.throw(HistoryError, 'already recorded');
    expect(() => call.notExecuted()).to.throw(HistoryError, 'already recorded');
  });

  it('calls a clerk, and distinguishes a missing key from an empty value', async () => {
    const calls: unknown[] = [];
    const recorded =
      <Value>(name: string, value: Value) =>
      (...args: readonly unknown[]) => {
        calls.push([name, ...args]);
        return Promise.resolve(value);
      };
    const clerk = {
      find: recorded<string | undefined>('find', undefined),
      put: recorded('put', undefined),
      append: recorded('append', undefined),
      putHash: recorded('putHash', 'before'),
    };
    const operations: Operation[] = [get, put, { ...put, kind: 'append' }, { ...put, kind: 'put-hash' }];
    const answers: Answer[] = [];
    for (const operation of operations) answers.push(await callClerk(clerk, operation, { timeoutMs: 9 }));
    expect(answers).to.deep.equal([
      { kind: 'get', value: '', found: false },
      { kind: 'put' },
      { kind: 'append' },
      { kind: 'put-hash', previousValue: 'before' },
    ]);
    const limits = { timeoutMs: 9 };
    expect(calls).to.deep.equal([
      ['find', 'k', limits],
      ['put', 'k', '1', limits],
      ['append', 'k', '1', limits],
      ['putHash', 'k', '1', limits],
    ]);
    expect(await callClerk({ ...clerk, find: recorded<string | undefined>('find', '') }, get)).to.deep.equal({
      kind: 'get',
      value: '',
      found: true,
    });
  });
});

describe('a serialized history', () => {
  const [a, b] = [new ScriptedClient('a'), new ScriptedClient('b', 'ключ\n')];
  const history: History = [
    a.put('1', 0, 1),
    b.get(undefined, 0.25, 2.5),
    b.append('é\u2028"\\', -3),
    { ...a.putHash('x', '', 5), end: { kind: 'unknown', gaveUpAt: 7 } },
    a.putHash('x', '1', 8, 9),
  ];
  const lines = serializeHistory(history).split('\n');
  const withLine = (number: number, line: string) =>
    lines.map((old, index) => (index === number - 1 ? line : old)).join('\n');

  it('has one line for each entry and can be parsed', () => {
    expect(lines).to.have.length(history.length + 2);
    expect(parseHistory(serializeHistory(history))).to.deep.equal(history);
    expect(parseHistory(serializeHistory([]))).to.deep.equal([]);
  });

  const entry = {
    client: 'a',
    operation: put,
    calledAt: 1,
    end: { kind: 'answered', at: 2, answer: { kind: 'put' } },
  };
  const damaged: readonly (readonly [string, string, string])[] = [
    [
      'is not a history',
      withLine(1, '{"format":"other","version":1}'),
      'line 1 is not {"format":"synod-history"',
    ],
    ['is empty', '', 'line 1 is not JSON'],
    [
      'has a later version',
      withLine(1, '{"format":"synod-history","version":2}'),
      'version 2; this release supports version 1',
    ],
    ['is truncated', serializeHistory(history).slice(0, -9), `line ${history.length + 1} is not JSON`],
    ['lacks a field', withLine(3, JSON.stringify({ ...entry, client: undefined })), 'line 3: client: '],
    ['has an additional field', withLine(3, JSON.stringify({ ...entry, more: 1 })), 'line 3: '],
    [
      'has an unknown operation',
      withLine(4, JSON.stringify({ ...entry, operation: { kind: 'swap' } })),
      'line 4: operation.kind: ',
    ],
    [
      'has a number instead of a text',
      withLine(2, JSON.stringify({ ...entry, operation: { ...put, value: 1 } })),
      'line 2: operation.value: ',
    ],
    [
      'has the answer to a different operation',
      withLine(2, JSON.stringify({ ...entry, operation: get })),
      'line 2: a get cannot have the response of a put',
    ],
    [
      'ends before it begins',
      withLine(2, JSON.stringify({ ...entry, calledAt: 3 })),
      'line 2: the end time 2 is before the start time 3',
    ],
    [
      'has a time that is not a number',
      withLine(2, JSON.stringify({ ...entry, calledAt: null })),
      'line 2: calledAt: ',
    ],
  ];
  for (const [what, text, message] of damaged) {
    it(`is rejected if it ${what}`, () => {
      expect(() => parseHistory(text)).to.throw(HistoryError, message);
    });
  }
});
