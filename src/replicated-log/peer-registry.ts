import type { Clock } from '../runtime/clock.js';
import { Listeners } from '../runtime/events.js';
import { Patience } from '../runtime/patience.js';
import { AddressBook, type AddressSource } from './address-book.js';
import { groupId, protocolVersion, type Envelope, type Header } from './header.js';
import type { Incarnation, ReplicaId, Slot } from './ids.js';
import { limits } from './limits.js';
import { isFarAhead, logPositionAt, mergeLogPosition, unknownLogPosition } from './log-position.js';
import type { LogPosition } from './log-position.js';
import {
  countVoters,
  fixedEpochs,
  includesMajority,
  urlsOfReplica,
  type Epochs,
  type Membership,
} from './membership.js';
import type { PeerInfo, PeerRecord, RecordedPeer, RecordedPeers } from './peer-facts.js';
import { addressOfUrl, isSameRoute, type PeerScheme, type PeerUrlSettings } from './peer-urls.js';
import { TruncationWatermarks, type TruncationWatermark } from './truncation-watermarks.js';

export type { PeerInfo, RecordedPeer, RecordedPeers };

export interface Member {
  readonly id: ReplicaId;
  /** The address for the other replicas. */
  readonly address: string;
  /** How this replica dials the member; set only if that differs from its own scheme. */
  readonly scheme?: PeerScheme;
}

/** Why a message between replicas was refused. */
export type RefusalCause =
  | 'garbled'
  | 'wrong-cluster'
  | 'wrong-receiver'
  | 'unknown-sender'
  | 'removed-sender'
  | 'changed-incarnation'
  | 'different-identity'
  | 'not-introduced'
  | 'closed';

/** Refusal of a peer message. A refused message has no other effect. */
export class PeerRefusal extends Error {
  constructor(
    readonly refusal: RefusalCause,
    message: string,
  ) {
    super(message);
    this.name = 'PeerRefusal';
  }
}

/** An answer to a Hello that is not older than this bounds the log positions that later messages may report. */
const answerValidMs = 10_000;

export interface PeerRegistryOptions {
  /** The members before the first change. */
  readonly members: readonly Member[];
  readonly peerUrls?: PeerUrlSettings | undefined;
  /** Default: all members are voters for ever. */
  readonly epochs?: Epochs;
  readonly me: ReplicaId;
  readonly clusterId: string;
  readonly incarnation: Incarnation;
  /** Number of starts of this data directory. Default: 0, for a replica in memory. */
  readonly bootCounter?: number;
  /** Returns the durable end of the local log. Default: 0, for a replica in memory. */
  readonly durableLsn?: () => number;
  /** Peers in the local data directory. */
  readonly recorded?: RecordedPeers;
  readonly clock: Clock;
  /**
   * `required` refuses the messages of a peer until a Hello has shown that both replicas have the same configuration (R11).
   * The bare libraries use `none`: their callers must pass equal member lists.
   */
  readonly handshake: 'required' | 'none';
  /** Called with the reason of a refusal by either side. Consecutive equal refusals are reported once. */
  readonly onRefusal?: (message: string) => void;
}

/**
 * The members of the cluster and the last known facts about each: incarnation (R1), log position (R6), truncation watermark
 * (R10) and time of the last contact. Creates the header of every outgoing message and validates that of every incoming one.
 */
export class PeerRegistry {
  readonly epochs: Epochs;
  readonly peerUrls: PeerUrlSettings | undefined;
  /** Emits after `follow` has added, moved or removed members. */
  readonly membersChanged = new Listeners<[]>();
  readonly me: ReplicaId;
  readonly clusterId: string;
  readonly incarnation: Incarnation;
  /** Number of starts of this data directory; 0 in memory. */
  readonly bootCounter: number;
  readonly watermarks: TruncationWatermarks;
  /** Shared by everything that takes a silent peer for a failed one. */
  readonly patience: Patience;
  readonly refusals = new Map<RefusalCause, number>();
  /** The addresses for clients, this replica's included, as far as they are known. */
  readonly clientAddresses = new Map<ReplicaId, string>();
  /** This replica holds the decisions of every slot up to this one. */
  decidedThrough: Slot | undefined;
  #lastRefusal = '';
  readonly #clock: Clock;
  readonly #durableLsn: () => number;
  readonly #onRefusal: (message: string) => void;
  readonly #records: Map<ReplicaId, PeerRecord>;
  readonly #handshake: PeerRegistryOptions['handshake'];
  #members: readonly Member[];
  #peers: readonly ReplicaId[] | undefined;
  #nextId: number;
  /** The members that the log names. Undefined until this replica is one of them. */
  #membership: Membership | undefined;
  readonly #addresses: AddressBook;
  readonly #recordedAtStart: ReadonlyMap<ReplicaId, RecordedPeer>;

