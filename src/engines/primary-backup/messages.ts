import type { Slot } from '../../replicated-log/ids.js';
import type { SnapshotChunk } from '../../replicated-log/snapshot-chunks.js';
import type { Call, StreamCall } from '../../rpc/call.js';
import type { ServerAddress, ViewServiceIncarnation } from './ids.js';
import type { Ping, View } from './view-state-machine.js';

/** Sent by a server to the view service. */
export interface ServerPing extends Ping {
  /** The view service process that the server's view came from; undefined before the first view. */
  readonly viewService: ViewServiceIncarnation | undefined;
  readonly hasAccessFile?: true;
}

/** The view service's response to a ping. */
export interface ViewState {
  readonly view: View;
  readonly isAcknowledged: boolean;
  /** Whether the backup has the whole state. */
  readonly isBackupReady: boolean;
  readonly viewService: ViewServiceIncarnation;
  /** Why no next view can start although one is needed; empty otherwise. */
  readonly unavailableReason: string;
  /** Absent unless a server with an access file has pinged. */
  readonly isProtected?: true;
}

/** Identifies the sender of a request between servers, and its view. */
export interface SenderView {
  readonly viewService: ViewServiceIncarnation;
  readonly viewNumber: number;
  readonly sender: ServerAddress;
}

/** A batch that the primary applies after the backup has acknowledged it. A read barrier has no commands and uses no slot. */
export interface Forward {
  readonly senderView: SenderView;
  readonly slot: Slot;
  readonly commands: readonly Uint8Array[];
  /** The number of the state transfer that the backup must have completed; 0 before the first. */
  readonly transfer: number;
}

export type ForwardAnswer =
  | { readonly kind: 'acknowledged' }
  /** The backup does not have the whole state, or has not received the view yet. */
  | { readonly kind: 'not-ready' }
  /** The receiver has a later view, or one of another view service. */
  | { readonly kind: 'stale'; readonly viewNumber: number };

/** One chunk of the primary's state. */
export interface StateChunk {
  readonly chunk: SnapshotChunk;
  /** The number of the transfer, counted by the primary from 1. */
  readonly transfer: number;
}

export interface ViewLink {
  readonly ping: Call<ServerPing, ViewState>;
}

export interface BackupLink {
  readonly forward: Call<Forward, ForwardAnswer>;
  readonly pullState: StreamCall<SenderView, StateChunk>;
  /** Executes commands if the receiver is the primary. Returns the results of the first commands, at least of one. */
  readonly execute: Call<readonly Uint8Array[], readonly Uint8Array[]>;
  readonly close: () => void;
}
