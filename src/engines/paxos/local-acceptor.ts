import type { Slot } from '../../replicated-log/ids.js';
import { limits } from '../../replicated-log/limits.js';
import type { VoteGuard } from '../../replicated-log/vote-guard.js';
import type { Trace } from '../../runtime/events.js';
import { releaseReply, type Journal } from '../../storage/journal.js';
import {
  compacted,
  onAccept,
  onDecide,
  onPrepare,
  refused,
  initialAcceptorState,
  type AcceptorState,
  type Transition,
} from './acceptor.js';
import type { Instances } from './instances.js';
import { checkDecision } from './invariants.js';
import type {
  Accept,
  AcceptReply,
  Compacted,
  Decide,
  DecideReply,
  PaxosRecord,
  Prepare,
  PrepareReply,
  Refused,
  SlotRange,
} from './messages.js';

export interface LocalAcceptorOptions {
  readonly instances: Instances;
  readonly journal: Journal<PaxosRecord>;
  readonly voteGuard: VoteGuard;
  readonly abstention: SlotRange | undefined;
  readonly hasRoomFor: (slot: Slot) => boolean;
  readonly trace: Trace;
  /** Called on an invariant violation or a journal failure. */
  readonly onFailure: (error: unknown) => void;
  /** Called when the record of a decision is on disk. */
  readonly onDecisionDurable: (slot: Slot) => void;
}

/**
 * The acceptors of all slots, backed by one journal. Releases a reply only when invariant R2 allows it. Votes only if
 * the vote guard permits, if the slot is not part of an abstention, and if the disk has space for the vote.
 */
export class LocalAcceptor {
  readonly #options: LocalAcceptorOptions;
  #abstention: SlotRange | undefined;

  constructor(options: LocalAcceptorOptions) {
    this.#options = options;
    this.#abstention = options.abstention;
    this.updateAbstention();
  }

  /** These slots must be decided here before this acceptor votes on any slot up to the last of them (R6). */
  get abstention(): SlotRange | undefined {
    return this.#abstention;
  }

  /** The highest slot that was voted for (on disk or not), is decided, or may have been touched by damage (R6, R7). */
  get highestAccepted(): Slot | undefined {
    const { highestAccepted } = this.#options.instances;
    if (this.#abstention === undefined) return highestAccepted;
    return Math.max(highestAccepted ?? 0, this.#abstention.last);
  }

  async prepare(request: Prepare): Promise<PrepareReply> {
    const { slot, ballot } = request;
    const { trace } = this.#options;
    trace('prepare-received', { slot, ...ballot });
    const reply = await this.#vote<PrepareReply>(slot, (state) => onPrepare(state, request));
    if (reply.kind === 'promise') trace('promise-synced', { slot, ...ballot });
    return reply;
  }

  async accept(request: Accept): Promise<AcceptReply> {
    const { slot, ballot } = request;
    const { trace } = this.#options;
    trace('accept-received', { slot, ...ballot });
    const reply = await this.#vote<AcceptReply>(slot, (state) => onAccept(state, request));
    if (reply.kind === 'accept-ok') trace('vote-synced', { slot, ...ballot });
    return reply;
  }

  /** Handles an Accept and the Prepare that came with it. Their records share a sync. */
  async acceptAndPrepare(request: Accept): Promise<AcceptReply> {
    const reply = this.accept(request);
    if (request.prepare === undefined) return reply;
    const [accepted, prepared] = await Promise.all([reply, this.prepare(request.prepare)]);
    return { ...accepted, prepared };
  }

  /** Stores a decision. Works on a full disk too: the record is then written later, and Done waits for it (R15). */
  async decide(decision: Decide): Promise<DecideReply> {
    const { instances, journal, trace, onFailure, onDecisionDurable } = this.#options;
    const { slot, value } = decision;
    if (slot < instances.floor) return compacted(instances.floor);
    const tracedJournal: Journal<PaxosRecord> = {
      hasSpace: journal.hasSpace,
      append: (records) => journal.append(records),
      appendLazily: async (records) => {
        await journal.appendLazily(records);
        trace('decided-synced', { slot });
        onDecisionDurable(slot);
      },
    };
    try {
      const before = instances.find(slot)?.acceptor ?? initialAcceptorState;
      if (before.phase === 'decided') checkDecision(slot, before.value, value);
      const { state, step } = onDecide(before, decision);
      instances.updateAcceptor(slot, state);
      if (this.#abstention !== undefined) this.updateAbstention();
      return await releaseReply(tracedJournal, step, onFailure);
    } catch (error) {
      onFailure(error);
      throw error;
    }
  }

  /** Shrinks the abstention by the slots that are decided or below the floor. */
  updateAbstention(): void {
    if (this.#abstention === undefined) return;
    const { instances } = this.#options;
    const { last } = this.#abstention;
    let { first } = this.#abstention;
    const isDecided = (slot: Slot) =>
      slot < instances.floor || instances.find(slot)?.acceptor.phase === 'decided';
    while (first <= last && isDecided(first)) first += 1;
    this.#abstention = first > last ? undefined : { first, last };
  }

  /** Handles a Prepare or an Accept. The reply resolves when invariant R2 allows it to leave. */
  async #vote<Reply>(
    slot: Slot,
    transition: (state: AcceptorState) => Transition<Reply>,
  ): Promise<Reply | Compacted | Refused> {
    const { instances, journal, voteGuard, onFailure } = this.#options;
    if (slot < instances.floor) return compacted(instances.floor);
    // A replica that is so far behind learns the decisions first.
    const isFarAhead = slot > (instances.decidedThrough ?? -1) + limits.leadSlots;
    if (!voteGuard.canVote || isFarAhead || slot <= (this.#abstention?.last ?? -1))
      return refused('not-voting');
    if (!this.#options.hasRoomFor(slot)) return refused('not-voting');
    try {
      const { state, step } = transition(instances.find(slot)?.acceptor ?? initialAcceptorState);
      if (step.records.length > 0 && !journal.hasSpace) return refused('no-space');
      instances.updateAcceptor(slot, state);
      return await releaseReply(journal, step, onFailure);
    } catch (error) {
      onFailure(error);
      throw error;
    }
  }
}
