import { expect } from 'chai';
import * as fc from 'fast-check';
import {
  compacted,
  onAccept,
  onDecide,
  onPrepare,
  initialAcceptorState,
  type AcceptorState,
} from '../../../src/engines/paxos/acceptor.js';
import { checkTransition } from '../../../src/engines/paxos/invariants.js';
import type {
  AcceptReply,
  DecideReply,
  PaxosRecord,
  PrepareReply,
  Vote,
} from '../../../src/engines/paxos/messages.js';
import type { Ballot } from '../../../src/replicated-log/ballot.js';
import type { Step } from '../../../src/storage/journal.js';
import { ballotOf, ballots, highest, isLower, valueOf } from '../../support/paxos-values.js';

type Message =
  | { readonly kind: 'prepare'; readonly ballot: Ballot }
  | { readonly kind: 'accept'; readonly ballot: Ballot }
  | { readonly kind: 'decide' };
type Reply = PrepareReply | AcceptReply | DecideReply;

const slot = 5;
const decided = valueOf('decided');
/** Every proposer sends a single value per ballot. */
const valueUnder = ({ round, replica }: Ballot): Uint8Array => valueOf(`value of ${round}.${replica}`);

const handle = (
  state: AcceptorState,
  message: Message,
): { readonly state: AcceptorState; readonly step: Step<PaxosRecord, Reply> } => {
  switch (message.kind) {
    case 'prepare':
      return onPrepare(state, { slot, ballot: message.ballot });
    case 'accept':
      return onAccept(state, { slot, ballot: message.ballot, value: valueUnder(message.ballot) });
    case 'decide':
      return onDecide(state, { slot, value: decided });
  }
};

/** Reference model: keeps every granted message and derives each reply from all of them. */
class NaiveAcceptor {
  readonly #promises: { readonly ballot: Ballot }[] = [];
  readonly #votes: Vote[] = [];
  #decided = false;

  answer(message: Message): Reply {
    if (message.kind === 'decide') {
      this.#decided = true;
      return { kind: 'decide-ok' };
    }
    if (this.#decided) return { kind: 'decided', value: decided };
    const { ballot } = message;
    const granted = highest([...this.#promises, ...this.#votes]);
    if (granted !== undefined && isLower(ballot, granted.ballot)) {
      return { kind: 'reject', highestPromised: granted.ballot };
    }
    if (message.kind === 'prepare') {
      this.#promises.push({ ballot });
      return { kind: 'promise', vote: highest(this.#votes) };
    }
    this.#votes.push({ ballot, value: valueUnder(ballot) });
    return { kind: 'accept-ok' };
  }
}

const messages: fc.Arbitrary<Message[]> = fc.array(
  fc.oneof(
    { weight: 10, arbitrary: fc.record({ kind: fc.constant('prepare' as const), ballot: ballots }) },
    { weight: 10, arbitrary: fc.record({ kind: fc.constant('accept' as const), ballot: ballots }) },
    { weight: 1, arbitrary: fc.constant({ kind: 'decide' as const }) },
  ),
  { maxLength: 30 },
);

/** The acceptor state after a restart. */
const replay = (records: readonly PaxosRecord[]): AcceptorState => {
  let state: AcceptorState = initialAcceptorState;
  for (const record of records) {
    if (record.kind === 'decided') state = { phase: 'decided', value: record.value };
    else if (state.phase === 'decided') continue;
    else if (record.kind === 'promise') state = { ...state, promised: record.ballot };
    else if (record.kind === 'vote')
      state = { phase: 'open', promised: record.vote.ballot, vote: record.vote };
  }
  return state;
};

const replyOf = ({ atOnce, afterSync }: Step<PaxosRecord, Reply>): Reply => {
  expect([...atOnce, ...afterSync]).to.have.length(1);
  return [...atOnce, ...afterSync][0]!;
};

describe('Paxos acceptor', () => {
  it('replies like a reference model that keeps the whole history', async () => {
    await fc.assert(
      fc.property(messages, (sequence) => {
        const naive = new NaiveAcceptor();
        let state = initialAcceptorState;
        for (const message of sequence) {
          const next = handle(state, message);
          expect(replyOf(next.step)).to.deep.equal(naive.answer(message));
          checkTransition(slot, state, next.state);
          state = next.state;
        }
      }),
      { numRuns: 1000 },
    );
  });

  it('records everything that its replies depend on', async () => {
    await fc.assert(
      fc.property(messages, (sequence) => {
        const records: PaxosRecord[] = [];
        let state = initialAcceptorState;
        for (const message of sequence) {
          const next = handle(state, message);
          records.push(...next.step.records);
          state = next.state;
          expect(replay(records)).to.deep.equal(state);
        }
      }),
    );
  });

  it('releases only replies about decisions before the fsync', async () => {
    await fc.assert(
      fc.property(messages, (sequence) => {
        let state = initialAcceptorState;
        for (const message of sequence) {
          const next = handle(state, message);
          for (const { kind } of next.step.atOnce) expect(kind).to.be.oneOf(['decided', 'decide-ok']);
          for (const { kind } of next.step.afterSync) {
            expect(kind).to.be.oneOf(['promise', 'accept-ok', 'reject']);
          }
          state = next.state;
        }
      }),
    );
  });

  it('writes no duplicate records', async () => {
    await fc.assert(
      fc.property(messages, (sequence) => {
        const written = new Set<string>();
        let state = initialAcceptorState;
        for (const message of sequence) {
          const next = handle(state, message);
          for (const record of next.step.records) {
            expect(written).to.not.include(JSON.stringify(record));
            written.add(JSON.stringify(record));
          }
          state = next.state;
        }
      }),
    );
  });

  it('does not mutate the given state', () => {
    const before: AcceptorState = { phase: 'open', promised: ballotOf(1, 1), vote: undefined };
    for (const message of [
      { kind: 'prepare', ballot: ballotOf(2, 1) },
      { kind: 'accept', ballot: ballotOf(2, 1) },
      { kind: 'decide' },
    ] as const) {
      handle(before, message);
      expect(before).to.deep.equal({ phase: 'open', promised: ballotOf(1, 1), vote: undefined });
    }
  });

  it('answers a duplicate Prepare with the current state', () => {
    const ballot = ballotOf(3, 2);
    const vote: Vote = { ballot, value: valueUnder(ballot) };
    const { step } = onPrepare({ phase: 'open', promised: ballot, vote }, { slot, ballot });
    expect(step).to.deep.equal({ records: [], atOnce: [], afterSync: [{ kind: 'promise', vote }] });
  });

  it('rejects with the highest promised ballot', () => {
    const promised = ballotOf(3, 2);
    const state: AcceptorState = { phase: 'open', promised, vote: undefined };
    const reject = { kind: 'reject', highestPromised: promised };
    for (const ballot of [ballotOf(2, 3), ballotOf(3, 1)]) {
      expect(replyOf(handle(state, { kind: 'prepare', ballot }).step)).to.deep.equal(reject);
      expect(replyOf(handle(state, { kind: 'accept', ballot }).step)).to.deep.equal(reject);
    }
  });

  it('accepts a ballot above the promised one and promises it', () => {
    const state: AcceptorState = { phase: 'open', promised: ballotOf(1, 1), vote: undefined };
    const ballot = ballotOf(2, 1);
    expect(onAccept(state, { slot, ballot, value: decided }).state).to.deep.equal({
      phase: 'open',
      promised: ballot,
      vote: { ballot, value: decided },
    });
  });

  it('replies with its floor to requests below the floor', () => {
    expect(compacted(7)).to.deep.equal({ kind: 'compacted', floor: 7 });
  });
});
