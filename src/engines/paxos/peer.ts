import type { CheckValue } from '../../replicated-log/batch-check.js';
import type { Envelope, Header } from '../../replicated-log/header.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { PeerRefusal, type PeerRegistry } from '../../replicated-log/peer-registry.js';
import { permissiveVoteGuard, type VoteGuard } from '../../replicated-log/vote-guard.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { crashProcess } from '../../runtime/errors.js';
import { Listeners, type Trace } from '../../runtime/events.js';
import type { Random } from '../../runtime/random.js';
import type { Journal } from '../../storage/journal.js';
import { Decisions } from './decisions.js';
import { skipBallot, skipValue } from './first-round.js';
import { decidedPage, Instances, type Instance } from './instances.js';
import { LocalAcceptor } from './local-acceptor.js';
import { MessageChecks, type Claims } from './message-checks.js';
import type {
  Accept,
  AcceptReply,
  Decide,
  DecideReply,
  Learn,
  LearnReply,
  PaxosLink,
  PaxosRecord,
  Prepare,
  PrepareReply,
  ReachReply,
  SlotRange,
  Submit,
  SubmitReply,
} from './messages.js';
import { NextSlot } from './next-slot.js';
import { OwnedSlots } from './owned-slots.js';
import { PeerClient } from './peer-client.js';
import { DurableRound, propose, type Proposal, type ProposerContext } from './proposer.js';
import { recordsOf } from './records.js';
import type { RecoveredPaxos } from './recovery.js';
import { TransitTime } from './transit-time.js';
import { LogTruncation } from './truncation.js';
import { VoterTimes } from './voter-times.js';

/** The state of one instance. */
export type InstanceStatus =
  | { readonly kind: 'decided'; readonly value: Uint8Array }
  | { readonly kind: 'pending' }
  | { readonly kind: 'forgotten' };

/** Called when a peer reports a slot as compacted that is missing here. `floor` is the peer's lowest retained slot. */
export type PeerCompactedListener = (peer: ReplicaId, slot: Slot, floor: Slot) => void;

export interface PaxosPeerOptions {
  readonly registry: PeerRegistry;
  /** RPC clients of the other members. */
  readonly links: ReadonlyMap<ReplicaId, PaxosLink>;
  readonly journal: Journal<PaxosRecord>;
  /**
   * Default: voting is permitted, as in the standalone library, whose caller ensures that the data directory is the
   * right one.
   */
  readonly voteGuard?: VoteGuard;
  /**
   * Checks the values of peers before they are stored. With it, a decision is believed only if this peer has voted for its value
   * or the sender repeats it at its own address. Default: every value is valid, and every decision is believed.
   */
  readonly checkValue?: CheckValue;
  /** Whether this peer may propose, vote for or fetch a value of a slot now. Default: always. */
  readonly hasRoomFor?: (slot: Slot) => boolean;
  /** Whether this peer may claim slots now (R33). Default: slots have no owners, and ballots of round 0 are refused. */
  readonly mayClaimSlots?: (() => boolean) | undefined;
  /** State recovered from the journal; default: none. */
  readonly recovered?: RecoveredPaxos;
  readonly clock: Clock;
  readonly random: Random;
  /** Timeout of a call to a peer; default 1,000. */
  readonly roundTimeoutMs?: number;
  readonly trace?: Trace;
  /** Called after an invariant violation or a journal failure has closed the peer; default: crash the process. */
  readonly onFatalError?: (error: unknown) => void;
}

/** Proposes the value of a peer. Resolves with the slot in which it is decided, or with undefined after giving up. */
type SubmitHandler = (peer: ReplicaId, value: Uint8Array) => Promise<Slot | undefined>;

type DecisionListener = (slot: Slot, value: Uint8Array) => void;

/**
 * The Paxos library of the Paxos lab: an unbounded sequence of independent agreement instances that run concurrently.
 * Sends nothing while idle.
 */
