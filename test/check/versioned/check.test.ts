import { expect } from 'chai';
import { checkStore } from '../../../src/check/versioned/check.js';
import type { StoreHistory, TransactionCall, WatchRecord } from '../../../src/check/versioned/history.js';
import { ReferenceStore } from '../../../src/check/versioned/reference-store.js';
import type { StoreRule } from '../../../src/check/versioned/violation.js';
import {
  Entry,
  type Change,
  type Transaction,
  type TransactionResult,
} from '../../../src/client/store/requests.js';

const entry = (key: string, value: string, revision: number, createRevision = revision, version = 1): Entry =>
  new Entry({ key, bytes: Buffer.from(value), revision, createRevision, version });

const put = (written: Entry, previous?: Entry): Change => ({ kind: 'put', entry: written, previous });

/** A transaction that was called at a time and answered 5 later. */
const call = (
  calledAt: number,
  transaction: Transaction,
  reply: Partial<TransactionResult> & { readonly revision: number },
): TransactionCall => ({
  ...{ client: 'a', calledAt, transaction },
  answer: { at: calledAt + 5, reply: { succeeded: true, results: [undefined], ...reply } },
});

const unanswered = (calledAt: number, transaction: Transaction): TransactionCall => ({
  ...{ client: 'b', calledAt, transaction, answer: undefined },
});

const watch = (changes: readonly Change[], fields: Partial<WatchRecord> = {}): WatchRecord => ({
  ...{ client: 'w', keys: { prefix: '' }, fromRevision: 1 },
  changes: changes.map((change) => ({ at: 100, change })),
  ...fields,
});

const putX = (value: string): Transaction => ({ then: [{ put: 'x', value }] });
const one = entry('x', '1', 2);
const two = entry('x', '2', 4, 2, 2);

/** Revision 2: x = 1. Revision 3: another client's key. Revision 4: x = 2, without an answer. Revision 5: x is deleted. */
const correct: StoreHistory = {
  transactions: [
    call(10, putX('1'), { revision: 2 }),
    unanswered(20, putX('2')),
    call(40, { if: [{ key: 'x', value: '2' }], then: [{ delete: 'x' }] }, { revision: 5, results: [1] }),
    call(
      50,
      { if: [{ key: 'x', exists: true }], then: [], else: [{ get: 'x' }] },
      {
        ...{ revision: 6, succeeded: false, results: [[]] },
      },
    ),
  ],
  queries: [
    {
      ...{ client: 'a', calledAt: 60 },
      query: { keys: 'x', limit: 0, revision: 3, keysOnly: false },
      answer: { at: 65, reply: { entries: [one], hasMore: false, count: 1, revision: 6 } },
    },
  ],
  watches: [
    watch([put(one), put(two, one), { kind: 'delete', key: 'x', revision: 5, previous: two }]),
    watch([put(two, one)], { fromRevision: 3 }),
  ],
  compactions: [],
};

const check = (changes: Partial<StoreHistory>): StoreRule | undefined =>
  checkStore({ ...correct, ...changes }, new ReferenceStore())?.rule;

const [first, second, third, fourth] = correct.transactions as [
  ...[TransactionCall, TransactionCall, TransactionCall, TransactionCall],
];

describe('the checker of the versioned store', () => {
  it('accepts a correct history', () => {
    expect(checkStore(correct, new ReferenceStore())).to.equal(undefined);
  });

  const wrong: readonly (readonly [string, StoreRule, Partial<StoreHistory>])[] = [
    [
      'two writes of one revision',
      'a revision belongs to one write',
      { transactions: [...correct.transactions, call(41, putX('3'), { revision: 5 })] },
    ],
    [
      'a write behind a later one',
      'the order of revisions respects real time',
      { transactions: [{ ...first, calledAt: 70 }, second, third, fourth] },
    ],
    [
      'a read that goes back',
      'the order of revisions respects real time',
      {
        queries: correct.queries.map(({ answer, ...rest }) => ({
          ...{ ...rest, answer: { ...answer, reply: { ...answer.reply, revision: 4 } } },
        })),
      },
    ],
    [
      'a condition that was decided wrongly',
      'an answer fits the state at its revision',
      {
        transactions: [
          first,
          second,
          { ...third, transaction: { ...third.transaction, if: [{ key: 'x', value: '1' }] } },
          fourth,
        ],
      },
    ],
    [
      'a read of a missing key',
      'an answer fits the state at its revision',
      {
        transactions: [
          first,
          second,
          third,
          call(50, { then: [{ get: 'x' }] }, { revision: 6, results: [[two]] }),
        ],
      },
    ],
    [
      'a missing entry in a page',
      'an answer fits the state at its revision',
      {
        queries: correct.queries.map(({ answer, ...rest }) => ({
          ...{ ...rest, answer: { ...answer, reply: { ...answer.reply, entries: [] } } },
        })),
      },
    ],
    [
      'a change that no call made',
      'each change comes from one call',
      { transactions: [first, third, fourth] },
    ],
    [
      'a write that ran twice',
      'each change comes from one call',
      { watches: [watch([...[put(one), put(two, one)], put(entry('x', '2', 7, 7))])] },
    ],
    [
      'a watch with a gap',
      'a watch receives every change once and in order',
      {
        watches: [
          ...correct.watches,
          watch([put(one), { kind: 'delete', key: 'x', revision: 5, previous: two }]),
        ],
      },
    ],
    [
      'a watch that repeats a change',
      'a watch receives every change once and in order',
      { watches: [...correct.watches, watch([put(one), put(one)])] },
    ],
    [
      'a watch without the value before',
      'a watch receives every change once and in order',
      { watches: [...correct.watches, watch([put(one), put(two)])], compactions: [{ at: 100, revision: 3 }] },
    ],
    [
      'a watch that ended although it had everything before the compaction',
      'a watch ends only if it missed a change',
      { watches: [...correct.watches, watch([put(one)], { compactRevision: 3 })] },
    ],
  ];
  for (const [what, rule, changes] of wrong)
    it(`refuses ${what}`, () => {
      expect(check(changes)).to.equal(rule);
    });

  it('accepts a watch without values that were compacted', () => {
    const watches = [...correct.watches, watch([put(one), put(two)])];
    expect(check({ watches, compactions: [{ at: 100, revision: 4 }] })).to.equal(undefined);
    expect(check({ watches: [...correct.watches, watch([put(one)], { compactRevision: 4 })] })).to.equal(
      undefined,
    );
  });
});
