import type { Scene } from '../../diagram/run.js';
import { isOwnerBallot, isSkipBallot, skipBallot, skipValue } from '../../engines/paxos/first-round.js';
import type {
  Accept,
  AcceptReply,
  Decide,
  Learn,
  LearnReply,
  Prepare,
  PrepareReply,
  Vote,
} from '../../engines/paxos/messages.js';
import { formatBallot } from '../../replicated-log/ballot.js';
import type { Slot } from '../../replicated-log/ids.js';
import { decodeBatch } from '../../replicated-log/wire.js';
import { sameBytes } from '../../runtime/bytes.js';
import type { MemberStart } from '../core/recording.js';
import type { Members } from './members.js';
import {
  commandsText,
  counted,
  namesOf,
  only,
  slotsText,
  subject,
  type MessageNote,
  type Note,
} from './words.js';

const rules = {
  prepare:
    'Phase 1. A replica that wants to fill a slot is a proposer. It first needs promises from a majority for its ballot. Ballot 7.2 is round 7 of replica 2; the higher round wins, and the replica id breaks ties.',
  earlyPrepare:
    'Phase 1, in advance. This Prepare travels with the Accept of an earlier slot, which saves the next write a round trip. Ballot 7.2 is round 7 of replica 2.',
  onPrepare:
    'Every replica is an acceptor. It promises a ballot unless it has promised a higher one in this slot.',
  promised:
    'The acceptor now rejects all lower ballots in this slot. The promise is on disk before it counts, so it survives a crash.',
  promise: 'A promise reports the acceptor’s last vote, because that value may already be chosen.',
  onPromise:
    'The proposer waits for promises from a majority, including its own. It does not need the others.',
  accept:
    'Phase 2. A majority has promised. If a promise reports a vote, the proposer must adopt the value with the highest ballot. Otherwise it is free to propose its own, or one that a peer has submitted.',
  adopted:
    'Phase 2, and the rule that makes Paxos safe. A promise reported a vote for another replica’s value. That value may already be chosen, so the proposer adopts it.',
  owned:
    'Phase 2 without phase 1. The voters own the slots in turn, and ballot 0.2 belongs to the owner. Only a skip ranks lower, and that needs the owner’s vote.',
  skip: 'Slots are applied in order, so the unused ones below get a no-op, under ballot 0.1. It needs a majority that includes the owner of the slot.',
  onAccept: 'An acceptor votes for the value unless it has promised a higher ballot in the meantime.',
  voted:
    'A vote is on disk before it counts. A value is chosen when a majority has voted for it under one ballot.',
  recovered:
    'The replica wrote this vote and crashed before the sync completed. The record survived, so the vote counts from now on.',
  chosen:
    'The slot can never get another value. Every later majority includes one of these voters, whose promise reports the vote. The proposer still has to count the votes.',
  accepted: 'The proposer counts the votes for its ballot, including its own. With a majority it decides.',
  reject:
    'A promise excludes lower ballots. A proposer without a majority backs off for a random time and retries with a higher round.',
  decide: 'A decision is final, so it needs no vote. A replica that misses it asks for it later.',
  learn: 'Slots are applied in order, so a replica fetches the decisions that it has missed.',
  abstain: 'This response is neither a promise nor a vote. The proposer needs a majority among the others.',
};

interface Instance {
  readonly values: Uint8Array[];
  /** By ballot. */
  readonly proposals: Map<string, Uint8Array>;
  readonly voters: Map<string, readonly MemberStart[]>;
  readonly proposers: Set<number>;
  readonly learners: Set<string>;
  chosen?: string;
}

/** Describes the messages and votes of one cluster of the engine `paxos`. The values of a slot are named A, B, C. */
export class PaxosNarrator {
  static readonly columns = ['Promised', 'Voted', 'Decided'];
  readonly #instances = new Map<Slot, Instance>();

  constructor(
    private readonly members: Members,
    private readonly onScene: (scene: Scene) => void,
  ) {}

  prepare({ slot, ballot }: Prepare, why = rules.prepare): MessageNote {
    const content = `it asks for a promise in slot ${slot}`;
    return {
      ...about(slot),
      label: `Prepare ${formatBallot(ballot)}`,
      content,
      why,
      onArrival: rules.onPrepare,
    };
  }

