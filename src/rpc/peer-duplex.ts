import type { Client, MethodDefinition } from '@grpc/grpc-js';
import type { Envelope } from '../replicated-log/header.js';
import type { ReplicaId } from '../replicated-log/ids.js';
import type { PeerRegistry } from '../replicated-log/peer-registry.js';
import { errorMessage } from '../runtime/errors.js';
import type { Duplex, DuplexEvents, OpenDuplex } from './call.js';
import { toCallError, type CallError, clientCancelled } from './call-error.js';
import { openByteStream } from './byte-stream.js';
import { checkedDecoder } from './decoding.js';
import { windowBytes } from './direct/connection.js';
import { mountStream } from './handlers.js';
import { countMalformed, decodeRequest, recordRefusal, translateRefusal, type Codec } from './peer-method.js';
import type { Server } from './server.js';

/** Converts the messages of one stream faster than generated code. It returns undefined for those that it leaves to that code. */
export interface FastCodec<Body> {
  encode(envelope: Envelope<Body>): Buffer | undefined;
  decode(bytes: Buffer): Envelope<Body> | undefined;
}

export interface DuplexMethod<Body, Message> {
  readonly method: MethodDefinition<Message, Message>;
  readonly codec: Codec<Body, Message>;
  /** Called once for each stream. */
  readonly directCodec: () => FastCodec<Body>;
}

/**
 * Queue in front of the transport. Hands over one frame at a time, so that closing the stream drops all others even if the
 * receiver has stopped reading.
 */
class Outbox {
  #frames: Buffer[] = [];
  #isWriting = false;
  #isOpen = true;
  #pendingBytes = 0;

  /** @param write sends a frame and calls `onSent` when the transport has accepted it */
  constructor(private readonly write: (frame: Buffer, onSent: () => void) => void) {}

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  put(frame: Buffer): void {
    if (!this.#isOpen) return;
    this.#pendingBytes += frame.length;
    this.#frames.push(frame);
    this.#writeNext();
  }

  close(): void {
    this.#isOpen = false;
    this.#frames = [];
    this.#pendingBytes = 0;
  }

  #writeNext(): void {
    if (this.#isWriting) return;
    const frame = this.#frames.shift();
    if (frame === undefined) return;
    this.#isWriting = true;
    this.write(frame, () => {
      if (!this.#isOpen) return;
      this.#isWriting = false;
      this.#pendingBytes -= frame.length;
      this.#writeNext();
    });
  }
}

/**
 * Returns a function that opens a stream to a peer. The function never throws: a stream that cannot be opened ends with a
 * `CallError`, like a broken one. Stores refusals for the status output. An error thrown by `onMessage` ends the stream, and
 * the peer sees the stream cancelled.
 */
export function peerDuplex<Body, Message>(
  registry: PeerRegistry,
  peer: ReplicaId,
  channel: Client,
  { method, codec, directCodec }: DuplexMethod<Body, Message>,
): OpenDuplex<Envelope<Body>> {
  const read = (frame: Buffer): Envelope<Body> => {
    try {
      return codec.read(method.responseDeserialize(frame));
    } catch (error) {
      throw registry.refuse('garbled', errorMessage(error), peer);
    }
  };
  return (events) => {
    let isOpen = true;
    const direct = directCodec();
    const outbox = new Outbox((frame, onSent) => call.write(frame, onSent));
    const close = (): boolean => {
      if (!isOpen) return false;
      isOpen = false;
      outbox.close();
      return true;
    };
    const finish = (error: CallError | undefined) => {
      if (close()) events.onEnd(error);
    };
    const receive = (frame: Buffer) => {
      if (!isOpen) return;
      registry.markAccepting(peer);
      try {
        events.onMessage(direct.decode(frame) ?? read(frame));
      } catch (error) {
        finish(toCallError(translateRefusal(error)));
        call.cancel();
      }
    };
    const call = openByteStream(channel, method.path, {
      onMessage: receive,
      onEnd: (error) => {
        if (isOpen) recordRefusal(registry, peer, error);
        finish(error);
      },
    });
    return {
      send: (message) => outbox.put(direct.encode(message) ?? method.requestSerialize(codec.write(message))),
      get pendingBytes() {
        return outbox.pendingBytes;
      },
      progress: () => call.progress?.(),
      end: () => {
        if (close()) call.cancel();
      },
    };
  };
}

/** Accepts an incoming stream. The first message identifies the sender. */
export type AcceptDuplex<Message> = (stream: Duplex<Message>) => DuplexEvents<Message>;

/**
 * Serves the streams that peers open. Invalid messages are refused and counted, and end the stream. A `PeerRefusal` thrown by
 * `onMessage` or passed to `end` becomes the status that the peer receives. If the peer ends the stream or disconnects, `onEnd`
 * receives CANCELLED.
 */
export function servePeerDuplex<Body, Message>(
  server: Server,
  registry: PeerRegistry,
  { method, codec, directCodec }: DuplexMethod<Body, Message>,
  accept: AcceptDuplex<Envelope<Body>>,
): void {
  const decode = checkedDecoder(method);
  mountStream(
    server,
    method.path,
    // Replies are encoded earlier, to count the bytes that wait.
    (bytes: Buffer) => bytes,
    (send, { end, flow }) => {
      flow.enlargeWindow?.(windowBytes);
      const outbox = new Outbox(send);
      const direct = directCodec();
      const events = accept({
        send: (message) =>
          outbox.put(direct.encode(message) ?? method.responseSerialize(codec.write(message))),
        get pendingBytes() {
          return outbox.pendingBytes;
        },
        progress: () => flow.progress?.(),
        end: (error) => {
          outbox.close();
          end(translateRefusal(error));
        },
      });
      return {
        onMessage: (bytes) => {
          try {
            events.onMessage(direct.decode(bytes) ?? decodeRequest(registry, codec, decode(bytes)));
          } catch (error) {
            throw translateRefusal(error);
          }
        },
        // A client that cancels first appears to half-close its stream.
        onHalfClose: () => Promise.reject(clientCancelled()),
        onEnd: (error) => {
          outbox.close();
          events.onEnd(error);
        },
      };
    },
    countMalformed(registry),
  );
}
