import type { Ballot } from '../../replicated-log/ballot.js';
import type { CheckValue } from '../../replicated-log/batch-check.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import { permissiveVoteGuard, type VoteGuard } from '../../replicated-log/vote-guard.js';
import type { Duplex, DuplexEvents } from '../../rpc/call.js';
import type { Clock } from '../../runtime/clock.js';
import { crashProcess } from '../../runtime/errors.js';
import { Listeners, type Trace } from '../../runtime/events.js';
import type { Random } from '../../runtime/random.js';
import type { Sleep } from '../../runtime/sleep.js';
import type { Journal } from '../../storage/journal.js';
import { emptyLog } from './accepted-log.js';
import { PeerConnections } from './connections.js';
import { isSameLeadership, OmnipaxosCore, type Leadership } from './core.js';
import { Fanout } from './fanout.js';
import { Judge, type SlowMember } from './judge/judge.js';
import { Rounds } from './judge/rounds.js';
import { messageProblem, type MessageChecksOptions } from './message-checks.js';
import type { ClientMessage, Message, OmnipaxosRecord, Outgoing } from './messages.js';
import { PendingVotes } from './pending-votes.js';
import type { RecoveredOmnipaxos } from './recovery.js';
import type { Exchange, OmnipaxosLink } from './service.js';
import { Step, type CoreEvent } from './step.js';
import { Ticker } from './ticker.js';
import { traceOutgoing, traceReceived, writePointsOf } from './trace-points.js';

export interface OmnipaxosPeerOptions {
  readonly registry: PeerRegistry;
  readonly links: ReadonlyMap<ReplicaId, OmnipaxosLink>;
  readonly journal: Journal<OmnipaxosRecord>;
  /** Checks the values of peers before they are stored; default: every value is valid. */
  readonly checkValue?: CheckValue;
  /** State recovered from the journal; default: none. */
  readonly recovered?: RecoveredOmnipaxos;
  /** Default: voting is permitted. */
  readonly voteGuard?: VoteGuard;
  /** While it returns false, the peer is no candidate. */
  readonly mayLead?: () => boolean;
  /** While it returns false, a leader appends nothing. */
  readonly mayPropose?: () => boolean;
  /** While it returns false, a follower takes no entries. It still promises, and so learns of a new leader. */
  readonly mayAccept?: () => boolean;
  /** While it returns true, the peer promises and accepts nothing, as if its disk were full. */
  readonly isSaturated?: () => boolean;
  /** While it returns true, followers may decide before their leader (R28). Default: never. */
  readonly mayReportVotes?: (() => boolean) | undefined;
  readonly clock: Clock;
  /** The peer wakes it for anything but a prompt heartbeat. Default: the peer never sleeps. */
  readonly sleep?: Sleep | undefined;
  readonly random: Random;
  readonly electionTimeoutMs: number;
  /** How long an opened stream may stay without an answer before it is closed. */
  readonly roundTimeoutMs?: number;
  readonly trace?: Trace | undefined;
  /** Called after an invariant violation or a journal failure has closed the peer. Default: crash the process. */
  readonly onFatalError?: (error: unknown) => void;
}

export type ProposalOutcome =
  /** The value is in the log at this slot under this ballot. It will be decided unless leadership is lost. */
  | { readonly kind: 'proposed'; readonly slot: Slot; readonly ballot: Ballot }
  | { readonly kind: 'not-leader'; readonly leader: ReplicaId | undefined }
  /** The next slot belongs to the next epoch. Its first leader will append the value. */
  | { readonly kind: 'epoch-over'; readonly leader?: undefined };

const noLeader: Leadership = { kind: 'following', leader: undefined };

/**
 * The OmniPaxos library: one log, replicated under an elected leader. Executes the steps of the core: persists records
 * with a shared fsync, sends messages, and ticks.
 */