  constructor(options: PeerRegistryOptions) {
    this.#members = options.members;
    this.peerUrls = options.peerUrls;
    this.#addresses = new AddressBook(options.peerUrls?.scheme);
    for (const { id, address } of options.members)
      this.#addresses.set(id, 'configuration', this.#listedUrls(address) ?? [address]);
    this.#nextId = Math.max(...options.members.map(({ id }) => id)) + 1;
    this.#handshake = options.handshake;
    this.epochs = options.epochs ?? fixedEpochs(options.members.map(({ id }) => id));
    this.me = options.me;
    this.clusterId = options.clusterId;
    this.incarnation = options.incarnation;
    this.#clock = options.clock;
    this.patience = new Patience(options.clock);
    this.bootCounter = options.bootCounter ?? 0;
    this.#durableLsn = options.durableLsn ?? (() => 0);
    this.#onRefusal = options.onRefusal ?? (() => undefined);
    this.watermarks = new TruncationWatermarks(this.members.map(({ id }) => id));
    this.#recordedAtStart = new Map(options.recorded?.peers.map((peer) => [peer.replica, peer]));
    this.#records = new Map(this.peers.map((id) => [id, this.#newRecord(this.#recordedAtStart.get(id))]));
    this.#mergeWatermarks(options.recorded?.watermarks ?? []);
  }

