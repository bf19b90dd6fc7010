import { expect } from 'chai';
import * as fc from 'fast-check';
import type { AcceptReply, PrepareReply } from '../../../src/engines/paxos/messages.js';
import type { PaxosPeer } from '../../../src/engines/paxos/peer.js';
import type { RecoveredPaxos } from '../../../src/engines/paxos/recovery.js';
import { compareBallots, type Ballot } from '../../../src/replicated-log/ballot.js';
import { turns } from '../../support/fake-clock.js';
import { ballots, textOf, valueOf } from '../../support/paxos-values.js';
import { fromTwo, peerWorld, type PeerWorld } from '../../support/peer-world.js';
import { headerBetween } from '../../support/registries.js';
import { CrashingJournal } from './crashing-journal.js';

const lastSlot = 3;
const slots = fc.integer({ min: 0, max: lastSlot });

type Event =
  | { readonly kind: 'prepare' | 'accept'; readonly slot: number; readonly ballot: Ballot }
  | { readonly kind: 'decide' | 'cut' | 'install'; readonly slot: number }
  | { readonly kind: 'sync'; readonly count: number }
  | { readonly kind: 'drop' | 'crash' };

const events: fc.Arbitrary<Event[]> = fc.array(
  fc.oneof(
    {
      weight: 12,
      arbitrary: fc.record({
        kind: fc.constantFrom('prepare' as const, 'accept' as const),
        slot: slots,
        ballot: ballots.filter(({ replica }) => replica !== 1),
      }),
    },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant('decide' as const), slot: slots }) },
    {
      weight: 1,
      arbitrary: fc.record({ kind: fc.constantFrom('cut' as const, 'install' as const), slot: slots }),
    },
    {
      weight: 8,
      arbitrary: fc.record({ kind: fc.constant('sync' as const), count: fc.integer({ min: 1, max: 3 }) }),
    },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant('drop' as const) }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant('crash' as const) }) },
  ),
  { minLength: 10, maxLength: 80, size: 'max' },
);

/** Every proposer sends a single value per ballot. */
const valueUnder = (slot: number, { round, replica }: Ballot) => valueOf(`${slot} under ${round}.${replica}`);
const decisionOf = (slot: number) => valueOf(`decided in ${slot}`);

/** All replies of a peer. Every later state must be consistent with them. */
class Answered {
  readonly promises: { readonly slot: number; readonly ballot: Ballot }[] = [];
  readonly votes: { readonly slot: number; readonly ballot: Ballot }[] = [];
  floor = 0;

  holdsIn({ floor, instances }: RecoveredPaxos): void {
    expect(floor, 'the floor').to.be.at.least(this.floor);
    for (const { slot, ballot } of this.promises) {
      const state = instances.get(slot);
      if (slot < floor || state?.phase === 'decided') continue;
      expect(compareBallots(state?.promised, ballot), `a promise of slot ${slot}`).to.be.at.least(0);
    }
    for (const { slot, ballot } of this.votes) {
      const state = instances.get(slot);
      if (slot < floor || state?.phase === 'decided') continue;
      expect(compareBallots(state?.vote?.ballot, ballot), `a vote of slot ${slot}`).to.be.at.least(0);
      if (compareBallots(state?.vote?.ballot, ballot) === 0) {
        expect(textOf(state!.vote!.value)).to.equal(textOf(valueUnder(slot, ballot)));
      }
    }
  }
}

class CrashingPeer {
  readonly journal = new CrashingJournal();
  readonly answered = new Answered();
  world: PeerWorld = peerWorld(this.journal);
  /** Number of the current process. */
  #processNumber = 0;
  crashes = 0;

  get peer(): PaxosPeer {
    return this.world.peer;
  }

  async run(event: Event): Promise<void> {
    switch (event.kind) {
      case 'prepare':
      case 'accept':
        this.#ask(event.kind, event.slot, event.ballot);
        break;
      case 'decide':
        void this.peer.handleDecide(fromTwo({ slot: event.slot, value: decisionOf(event.slot) }));
        break;
      case 'cut':
        if (event.slot <= (this.peer.registry.decidedThrough ?? -1)) void this.peer.truncate(event.slot);
        break;
      case 'install':
        void this.peer.installSnapshot(event.slot);
        break;
      case 'sync':
        this.journal.sync(event.count);
        break;
      case 'drop':
        void this.journal.append(this.peer.liveRecords());
        this.journal.sync();
        this.journal.dropBelow(this.peer.floor);
        break;
      case 'crash':
        this.#crash();
    }
    await Promise.resolve();
    for (let turn = 0; turn < 20; turn += 1) await Promise.resolve();
    this.answered.floor = this.peer.floor;
    expect(this.world.failures).to.deep.equal([]);
  }

