import { expect } from 'chai';
import { defaultSessionParameters, type SessionParameters } from '../../../src/state/limits.js';
import type { Session, WriteResult } from '../../../src/state/operation.js';
import { Sessions } from '../../../src/state/sessions/sessions.js';
import { identityOf } from '../../../src/state/sessions/session-entry.js';
import { session } from '../../support/commands.js';

const put: WriteResult = { kind: 'put' };
const putHash = (previousValue: string): WriteResult => ({ kind: 'put-hash', previousValue });
/** Hash of a write. */
const content = identityOf({ first: 1, second: 2 });
/** Size of a reply without text. */
const bareBytes = 64;

const parametersOf = (changes: Partial<SessionParameters> = {}): SessionParameters => ({
  sessionLimit: 3,
  repliesLimitBytes: 10_000,
  sessionRepliesLimitBytes: 1000,
  sequenceWindow: 8,
  ...changes,
});

const withSessions = (count: number, changes: Partial<SessionParameters> = {}): Sessions => {
  const sessions = new Sessions(parametersOf(changes));
  for (let opened = 0; opened < count; opened += 1) sessions.open();
  return sessions;
};

/** Begins a write and, if it is accepted, records `result`. Returns the decision. */
const run = (sessions: Sessions, write: Session, result: WriteResult = put): string => {
  const decision = sessions.beginWrite(write, content);
  if (decision.kind === 'run') sessions.record(write, result, content.hash);
  return decision.kind === 'refused' ? decision.refusal : decision.kind;
};