  accept({ slot, ballot, value, prepare, chosen = [], skips = [] }: Accept): MessageNote[] {
    const { origin, commands } = decodeBatch(value);
    const isForeign = origin !== ballot.replica && !sameBytes(value, skipValue);
    // A value without a vote was submitted by its origin.
    const isAdopted = isForeign && !isOwnerBallot(ballot) && this.#hasEarlierVote({ slot, ballot }, value);
    this.#instance(slot).proposals.set(formatBallot(ballot), value);
    const whyOwn = isOwnerBallot(ballot) ? rules.owned : rules.accept;
    if (isAdopted) this.onScene({ title: 'A value is adopted', slot });
    const name = this.#name(slot, value);
    const proposal = isAdopted
      ? `adopts value ${name} from ${this.members.nameOf(origin)}`
      : `proposes value ${name}`;
    return [
      ...chosen.map((decision) => ({
        ...about(decision.slot),
        label: 'Decide',
        content: `slot ${decision.slot} has the value of ballot ${formatBallot(decision.ballot)}`,
        why: rules.decide,
      })),
      {
        ...about(slot),
        label: `Accept ${formatBallot(ballot)}`,
        content: `it ${proposal} (${commandsText(commands)}) for slot ${slot}`,
        why: isAdopted ? rules.adopted : whyOwn,
        onArrival: rules.onAccept,
      },
      ...skips.map((skipped) => ({
        ...about(skipped),
        label: `Accept ${formatBallot(skipBallot)}`,
        content: `it proposes to skip slot ${skipped}`,
        why: rules.skip,
      })),
      ...(prepare === undefined ? [] : [this.prepare(prepare, rules.earlyPrepare)]),
    ];
  }

  acceptReply(request: Accept, reply: AcceptReply): MessageNote[] {
    const early = request.prepare && reply.prepared && this.reply(request.prepare, reply.prepared);
    return [this.reply(request, reply), ...(early === undefined ? [] : [early])];
  }