export class OmnipaxosPeer {
  readonly registry: PeerRegistry;
  /** As configured; a heartbeat round may last longer. */
  readonly electionTimeoutMs: number;
  /** Whether the peer started from recovered state. */
  readonly isRecovered: boolean;
  /** The state of the core, for status reports. */
  readonly core: Readonly<
    Pick<
      OmnipaxosCore,
      | 'phase'
      | 'log'
      | 'epoch'
      | 'election'
      | 'hasLeader'
      | 'submissionBallot'
      | 'hasAnswered'
      | 'isConnected'
    >
  >;
  readonly #core: OmnipaxosCore;
  readonly #step = new Step((to, message) => this.#send(to, message));
  readonly #fanout: Fanout;
  readonly #checks: MessageChecksOptions;
  readonly #connections: PeerConnections;
  readonly #journal: Journal<OmnipaxosRecord>;
  readonly #mayPropose: () => boolean;
  readonly #mayReportVotes: (() => boolean) | undefined;
  readonly #votingAllowed: Promise<void>;
  readonly #sleep: Sleep | undefined;
  readonly #ticker: Ticker;
  readonly #rounds: Rounds;
  readonly #judge: Judge;
  readonly #pendingVotes: PendingVotes;
  readonly #trace: Trace | undefined;
  readonly #onFatalError: (error: unknown) => void;
  readonly #unapplied: Map<Slot, Uint8Array>;
  readonly #onDecided = new Listeners<[]>();
  readonly #onLeadershipChange = new Listeners<[]>();
  readonly #onTick = new Listeners<[]>();
  readonly #onDurablyDecided = new Listeners<[]>();
  readonly #onCoreEvent = new Listeners<[CoreEvent]>();
  #leadership: Leadership;
  #reportedDecidedEnd: Slot;
  #durablyDecidedEnd: Slot;
  #pendingFloor: Slot | undefined;
  #wasLastRoundWhole = false;
  #closed = false;