describe('the session table', () => {
  it('leaves gaps between ids, which stay exact numbers after 10^9 sessions and beyond', () => {
    const gapAt = (nextClientId: number) => {
      const table = new Sessions(defaultSessionParameters, { firstClientId: 1, nextClientId, uses: 0 });
      table.skipIds(2 ** 48 - 1);
      return table.open() - nextClientId;
    };
    const highest = 2 ** 48 + 1e9 * (gapAt(2 ** 48) + 1);
    expect(highest).to.be.below(2 ** 53);
    expect([gapAt(highest), gapAt(2 ** 53 - 2 ** 45)]).to.deep.equal([2 ** 23 - 1, 0]);
  });

  it('issues ids from 1 and never reuses the id of an ended session', () => {
    const sessions = new Sessions(parametersOf());
    expect([sessions.open(), sessions.open()]).to.deep.equal([1, 2]);
    sessions.close(session(2, 1).clientId);
    sessions.close(session(1, 1).clientId);
    expect(sessions.size).to.equal(0);
    expect(sessions.open()).to.equal(3);
    expect(sessions.nextClientId).to.equal(4);
  });

  it('rejects ids that were never issued and ids of ended sessions, with different refusals', () => {
    const sessions = withSessions(1);
    const unissued = sessions.beginWrite(session(2, 1), content);
    expect(unissued).to.include({ kind: 'refused', refusal: 'never-issued' });
    expect(unissued).to.have.property('detail').that.includes('session 2 does not exist');
    sessions.close(session(1, 1).clientId);
    const ended = sessions.beginWrite(session(1, 1), content);
    expect(ended).to.include({ kind: 'refused', refusal: 'expired' });
    expect(ended).to.have.property('detail').that.includes('session 1 has expired');
  });

  it('adds the first random offset to the counter of ids, and keeps the sessions opened before', () => {
    const sessions = withSessions(2, { sessionLimit: 10 });
    sessions.close(session(2, 1).clientId);
    expect([sessions.open(100), sessions.open(50), sessions.open()]).to.deep.equal([103, 104, 105]);
    expect(run(sessions, session(1, 1))).to.equal('run');
    expect([2, 102, 106].map((id) => run(sessions, session(id, 1)))).to.deep.equal(
      Array(3).fill('never-issued'),
    );
    sessions.close(session(104, 1).clientId);
    expect(run(sessions, session(104, 1))).to.equal('expired');
    expect(run(sessions, session(103, 1))).to.equal('run');
  });

  it('refuses another write with the sequence of a recorded one', () => {
    const sessions = withSessions(1);
    run(sessions, session(1, 1));
    for (const other of [
      { first: 1, second: 3 },
      { first: 0, second: 2 },
    ]) {
      const decision = sessions.beginWrite(session(1, 1), identityOf(other));
      expect(decision).to.include({ kind: 'refused', refusal: 'sequence-reused' });
      expect(decision).to.have.property('detail').that.includes('sequence 1 of session 1');
    }
    expect(run(sessions, session(1, 1))).to.equal('duplicate');
  });

  it('ignores the second close of a session', () => {
    const sessions = withSessions(2);
    run(sessions, session(1, 1));
    for (let times = 0; times < 2; times += 1) sessions.close(session(1, 1).clientId);
    expect(sessions.size).to.equal(1);
    expect(sessions.repliesBytes).to.equal(0);
  });

  it('runs a write once and returns the recorded reply for duplicates', () => {
    const sessions = withSessions(1);
    expect(run(sessions, session(1, 1), putHash('before'))).to.equal('run');
    expect(run(sessions, session(1, 2), putHash('after'))).to.equal('run');
    for (const copy of [session(1, 1), session(1, 1)]) {
      expect(sessions.beginWrite(copy, content)).to.deep.equal({
        kind: 'duplicate',
        result: putHash('before'),
      });
    }
  });

  it('returns the recorded refusal for duplicates of a write that exceeded the value limit', () => {
    const sessions = withSessions(1);
    const refusal: WriteResult = { kind: 'refused', refusal: 'value-limit', detail: 'too large' };
    run(sessions, session(1, 1), refusal);
    expect(sessions.beginWrite(session(1, 1), content)).to.deep.equal({ kind: 'duplicate', result: refusal });
  });

  it('accepts sequences in any order', () => {
    const sessions = withSessions(1);
    expect([3, 1, 2].map((sequence) => run(sessions, session(1, sequence)))).to.deep.equal(
      Array(3).fill('run'),
    );
  });

  it('keeps the sequences of sessions separate', () => {
    const sessions = withSessions(2);
    expect(run(sessions, session(1, 1))).to.equal('run');
    expect(run(sessions, session(2, 1))).to.equal('run');
  });

  it('removes acknowledged replies and rejects their writes', () => {
    const sessions = withSessions(1);
    run(sessions, session(1, 1), putHash('some text'));
    run(sessions, session(1, 2));
    expect(sessions.repliesBytes).to.equal(2 * bareBytes + 'some text'.length);
    expect(run(sessions, session(1, 3, 1))).to.equal('run');
    expect(sessions.repliesBytes).to.equal(2 * bareBytes);
    expect(run(sessions, session(1, 1))).to.equal('already-acknowledged');
  });

  it('removes exactly the acknowledged replies, in steps of any size', () => {
    for (const through of [1, 2, 5, 7, 8, 2 ** 50]) {
      const sessions = withSessions(1);
      const recorded = [8, 2, 5, 7, 1];
      for (const sequence of recorded) run(sessions, session(1, sequence));
      run(sessions, session(1, through, through));
      const left = recorded.filter((sequence) => sequence > through);
      expect(sessions.repliesBytes, `through ${through}`).to.equal(left.length * bareBytes);
      for (const sequence of left) expect(run(sessions, session(1, sequence))).to.equal('duplicate');
    }
  });

  it('rejects a delayed write that its client has abandoned and acknowledged', () => {
    const sessions = withSessions(1);
    expect(run(sessions, session(1, 3, 2))).to.equal('run');
    expect(run(sessions, session(1, 2))).to.equal('already-acknowledged');
    expect(sessions.beginWrite(session(1, 1), content))
      .to.have.property('detail')
      .that.includes('sequence 1 of session 1')
      .and.includes('through 2');
  });

  it('never lowers an acknowledgement', () => {
    const sessions = withSessions(1);
    run(sessions, session(1, 5, 4));
    expect(run(sessions, session(1, 6, 0))).to.equal('run');
    expect(run(sessions, session(1, 4, 0))).to.equal('already-acknowledged');
  });

  it('applies the acknowledgement of a duplicate', () => {
    const sessions = withSessions(1);
    run(sessions, session(1, 1));
    run(sessions, session(1, 3));
    expect(run(sessions, session(1, 3, 2))).to.equal('duplicate');
    expect(sessions.repliesBytes).to.equal(bareBytes);
    expect(run(sessions, session(1, 2))).to.equal('already-acknowledged');
  });

  it('records only accepted writes', () => {
    const sessions = withSessions(1);
    run(sessions, session(1, 1));
    expect(() => sessions.record(session(1, 1), put)).to.throw('was not accepted');
    expect(() => sessions.record(session(2, 1), put)).to.throw('was not accepted');
  });
});

