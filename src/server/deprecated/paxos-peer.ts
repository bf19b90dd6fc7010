import type { Instance } from '../../engines/paxos/instances.js';
import type {
  Accept,
  AcceptReply,
  Decide,
  DecideReply,
  Learn,
  LearnReply,
  Prepare,
  PrepareReply,
  ReachReply,
  SlotRange,
} from '../../engines/paxos/messages.js';
import { PaxosPeer as Engine, type PeerCompactedListener } from '../../engines/paxos/peer.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { fromEnvelope, toEnvelope, type GivenEnvelope, type ReceivedEnvelope } from './header.js';
import { Roster } from './roster.js';

interface OpenInstance extends Readonly<Instance> {
  /** @deprecated Use `isDecisionDurable`. */
  readonly decisionSynced: boolean;
}

interface Reach {
  readonly reach: Slot | undefined;
}

interface LearnedPage extends LearnReply {
  /** The name of `compacted` in the first release. */
  readonly behind: { readonly kind: 'behind'; readonly floor: Slot } | undefined;
}

const reachOf = (reply: ReachReply | undefined): Reach | undefined =>
  reply && { reach: reply.highestAccepted };

/** A peer of the Paxos library, which also has the member names of the first release. */
export class PaxosPeer extends Engine {
  /** @deprecated Use `registry`. */
  readonly roster = new Roster(this.registry);

  /** @deprecated Use `highestAccepted`. */
  get reach(): Slot | undefined {
    return this.highestAccepted;
  }

  /** @deprecated Use `durablyDecidedThrough`. */
  get durablyLearnedThrough(): Slot | undefined {
    return this.durablyDecidedThrough;
  }

  /** @deprecated Use `abstention`. */
  get silence(): SlotRange | undefined {
    return this.abstention;
  }

  override openInstances(): readonly [Slot, OpenInstance][] {
    return super.openInstances().map(([slot, open]) => [
      slot,
      {
        ...open,
        decisionSynced: open.isDecisionDurable,
        // It was an AbortController in the first release.
        proposing: open.proposing && Object.assign(open.proposing, { signal: open.proposing }),
      },
    ]);
  }

  override async handlePrepare(request: GivenEnvelope<Prepare>): Promise<ReceivedEnvelope<PrepareReply>> {
    return fromEnvelope(await super.handlePrepare(toEnvelope(request)));
  }

  override async handleAccept(request: GivenEnvelope<Accept>): Promise<ReceivedEnvelope<AcceptReply>> {
    return fromEnvelope(await super.handleAccept(toEnvelope(request)));
  }

  override async handleDecide(request: GivenEnvelope<Decide>): Promise<ReceivedEnvelope<DecideReply>> {
    return fromEnvelope(await super.handleDecide(toEnvelope(request)));
  }

  override handleLearn(request: GivenEnvelope<Learn>): Promise<ReceivedEnvelope<LearnedPage>> {
    return super.handleLearn(toEnvelope(request)).then(({ header, body }) =>
      fromEnvelope<LearnedPage>({
        header,
        body: { ...body, behind: body.compacted && { ...body.compacted, kind: 'behind' } },
      }),
    );
  }

  override handleReach(request: GivenEnvelope<undefined>): Promise<ReceivedEnvelope<ReachReply & Reach>> {
    return super
      .handleReach(toEnvelope(request))
      .then(({ header, body }) => fromEnvelope({ header, body: { ...body, reach: body.highestAccepted } }));
  }

  /** @deprecated Use `onTruncated`. */
  onForgotten(listener: (floor: Slot) => void): void {
    this.onTruncated(listener);
  }

  /** @deprecated Use `onDurablyDecided`. */
  onDurablyLearned(listener: () => void): void {
    this.onDurablyDecided(listener);
  }

  /** @deprecated Use `onPeerCompacted`. */
  onBehind(listener: PeerCompactedListener): void {
    this.onPeerCompacted(listener);
  }

  /** @deprecated Use `truncate`. */
  cut(through: Slot): Promise<void> {
    return this.truncate(through);
  }

  /** @deprecated Use `installSnapshot`. */
  install(through: Slot, installed?: () => void): Promise<void> {
    return this.installSnapshot(through, installed);
  }

  /** @deprecated Use `fetchHighestAccepted`. */
  async askReach(peer: ReplicaId): Promise<Reach | undefined> {
    return reachOf(await this.fetchHighestAccepted(peer));
  }

  /** @deprecated Use `localHighestAccepted`. */
  ownReach(): Reach | undefined {
    return reachOf(this.localHighestAccepted());
  }
}
