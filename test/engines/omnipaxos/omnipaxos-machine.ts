import { emptyLog, type LogState } from '../../../src/engines/omnipaxos/accepted-log.js';
import { OmnipaxosCore } from '../../../src/engines/omnipaxos/core.js';
import type {
  AcceptDecide,
  AcceptSync,
  Heartbeat,
  Message,
  OmnipaxosRecord,
  Outgoing,
  Prepare,
  Promised,
} from '../../../src/engines/omnipaxos/messages.js';
import { Step, type CoreEvent } from '../../../src/engines/omnipaxos/step.js';
import type { Ballot } from '../../../src/replicated-log/ballot.js';
import { replicaId, type ReplicaId } from '../../../src/replicated-log/ids.js';
import { fixedEpochs, type Epochs } from '../../../src/replicated-log/membership.js';
import { textOf, valueOf } from '../../support/paxos-values.js';

type Kind = Message['kind'];
type OfKind<Which extends Kind> = Extract<Message, { readonly kind: Which }>;

export interface OmnipaxosMachineOptions {
  readonly me?: number;
  readonly members?: readonly number[];
  /** Default: the members are voters for ever. */
  readonly epochs?: Epochs;
  readonly log?: Partial<LogState>;
}

const silent: Omit<Heartbeat, 'kind' | 'round'> = { ballot: undefined, candidate: false, led: false };

/**
 * Drives the core of one OmniPaxos replica without clock, network or disk. Sent messages are kept until the test takes
 * them. Records are on disk at once unless `holdsSyncs` is set.
 */
export class OmnipaxosMachine {
  readonly me: ReplicaId;
  readonly peers: readonly ReplicaId[];
  readonly replica: OmnipaxosCore;
  hasSpace = true;
  mayVote = true;
  /** Whether records wait for `sync`. */
  holdsSyncs = false;
  readonly records: OmnipaxosRecord[] = [];
  readonly events: CoreEvent[] = [];
  #sent: { readonly to: ReplicaId; readonly message: Message }[] = [];
  #waiting: Outgoing[] = [];
  readonly #step = new Step((to, message) => this.#dispatch({ kind: 'send', to, message }));

  constructor({ me = 1, members = [1, 2, 3], log = {}, epochs }: OmnipaxosMachineOptions = {}) {
    this.me = replicaId(me);
    this.peers = members.filter((id) => id !== me).map(replicaId);
    this.replica = new OmnipaxosCore({
      me: this.me,
      peers: () => this.peers,
      epochs: epochs ?? fixedEpochs(members.map(replicaId)),
      log: { ...emptyLog, ...log },
      step: this.#step,
      mayVote: () => this.mayVote,
      hasSpace: () => this.hasSpace,
    });
    this.perform((core) => core.start());
  }

