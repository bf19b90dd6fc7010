import { expect } from 'chai';
import * as fc from 'fast-check';
import type { OmnipaxosRecord } from '../../../src/engines/omnipaxos/messages.js';
import {
  omnipaxosJournal,
  omnipaxosRecordFromLog,
  omnipaxosRecordToLog,
} from '../../../src/engines/omnipaxos/records.js';
import { foldHardState, initialHardState } from '../../../src/storage/wal/hard-state.js';
import { logRecord, type LogRecord } from '../../../src/storage/wal/record.js';
import { HeldJournal } from '../../support/held-journal.js';
import { ballotOf, ballots, valueOf } from '../../support/paxos-values.js';
import { thrown } from '../../support/rejection.js';

const slot = fc.integer({ min: 0, max: 2 ** 40 });
const records: fc.Arbitrary<OmnipaxosRecord> = fc.oneof(
  fc.record({ kind: fc.constant('promise' as const), ballot: ballots }),
  fc.record({ kind: fc.constant('truncate' as const), from: slot, ballot: ballots }),
  fc.record({
    kind: fc.constant('entry' as const),
    slot,
    ballot: ballots,
    value: fc.uint8Array({ maxLength: 20 }),
  }),
  fc.record({ kind: fc.constant('decided' as const), decidedEnd: slot.map((end) => end + 1) }),
  fc.record({ kind: fc.constant('accepted-ballot' as const), ballot: ballots }),
  fc.record({ kind: fc.constant('floor' as const), floor: slot }),
);

describe('OmniPaxos records in the write-ahead log', () => {
  it('survive a round trip', async () => {
    const seen = new Set<string>();
    await fc.assert(
      fc.property(records, (record) => {
        seen.add(record.kind);
        expect(omnipaxosRecordFromLog(omnipaxosRecordToLog(record))).to.deep.equal(record);
      }),
    );
    expect(seen.size).to.equal(6);
  });

  it('determine the hard state: promise, decided index and floor', () => {
    const hard = (
      [
        { kind: 'promise', ballot: ballotOf(4, 3) },
        { kind: 'decided', decidedEnd: 7 },
        { kind: 'floor', floor: 5 },
      ] satisfies OmnipaxosRecord[]
    )
      .map(omnipaxosRecordToLog)
      .reduce(foldHardState, initialHardState);
    expect(hard).to.deep.include({
      decidedThrough: 6,
      floor: 5,
      rangePromise: { from: 0, round: 4, replica: 3 },
    });
  });

  it('ignore the records of other components', () => {
    for (const kind of ['pin', 'done', 'peer-lsn'] as const) {
      expect(omnipaxosRecordFromLog(logRecord(kind, { replica: 2, payload: valueOf('x') }))).to.equal(
        undefined,
      );
    }
  });

  it('reject the records of another engine or group', () => {
    for (const kind of ['promise', 'decided', 'round'] as const) {
      const { message } = thrown(
        () => omnipaxosRecordFromLog(logRecord(kind, { slot: 1, round: 1, replica: 2 })),
        Error,
      );
      expect(message).to.include(`kind ${kind}`).and.include('omnipaxos');
    }
    const foreign = { ...omnipaxosRecordToLog({ kind: 'floor', floor: 1 }), group: 3 };
    expect(thrown(() => omnipaxosRecordFromLog(foreign), Error).message).to.include('group 3');
  });

  it('pass through the journal adapter in order', async () => {
    const log = new HeldJournal<LogRecord>();
    const journal = omnipaxosJournal(log);
    let synced = 0;
    void journal.append([{ kind: 'promise', ballot: ballotOf(1, 2) }]).then(() => (synced += 1));
    void journal.appendLazily([{ kind: 'decided', decidedEnd: 1 }]).then(() => (synced += 1));
    expect(log.appended.map(({ lazy, records: [record] }) => [lazy, record?.kind])).to.deep.equal([
      [false, 'range-promise'],
      [true, 'decided-through'],
    ]);
    await Promise.resolve();
    expect(synced).to.equal(0);
    log.sync();
    await new Promise((resolve) => setImmediate(resolve));
    expect(synced).to.equal(2);
    log.hasSpace = false;
    expect(journal.hasSpace).to.equal(false);
  });
});