export class PaxosPeer {
  readonly registry: PeerRegistry;
  /** Whether the peer started from recovered state. */
  readonly isRecovered: boolean;
  readonly transit: TransitTime;
  readonly voterTimes = new VoterTimes(() => this.registry.epochs.current);
  readonly #instances = new Instances();
  readonly #acceptor: LocalAcceptor;
  readonly #journal: Journal<PaxosRecord>;
  readonly #rounds: DurableRound;
  readonly #truncation: LogTruncation;
  readonly #voteGuard: VoteGuard;
  readonly #hasRoomFor: (slot: Slot) => boolean;
  readonly #client: PeerClient;
  readonly #checks: MessageChecks;
  readonly #decisions: Decisions;
  readonly #believesDecisions: boolean;
  readonly #proposerContext: ProposerContext;
  readonly #onDecided = new Listeners<Parameters<DecisionListener>>();
  readonly #onTruncated = new Listeners<[floor: Slot]>();
  readonly #onDurablyDecided = new Listeners<[]>();
  readonly #onPeerCompacted = new Listeners<Parameters<PeerCompactedListener>>();
  readonly #onOvertaken = new Listeners<[]>();
  readonly #onPeerProposal = new Listeners<[]>();
  readonly #onDecisionMissed = new Listeners<[slot: Slot]>();
  readonly #nextSlot: NextSlot;
  readonly #owned: OwnedSlots;
  /** Recovered values below the floor that the state machine has not applied yet. */
  readonly #unapplied: Map<Slot, Uint8Array>;
  readonly #trace: Trace;
  readonly #onFatalError: (error: unknown) => void;
  #submitHandler: SubmitHandler | undefined;
  #closed = false;

