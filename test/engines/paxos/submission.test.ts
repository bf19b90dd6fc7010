import { expect } from 'chai';
import type { PaxosRecord } from '../../../src/engines/paxos/messages.js';
import { LogError } from '../../../src/replicated-log/errors.js';
import { limits } from '../../../src/replicated-log/limits.js';
import { encodeBatch } from '../../../src/replicated-log/wire.js';
import { memoryJournal } from '../../../src/storage/journal.js';
import { turns } from '../../support/fake-clock.js';
import { batchOf, decisionOf, decisions, logOnPeer, type LogOnPeer } from '../../support/log-on-peer.js';
import { ballotOf, valueOf } from '../../support/paxos-values.js';
import { agreeToAll, fromTwo } from '../../support/peer-world.js';

describe('the submission of a batch', () => {
  let world: LogOnPeer;
  let journal: { hasSpace: boolean };
  let outcome: string;
  let maySubmit: boolean;

  beforeEach(() => {
    const writable = { ...memoryJournal<PaxosRecord>() };
    journal = writable;
    maySubmit = true;
    world = logOnPeer({ journal: writable, log: { maySubmit: () => maySubmit } });
    outcome = 'pending';
  });
  afterEach(() => {
    expect(world.failures).to.deep.equal([]);
    return world.log.close();
  });

  const write = (): void => {
    world.log.propose({ command: valueOf('x'), signal: new AbortController().signal }).then(
      (result) => (outcome = result),
      (error: unknown) => (outcome = error instanceof LogError ? error.failure.kind : String(error)),
    );
  };

  /** Replica 2 decides batches of its own in these slots. */
  const lose = async (first: number, last: number): Promise<void> => {
    await turns();
    for (const decision of decisions(first, last)) {
      await world.peer.handleDecide(fromTwo(decision));
      await turns();
    }
  };

  const decideSubmitted = async (slot: number): Promise<void> => {
    const [{ value } = expect.fail('nothing is submitted')] = world.two.submits;
    await world.peer.handleDecide(fromTwo({ slot, value }));
    await turns();
  };

  const preparedSlots = (): number[] => [...new Set(world.three.prepares.map(({ slot }) => slot))];

  describe('at its origin', () => {
    beforeEach(
      () => (world.two.answers.prepare = () => ({ kind: 'reject', highestPromised: ballotOf(20, 2) })),
    );

    it('follows two lost slots, goes to the peer that completes a majority, and replaces own proposals', async () => {
      world.two.answers.submit = () => ({ slot: 3 });
      write();
      await lose(0, 2);
      await decideSubmitted(3);
      expect(outcome).to.equal('x at 3');
      expect(preparedSlots()).to.deep.equal([0, 1]);
      expect(world.others.map(({ submits }) => submits.length)).to.deep.equal([1, 0]);
    });

    it('comes at once for a batch that has waited behind a submitted one', async () => {
      world.two.answers.submit = () => ({ slot: 1 + world.two.submits.length });
      write();
      write();
      await lose(0, 1);
      await decideSubmitted(2);
      expect([preparedSlots(), world.two.submits.length]).to.deep.equal([[0, 1], 2]);
    });

    it('waits until the previous batch is applied, which the peer could overtake (R9)', async () => {
      world.two.answers.submit = () => 'lost';
      write();
      write();
      await lose(0, 1);
      agreeToAll(world);
      // Slot 3 stays open below the one that the first batch wins.
      await lose(4, 4);
      await lose(2, 2);
      expect([world.peer.status(5).kind, world.two.submits.length]).to.deep.equal(['decided', 2]);
      await lose(3, 3);
      expect(world.two.submits).to.have.length(3);
    });

    it('needs no slot in the window', async () => {
      const ahead = 2 * limits.windowSlots;
      write();
      await lose(ahead, ahead);
      await lose(0, 1);
      expect([preparedSlots(), world.two.submits.length]).to.deep.equal([[0], 1]);
    });

    it('is repeated after each lost slot if the call fails', async () => {
      world.two.answers.submit = () => 'lost';
      write();
      await lose(0, 1);
      await lose(2, 2);
      expect([preparedSlots(), world.two.submits.length]).to.deep.equal([[0, 1, 2, 3], 2]);
    });

    it('is not repeated at a silent peer, and does not keep the origin from proposing', async () => {
      write();
      await lose(0, 1);
      await world.afterMs(150);
      agreeToAll(world);
      await lose(2, 2);
      expect([outcome, world.two.submits.length]).to.deep.equal(['x at 3', 1]);
    });

    it('waits for the state version in which every peer has the method', async () => {
      maySubmit = false;
      write();
      await lose(0, 2);
      expect([preparedSlots(), world.two.submits]).to.deep.equal([[0, 1, 2, 3], []]);
    });

    it('leaves the outcome unknown if the disk fills up, because the peer may decide the batch (R15)', async () => {
      write();
      await lose(0, 1);
      journal.hasSpace = false;
      await world.afterMs(150);
      expect(outcome).to.equal('outcome-unknown');
    });

    it('ends with a snapshot of any later slot, which may hold the batch (R12)', async () => {
      await lose(3, 3);
      write();
      await lose(4, 5);
      await world.afterMs(150);
      expect(preparedSlots()).to.include(6);
      await world.log.installSnapshot(0, () => undefined);
      await turns();
      expect(outcome).to.equal('outcome-unknown');
    });
  });

  describe('at the peer', () => {
    const submit = async (number: number): Promise<number | undefined> => {
      const value = encodeBatch(batchOf(2, number, 'theirs'));
      return (await world.peer.handleSubmit(fromTwo({ value }))).body.slot;
    };

    it('takes its turn after an own batch', async () => {
      agreeToAll(world);
      write();
      expect(await submit(100)).to.equal(1);
      expect(world.applied).to.deep.equal(['0 x', '1 theirs']);
    });

    it('is declined while another one of the same origin is open', async () => {
      void submit(100);
      expect(await submit(101)).to.equal(undefined);
      await turns();
      expect(preparedSlots()).to.deep.equal([0]);
    });

    it('is given up after seven lost slots, and never passed on', async () => {
      const slot = submit(100);
      await lose(0, 6);
      expect([await slot, preparedSlots().length, world.two.submits]).to.deep.equal([undefined, 7, []]);
    });

    it('is given up if the disk fills while it waits for its turn', async () => {
      write();
      const slot = submit(100);
      await turns();
      journal.hasSpace = false;
      await lose(0, 0);
      expect([await slot, preparedSlots()]).to.deep.equal([undefined, [0]]);
    });

    it('does not revive an own batch that was settled while it waited for its turn (R12)', async () => {
      write();
      void submit(100);
      await lose(0, 0);
      agreeToAll(world);
      await world.peer.handleDecide(fromTwo(decisionOf(1, batchOf(1, 1, 'x'))));
      await turns();
      expect([outcome, world.applied]).to.deep.equal(['x at 1', ['0 command 0', '1 x', '2 theirs']]);
    });

    it('is declined on a full disk', async () => {
      journal.hasSpace = false;
      expect([await submit(100), preparedSlots()]).to.deep.equal([undefined, []]);
    });
  });
});
