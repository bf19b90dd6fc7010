import { expect } from 'chai';
import * as fc from 'fast-check';
import { emptyLog, type LogState } from '../../../src/engines/omnipaxos/accepted-log.js';
import { OmnipaxosCore } from '../../../src/engines/omnipaxos/core.js';
import type { Message, Outgoing } from '../../../src/engines/omnipaxos/messages.js';
import { omnipaxosRecordToLog } from '../../../src/engines/omnipaxos/records.js';
import { recoverOmnipaxos } from '../../../src/engines/omnipaxos/recovery.js';
import { Step } from '../../../src/engines/omnipaxos/step.js';
import { compareBallots, formatBallot, type Ballot } from '../../../src/replicated-log/ballot.js';
import { replicaId, type Slot } from '../../../src/replicated-log/ids.js';
import { fixedEpochs } from '../../../src/replicated-log/membership.js';
import { foldHardState, initialHardState } from '../../../src/storage/wal/hard-state.js';
import type { LogRecord } from '../../../src/storage/wal/record.js';
import { ballotOf, textOf } from '../../support/paxos-values.js';
import { acceptDecideOf, acceptSyncOf, prepareOf } from './omnipaxos-machine.js';

type Event =
  | { readonly kind: 'prepare'; readonly round: number; readonly replica: 1 | 3 }
  | { readonly kind: 'accept-sync' | 'accept-decide'; readonly share: number; readonly count: number }
  | { readonly kind: 'sync'; readonly count: number }
  | { readonly kind: 'heartbeats' | 'live-records' | 'crash' };

const share = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true });
const events: fc.Arbitrary<Event[]> = fc.array(
  fc.oneof(
    {
      weight: 3,
      arbitrary: fc.record({
        kind: fc.constant('prepare' as const),
        round: fc.integer({ min: 1, max: 12 }),
        replica: fc.constantFrom(1 as const, 3 as const),
      }),
    },
    {
      weight: 8,
      arbitrary: fc.record({
        kind: fc.constantFrom('accept-sync' as const, 'accept-decide' as const),
        share,
        count: fc.integer({ min: 0, max: 3 }),
      }),
    },
    {
      weight: 8,
      arbitrary: fc.record({ kind: fc.constant('sync' as const), count: fc.integer({ min: 1, max: 3 }) }),
    },
    {
      weight: 2,
      arbitrary: fc.record({
        kind: fc.constantFrom('heartbeats' as const, 'live-records' as const, 'crash' as const),
      }),
    },
  ),
  { minLength: 10, maxLength: 80, size: 'max' },
);

/** The value of a slot under a ballot. Nothing is decided here, so every leader has its own values. */
const textAt = (slot: Slot, ballot: Ballot) => `${slot} under ${formatBallot(ballot)}`;

/** Replica 2 with a disk that keeps only synced records, and all messages that it has sent. */
class Crashing {
  #round = 0;
  readonly #step = new Step((to, message) => this.#out({ kind: 'send', to, message }));
  #replica = this.#start(emptyLog);
  #disk: LogRecord[] = [];
  #waiting: { readonly records: readonly LogRecord[]; readonly out: readonly Outgoing[] }[] = [];
  #sync = 0;
  readonly promises: Ballot[] = [];
  readonly votes: { readonly ballot: Ballot; readonly texts: readonly string[] }[] = [];
  readonly claims: Ballot[] = [];
  crashes = 0;