  constructor(options: PaxosPeerOptions) {
    const {
      registry,
      links,
      journal,
      recovered,
      trace = () => undefined,
      voteGuard = permissiveVoteGuard(),
    } = options;
    const roundTimeoutMs = options.roundTimeoutMs ?? 1000;
    this.registry = registry;
    this.isRecovered = recovered !== undefined;
    this.transit = new TransitTime(options.clock);
    this.#journal = journal;
    this.#voteGuard = voteGuard;
    this.#hasRoomFor = options.hasRoomFor ?? (() => true);
    this.#trace = trace;
    this.#onFatalError = options.onFatalError ?? crashProcess;
    this.#unapplied = new Map(recovered?.unapplied);
    if (recovered !== undefined) this.#instances.restore(recovered.floor, recovered.instances);
    this.registry.decidedThrough = this.#instances.decidedThrough;
    this.#rounds = new DurableRound(journal, recovered?.highestRound ?? 0, trace);
    this.#truncation = new LogTruncation({
      instances: this.#instances,
      registry,
      journal,
      trace,
      onTruncated: (floor) => this.#handleTruncated(floor),
      onFailure: (error) => this.#fail(error),
    });
    this.#acceptor = new LocalAcceptor({
      instances: this.#instances,
      journal,
      voteGuard,
      abstention: recovered?.abstention,
      hasRoomFor: this.#hasRoomFor,
      trace,
      onFailure: (error) => this.#fail(error),
      onDecisionDurable: (slot) => this.#handleDecisionDurable(slot),
    });
    this.#nextSlot = new NextSlot({
      registry,
      instances: this.#instances,
      acceptor: this.#acceptor,
      rounds: this.#rounds,
      hasSpace: () => this.hasSpace,
    });
    this.#believesDecisions = options.checkValue === undefined;
    this.#checks = new MessageChecks({
      registry,
      checkValue: options.checkValue ?? (() => undefined),
      highestRound: () => Math.max(this.#rounds.highest, this.#instances.highestRound),
      hasOwners: options.mayClaimSlots !== undefined,
    });
    this.#client = new PeerClient({
      registry,
      links,
      timeoutMs: roundTimeoutMs,
      checks: this.#checks,
      clock: options.clock,
      trace,
    });
    this.#decisions = this.#newDecisions();
    this.#owned = this.#newOwnedSlots(options);
    this.#proposerContext = this.#newProposerContext(options, roundTimeoutMs);
  }

  /**
   * Starts agreement on an instance and returns immediately. Does nothing for a slot below `min()` or the floor, for a
   * decided instance, while the voters of the slot are not known, or while this peer already proposes for the instance.
   * @param preparesNext sends the Prepare of the next unused instance along, for a value that is expected soon
   * @param priority raises the first round by this much
   */
  start(slot: Slot, value: Uint8Array, preparesNext = false, priority = 0): void {
    this.#checkSlot(slot);
    this.#start({ slot, value, preparesNext }, priority);
  }

  /** Whether `startInOwnSlot` is likely to need only one round trip. */
  get prefersOwnSlots(): boolean {
    return this.#voteGuard.canVote && this.hasSpace && this.#owned.isUseful;
  }

  /** Starts agreement in the next own slot below `end`, without Prepare (R33). Returns undefined if a prepared slot is better or none is free. */
  startInOwnSlot(value: Uint8Array, end: Slot): Slot | undefined {
    this.transit.valueBytes.add(value.length);
    const claim = this.prefersOwnSlots && !this.#nextSlot.isReady ? this.#owned.claim(end) : undefined;
    if (claim !== undefined) this.#start({ ...claim, value, preparesNext: false }, 0);
    return claim?.slot;
  }

  /** Declares that no Accept follows for the last decisions to travel with. */
  sendDecisions(): void {
    this.#owned.sendDecisions();
  }

  #start(wanted: Pick<Proposal, 'slot' | 'value' | 'preparesNext' | 'skips'>, priority: number): void {
    const { slot, value } = wanted;
    if (this.#closed || this.#truncation.isTruncated(slot)) return;
    if (!this.#hasRoomFor(slot)) return;
    // There are no proposals for a slot whose voters are not known yet (R17). The caller starts it again.
    const epoch = this.registry.epochs.at(slot);
    if (epoch === undefined) return;
    const instance = this.#instances.getOrCreate(slot);
    if (instance.acceptor.phase === 'decided' || instance.proposing !== undefined) return;
    this.transit.valueBytes.add(value.length);
    const proposing = new Cancellation();
    instance.proposing = proposing;
    // Earlier proposers of this slot may have used rounds that the local acceptor never promised (R4).
    const above = Math.max(this.#rounds.base, instance.usedRound, instance.acceptor.promised?.round ?? 0);
    const early = this.#nextSlot.take(slot);
    propose(
      this.#proposerContext,
      { ...wanted, epoch, above: above + priority, early, instance },
      proposing,
    ).then(
      () => (instance.proposing = undefined),
      // A proposer rejects only on an invariant violation or a journal failure.
      (error: unknown) => this.#fail(error),
    );
  }

  /**
   * The local state of an instance; never contacts other peers. Truncated instances are `forgotten`, as in the Paxos
   * lab.
   */
  status(slot: Slot): InstanceStatus {
    this.#checkSlot(slot);
    if (this.#truncation.isTruncated(slot)) return { kind: 'forgotten' };
    const acceptor = this.#instances.find(slot)?.acceptor;
    return acceptor?.phase === 'decided' ? { kind: 'decided', value: acceptor.value } : { kind: 'pending' };
  }

  /** Declares that the application no longer needs instances up to `slot`. */
  done(slot: Slot): void {
    this.#checkSlot(slot);
    const { me, incarnation } = this.registry;
    this.registry.watermarks.merge({ replica: me, incarnation, through: slot });
  }

  /** The highest instance seen by this peer, or −1. Truncation does not lower it. */
  max(): number {
    return this.#instances.max ?? -1;
  }

  /** The slot for the next value of this peer. */
  nextFreeSlot(): Slot {
    return this.#nextSlot.find();
  }

  /**
   * One more than the lowest Done value of all members. Instances below are truncated. Stays 0 until every member has
   * reported a Done value.
   */
  min(): Slot {
    return this.registry.watermarks.min();
  }

  /**
   * The lowest retained slot, as recorded on disk (R3). Follows `min()` with a delay, and exceeds it after `truncate`
   * and `installSnapshot`.
   */
  get floor(): Slot {
    return this.#instances.floor;
  }

  /** The highest slot voted for or decided, at least the last slot that damage may have touched (R7). */
  get highestAccepted(): Slot | undefined {
    return this.#acceptor.highestAccepted;
  }

  /** Every slot up to this one is decided with the decision on disk, or is below the floor (R10). */
  get durablyDecidedThrough(): Slot | undefined {
    return this.#instances.durablyDecidedThrough;
  }

  /** These slots must be decided here before this peer votes on any slot up to the last of them; undefined if none. */
  get abstention(): SlotRange | undefined {
    return this.#acceptor.abstention;
  }

  /** Whether votes and rounds can be persisted (R15). */
  get hasSpace(): boolean {
    return this.#journal.hasSpace;
  }

  /** Bytes of all values held. */
  get heldBytes(): number {
    return this.#instances.heldBytes;
  }

  get heldInstances(): number {
    return this.#instances.size;
  }

  /** Whether the instance is undecided here, and this peer has taken part in it. */
  isOpen(slot: Slot): boolean {
    return this.#instances.find(slot)?.acceptor.phase === 'open';
  }

  /** The undecided instances, in ascending order. */
  openInstances(): readonly [Slot, Readonly<Instance>][] {
    return this.#instances.open();
  }

  /** Calls `listener` once per instance, when its decision becomes known here. */
  onDecided(listener: DecisionListener): void {
    this.#onDecided.add(listener);
  }

  /** Calls `listener` with the new floor after slots below it were truncated. */
  onTruncated(listener: (floor: Slot) => void): void {
    this.#onTruncated.add(listener);
  }

  /** Calls `listener` when `durablyDecidedThrough` may have increased. */
  onDurablyDecided(listener: () => void): void {
    this.#onDurablyDecided.add(listener);
  }

  /** Calls `listener` when a peer replies that it has compacted a requested slot (R3). */
  onPeerCompacted(listener: PeerCompactedListener): void {
    this.#onPeerCompacted.add(listener);
  }

  /** The slot that this peer has prepared without a value, if a later one is in use already. */
  get overtakenSlot(): Slot | undefined {
    return this.#nextSlot.overtaken;
  }

  /** Calls `listener` when there is an `overtakenSlot`. */
  onOvertaken(listener: () => void): void {
    this.#onOvertaken.add(listener);
  }

  /** Calls `listener` for each Prepare and Accept of another replica. */
  onPeerProposal(listener: () => void): void {
    this.#onPeerProposal.add(listener);
  }

  /** Calls `listener` when a slot is decided whose value this peer does not have. */
  onDecisionMissed(listener: (slot: Slot) => void): void {
    this.#onDecisionMissed.add(listener);
  }

  /** Asks a peer to propose a value. Resolves with its slot. After undefined, the value may still be decided. */
  submitTo(peer: ReplicaId, value: Uint8Array): Promise<Slot | undefined> {
    return this.#client.submit(peer, value);
  }

  /** Without a handler, this peer proposes no values of others. */
  serveSubmissions(handler: SubmitHandler): void {
    this.#submitHandler = handler;
  }

  /** The floor that a peer has reported last; 0 if none. */
  floorOf(peer: ReplicaId): Slot {
    return this.#decisions.floorOf(peer);
  }

  /**
   * Promises and votes of undecided instances, in ascending order. They are re-logged and synced before the segments
   * that contain them are deleted (R5).
   */
  liveRecords(): readonly PaxosRecord[] {
    return this.#instances.open().flatMap(([slot, { acceptor }]) => recordsOf(slot, acceptor));
  }

  /** Returns a recovered value below the floor that the snapshot does not cover. Each value is returned once. */
  takeUnapplied(slot: Slot): Uint8Array | undefined {
    const value = this.#unapplied.get(slot);
    this.#unapplied.delete(slot);
    return value;
  }

  /**
   * Truncates the log up to `through`, which must be decided here, even if other members still need the slots (R3).
   * Resolves when the new floor is on disk and the instances are dropped.
   * @throws RangeError
   */
  async truncate(through: Slot): Promise<void> {
    this.#checkSlot(through);
    await this.#truncation.truncate(through);
  }

  /**
   * Truncates the log up to `through`, which a snapshot from a peer covers; the slots need not be decided here.
   * Promises and votes above `through` stay (R5). Calls `installed` synchronously with the removal of the instances.
   */
  async installSnapshot(through: Slot, installed: () => void = () => undefined): Promise<void> {
    this.#checkSlot(through);
    await this.#truncation.installSnapshot(through, installed);
  }

  /** Fetches decisions from one peer and stores them. Resolves with the last slot received; undefined if none. */
  learnFrom(peer: ReplicaId, firstSlot: Slot, lastSlot: Slot): Promise<Slot | undefined> {
    return this.#decisions.fetch(peer, firstSlot, lastSlot);
  }

  /** Fetches the highest accepted slot of one peer (R7); undefined if the call fails. */
  fetchHighestAccepted(peer: ReplicaId): Promise<ReachReply | undefined> {
    return this.#closed ? Promise.resolve(undefined) : this.#client.fetchHighestAccepted(peer);
  }

  /**
   * The local counterpart of `fetchHighestAccepted`. Undefined while the vote guard forbids voting: votes that this
   * replica sent may be missing from its log.
   */
  localHighestAccepted(): ReachReply | undefined {
    return this.#voteGuard.canVote && !this.#closed ? { highestAccepted: this.highestAccepted } : undefined;
  }

  /** Stops every proposer and refuses further requests. */
  close(): void {
    this.#closed = true;
    this.#owned.close();
    this.#client.takeDelayedDecisions();
    for (const { proposing } of this.#instances.values()) proposing?.abort();
  }

  /** @throws PeerRefusal */
  async handlePrepare({ header, body }: Envelope<Prepare>): Promise<Envelope<PrepareReply>> {
    this.#accept(header, { proposals: [body] });
    return this.registry.envelope(header.from, await this.#acceptor.prepare(body));
  }

  /** @throws PeerRefusal */
  async handleAccept({ header, body }: Envelope<Accept>): Promise<Envelope<AcceptReply>> {
    const { prepare, chosen = [], skips = [] } = body;
    const proposals = prepare === undefined ? [body] : [body, prepare];
    this.#accept(header, { proposals, chosen, slots: skips, values: [body.value] });
    this.transit.valueBytes.add(body.value.length);
    for (const decision of chosen) this.#decisions.storeChosen(decision);
    const reply = this.#owned.accept(body);
    const instance = this.#instances.find(body.slot);
    if (instance !== undefined) instance.offeredBytes = Math.max(instance.offeredBytes, body.value.length);
    this.#reportOvertaken();
    return this.registry.envelope(header.from, await reply);
  }

  /** @throws PeerRefusal */
  async handleDecide({ header, body }: Envelope<Decide>): Promise<Envelope<DecideReply>> {
    const { slot, skipped = [] } = body;
    this.#accept(header, { slots: [slot, ...skipped], values: [body.value] });
    for (const each of skipped) this.#decisions.storeChosen({ slot: each, ballot: skipBallot });
    if (!this.#decisions.agreeWith(header.from, [body]))
      throw new PeerRefusal('garbled', `slot ${slot} is already decided with a different value`);
    if (this.#believesDecisions || this.#instances.hasVotedFor(body))
      return this.registry.envelope(header.from, await this.#decisions.store(body));
    void this.learnFrom(header.from, slot, slot);
    return this.registry.envelope(header.from, { kind: 'decide-ok' });
  }

  /** @throws PeerRefusal */
  handleLearn({ header, body }: Envelope<Learn>): Promise<Envelope<LearnReply>> {
    this.#accept(header);
    return Promise.resolve(this.registry.envelope(header.from, decidedPage(this.#instances, body)));
  }

  /** @throws PeerRefusal, also while this replica may not vote: votes that it sent may be missing from its log */
  handleReach({ header }: Envelope<undefined>): Promise<Envelope<ReachReply>> {
    this.#accept(header);
    const reply = this.localHighestAccepted();
    if (reply === undefined) {
      throw new PeerRefusal(
        'closed',
        `replica ${this.registry.me} has not compared its log with its peers yet`,
      );
    }
    return Promise.resolve(this.registry.envelope(header.from, reply));
  }

  /** @throws PeerRefusal */
  async handleSubmit({ header, body }: Envelope<Submit>): Promise<Envelope<SubmitReply>> {
    this.#accept(header, { values: [body.value] });
    const slot = await this.#submitHandler?.(header.from, body.value);
    return this.registry.envelope(header.from, { slot });
  }

  #newDecisions(): Decisions {
    return new Decisions({
      registry: this.registry,
      instances: this.#instances,
      acceptor: this.#acceptor,
      truncation: this.#truncation,
      nextSlot: this.#nextSlot,
      client: this.#client,
      trace: this.#trace,
      isClosed: () => this.#closed,
      hasRoomFor: this.#hasRoomFor,
      onDecided: (slot, value) => {
        this.#onDecided.emit(slot, value);
        this.#reportOvertaken();
      },
      onMissed: (slot) => this.#onDecisionMissed.emit(slot),
      onPeerCompacted: (peer, slot, floor) => this.#onPeerCompacted.emit(peer, slot, floor),
    });
  }

  #newOwnedSlots({ clock, mayClaimSlots = () => false, recovered }: PaxosPeerOptions): OwnedSlots {
    return new OwnedSlots({
      registry: this.registry,
      instances: this.#instances,
      acceptor: this.#acceptor,
      transit: this.transit,
      voterTimes: this.voterTimes,
      clock,
      isEnabled: mayClaimSlots,
      floorToRecord: recovered?.floorToRecord,
      onSkipChosen: (slot) => {
        if (this.status(slot).kind === 'pending') this.#decisions.broadcast(slot, skipValue, skipBallot);
      },
      fill: (slot) => this.start(slot, skipValue),
      sendDecisions: () => this.#client.sendDelayedDecisions(),
    });
  }

  #newProposerContext(options: PaxosPeerOptions, roundTimeoutMs: number): ProposerContext {
    return {
      registry: this.registry,
      links: options.links,
      voteGuard: this.#voteGuard,
      checks: this.#checks,
      clock: options.clock,
      random: options.random,
      roundTimeoutMs,
      transit: this.transit,
      voterTimes: this.voterTimes,
      recordRound: (slot, round) => this.#recordRound(slot, round),
      localPrepare: (request) => this.#acceptor.prepare(request),
      localAccept: (request) => this.#owned.accept(request),
      tally: (epoch, skips) => this.#owned.tally(epoch, skips),
      prepareNext: (acceptors) => this.#nextSlot.prepare(acceptors),
      takeChosen: () => this.#client.takeDelayedDecisions().map(({ slot, ballot }) => ({ slot, ballot })),
      onDecided: (slot, value, ballot) => this.#decisions.broadcast(slot, value, ballot),
      onPeerCompacted: (peer, slot, floor) => this.#decisions.handlePeerCompacted(peer, slot, floor),
      trace: this.#trace,
    };
  }

  #reportOvertaken(): void {
    if (this.overtakenSlot !== undefined) this.#onOvertaken.emit();
  }

  #handleDecisionDurable(slot: Slot): void {
    this.#instances.markDecisionDurable(slot);
    this.#onDurablyDecided.emit();
  }

  #recordRound(slot: Slot, round: number): Promise<boolean> {
    const instance = this.#instances.find(slot);
    if (instance !== undefined) instance.usedRound = Math.max(instance.usedRound, round);
    return this.#rounds.persist(round);
  }

  #handleTruncated(floor: Slot): void {
    this.#acceptor.updateAbstention();
    this.#onTruncated.emit(floor);
    this.#onDurablyDecided.emit();
  }

  #accept(header: Header, claims?: Claims): void {
    if (this.#closed) throw new PeerRefusal('closed', `replica ${this.registry.me} is closed`);
    this.#checks.accept(header, claims);
    if (claims?.proposals !== undefined) this.#onPeerProposal.emit();
  }

  #checkSlot(slot: Slot): void {
    if (!Number.isSafeInteger(slot) || slot < 0)
      throw new RangeError(`slot ${slot} is not a non-negative integer`);
  }

  #fail(error: unknown): void {
    if (this.#closed) return;
    this.close();
    this.#onFatalError(error);
  }
}