  #ask(kind: 'prepare' | 'accept', slot: number, ballot: Ballot): void {
    const life = this.#processNumber;
    const noted = ({ body }: { readonly body: PrepareReply | AcceptReply }) => {
      if (life !== this.#processNumber) return;
      if (body.kind === 'promise') this.answered.promises.push({ slot, ballot });
      if (body.kind === 'accept-ok') this.answered.votes.push({ slot, ballot });
    };
    const header = headerBetween(ballot.replica, 1);
    const body = { slot, ballot, value: valueUnder(slot, ballot) };
    if (kind === 'prepare') void this.peer.handlePrepare({ header, body: { slot, ballot } }).then(noted);
    else void this.peer.handleAccept({ header, body }).then(noted);
  }

  #crash(): void {
    this.#processNumber += 1;
    this.crashes += 1;
    const recovered = this.journal.crash();
    this.answered.holdsIn(recovered);
    this.world = peerWorld(this.journal, { recovered });
  }
}

describe('a crashing Paxos peer', () => {
  it('remains consistent with all its replies, wherever its log is truncated', async () => {
    let [answers, crashes] = [0, 0];
    await fc.assert(
      fc.property(events, async (sequence) => {
        const crashing = new CrashingPeer();
        for (const event of sequence) await crashing.run(event);
        await crashing.run({ kind: 'crash' });
        answers += crashing.answered.promises.length + crashing.answered.votes.length;
        crashes += crashing.crashes;
      }),
      { numRuns: 1000 },
    );
    // Guards against a vacuous pass.
    expect(answers).to.be.above(2000);
    expect(crashes).to.be.above(1000);
  });

  type Move =
    | { readonly kind: 'start'; readonly slot: number }
    | { readonly kind: 'reject'; readonly round: number }
    | { readonly kind: 'no-reply' | 'compacted' | 'pass' | 'crash' | 'full' }
    | { readonly kind: 'sync'; readonly count: number };
  const moves: fc.Arbitrary<Move[]> = fc.array(
    fc.oneof(
      { weight: 4, arbitrary: fc.record({ kind: fc.constant('start' as const), slot: slots }) },
      {
        weight: 1,
        arbitrary: fc.record({ kind: fc.constant('reject' as const), round: fc.integer({ min: 1, max: 9 }) }),
      },
      {
        weight: 4,
        arbitrary: fc.record({
          kind: fc.constantFrom('no-reply' as const, 'compacted' as const, 'pass' as const, 'full' as const),
        }),
      },
      {
        weight: 6,
        arbitrary: fc.record({ kind: fc.constant('sync' as const), count: fc.integer({ min: 1, max: 3 }) }),
      },
      { weight: 2, arbitrary: fc.record({ kind: fc.constant('crash' as const) }) },
    ),
    { minLength: 10, maxLength: 60, size: 'max' },
  );

  it('never reuses a ballot in any instance across restarts', async () => {
    let sent = 0;
    await fc.assert(
      fc.property(moves, async (sequence) => {
        const journal = new CrashingJournal();
        let world = peerWorld(journal);
        /** The process that used each ballot. The same process may repeat an unanswered Prepare. */
        const used = new Map<string, number>();
        let life = 1;
        const note = () => {
          for (const { slot, ballot } of world.two.prepares.splice(0)) {
            const name = `${slot}: ${ballot.round}.${ballot.replica}`;
            expect(used.get(name) ?? life, name).to.equal(life);
            used.set(name, life);
          }
        };
        for (const move of sequence) {
          if (move.kind === 'start') world.peer.start(move.slot, valueOf('own'));
          else if (move.kind === 'sync') journal.sync(move.count);
          else if (move.kind === 'full') journal.hasSpace = !journal.hasSpace;
          else if (move.kind === 'pass') world.clock.advance(1000);
          else if (move.kind === 'crash') {
            world.peer.close();
            life += 1;
            world = peerWorld(journal, { recovered: journal.crash() });
          } else {
            for (const { answers } of world.others) {
              answers.prepare = ({ ballot }) => {
                if (move.kind === 'compacted') return { kind: 'compacted', floor: 1 };
                if (move.kind !== 'reject') return 'lost';
                const highestPromised = { ...ballot, round: Math.max(ballot.round, move.round) };
                return { kind: 'reject', highestPromised };
              };
            }
          }
          await turns();
          note();
          expect(world.failures).to.deep.equal([]);
        }
        world.peer.close();
        sent += used.size;
      }),
      { numRuns: 300 },
    );
    expect(sent).to.be.above(500);
  });
});
