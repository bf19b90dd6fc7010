import type { Incarnation, ReplicaId, Slot } from './ids.js';
import type { TruncationWatermark } from './truncation-watermarks.js';

/** Messages with another version are refused. */
export const protocolVersion = 1;

/** A process hosts one replication group, and all releases send this id for it. Messages with another id are refused. */
export const groupId = 0;

/** Header of every message between replicas, requests and replies alike. */
export interface Header {
  readonly protocolVersion: number;
  readonly clusterId: string;
  readonly groupId: number;
  readonly configEpoch: number;
  readonly from: ReplicaId;
  readonly to: ReplicaId;
  readonly incarnation: Incarnation;
  readonly bootCounter: number;
  readonly done: readonly TruncationWatermark[];
  /** The sender holds the decisions of every slot up to this one. */
  readonly decidedThrough: Slot | undefined;
  readonly durableLsn: number;
}

export interface Envelope<Body> {
  readonly header: Header;
  readonly body: Body;
}