  reply({ slot, ballot }: Prepare, reply: PrepareReply | AcceptReply): MessageNote {
    const number = formatBallot(ballot);
    const note = (label: string, content: string, why: string) => ({ ...about(slot), label, content, why });
    switch (reply.kind) {
      case 'promise':
        return {
          ...note(`Promise ${number}`, this.#lastVote(slot, reply.vote), rules.promise),
          onArrival: rules.onPromise,
        };
      case 'accept-ok':
        return note(`Accepted ${number}`, `it has voted in slot ${slot}`, rules.accepted);
      case 'reject':
        if (this.#instance(slot).proposers.size > 1) this.onScene({ title: 'Proposers compete', slot });
        return note(
          `Reject ${number}`,
          `it has promised ballot ${formatBallot(reply.highestPromised)} in slot ${slot}`,
          rules.reject,
        );
      case 'decided':
        return note(
          'Decided',
          `slot ${slot} already has value ${this.#name(slot, reply.value)}`,
          rules.decide,
        );
      case 'compacted':
        return note('Compacted', `it has replaced slot ${slot} with a snapshot`, rules.abstain);
      case 'refused':
        return note(
          'Refused',
          reply.reason === 'no-space' ? 'its disk is full' : `it cannot currently vote in slot ${slot}`,
          rules.abstain,
        );
    }
  }

  decide({ slot, value }: Decide): MessageNote {
    return {
      ...about(slot),
      label: 'Decide',
      content: `slot ${slot} has value ${this.#name(slot, value)}`,
      why: rules.decide,
    };
  }

  learn({ firstSlot, lastSlot }: Learn): MessageNote {
    const range = [firstSlot, lastSlot] as const;
    return {
      topic: 'recovery',
      label: 'Learn',
      content: `it asks for ${slotsText(range)}`,
      why: rules.learn,
    };
  }

  learnReply({ decided }: LearnReply): MessageNote {
    const slots = decided.flatMap(({ slot }) => only(slot));
    return { topic: 'recovery', slots, label: counted(decided.length, 'decision'), why: rules.learn };
  }

  promised(host: string, { slot, ballot }: Prepare): Note {
    const number = formatBallot(ballot);
    this.#instance(slot).proposers.add(ballot.replica);
    const text = `${subject(host)} promises ballot ${number} in slot ${slot}.`;
    return {
      ...about(slot),
      mark: 'promise',
      label: 'promises',
      text,
      why: rules.promised,
      cells: [{ slot, column: 'Promised', text: number }],
    };
  }

  voted(host: string, vote: Prepare): Note[] {
    return this.#vote(host, vote, 'votes', rules.voted);
  }

  /** Describes a vote in the log of a restarted replica, unless an earlier step has shown it. */
  recovered(host: string, vote: Prepare): Note[] {
    const voters = this.#instance(vote.slot).voters.get(formatBallot(vote.ballot)) ?? [];
    const isShown = voters.some(({ id }) => id === this.members.at(host)?.id);
    return isShown ? [] : this.#vote(host, vote, 'recovers its vote', rules.recovered);
  }

  learned(host: string, slot: Slot): Note[] {
    const instance = this.#instance(slot);
    if (instance.learners.has(host)) return [];
    instance.learners.add(host);
    const skipVoters = instance.voters.get(formatBallot(skipBallot)) ?? [];
    const isSkipped = instance.chosen === undefined && this.members.areMajority(slot, skipVoters);
    const skipped = isSkipped ? [this.#choose(slot, this.#name(slot, skipValue), skipVoters)] : [];
    const { chosen = 'yes' } = instance;
    const text = `${subject(host)} stores the decision for slot ${slot}.`;
    return [
      ...skipped,
      {
        ...about(slot),
        mark: 'local',
        label: 'decision',
        text,
        why: rules.decide,
        cells: [{ slot, column: 'Decided', text: chosen }],
      },
    ];
  }

  #vote(host: string, { slot, ballot }: Prepare, action: string, why: string): Note[] {
    const [instance, number] = [this.#instance(slot), formatBallot(ballot)];
    // The value is unknown if the proposer has not reached another replica yet.
    const value = isSkipBallot(ballot) ? skipValue : instance.proposals.get(number);
    const name = value && this.#name(slot, value);
    const voters = (instance.voters.get(number) ?? []).concat(this.members.at(host) ?? []);
    instance.voters.set(number, voters);
    const vote: Note = {
      ...about(slot),
      mark: 'vote',
      label: 'votes',
      why,
      text: `${subject(host)} ${action} for ${name === undefined ? 'its proposal' : `value ${name}`} under ballot ${number} in slot ${slot}.`,
      cells: [
        { slot, column: 'Promised', text: number },
        { slot, column: 'Voted', text: `${name ?? 'own'} at ${number}` },
      ],
    };
    // A majority for a skip may lack the owner, so only the decision shows that it is chosen.
    if (isSkipBallot(ballot)) return [vote];
    if (name === undefined || instance.chosen === name || !this.members.areMajority(slot, voters))
      return [vote];
    return [vote, this.#choose(slot, name, voters)];
  }

  /** The value of a vote is unknown if its proposer has not reached another replica. */
  #hasEarlierVote({ slot, ballot }: Prepare, value: Uint8Array): boolean {
    const { voters, proposals } = this.#instance(slot);
    const others = [...voters.keys()].filter((number) => number !== formatBallot(ballot));
    return others.some((number) => sameBytes(proposals.get(number) ?? value, value));
  }

  #choose(slot: Slot, name: string, voters: readonly MemberStart[]): Note {
    this.#instance(slot).chosen = name;
    const label = `Value ${name} is chosen`;
    const hosts = [...new Set(voters.map((voter) => voter.host))].sort();
    const text = `${label} in slot ${slot}: ${namesOf(hosts)} are a majority of its voters.`;
    return { ...about(slot), mark: 'decision', label, text, why: rules.chosen };
  }

  #lastVote(slot: Slot, vote: Vote | undefined): string {
    if (vote === undefined) return `it has not voted in slot ${slot}`;
    return `it has voted for value ${this.#name(slot, vote.value)} under ballot ${formatBallot(vote.ballot)} in slot ${slot}`;
  }

  #name(slot: Slot, value: Uint8Array): string {
    const { values } = this.#instance(slot);
    const known = values.findIndex((other) => sameBytes(other, value));
    return (10 + (known < 0 ? values.push(value) - 1 : known)).toString(36).toUpperCase();
  }

  #instance(slot: Slot): Instance {
    const instance: Instance = this.#instances.get(slot) ?? {
      values: [],
      proposals: new Map(),
      voters: new Map(),
      proposers: new Set(),
      learners: new Set(),
    };
    this.#instances.set(slot, instance);
    return instance;
  }
}

const about = (slot: Slot) => ({ topic: 'agreement', slots: only(slot) }) as const;
