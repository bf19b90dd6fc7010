import type { SlotRange, Topic } from '../../diagram/run.js';
import type { Leadership } from '../../engines/omnipaxos/core.js';
import type { AcceptDecide, AcceptSync, Message } from '../../engines/omnipaxos/messages.js';
import { formatBallot } from '../../replicated-log/ballot.js';
import type { Slot } from '../../replicated-log/ids.js';
import { decodeBatch } from '../../replicated-log/wire.js';
import type { Members } from './members.js';
import { commandsText, slotsText, subject, type MessageNote, type Note } from './words.js';

const rules = {
  heartbeat: 'Heartbeats show which replicas can reach a majority. Only such a replica can be elected.',
  prepare:
    'Phase 1 runs once for all slots: an elected replica needs promises from a majority. Ballot 7.2 is round 7 of replica 2; a higher round wins.',
  promise:
    'The follower has stored its promise, and now rejects lower ballots. It includes the entries that the leader lacks.',
  leading:
    'A majority has promised. The leader adopts the most recent log among them, which contains every decided entry.',
  following: 'A follower forwards client writes to the leader. Without a leader, the writes wait.',
  sync: 'A follower accepts new entries only after its log matches the leader’s. Entries that were not decided can be replaced.',
  accept:
    'Phase 2. The promises hold for all slots, so a write needs one round trip. The leader stores the entry at the same time.',
  onAccept: 'A follower stores the entries unless it has promised a higher ballot.',
  accepted:
    'This is the follower’s vote: the entries are on its disk. The leader counts the votes, including its own.',
  decided:
    'A slot is decided when a majority has stored it under one ballot. The leader counts the votes, and sends the result to the followers.',
  rejected: 'A promise excludes lower ballots, so a replaced leader cannot decide new entries.',
  read: 'A read needs no slot. The leader confirms with a majority that it is still the leader, and the read waits for all earlier writes.',
};

const note = (topic: Topic, label: string, why: string, content?: string): MessageNote => ({
  topic,
  label,
  why,
  ...(content !== undefined && { content }),
});
const logCell = (end: Slot) => ({ column: 'Log to', text: end === 0 ? '' : String(end - 1) });
const logText = (end: Slot): string =>
  end === 0 ? 'its log is empty' : `it has stored the log up to slot ${end - 1}`;

/** Describes the messages and decisions of one cluster of the engine `omnipaxos`. */
export class OmnipaxosNarrator {
  static readonly columns = ['Role', 'Promised', 'Log to', 'Decided'];
  readonly #ends = new Map<string, Slot>();

  constructor(
    private readonly members: Members,
    private readonly slotsOf: (commands: readonly Uint8Array[]) => SlotRange[],
  ) {}

