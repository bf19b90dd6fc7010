import type { Duplex } from 'node:stream';
import type { MessagePart } from './message-parts.js';

/** One entry of metadata to send. Names are in lower case; those of binary values end in `-bin`. */
export type MetadataEntry = readonly [name: string, value: string | Uint8Array];

/** The metadata of a request. */
export interface RequestMetadata {
  /** The first value of a text entry. */
  get(name: string): string | undefined;
  /** The first value of a binary entry, whose name ends in `-bin`. Undefined if the value is not valid base64. */
  getBinary(name: string): Buffer | undefined;
}

/** The end of a call. */
export interface CallStatus {
  /** A status code of gRPC; 0 is OK. */
  readonly code: number;
  readonly message?: string;
  readonly metadata?: readonly MetadataEntry[];
}

/** A long message, encoded while the client takes it. */
export interface MessageInParts {
  /** Bytes of all parts. */
  readonly length: number;
  /** Read once. A part must not change afterwards. An empty one lets other calls run. */
  readonly parts: Iterable<Uint8Array>;
  /** Read after each empty part: if the parts come from the network, further ones are empty until this resolves. It never rejects. */
  readonly arrival?: Promise<void> | undefined;
}

/** The counters of a connection. */
export interface Progress {
  readonly sentBytes: number;
  /** What has arrived at this end, plus what the other end has acknowledged. */
  readonly deliveredBytes: number;
}

/** Lets the handler of a stream slow its client down. */
export interface FlowControl {
  /** Whether a further reply would have to wait, because the client has not taken earlier ones of its connection. */
  readonly isBackedUp: boolean;
  /** Delivers no further message until `resume`. The client has to stop sending when it has used up the window of the stream. */
  pause(): void;
  /** Continues in a later turn. */
  resume(): void;
  /** Lets the client send this much in a round trip. A pause would have to hold as much. */
  enlargeWindow?(bytes: number): void;
  progress?(): Progress;
}

export interface TimeLimit {
  /** Undefined if the call has no deadline. */
  readonly timeoutMs: number | undefined;
  readonly remainingMs: number;
}

/** A call in progress, as its handler sees it. After its end, all methods do nothing. */
export interface ServerCall {
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly metadata: RequestMetadata;
  /** The socket of the connection, for example to read the certificate of the client. Read and write nothing. */
  readonly socket: Duplex;
  readonly flow: FlowControl;
  /** Slows down the long unary requests of the connection that have not arrived yet. Present only if this request was one of them. */
  readonly uploads?: Pick<FlowControl, 'pause' | 'resume'> | undefined;
  readonly timeLimit?: TimeLimit | undefined;
  /**
   * Called at most once, if the call ends before the handler ended it: the client cancelled or disconnected, the deadline
   * passed, or the handler threw. Set it in the turn in which the handler is called.
   */
  onCancel: (() => void) | undefined;
  /**
   * Runs `send` at once, or if the client is slow, when it has taken earlier replies of its connection. `send` should encode the
   * message that it sends: until then, a reply needs no memory but its values. It does not run if the call ends before.
   * @param expectedBytes about the length of the message; only for a `send` that sends a whole message or none
   */
  whenTaken(send: () => void, expectedBytes?: number): void;
  /** Sends metadata before the first message. Without this call, the first message is sent without metadata. */
  sendMetadata(metadata: readonly MetadataEntry[]): void;
  /**
   * Sends a message, whose bytes must not change until `onSent`. Returns false if the flow control of the client holds bytes back.
   * @param onSent called when the connection has taken all bytes of the message
   */
  send(message: Uint8Array, onSent?: () => void): boolean;
  /** As `send`. A call that ends before the last part is aborted without a status. */
  sendMessagePart(part: MessagePart, onSent?: () => void): void;
  /** Ends the call after all messages that were sent. Only the first status counts. */
  end(status: CallStatus): void;
  /**
   * Sends the only message, whose bytes must not change afterwards, and the status OK; a short one in one write.
   * @param trailers must not change either. An array that is passed again is not encoded again
   */
  reply(message: Uint8Array | MessageInParts, trailers?: readonly MetadataEntry[]): void;
}

/** Receives the messages of a client stream. A client that ends its side can still receive replies. */
export interface StreamReceiver {
  readonly onMessage: (message: Buffer) => void;
  readonly onHalfClose: () => void;
}

/** Receives the messages of a call that was refused when it was opened. */
export const refusedStream: StreamReceiver = { onMessage: () => undefined, onHalfClose: () => undefined };

/**
 * Serves one method. `single` receives exactly one message; `stream` receives any number. Both may send any number. An error that
 * they throw ends the call with the status UNKNOWN.
 *
 * A received message stays valid, but it can be a part of a buffer of 64 KiB: copy what is kept for long.
 */
export type MethodHandler = (
  | { readonly request: 'single'; readonly handle: (message: Buffer, call: ServerCall) => void }
  | { readonly request: 'stream'; readonly open: (call: ServerCall) => StreamReceiver }
) & {
  /** The largest message that is accepted. Default: the limit of the server. */
  readonly receiveLimitBytes?: number;
  readonly observer?: CallObserver;
};

/** Observes the calls of one method, however they end. Must not throw. */
export interface CallObserver {
  /** Returns the time, which is passed to `onEnd`. */
  onStart(call: ServerCall): number;
  /** @param code the status code; CANCELLED if the client cancelled or disconnected before there was one */
  onEnd(code: number, startMs: number, call: ServerCall): void;
}

/** A fault to inject into one call. */
export interface CallFault {
  /** Delays the start of the handler. */
  readonly delayMs?: number;
  /**
   * `request`: the call fails and its handler does not run. `reply`: the handler runs, and the call fails instead of sending
   * its first message or its status.
   */
  readonly lost?: 'request' | 'reply';
  /** Replaces the handler, for a fault that depends on a message, such as on its sender. */
  readonly wrap?: (handler: MethodHandler) => MethodHandler;
}

/** Called once for each call, before its handler. Tests use it to count calls and to lose or delay them. */
export type InjectFault = (path: string) => CallFault | undefined;
