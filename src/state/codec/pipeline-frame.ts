import type { EncodedWrite } from './encoded-write.js';
import type { ClientId, Operation, Result } from '../operation.js';

/** A message of the client in the Pipeline RPC. */
export interface OperationFrame<Content = Operation> {
  /** Session of all writes in the frame; undefined without a session. */
  readonly clientId: ClientId | undefined;
  /** As in `Session`, for all writes in the frame. */
  readonly acknowledgedThrough: number;
  readonly operations: readonly TaggedOperation<Content>[];
}

export interface TaggedOperation<Content = Operation> {
  /** Unique among the operations in flight on the stream. Repeated in the result. */
  readonly tag: number;
  /** Sequence of a write within the session; 0 without a session. */
  readonly sequence: number;
  /** Time after which the client no longer waits for the result. Default, or 0: no limit. */
  readonly timeoutMs?: number;
  readonly operation: Content;
}

/** An operation as a replica receives it. Undefined if its kind is unknown. */
export type ReceivedOperation = Operation | EncodedWrite | undefined;
export type ReceivedFrame = OperationFrame<ReceivedOperation>;

/** A message of the server in the Pipeline RPC. Results may arrive in any order. */
export interface ResultFrame {
  readonly results: readonly TaggedResult[];
  /** The address of the leader, if that is another server: later operations are faster there. */
  readonly leader: string | undefined;
  /** Hash of the addresses of all members for clients; 0 if the server has none. */
  readonly members: number;
  /** A prefix whose write rate holds back writes of this stream, as a binary string. */
  readonly heldPrefix?: string;
}

export interface TaggedResult {
  readonly tag: number;
  readonly outcome: Result | Error;
}