  #newRecord(recorded?: Omit<RecordedPeer, 'replica'>): PeerRecord {
    return {
      incarnation: recorded?.incarnation,
      isRecorded: recorded !== undefined,
      log: recorded?.log ?? unknownLogPosition,
      claimedLog: unknownLogPosition,
      lastContactMs: undefined,
      lastAnswerMs: undefined,
      isReached: false,
      epoch: 0,
      decidedThrough: undefined,
      behindSlots: undefined,
      isHandshakeComplete: this.#handshake === 'none',
      refusal: '',
      refusesCalls: false,
    };
  }

  /** All members, learners included. */
  get members(): readonly Member[] {
    return this.#members;
  }

  /**
   * Whether a ballot of a replica can be in use: it is a member, was one, or can have joined in slots that are not applied here
   * yet.
   */
  mayHaveJoined(id: ReplicaId): boolean {
    return id < this.#nextId + (this.#handshake === 'none' ? 0 : limits.leadReplicas);
  }

  /** Adopts the members that the log names, this replica included, with their directories (R19). */
  follow(membership: Membership): void {
    this.#membership = membership;
    this.#nextId = Math.max(this.#nextId, membership.nextId);
    const registered = membership.replicas.map(({ id, address, urls = [], announcedUrls = [] }): Member => {
      // Until its restart, a member listens at the URLs that it has registered, even if an operator has announced others.
      const logged = [...announcedUrls, ...urls];
      this.#addresses.set(id, 'log', logged.length > 0 ? logged : [address]);
      // A listed URL with `http` must not outlast the member's change to TLS.
      if (logged.length > 0) this.#addresses.dropSchemes(id, 'configuration');
      return { id, ...this.#addresses.preferred(id, this.#member(id)) };
    });
    for (const { id, directory } of membership.replicas) {
      if (id === this.me || directory === undefined || this.#records.get(id)?.incarnation === directory)
        continue;
      const recorded = this.#recordedAtStart.get(id);
      const log = recorded?.incarnation === directory ? recorded.log : unknownLogPosition;
      this.#records.set(id, this.#newRecord({ incarnation: directory, log }));
    }
    this.#setMembers([...registered, ...this.#members.filter(({ id }) => id >= membership.nextId)]);
  }

  /**
   * Accepts a replica that has joined in slots which are not applied here, so that these can be fetched from it (R21). It counts in no
   * majority until the log names it.
   */
  addProvisional(member: Member): void {
    const { id } = member;
    if (this.#member(id) !== undefined || id < (this.#membership?.nextId ?? 0) || !this.mayHaveJoined(id))
      return;
    this.#setMembers([...this.#members, member].sort((one, other) => one.id - other.id));
  }

  #setMembers(members: readonly Member[]): void {
    this.#members = members;
    this.#peers = undefined;
    const ids = members.map(({ id }) => id);
    for (const id of this.peers)
      if (!this.#records.has(id)) this.#records.set(id, this.#newRecord(this.#recordedAtStart.get(id)));
    for (const id of this.#records.keys()) {
      if (ids.includes(id)) continue;
      this.#records.delete(id);
      this.clientAddresses.delete(id);
    }
    this.watermarks.setMembers(ids);
    this.membersChanged.emit();
  }

  /** Stores addresses to try when the present ones fail. */
  suggestAddresses(source: AddressSource, members: readonly Member[]): void {
    for (const { id, address } of members)
      if (this.#records.has(id)) this.#addresses.set(id, source, [address]);
  }

  /** The peer URLs of a member; undefined if only its address is known. */
  urlsOf(id: ReplicaId): readonly string[] | undefined {
    const registered = this.#membership?.replicas.find((replica) => replica.id === id);
    return (registered && urlsOfReplica(registered)) ?? this.#listedUrls(this.addressOf(id));
  }

  #listedUrls(address: string): readonly string[] | undefined {
    return this.peerUrls?.listed.find((urls) => urls.some((url) => addressOfUrl(url) === address));
  }

  /** This replica, and the peers that have answered their last Hello. */
  get reachedMembers(): readonly Member[] {
    return this.#members.filter(({ id }) => id === this.me || this.#records.get(id)?.isReached);
  }

  /** Looks for a peer at its next known address. A provisional one is dropped until its next Hello. */
  onHelloFailed(peer: ReplicaId): void {
    const [record, failed] = [this.#records.get(peer), this.#member(peer)];
    if (record === undefined || failed === undefined) return;
    record.isReached = false;
    const route = this.#addresses.after(peer, failed);
    if (peer >= (this.#membership?.nextId ?? Infinity))
      this.#setMembers(this.#members.filter((member) => member !== failed));
    else if (!isSameRoute(route, failed))
      this.#setMembers(this.#members.map((member) => (member === failed ? { id: peer, ...route } : member)));
  }

  /** Whether the log has named this replica, and does not any more. */
  #isRemoved(id: ReplicaId): boolean {
    if (this.#member(id) !== undefined || id >= (this.#membership?.nextId ?? 0)) return false;
    const { number, voters } = this.epochs.current;
    // The ids of founders can have gaps.
    return number > 0 || id > Math.max(...voters);
  }

  #member(id: ReplicaId): Member | undefined {
    return this.#members.find((member) => member.id === id);
  }

  /** The durable end of the local log; 0 in memory. */
  get durableLsn(): number {
    return this.#durableLsn();
  }

  /** All members except this replica. */
  get peers(): readonly ReplicaId[] {
    return (this.#peers ??= this.members.map(({ id }) => id).filter((id) => id !== this.me));
  }

  /** The address for the other replicas. @throws RangeError if `id` is not a member */
  addressOf(id: ReplicaId): string {
    const member = this.#member(id);
    if (member === undefined) throw new RangeError(`replica ${id} is not a member`);
    return member.address;
  }

  envelope<Body>(to: ReplicaId, body: Body, done = this.watermarks.entries()): Envelope<Body> {
    return {
      header: {
        protocolVersion,
        clusterId: this.clusterId,
        groupId,
        configEpoch: this.epochs.current.number,
        from: this.me,
        to,
        incarnation: this.incarnation,
        bootCounter: this.bootCounter,
        done,
        decidedThrough: this.decidedThrough,
        durableLsn: this.#durableLsn(),
      },
      body,
    };
  }

  /**
   * Validates a header and stores its facts about the sender.
   * @throws PeerRefusal
   */
  acceptHeader(header: Header): void {
    const record = this.#validate(header);
    if (!record.isHandshakeComplete) {
      throw new PeerRefusal(
        'not-introduced',
        `replica ${this.me} has not completed the handshake with replica ${header.from} yet`,
      );
    }
    this.#update(record, header);
  }

  /**
   * Validates the header of a Hello and accepts further messages of the sender. `mismatch` describes a difference between
   * the configurations of both replicas, which refuses the sender.
   * @param isAnswer the Hello answers one of this replica, so it comes from the address of the peer
   * @throws PeerRefusal
   */
  completeHandshake(header: Header, mismatch: string | undefined, isAnswer = false): void {
    const record = this.#validate(header);
    // A request may come from another process than the peer, which then keeps its connection.
    if (mismatch === undefined || isAnswer) record.isHandshakeComplete = mismatch === undefined;
    if (mismatch !== undefined) throw this.refuse('different-identity', mismatch, header.from);
    if (isAnswer) {
      record.isReached = true;
      record.lastAnswerMs = this.#clock.now();
      record.log = this.logPositionOf(header);
      record.claimedLog = unknownLogPosition;
    }
    this.#update(record, header);
    record.behindSlots = Math.max(0, (this.decidedThrough ?? -1) - (header.decidedThrough ?? -1));
  }

  /** Refuses all messages of a peer but Hellos, until its next one. */
  withdrawHandshake(peer: ReplicaId): void {
    const record = this.#records.get(peer);
    if (record !== undefined) record.isHandshakeComplete = false;
  }

  /** Records that a peer is alive, although its next message is still on its way. */
  markContact(peer: ReplicaId): void {
    const record = this.#records.get(peer);
    if (record !== undefined) record.lastContactMs = this.#clock.now();
  }

  /** The known position of the sender's log, if the header names its start correctly. Changes nothing. */
  logPositionOf(header: Header): LogPosition {
    const { log, claimedLog } = this.#records.get(header.from) ?? this.#newRecord();
    return logPositionAt(header, log, claimedLog);
  }

  #update(record: PeerRecord, header: Header): void {
    record.incarnation = header.incarnation;
    record.lastContactMs = this.#clock.now();
    record.epoch = header.configEpoch;
    record.decidedThrough = header.decidedThrough;
    if (!record.refusesCalls) record.refusal = '';
    // A wrong boot counter in the record would suspend a healthy peer, so only its answer to a Hello raises it (R6).
    const isClaim = this.#handshake === 'required' && header.bootCounter > record.log.bootCounter;
    // After a long silence the log may be far ahead. The next answer to a Hello shows its position.
    if (!isFarAhead(record.log, header)) {
      const { bootCounter, durableLsn } = header;
      if (isClaim) record.claimedLog = mergeLogPosition(record.claimedLog, bootCounter, durableLsn);
      else record.log = mergeLogPosition(record.log, bootCounter, durableLsn);
    }
    if (header.done.length === 0) return;
    // A watermark far above the own one has no effect yet. Later messages repeat it.
    const highest =
      Math.max(this.decidedThrough ?? -1, this.watermarks.throughOf(this.me) ?? -1) + limits.leadSlots;
    this.#mergeWatermarks(header.done.filter(({ through = 0 }) => through <= highest));
  }

  #mergeWatermarks(watermarks: readonly TruncationWatermark[]): void {
    for (const watermark of watermarks) {
      // Only this replica itself can report its own watermark.
      if (watermark.replica === this.me) continue;
      const known = this.#records.get(watermark.replica)?.incarnation;
      if (known === undefined || known === watermark.incarnation) this.watermarks.merge(watermark);
    }
  }

  /** Marks the incarnation of a peer as stored on disk. */
  markRecorded(peer: ReplicaId): void {
    const record = this.#records.get(peer);
    if (record !== undefined) record.isRecorded = true;
  }

  /** The incarnation of a peer that is known but not yet stored on disk. */
  unrecordedIncarnation(peer: ReplicaId): Incarnation | undefined {
    const record = this.#records.get(peer);
    return record?.isRecorded === false ? record.incarnation : undefined;
  }

  recordedPeers(): RecordedPeer[] {
    const peers: RecordedPeer[] = [];
    for (const [replica, { isRecorded, incarnation, log }] of this.#records)
      if (isRecorded && incarnation !== undefined) peers.push({ replica, incarnation, log });
    return peers;
  }

  /** Counts and reports a refusal. Returns the error to throw. */
  refuse(cause: RefusalCause, message: string, peer?: ReplicaId): PeerRefusal {
    this.refusals.set(cause, (this.refusals.get(cause) ?? 0) + 1);
    this.#reportRefusal(peer, message);
    return new PeerRefusal(cause, message);
  }

  /** Records that a peer refused a call of this replica. */
  markRefusing(peer: ReplicaId, message: string): void {
    const record = this.#records.get(peer);
    if (record !== undefined) record.refusesCalls = true;
    this.#reportRefusal(peer, `rejected by replica ${peer}: ${message}`);
  }

  /** Records that a peer answered a call of this replica. */
  markAccepting(peer: ReplicaId): void {
    const record = this.#records.get(peer);
    if (record !== undefined) record.refusesCalls = false;
  }

  #reportRefusal(peer: ReplicaId | undefined, message: string): void {
    const record = peer === undefined ? undefined : this.#records.get(peer);
    if (message === (record?.refusal ?? this.#lastRefusal)) return;
    this.#lastRefusal = message;
    if (record !== undefined) record.refusal = message;
    this.#onRefusal(message);
  }

  peer(id: ReplicaId): PeerInfo {
    const record = this.#records.get(id);
    const lastContactMs = record?.lastContactMs;
    return {
      incarnation: record?.incarnation,
      lastContactMsAgo: lastContactMs === undefined ? undefined : this.#clock.now() - lastContactMs,
      epoch: record?.epoch ?? 0,
      decidedThrough: record?.decidedThrough,
      behindSlots: record?.behindSlots,
      isHandshakeComplete: record?.isHandshakeComplete ?? false,
      refusal: record?.refusal ?? '',
    };
  }

  /** Counts the voters that were in contact within the last `ms` milliseconds and accept calls, this replica included. */
  countActive(ms: number): number {
    return countVoters(this.epochs.current, this.activeReplicas(ms));
  }

  /** Whether a majority of the voters is active; see `countActive`. */
  hasActiveMajority(ms: number): boolean {
    return includesMajority(this.epochs.current, this.activeReplicas(ms));
  }

  /** This replica, and the peers that accept its calls and have sent a message within `ms`. */
  activeReplicas(ms: number): ReplicaId[] {
    const nowMs = this.#clock.now();
    const active = [this.me];
    for (const id of this.peers) {
      const record = this.#records.get(id);
      if (nowMs - (record?.lastContactMs ?? -Infinity) <= ms && record?.refusesCalls !== true)
        active.push(id);
    }
    return active;
  }

  #validate(header: Header): PeerRecord {
    const { from } = header;
    if (header.protocolVersion !== protocolVersion) {
      throw this.refuse(
        'garbled',
        `protocol version ${header.protocolVersion}; this replica uses version ${protocolVersion}`,
        from,
      );
    }
    if (header.clusterId !== this.clusterId) {
      throw this.refuse(
        'wrong-cluster',
        `replica ${from} belongs to cluster ${header.clusterId}; replica ${this.me} belongs to cluster ${this.clusterId}`,
        from,
      );
    }
    if (header.groupId !== groupId) {
      throw this.refuse(
        'wrong-cluster',
        `replica ${from} belongs to group ${header.groupId}; replica ${this.me} hosts only group ${groupId}`,
        from,
      );
    }
    const record = this.#records.get(from);
    // Before the receiver, which may have been replaced at the same address.
    if (record === undefined && this.#isRemoved(from)) {
      throw this.refuse(
        'removed-sender',
        `replica ${from} was removed from the cluster, which is in epoch ${this.epochs.current.number}`,
      );
    }
    if (header.to !== this.me) {
      const problem = `message for replica ${header.to} arrived at replica ${this.me}`;
      throw this.refuse('wrong-receiver', problem, from);
    }
    if (record === undefined)
      throw this.refuse('unknown-sender', `replica ${from} is not a peer of replica ${this.me}`);
    if (record.incarnation !== undefined && record.incarnation !== header.incarnation) {
      throw this.refuse(
        'changed-incarnation',
        `replica ${from} returned with incarnation ${header.incarnation}, but replica ${this.me} has recorded ` +
          `${record.incarnation}: a replica that lost its promises must not return under its old id`,
        from,
      );
    }
    const { lastAnswerMs = -Infinity, log } = record;
    if (isFarAhead(log, header) && this.#clock.now() - lastAnswerMs <= answerValidMs) {
      const { bootCounter, durableLsn } = header;
      throw this.refuse(
        'garbled',
        `frame ${durableLsn} of start ${bootCounter} is implausibly far ahead of replica ${from}'s log`,
        from,
      );
    }
    return record;
  }
}