  constructor(options: OmnipaxosPeerOptions) {
    const { registry, links, journal, recovered, clock, trace, voteGuard = permissiveVoteGuard() } = options;
    this.registry = registry;
    this.electionTimeoutMs = options.electionTimeoutMs;
    this.isRecovered = recovered !== undefined;
    this.#journal = journal;
    this.#votingAllowed = voteGuard.votingAllowed;
    this.#mayPropose = options.mayPropose ?? (() => true);
    this.#mayReportVotes = options.mayReportVotes;
    this.#sleep = options.sleep;
    this.#trace = trace;
    this.#onFatalError = options.onFatalError ?? crashProcess;
    this.#unapplied = new Map(recovered?.unapplied);
    this.core = this.#core = new OmnipaxosCore({
      me: registry.me,
      peers: () => registry.peers,
      epochs: registry.epochs,
      log: recovered?.log ?? emptyLog,
      step: this.#step,
      mayVote: () => voteGuard.canVote && !this.#closed,
      mayLead: options.mayLead,
      mustDefer: (responding) => this.#judge.verdict(responding) === 'wait',
      mayAccept: options.mayAccept,
      hasSpace: () => journal.hasSpace && options.isSaturated?.() !== true,
    });
    this.#fanout = new Fanout({
      me: registry.me,
      core: this.#core,
      clock,
      sendAll: (follower) => this.#run(() => this.#core.sendThrough(this.acceptedEnd, [follower])),
    });
    this.#checks = {
      me: registry.me,
      mayHaveJoined: (id) => registry.mayHaveJoined(id),
      core: this.#core,
      checkValue: options.checkValue ?? (() => undefined),
    };
    this.#leadership = this.#core.leadership;
    this.#reportedDecidedEnd = this.decidedEnd;
    this.#durablyDecidedEnd = this.decidedEnd;
    this.#rounds = new Rounds({
      ...options,
      patience: registry.patience,
      progressOf: (peer) => this.#connections.progressOf(peer),
    });
    this.#judge = new Judge({
      me: registry.me,
      core: this.#core,
      clock,
      electionTimeoutMs: options.electionTimeoutMs,
      owesHeartbeat: (peer) => this.#rounds.isAwaiting(peer),
      send: (to, message) => this.#connections.send(to, message),
    });
    this.#pendingVotes = new PendingVotes(clock);
    this.#connections = new PeerConnections({
      registry,
      links,
      clock,
      openTimeoutMs: options.roundTimeoutMs ?? 1000,
      onConnected: (peer) => this.#connected(peer),
      onDisconnected: (peer) => this.#disconnected(peer),
      onMessage: (peer, message) => this.#receive(peer, message),
      trace,
    });
    this.#ticker = new Ticker({
      clock,
      sleep: options.sleep,
      random: options.random,
      intervalMs: options.electionTimeoutMs,
      tick: (stallMs) => this.#tick(stallMs),
    });
    registry.watermarks.onAdvance(() => this.#raiseFloor());
    registry.decidedThrough = this.decidedEnd === 0 ? undefined : this.decidedEnd - 1;
  }

  /** Connects to the other members and takes part in elections. */
  start(): void {
    this.#connections.start();
    this.#run(() => this.#core.start());
    this.#ticker.start();
    void this.#votingAllowed.then(() => this.#electIfOnlyVoter());
  }

  /** Accepts a stream opened by a peer. */
  accept(stream: Duplex<Exchange>): DuplexEvents<Exchange> {
    return this.#connections.accept(stream);
  }

  /** Appends a value to the log if this replica leads. The value is decided once `decidedEnd` exceeds its slot. */
  proposal(value: Uint8Array): ProposalOutcome {
    const { leadership } = this;
    if (leadership.kind !== 'leading') {
      return { kind: 'not-leader', leader: leadership.kind === 'following' ? leadership.leader : undefined };
    }
    const slot = this.acceptedEnd;
    return this.startRound([value]) === 0
      ? { kind: 'epoch-over' }
      : { kind: 'proposed', slot, ballot: leadership.ballot };
  }

  /**
   * Appends values with one sync and one message for each follower. Returns how many were appended: none unless this replica leads
   * and may propose, and none beyond the end of its epoch.
   * @param waiting the replicas that wait for these values, by default all. The others may receive them a few milliseconds later.
   */
  startRound(values: readonly Uint8Array[], waiting?: readonly ReplicaId[]): number {
    if (!this.#mayPropose()) return 0;
    const core = this.#core;
    let count = this.leadership.kind === 'leading' ? values.length : 0;
    while (count > 0 && !core.isInEpoch(core.log.acceptedEnd + count - 1)) count -= 1;
    if (count === 0) return 0;
    this.#run(() => {
      core.propose(values.slice(0, count), waiting && this.#fanout.choose(waiting));
      this.#fanout.watchBacklogs();
    });
    return count;
  }

  /** Whether the decisions have reached the end of the epoch, or a slot whose epoch is not known yet. */
  get isEpochDecided(): boolean {
    return !this.#core.isInEpoch(this.decidedEnd);
  }

  /** Begins the next epoch if the current one is over. To be called when slots have been applied. */
  enterEpoch(): void {
    if (this.isEpochDecided) this.#run(() => this.#core.enterEpoch());
  }

  takeOver(): void {
    this.#sleep?.wake();
    this.#run(() => this.#core.takeOver());
  }

  /** Asks `peers`, by default all connected ones, whether their promise is still this leader's ballot. */
  confirmLeadership(number: number, peers?: Iterable<ReplicaId>): void {
    if (this.leadership.kind === 'leading') this.#run(() => this.#core.confirmLeadership(number, peers));
  }

  /** Sends a message on behalf of clients. It is lost if there is no connection. */
  send(to: ReplicaId, message: ClientMessage): void {
    this.#connections.send(to, message);
  }

  /** Sends `peers`, by default all, the decisions that they have not received yet. */
  sendDecided(peers?: Iterable<ReplicaId>): void {
    this.#run(() => {
      this.#core.sendThrough(this.decidedEnd, peers && [...peers]);
      this.#fanout.watchBacklogs();
    });
  }

  /** Sends a follower what it needs to decide the slots below `end`: the decision, or the vote of this leader. Returns false without either. */
  letDecide(follower: ReplicaId, end: Slot): boolean {
    let isSent = end <= this.decidedEnd;
    if (isSent) this.sendDecided([follower]);
    else if (this.#mayReportVotes?.() === true)
      this.#run(() => (isSent = this.#core.reportVote(follower, end)));
    return isSent;
  }

  get leadership(): Leadership {
    return this.#closed ? noLeader : this.#core.leadership;
  }

  /** End of the log that this leader adopted. Everything acknowledged under earlier ballots is below (R7). */
  get adoptedEnd(): Slot {
    const { phase } = this.#core;
    return phase.kind === 'leading' ? phase.adopted.end : this.acceptedEnd;
  }

  /** The first slot without an entry. */
  get acceptedEnd(): Slot {
    return this.#core.log.acceptedEnd;
  }

  /** The first slot that is not decided here. */
  get decidedEnd(): Slot {
    return this.#core.log.decidedEnd;
  }

  /** Every slot below is decided, and the decided index is on disk. */
  get durablyDecidedEnd(): Slot {
    return this.#durablyDecidedEnd;
  }

  /** The lowest retained slot. */
  get floor(): Slot {
    return this.#core.log.floor;
  }

  get held(): { readonly slots: number; readonly bytes: number } {
    const { size, bytes } = this.#core.log.entries;
    return { slots: size, bytes };
  }

  get hasSpace(): boolean {
    return this.#journal.hasSpace;
  }

  /** Number of late heartbeats, and the longest delay of a timer in this process. */
  get lateness(): { readonly heartbeats: number; readonly longestStallMs: number } {
    return {
      heartbeats: this.#core.election.lateHeartbeats,
      longestStallMs: this.#ticker.longestStallMs,
    };
  }

  /** Whether there is a leader, all peers have responded in time, and every entry is decided. */
  get isSettled(): boolean {
    return this.#wasLastRoundWhole && this.#core.hasLeader && this.decidedEnd === this.acceptedEnd;
  }

  /** The voters that a prompt majority finds slow. */
  get slowMembers(): readonly SlowMember[] {
    return this.#judge.slowMembers;
  }

  /** See `Judge.areMostPrompt`. */
  areMostPrompt(peers: readonly ReplicaId[]): boolean {
    return this.#judge.areMostPrompt(peers);
  }

  /** How many election timeouts a silent peer is waited for at present. */
  get patienceTimeouts(): number {
    return this.#rounds.limitTimeouts;
  }

  /** The value of a decided slot. Recovered values below the floor are returned once, for the state machine. */
  decided(slot: Slot): Uint8Array | undefined {
    if (slot >= this.decidedEnd) return undefined;
    if (slot >= this.floor) return this.#core.log.entries.at(slot);
    const value = this.#unapplied.get(slot);
    this.#unapplied.delete(slot);
    return value;
  }

  /** Calls `listener` when more slots are decided. */
  onDecided(listener: () => void): void {
    this.#onDecided.add(listener);
  }

  /** Calls `listener` when this replica starts or stops leading, or when its ballot or leader changes. */
  onLeadershipChange(listener: () => void): void {
    this.#onLeadershipChange.add(listener);
  }

  /** Calls `listener` after each election timeout. */
  onTick(listener: () => void): void {
    this.#onTick.add(listener);
  }

  /** Calls `listener` when `durablyDecidedEnd` has increased. */
  onDurablyDecided(listener: () => void): void {
    this.#onDurablyDecided.add(listener);
  }

  onCoreEvent(listener: (event: CoreEvent) => void): void {
    this.#onCoreEvent.add(listener);
  }

  /** Declares that the application no longer needs slots up to `through`. */
  done(through: Slot): void {
    const { me, incarnation } = this.registry;
    this.registry.watermarks.merge({ replica: me, incarnation, through });
  }

  /** Truncates the log up to `through`, which must be decided. Resolves when the entries are dropped (R3, R5). */
  async truncate(through: Slot): Promise<void> {
    if (through >= this.decidedEnd) {
      throw new RangeError(
        `cannot truncate through slot ${through}: only slots below ${this.decidedEnd} are decided`,
      );
    }
    await this.#recordFloor(through + 1, 'truncation-synced');
    this.#core.discardBelow(through + 1);
  }

  /**
   * Truncates the log up to `through`, which a durable snapshot covers. Calls `installed` synchronously with the
   * removal of the entries (R12).
   */
  async installSnapshot(through: Slot, installed: () => void = () => undefined): Promise<void> {
    if (through + 1 > this.floor) await this.#recordFloor(through + 1, 'snapshot-floor-synced');
    this.#run(() => this.#core.installSnapshot(through));
    installed();
  }

  /**
   * Records that restore promise and accepted ballot (R5). Undefined while the log is damaged, because then no segment
   * may be deleted.
   */
  liveRecords(): OmnipaxosRecord[] | undefined {
    return this.#core.log.isIntact ? this.#core.liveRecords() : undefined;
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#recordDecided();
    this.#ticker.close();
    this.#fanout.close();
    this.#connections.close();
    this.#reportLeadership();
  }

  #connected(peer: ReplicaId): void {
    this.#sleep?.wake();
    this.#rounds.onConnected(peer);
    this.#run(() => this.#core.connected(peer));
  }

  #disconnected(peer: ReplicaId): void {
    this.#wasLastRoundWhole = false;
    this.#sleep?.wake();
    // The core asks the excused peers now, as it asks one that connects.
    for (const excused of this.#core.excusedPeers) this.#rounds.onConnected(excused);
    this.#rounds.onDisconnected(peer);
    this.#run(() => this.#core.disconnected(peer));
    // Its probes follow the heartbeat requests of the core, because their responses are more up to date.
    this.#judge.onDisconnected(peer);
  }

  /** @throws PeerRefusal if no healthy peer sends this message, which ends the stream */
  #receive(peer: ReplicaId, message: Message): void {
    const problem = messageProblem(this.#checks, peer, message);
    if (problem !== undefined) throw this.registry.refuse('garbled', `${message.kind}: ${problem}`, peer);
    if (message.kind === 'heartbeat') this.#rounds.onHeartbeat(peer, message.round);
    else if (message.kind !== 'heartbeat-request') this.#sleep?.wake();
    this.#rounds.onMessage(peer);
    this.#judge.onMessage(peer, message);
    if (this.#trace !== undefined) traceReceived(this.#trace, message);
    this.#run(() => this.#core.receive(peer, message));
    if (message.kind !== 'heartbeat-request') return;
    const repeated = this.#pendingVotes.repetitionFor(peer, this.#core.phase);
    if (repeated !== undefined) this.#connections.send(peer, repeated);
  }

  /** Counts an election timeout. @param stallMs how late it is */
  #tick(stallMs: number): void {
    this.registry.patience.observeDelay(stallMs);
    this.#wasLastRoundWhole = this.registry.peers.every(
      (peer) => this.#core.isConnected(peer) && !this.#rounds.isAwaiting(peer),
    );
    if (this.#judge.tick(stallMs)) this.#ticker.soon((delayMs) => this.#judge.onProbeTime(delayMs));
    this.#advanceRound(this.#core.isLeaderGone);
    if (this.#judge.verdict() === 'claim') this.takeOver();
    this.#recordDecided();
    this.#onTick.emit();
    if (!this.isSettled || !this.#judge.hasForgotten) this.#sleep?.wake();
  }

  #advanceRound(mayEndEarly: boolean): void {
    const isLeader = this.leadership.kind !== 'following';
    const { hasEnded, busy } = this.#rounds.tick(mayEndEarly, isLeader);
    for (const peer of busy) this.registry.markContact(peer);
    if (!hasEnded) return;
    this.#run(() => this.#core.tick(busy));
    for (const peer of this.#core.excusedPeers) this.#rounds.onExcused(peer);
  }

  /** The only voter has no heartbeats to wait for, so its first round ends at once. The usual rules decide whether it claims a ballot. */
  #electIfOnlyVoter(): void {
    if (this.#core.epoch.voters.every((id) => id === this.registry.me)) this.#advanceRound(true);
  }

  /** Passes an input to the core, and executes its effects in the order that invariant R2 requires. */
  #run(input: () => void): void {
    if (this.#closed) return;
    try {
      input();
      const step = this.#step;
      const { records, afterSync, events } = step;
      if (records.length > 0 || afterSync.length > 0) {
        step.records = [];
        step.afterSync = [];
        this.#releaseAfter(this.#journal.append(records), records, afterSync);
      }
      if (events.length > 0) {
        step.events = [];
        for (const event of events) {
          if (event.kind === 'contradiction') this.#refuse(event.peer, event.problem);
          else this.#onCoreEvent.emit(event);
        }
      }
      if (this.#core.log.decidedEnd !== this.#reportedDecidedEnd) this.#reportDecided();
      if (this.#core.leadership !== this.#leadership) this.#reportLeadership();
    } catch (error) {
      this.#fail(error);
    }
  }

  #refuse(peer: ReplicaId, problem: string): void {
    this.registry.refuse('garbled', problem, peer);
    this.#connections.disconnect(peer);
  }

  #send(to: ReplicaId, message: Message): void {
    if (this.#trace !== undefined) traceOutgoing(this.#trace, { kind: 'send', to, message });
    this.#connections.send(to, message);
  }

  /** Releases the promises and votes that depend on `records` once those are on disk. */
  #releaseAfter(
    write: Promise<void>,
    records: readonly OmnipaxosRecord[],
    afterSync: readonly Outgoing[],
  ): void {
    const points = this.#trace && writePointsOf(records, this.#core.phase);
    if (points !== undefined) this.#trace?.(points.appended, {});
    for (const outgoing of afterSync) this.#pendingVotes.onHeld(outgoing);
    const release = (): void => {
      if (points !== undefined) this.#trace?.(points.synced, {});
      const last = records.at(-1);
      if (last?.kind === 'decided' && last.decidedEnd > this.#durablyDecidedEnd) {
        this.#durablyDecidedEnd = last.decidedEnd;
        this.#trace?.('decided-synced', { through: last.decidedEnd - 1 });
        this.#onDurablyDecided.emit();
      }
      for (const outgoing of afterSync) this.#release(outgoing);
    };
    write.then(() => this.#run(release), this.#fail);
  }

  #release(outgoing: Outgoing): void {
    if (this.#closed) return;
    if (this.#trace !== undefined) traceOutgoing(this.#trace, outgoing);
    if (outgoing.kind === 'send') {
      this.#pendingVotes.onReleased(outgoing);
      this.#connections.send(outgoing.to, outgoing.message);
      if (outgoing.message.kind === 'accepted') this.#core.onVoteSynced(outgoing.message);
    } else this.#core.handleLocalAck(outgoing);
  }

  /** The decided index is written with the next entries. This writes it if none have followed. */
  #recordDecided(): void {
    const records = this.#core.takeDecided();
    if (records.length > 0) this.#releaseAfter(this.#journal.appendLazily(records), records, []);
  }

  #reportDecided(): void {
    const { decidedEnd } = this;
    this.registry.decidedThrough = decidedEnd - 1;
    this.#reportedDecidedEnd = decidedEnd;
    this.#trace?.('decided', { through: decidedEnd - 1 });
    if (!this.#closed) this.#fanout.onDecided();
    this.#onDecided.emit();
  }

  #reportLeadership(): void {
    const { leadership } = this;
    if (isSameLeadership(this.#leadership, leadership)) return;
    this.#leadership = leadership;
    this.#trace?.('leadership', { ...leadership });
    this.#onLeadershipChange.emit();
  }

  /** Raises the floor to the lowest Done value of all members. */
  #raiseFloor(): void {
    const floor = Math.min(this.registry.watermarks.min(), this.decidedEnd);
    if (this.#closed || floor <= this.floor || this.#pendingFloor !== undefined) return;
    this.#pendingFloor = floor;
    this.#journal
      .appendLazily([{ kind: 'floor', floor }])
      .then(() => {
        this.#pendingFloor = undefined;
        this.#trace?.('floor-synced', { floor });
        this.#core.discardBelow(floor);
        this.#trace?.('forgotten', { floor });
        this.#raiseFloor();
      })
      .catch(this.#fail);
  }

  async #recordFloor(floor: Slot, point: string): Promise<void> {
    this.#recordDecided();
    const records: OmnipaxosRecord[] = [{ kind: 'floor', floor }];
    try {
      await (this.hasSpace ? this.#journal.append(records) : this.#journal.appendLazily(records));
    } catch (error) {
      this.#fail(error);
      throw error;
    }
    this.#trace?.(point, { floor });
  }

  readonly #fail = (error: unknown): void => {
    if (this.#closed) return;
    this.close();
    this.#onFatalError(error);
  };
}
