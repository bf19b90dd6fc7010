import type { CancelSignal } from '../runtime/cancellation.js';
import type { CallError } from './call-error.js';

export interface CallOptions {
  readonly timeoutMs: number;
  readonly signal?: CancelSignal | undefined;
  /** Called before the call resolves, if another replica than the called one leads: later calls are faster there. */
  readonly onLeader?: ((address: string) => void) | undefined;
  /** Called with a prefix, as a binary string, whose write rate holds back this call or another one on its stream. */
  readonly onHeld?: ((prefix: string) => void) | undefined;
  /** Refuses the call at replicas of other clusters. If empty, every replica refuses it and names its cluster. Default: any. */
  readonly clusterId?: string;
  /** Names a write, so that copies of the call do not run. */
  readonly requestId?: string;
  /** See `sessionKey`. */
  readonly session?: string | undefined;
  /** Whether the previous attempt has failed, other than by a request to slow down. */
  readonly isFailover?: boolean | undefined;
  /** Whether the outcome of an earlier attempt is unknown. */
  readonly mayHaveExecuted?: boolean | undefined;
  /** The limit to which `timeoutMs` may be extended: after a stall of this process, or for a write that cannot be sent again. */
  readonly longestTimeoutMs?: number | undefined;
  /** The limit to which `timeoutMs` is extended while a slow link delays the call. Default: it is not extended. */
  readonly transferLimitMs?: number | undefined;
}

/** The counters of a connection. */
export interface Traffic {
  readonly bytesRead: number;
  readonly bytesWritten: number;
}

export interface Progress {
  readonly sentBytes: number;
  /** What has arrived at this end of a connection, plus what the other end has acknowledged. */
  readonly deliveredBytes: number;
}

export interface LinkDelay {
  /** How long ago calls were last seen waiting behind data that was moving. Callers that wait ask regularly. */
  lastSeenMsAgo(): number;
}

/** A unary remote method. Rejects with `CallError`. */
export type Call<Request, Reply> = (request: Request, options: CallOptions) => Promise<Reply>;

/** A remote method with a streamed reply. Throws `CallError`; ends when `signal` aborts. */
export type StreamCall<Request, Reply> = (
  request: Request,
  options: {
    readonly signal: CancelSignal;
    /** Called regularly while a slow link delays the replies. */
    readonly onDelay?: () => void;
  },
) => AsyncIterable<Reply>;

/** One end of a bidirectional stream. Messages arrive in order; after a lost message the stream ends. */
export interface Duplex<Message> {
  send(message: Message): void;
  /** Bytes that wait for the transport. */
  readonly pendingBytes: number;
  /** Of its connection, if the transport knows them. */
  progress?(): Progress | undefined;
  readonly linkDelay?: LinkDelay | undefined;
  /** Ends the stream. No message is received afterwards. */
  end(error?: Error): void;
}

export interface DuplexEvents<Message> {
  readonly onMessage: (message: Message) => void;
  /** Called once when the stream has ended, unless this side called `end`. */
  readonly onEnd: (error: Error | undefined) => void;
}

export type OpenDuplex<Sent, Received = Sent> = (events: DuplexEvents<Received>) => Duplex<Sent>;

/** The client's end of a bidirectional stream of encoded messages. */
export interface ByteStream {
  /** Calls `onSent` when the transport has accepted the message. */
  write(message: Buffer, onSent: () => void): void;
  cancel(): void;
  progress?(): Progress | undefined;
}

/** Either can still be called after `cancel`. */
export interface ByteStreamEvents {
  readonly onMessage: (message: Buffer) => void;
  readonly onEnd: (error: CallError | undefined) => void;
}