  message(from: string, to: string, message: Message): MessageNote {
    const ballot = 'ballot' in message ? formatBallot(message.ballot) : '';
    const promised = { column: 'Promised', text: ballot };
    switch (message.kind) {
      case 'heartbeat-request':
        return note('heartbeats', 'HeartbeatRequest', rules.heartbeat);
      case 'heartbeat':
        return note(
          'heartbeats',
          'Heartbeat',
          rules.heartbeat,
          `it ${message.candidate ? 'can' : 'cannot'} become the leader`,
        );
      case 'probe':
        return note('heartbeats', 'Probe', rules.heartbeat, 'it measures the round trip');
      case 'probe-reply':
        return note('heartbeats', 'ProbeReply', rules.heartbeat, 'it reports which members are slow');
      case 'prepare':
        return note('leaders', `Prepare ${ballot}`, rules.prepare, 'it asks for a promise');
      case 'promise':
        return {
          ...note('leaders', `Promise ${ballot}`, rules.promise, logText(message.acceptedEnd)),
          cells: [promised, logCell(message.acceptedEnd)],
        };
      case 'accept-sync':
      case 'accept-decide':
        return this.#entries(to, message);
      case 'accepted':
        return {
          ...note('agreement', `Accepted ${ballot}`, rules.accepted, logText(message.acceptedEnd)),
          slots: [this.#advance(`accepted ${from}`, message.acceptedEnd)],
          cells: [logCell(message.acceptedEnd)],
          mark: 'vote',
        };
      case 'not-accepted':
        return note(
          'leaders',
          'NotAccepted',
          rules.rejected,
          `it has promised ballot ${formatBallot(message.promised)}`,
        );
      case 'prepare-request':
        return note('recovery', 'PrepareRequest', rules.sync, 'it may have missed entries');
      case 'page-received':
        return note('recovery', 'PageReceived', rules.sync, 'it asks for more entries');
      case 'compacted':
        return note(
          'recovery',
          'Compacted',
          rules.sync,
          `slots below ${message.floor} exist only as a snapshot`,
        );
      case 'submit': {
        const { commands } = decodeBatch(message.value);
        return {
          ...note('agreement', 'Submit', rules.following, commandsText(commands)),
          slots: this.slotsOf(commands),
        };
      }
      case 'submitted':
        return note('agreement', 'Submitted', rules.following, 'the writes are in its log');
      case 'confirm':
        return note('reads', `Confirm ${ballot}`, rules.read, 'it asks whether it is still the leader');
      case 'confirmed':
        return note('reads', `Confirmed ${ballot}`, rules.read, 'it has promised no higher ballot');
      case 'read-index-request':
        return note('reads', 'ReadIndexRequest', rules.read);
      case 'read-index':
        return note('reads', 'ReadIndex', rules.read, `the read waits for the slots below ${message.end}`);
    }
  }

  leadership(host: string, leadership: Leadership): Note {
    const role = (label: string, rest: string, why: string): Note => ({
      topic: 'leaders',
      mark: 'local',
      label,
      text: `${subject(host)} ${label}${rest}.`,
      why,
    });
    if (leadership.kind === 'following') {
      const leader =
        leadership.leader === undefined ? ' no leader' : ` ${this.members.nameOf(leadership.leader)}`;
      return { ...role('follows', leader, rules.following), cells: [{ column: 'Role', text: 'follows' }] };
    }
    const ballot = formatBallot(leadership.ballot);
    const [label, why] =
      leadership.kind === 'leading' ? ['leads', rules.leading] : ['prepares', rules.prepare];
    const rest = `${leadership.kind === 'leading' ? '' : ' to lead'} under ballot ${ballot}`;
    return {
      ...role(label, rest, why),
      mark: 'promise',
      cells: [
        { column: 'Role', text: label },
        { column: 'Promised', text: ballot },
      ],
    };
  }

  decided(host: string, through: Slot): Note {
    const [first] = this.#advance(
      'decided anywhere',
      Math.max(through + 1, this.#ends.get('decided anywhere') ?? 0),
    );
    const isFirst = first <= through;
    const text = isFirst
      ? `decides ${slotsText([first, through])}, which a majority has stored`
      : `marks its log as decided up to slot ${through}`;
    return {
      topic: 'agreement',
      mark: isFirst ? 'decision' : 'local',
      label: isFirst ? 'decides' : 'decided',
      text: `${subject(host)} ${text}.`,
      why: rules.decided,
      slots: [this.#advance(`decided at ${host}`, through + 1)],
      cells: [{ column: 'Decided', text: String(through) }],
    };
  }

  #entries(to: string, { kind, ballot, first, values, decidedEnd }: AcceptSync | AcceptDecide): MessageNote {
    const entries = [first, first + values.length - 1] as const;
    const decided = this.#advance(`decided for ${to}`, decidedEnd);
    const common = { slots: [entries, decided], cells: [logCell(first + values.length)] };
    if (kind === 'accept-sync') {
      this.#ends.set(`accepted ${to}`, Math.min(first, this.#ends.get(`accepted ${to}`) ?? 0));
      return {
        ...note(
          'leaders',
          `AcceptSync ${formatBallot(ballot)}`,
          rules.sync,
          `it replaces the log starting at slot ${first}`,
        ),
        ...common,
      };
    }
    const label = `AcceptDecide ${formatBallot(ballot)}`;
    const decision =
      decidedEnd === 0 ? 'no slot is decided' : `the log is decided up to slot ${decidedEnd - 1}`;
    if (values.length === 0) return { ...note('agreement', label, rules.decided, decision), ...common };
    const commands = commandsText(values.flatMap((value) => decodeBatch(value).commands));
    const content = `it proposes ${commands} for ${slotsText(entries)}${decided[0] < decidedEnd ? `, and ${decision}` : ''}`;
    return { ...note('agreement', label, rules.accept, content), ...common, onArrival: rules.onAccept };
  }

  /** Returns the slots by which a position has advanced. Messages carry only positions, but a reader follows one slot. */
  #advance(position: string, end: Slot): SlotRange {
    const before = this.#ends.get(position) ?? 0;
    this.#ends.set(position, end);
    return [before, end - 1];
  }
}
