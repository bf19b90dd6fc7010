import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { ClientMessage, LocalAck, Message, OmnipaxosRecord, Outgoing } from './messages.js';

/** Events that a step emits in addition to records and messages. */
export type CoreEvent =
  /** A peer has truncated entries below `floor` that are missing here: a snapshot is needed. */
  | { readonly kind: 'compacted'; readonly peer: ReplicaId; readonly floor: Slot }
  /** The peer's promise was this leader's ballot when it answered the confirmation request `number`. */
  | {
      readonly kind: 'confirmed';
      readonly peer: ReplicaId;
      readonly number: number;
      readonly durableEnd?: Slot | undefined;
    }
  /** This leader has persisted entries that are not decided yet. */
  | { readonly kind: 'voted' }
  | { readonly kind: 'disconnected'; readonly peer: ReplicaId }
  /** This replica starts to lead, or its log has become a prefix of the log of its leader. */
  | { readonly kind: 'synchronized' }
  /** What the peer has promised contradicts the promises of others. */
  | { readonly kind: 'contradiction'; readonly peer: ReplicaId; readonly problem: string }
  | { readonly kind: 'client-message'; readonly peer: ReplicaId; readonly message: ClientMessage };

/**
 * Collects the effects of one input to the core. After each input, the owner of the core takes the three lists and leaves empty ones.
 * It releases `afterSync` only when `records` and all earlier records are on disk, even if this input has written none (R2).
 */
export class Step {
  records: OmnipaxosRecord[] = [];
  afterSync: Outgoing[] = [];
  events: CoreEvent[] = [];

  /**
   * @param send for decisions, Accepts under a ballot whose promise is on disk, requests and refusals (R2). It is called in the middle
   * of an input, so it must not pass another one to the core.
   */
  constructor(readonly send: (to: ReplicaId, message: Message) => void) {}

  record(records: readonly OmnipaxosRecord[]): void {
    for (const record of records) this.records.push(record);
  }

  /** For promises, votes, and every reply that repeats one (R2). */
  sendAfterSync(to: ReplicaId, message: Message): void {
    this.afterSync.push({ kind: 'send', to, message });
  }

  ackAfterSync(ack: LocalAck): void {
    this.afterSync.push(ack);
  }

  emit(event: CoreEvent): void {
    this.events.push(event);
  }
}