  run(event: Event): void {
    const { phase, log } = this.#replica;
    switch (event.kind) {
      case 'prepare':
        this.#sync += 1;
        this.#receive(event.replica, prepareOf(ballotOf(event.round, event.replica), this.#sync));
        break;
      case 'accept-sync': {
        if (phase.kind !== 'promised') return;
        const { ballot } = phase;
        const isSame = compareBallots(ballot, log.accepted) === 0;
        const first = isSame ? log.acceptedEnd : Math.floor(event.share * (log.acceptedEnd + 1));
        const texts = Array.from({ length: event.count }, (_, index) => textAt(first + index, ballot));
        this.#receive(ballot.replica, acceptSyncOf(ballot, phase.sync, first, texts));
        break;
      }
      case 'accept-decide': {
        if (phase.kind !== 'following') return;
        const { ballot, sync, counter } = phase;
        const first = log.acceptedEnd;
        const texts = Array.from({ length: event.count }, (_, index) => textAt(first + index, ballot));
        this.#receive(ballot.replica, acceptDecideOf(ballot, sync, counter + 1, first, texts));
        break;
      }
      case 'sync':
        this.#synced(event.count);
        break;
      case 'heartbeats':
        for (const peer of [1, 3])
          this.#receive(peer, {
            kind: 'heartbeat',
            round: this.#round,
            ballot: undefined,
            candidate: false,
            led: false,
          });
        this.#replica.tick();
        this.#finishStep();
        break;
      case 'live-records':
        this.#waiting.push({ records: this.#replica.liveRecords().map(omnipaxosRecordToLog), out: [] });
        break;
      case 'crash':
        this.#crash();
    }
  }

  #start(log: LogState): OmnipaxosCore {
    const replica = new OmnipaxosCore({
      me: replicaId(2),
      peers: () => [1, 3].map(replicaId),
      epochs: fixedEpochs([1, 2, 3].map(replicaId)),
      log,
      step: this.#step,
      mayVote: () => true,
      hasSpace: () => true,
    });
    replica.start();
    for (const peer of [1, 3]) replica.connected(replicaId(peer));
    return replica;
  }

  #receive(from: number, message: Message): void {
    this.#replica.receive(replicaId(from), message);
    this.#finishStep();
  }

  #finishStep(): void {
    const records = this.#step.records.splice(0).map(omnipaxosRecordToLog);
    // A sent message describes the current log.
    const texts = this.#texts();
    const out = this.#step.afterSync.splice(0);
    this.#waiting.push({ records, out });
    for (const outgoing of out) {
      if (outgoing.kind === 'send' && outgoing.message.kind === 'accepted')
        this.#sentMessages.set(outgoing, texts);
    }
  }

  readonly #sentMessages = new Map<Outgoing, string[]>();

  #texts(): string[] {
    const { acceptedEnd, entries } = this.#replica.log;
    return Array.from({ length: acceptedEnd }, (_, slot) => textOf(entries.at(slot)!));
  }

  #synced(count: number): void {
    for (const { records, out } of this.#waiting.splice(0, count)) {
      this.#disk.push(...records);
      for (const outgoing of out) this.#out(outgoing);
    }
  }

  #out(outgoing: Outgoing): void {
    if (outgoing.kind !== 'send') {
      this.#replica.handleLocalAck(outgoing);
      this.#finishStep();
      return;
    }
    const { message } = outgoing;
    switch (message.kind) {
      case 'heartbeat-request':
        this.#round = message.round;
        break;
      case 'promise':
        this.promises.push(message.ballot);
        break;
      case 'accepted':
        this.votes.push({ ballot: message.ballot, texts: this.#sentMessages.get(outgoing) ?? [] });
        break;
      case 'prepare':
        if (this.claims.some((claim) => compareBallots(claim, message.ballot) > 0))
          throw new Error(`claims ${formatBallot(message.ballot)} again`);
        this.claims.push(message.ballot);
        break;
      default:
        break;
    }
  }

  #crash(): void {
    this.crashes += 1;
    this.#waiting = [];
    const { log } = recoverOmnipaxos(
      this.#disk,
      this.#disk.reduce(foldHardState, initialHardState),
      undefined,
      undefined,
    );
    this.#checkConsistency(log);
    this.#replica = this.#start(log);
  }

  /** Checks that the recovered state is consistent with all sent messages. */
  #checkConsistency({ promised, accepted, values }: LogState): void {
    for (const ballot of [...this.promises, ...this.claims])
      expect(compareBallots(promised, ballot), `promised ${formatBallot(ballot)}`).to.be.at.least(0);
    for (const { ballot, texts } of this.votes) {
      const order = compareBallots(accepted, ballot);
      expect(order, `accepted under ${formatBallot(ballot)}`).to.be.at.least(0);
      if (order === 0) expect(values.slice(0, texts.length).map(textOf)).to.deep.equal(texts);
    }
  }
}

describe('a crashing OmniPaxos replica', () => {
  it('remains consistent with all its messages, wherever its log is truncated', async () => {
    let [votes, promises, claims, crashes] = [0, 0, 0, 0];
    await fc.assert(
      fc.property(events, (sequence) => {
        const crashing = new Crashing();
        for (const event of sequence) crashing.run(event);
        crashing.run({ kind: 'crash' });
        votes += crashing.votes.length;
        promises += crashing.promises.length;
        claims += crashing.claims.length;
        crashes += crashing.crashes;
      }),
      { numRuns: 1000 },
    );
    // Guards against a vacuous pass.
    expect(votes).to.be.above(1000);
    expect(promises).to.be.above(1000);
    expect(claims).to.be.above(100);
    expect(crashes).to.be.above(1000);
  });
});