describe('the limits of the session table', () => {
  it('keep the sessions in use when a client only opens others', () => {
    const sessions = withSessions(6, { sessionLimit: 8 });
    for (const id of [1, 2, 3, 4, 5, 6]) run(sessions, session(id, 1));
    for (let opened = 0; opened < 100; opened += 1) sessions.open();
    expect(sessions.size).to.equal(8);
    // The others take half of the table.
    const outcomes = [1, 2, 3, 4, 5, 6].map((id) => run(sessions, session(id, 2)));
    expect(outcomes).to.deep.equal(['expired', 'expired', 'run', 'run', 'run', 'run']);
    expect(run(sessions, session(106, 1))).to.equal('run');
  });

  it('end the least recently used session when too many are opened', () => {
    const sessions = withSessions(3);
    run(sessions, session(1, 1));
    sessions.open();
    expect(sessions.size).to.equal(3);
    expect(run(sessions, session(2, 1))).to.equal('expired');
    expect(run(sessions, session(1, 2))).to.equal('run');
    sessions.open();
    expect(run(sessions, session(3, 1))).to.equal('expired');
    expect(run(sessions, session(4, 1))).to.equal('run');
  });

  it('count duplicates and rejected writes as use, in log order', () => {
    const sessions = withSessions(3);
    run(sessions, session(1, 2, 1));
    for (const id of [2, 3]) run(sessions, session(id, 1));
    expect(run(sessions, session(1, 1))).to.equal('already-acknowledged');
    sessions.open();
    expect(run(sessions, session(2, 1))).to.equal('expired');
    expect(run(sessions, session(3, 1))).to.equal('duplicate');
    run(sessions, session(4, 1));
    sessions.open();
    expect(run(sessions, session(1, 2))).to.equal('expired');
  });

  it('accept only the lowest open write of a session whose replies exceed their limit', () => {
    const sessions = withSessions(1, { sessionRepliesLimitBytes: 2 * bareBytes });
    for (const sequence of [2, 3]) expect(run(sessions, session(1, sequence))).to.equal('run');
    expect(run(sessions, session(1, 4)), 'exactly at the limit').to.equal('run');
    const refusal = sessions.beginWrite(session(1, 5), content);
    expect(refusal).to.include({ kind: 'refused', refusal: 'replies-full' });
    expect(refusal).to.have.property('detail').that.includes('192 bytes').and.includes('limit is 128');
    expect(run(sessions, session(1, 2)), 'a duplicate').to.equal('duplicate');
    expect(run(sessions, session(1, 1)), 'the lowest').to.equal('run');
  });

  it('do not record the refusal for full replies: the write runs when there is space', () => {
    const sessions = withSessions(1, { sessionRepliesLimitBytes: 2 * bareBytes });
    for (const sequence of [1, 2, 3]) run(sessions, session(1, sequence));
    const { repliesBytes } = sessions;
    expect(run(sessions, session(1, 4))).to.equal('replies-full');
    expect(sessions.repliesBytes).to.equal(repliesBytes);
    expect(run(sessions, session(1, 4, 3))).to.equal('run');
  });

  it('accept a write directly above its own acknowledgement', () => {
    const sessions = withSessions(1, { sessionRepliesLimitBytes: 0 });
    run(sessions, session(1, 1));
    run(sessions, session(1, 3, 2));
    expect(run(sessions, session(1, 5))).to.equal('replies-full');
    expect(run(sessions, session(1, 5, 4))).to.equal('run');
  });

  it('end sessions in order of use while all replies together exceed their limit', () => {
    const sessions = withSessions(3, { repliesLimitBytes: 4 * bareBytes });
    for (const id of [2, 1, 3]) run(sessions, session(id, 1));
    run(sessions, session(1, 2));
    expect(sessions.size, 'at the limit').to.equal(3);
    run(sessions, session(1, 3));
    expect(sessions.repliesBytes).to.equal(4 * bareBytes);
    expect(run(sessions, session(2, 1))).to.equal('expired');
    run(sessions, session(1, 4), putHash('é'.repeat(bareBytes)));
    expect(sessions.size, 'one reply can end several sessions').to.equal(0);
    expect(sessions.repliesBytes).to.equal(0);
    expect(run(sessions, session(1, 4))).to.equal('expired');
  });

  it('count the text of a reply in bytes', () => {
    const sessions = withSessions(1);
    run(sessions, session(1, 1), putHash('é'));
    expect(sessions.repliesBytes).to.equal(bareBytes + 2);
  });
});