  perform(input: (core: OmnipaxosCore) => void): void {
    input(this.replica);
    this.records.push(...this.#step.records.splice(0));
    this.events.push(...this.#step.events.splice(0));
    this.#waiting.push(...this.#step.afterSync.splice(0));
    if (!this.holdsSyncs) this.sync();
  }

  sync(): void {
    for (const outgoing of this.#waiting.splice(0)) this.#dispatch(outgoing);
  }

  connect(...peers: number[]): this {
    for (const peer of peers) this.perform((core) => core.connected(replicaId(peer)));
    return this;
  }

  disconnect(...peers: number[]): void {
    for (const peer of peers) this.perform((core) => core.disconnected(replicaId(peer)));
  }

  receive(from: number, message: Message): void {
    this.perform((core) => core.receive(replicaId(from), message));
  }

  propose(...texts: string[]): void {
    this.perform((core) => core.propose(texts.map(valueOf)));
  }

  tick(): void {
    this.perform((core) => core.tick());
  }

  /** Delivers heartbeats of these peers and ends the round. */
  round(heartbeats: Readonly<Record<number, Partial<Omit<Heartbeat, 'kind' | 'round'>>>>): void {
    for (const [peer, heartbeat] of Object.entries(heartbeats)) {
      this.receive(Number(peer), {
        kind: 'heartbeat',
        round: this.replica.election.round,
        ...silent,
        ...heartbeat,
      });
    }
    this.tick();
  }

  /** Takes the messages sent since the last call, optionally only those to one peer or of one kind. */
  sent(to?: number): Message[];
  sent<Which extends Kind>(to: number | undefined, kind: Which): OfKind<Which>[];
  sent(to?: number, kind?: Kind): Message[] {
    const isAsked = (each: { readonly to: ReplicaId; readonly message: Message }) =>
      (to === undefined || each.to === to) && (kind === undefined || each.message.kind === kind);
    const asked = this.#sent.filter(isAsked);
    this.#sent = this.#sent.filter((each) => !isAsked(each));
    return asked.map(({ message }) => message);
  }

  /** Discards the sent messages. */
  discard(): this {
    this.#sent = [];
    return this;
  }

  /** Makes the replica lead, with promises from all peers or from those given. Returns the ballot. */
  elect(promise: Partial<Promised> = {}, ...from: number[]): Ballot {
    const peers = from.length > 0 ? from : [...this.peers];
    this.connect(...peers);
    this.round(Object.fromEntries(peers.map((peer) => [peer, {}])));
    for (const peer of peers) {
      const [prepare] = this.sent(peer, 'prepare').slice(-1);
      if (prepare === undefined) throw new Error(`replica ${this.me} sent no Prepare to ${peer}`);
      this.receive(peer, promiseTo(prepare, promise));
    }
    const { phase } = this.replica;
    if (phase.kind !== 'leading') throw new Error(`replica ${this.me} is ${phase.kind}`);
    return phase.ballot;
  }

  /** Makes the replica follow the owner of `ballot`, with these values in its log, decided below `decidedEnd`. */
  follow(ballot: Ballot, texts: readonly string[], decidedEnd = 0): this {
    this.connect(ballot.replica);
    this.receive(ballot.replica, prepareOf(ballot, 1));
    this.receive(ballot.replica, acceptSyncOf(ballot, 1, 0, texts, { decidedEnd }));
    return this;
  }

  /** The values of the log as strings. */
  get texts(): string[] {
    const { floor, acceptedEnd, entries } = this.replica.log;
    return Array.from({ length: acceptedEnd - floor }, (_, index) => textOf(entries.at(floor + index)!));
  }

  #dispatch(outgoing: Outgoing): void {
    if (outgoing.kind !== 'send') {
      this.perform((core) => core.handleLocalAck(outgoing));
      return;
    }
    this.#sent.push(outgoing);
  }
}

export const prepareOf = (ballot: Ballot, sync: number, changes: Partial<Prepare> = {}): Prepare => ({
  kind: 'prepare',
  ballot,
  sync,
  accepted: undefined,
  acceptedEnd: 0,
  decidedEnd: 0,
  ...changes,
});

/** The promise of a replica whose log equals the leader's, apart from `changes`. */
export const promiseTo = (
  { ballot, sync, accepted, acceptedEnd, decidedEnd }: Prepare,
  changes: Partial<Promised> = {},
): Promised => ({
  kind: 'promise',
  ballot,
  sync,
  accepted,
  acceptedEnd,
  decidedEnd,
  floor: 0,
  isIntact: true,
  page: 0,
  first: acceptedEnd,
  values: [],
  last: true,
  ...changes,
});

export const acceptSyncOf = (
  ballot: Ballot,
  sync: number,
  first: number,
  texts: readonly string[],
  changes: Partial<AcceptSync> = {},
): AcceptSync => ({
  kind: 'accept-sync',
  ballot,
  sync,
  page: 0,
  first,
  values: texts.map(valueOf),
  last: true,
  decidedEnd: 0,
  ...changes,
});

export const acceptDecideOf = (
  ballot: Ballot,
  sync: number,
  counter: number,
  first: number,
  texts: readonly string[],
  decidedEnd = 0,
): AcceptDecide => ({
  kind: 'accept-decide',
  ballot,
  sync,
  counter,
  first,
  values: texts.map(valueOf),
  decidedEnd,
});
