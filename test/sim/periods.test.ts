import { expect } from 'chai';
import type { HistoryEntry } from '../../src/check/history/history.js';
import { encodeCommand } from '../../src/state/parts/command.js';
import type { Operation, WriteOperation } from '../../src/state/operation.js';
import { ApplyOrder } from '../../src/sim/monitors/apply-order.js';
import { repeatedWrite, splitHistory, type Period } from '../../src/sim/periods.js';
import { session, writeCommand } from '../support/commands.js';

const put = (value: string): WriteOperation => ({ kind: 'put', key: 'k', value });

const periodWith = (beginMs: number, initial: string[], ...applied: string[]): Period => {
  const applyOrder = new ApplyOrder();
  for (const [slot, value] of applied.entries()) {
    applyOrder.observe(
      slot,
      [encodeCommand(writeCommand(session(1, 1), 'put', 'k', value))],
      [{ kind: 'put' }],
    );
  }
  return { beginMs, initial: initial.map(put), applyOrder };
};

const answered = (operation: Operation, calledAt: number, at: number): HistoryEntry => ({
  client: '1',
  operation,
  calledAt,
  end: {
    kind: 'answered',
    at,
    answer: operation.kind === 'get' ? { kind: 'get', value: '', found: false } : { kind: 'put' },
  },
});
const unknown = (operation: Operation, calledAt: number, gaveUpAt?: number): HistoryEntry => ({
  client: '1',
  operation,
  calledAt,
  end: { kind: 'unknown', gaveUpAt },
});

/** The values written in each period. */
const valuesOf = (history: readonly HistoryEntry[], periods: readonly Period[]): string[][] =>
  splitHistory(history, periods).map((part) =>
    part.history.map(({ operation }) => (operation.kind === 'get' ? 'get' : operation.value)),
  );

describe('the history of a run with a restore', () => {
  it('assigns each call to the period in which it was executed', () => {
    const periods = [periodWith(0, [], 'a', 'b', 'c'), periodWith(100, ['a'], 'd')];
    const history = [
      answered(put('a'), 10, 20),
      answered({ kind: 'get', key: 'k' }, 90, 110),
      answered(put('b'), 90, 110),
      unknown(put('c'), 95),
      answered(put('d'), 99, 110),
      unknown(put('e'), 99),
      answered(put('f'), 99, 110),
      answered({ kind: 'get', key: 'k' }, 101, 110),
      unknown(put('g'), 50, 60),
    ];
    expect(valuesOf(history, periods)).to.deep.equal([
      ['a', 'b', 'c', 'g'],
      ['a', 'd', 'f', 'get'],
    ]);
    const [, second] = splitHistory(history, periods);
    expect(second?.history.map(({ calledAt }) => calledAt)).to.deep.equal([98, 100, 100, 101]);
    expect(['a', 'd', 'b'].map((value) => second?.witnessOrder(put(value)))).to.deep.equal([
      -1,
      0,
      undefined,
    ]);
  });

  it('reports a write that both clusters executed', () => {
    const history = [unknown(put('a'), 10), answered(put('b'), 20, 30)];
    expect(repeatedWrite(history, [periodWith(0, [], 'a'), periodWith(100, [], 'b')])).to.equal(undefined);
    expect(repeatedWrite(history, [periodWith(0, [], 'a', 'b'), periodWith(100, [], 'b')])).to.deep.equal(
      put('b'),
    );
  });
});
