import { majorityOf, type Incarnation, type ReplicaId, type Slot } from '../../replicated-log/ids.js';
import type {
  Member,
  PeerInfo,
  PeerRefusal,
  PeerRegistry,
  RecordedPeer,
  RefusalCause,
} from '../../replicated-log/peer-registry.js';
import type { TruncationWatermarks } from '../../replicated-log/truncation-watermarks.js';
import { fromEnvelope, toHeader, type GivenHeader, type ReceivedEnvelope } from './header.js';

interface DoneMap extends Pick<TruncationWatermarks, 'merge' | 'throughOf' | 'entries' | 'min'> {
  onRise(listener: () => void): void;
}

interface PeerView extends PeerInfo {
  readonly heardMsAgo: number | undefined;
  readonly learnedThrough: Slot | undefined;
  readonly introduced: boolean;
}

/** A `PeerRegistry` under the names of the first release. */
export class Roster {
  readonly me: ReplicaId;
  readonly clusterId: string;
  readonly incarnation: Incarnation;
  readonly bootCounter: number;
  readonly refusals: Map<RefusalCause, number>;
  readonly done: DoneMap;
  readonly #registry: PeerRegistry;

  constructor(registry: PeerRegistry) {
    const { watermarks } = registry;
    this.#registry = registry;
    this.me = registry.me;
    this.clusterId = registry.clusterId;
    this.incarnation = registry.incarnation;
    this.bootCounter = registry.bootCounter;
    this.refusals = registry.refusals;
    this.done = {
      merge: (entry) => watermarks.merge(entry),
      onRise: (listener) => watermarks.onAdvance(listener),
      throughOf: (replica) => watermarks.throughOf(replica),
      entries: () => watermarks.entries(),
      min: () => watermarks.min(),
    };
  }

  get members(): readonly Member[] {
    return this.#registry.members;
  }

  get peers(): readonly ReplicaId[] {
    return this.#registry.peers;
  }

  get majority(): number {
    return majorityOf(this.members.length);
  }

  get learnedThrough(): Slot | undefined {
    return this.#registry.decidedThrough;
  }

  set learnedThrough(slot: Slot | undefined) {
    this.#registry.decidedThrough = slot;
  }

  get durableLsn(): number {
    return this.#registry.durableLsn;
  }

  addressOf(id: ReplicaId): string {
    return this.#registry.addressOf(id);
  }

  peer(id: ReplicaId): PeerView {
    const peer = this.#registry.peer(id);
    const {
      lastContactMsAgo: heardMsAgo,
      decidedThrough: learnedThrough,
      isHandshakeComplete: introduced,
    } = peer;
    return { ...peer, heardMsAgo, learnedThrough, introduced };
  }

  heardWithin(ms: number): number {
    return this.#registry.countActive(ms);
  }

  pins(): RecordedPeer[] {
    return this.#registry.recordedPeers();
  }

  toPin(peer: ReplicaId): Incarnation | undefined {
    return this.#registry.unrecordedIncarnation(peer);
  }

  pinned(peer: ReplicaId): void {
    this.#registry.markRecorded(peer);
  }

  envelope<Body>(to: ReplicaId, body: Body): ReceivedEnvelope<Body> {
    return fromEnvelope(this.#registry.envelope(to, body));
  }

  admit(header: GivenHeader): void {
    this.#registry.acceptHeader(toHeader(header));
  }

  introduce(header: GivenHeader, problem: string | undefined): void {
    this.#registry.completeHandshake(toHeader(header), problem);
  }

  refuse(cause: RefusalCause, message: string, peer?: ReplicaId): PeerRefusal {
    return this.#registry.refuse(cause, message, peer);
  }

  refusedBy(peer: ReplicaId, message: string): void {
    this.#registry.markRefusing(peer, message);
  }

  acceptedBy(peer: ReplicaId): void {
    this.#registry.markAccepting(peer);
  }
}
