import type { Heartbeat, Message } from '../../../src/engines/omnipaxos/messages.js';
import type { Exchange, OmnipaxosLink } from '../../../src/engines/omnipaxos/service.js';
import type { Slot } from '../../../src/replicated-log/ids.js';
import type { TruncationWatermark } from '../../../src/replicated-log/truncation-watermarks.js';
import type { Duplex, DuplexEvents } from '../../../src/rpc/call.js';
import { memoryDuplex, type Line } from '../../support/memory-duplex.js';
import { headerBetween } from '../../support/registries.js';
import { promiseTo } from './omnipaxos-machine.js';

type Kind = Message['kind'];
type OfKind<Which extends Kind> = Extract<Message, { readonly kind: Which }>;

/**
 * A scripted OmniPaxos replica that a peer under test connects to. Accepts everything unless the test disables an
 * answer, and records all messages. Each message takes one microtask.
 */
export class FakeRemote {
  readonly received: Message[] = [];
  /** Messages that are answered automatically. */
  readonly answers = { opening: true, heartbeats: true, prepares: true, values: true, confirms: true };
  /** The content of its heartbeats. */
  heartbeat: Omit<Heartbeat, 'kind' | 'round'> = { ballot: undefined, candidate: false, led: true };
  /** Done values sent with every frame. */
  done: TruncationWatermark[] = [];
  /** All streams opened to this replica. */
  readonly lines: Line[] = [];
  readonly ends: (Error | undefined)[] = [];
  readonly link: OmnipaxosLink;
  readonly #to: number;
  #stream: Duplex<Exchange> | undefined;
  /** The first slot that it lacks of the leader's log. */
  #end: Slot = 0;

  constructor(
    readonly id: number,
    to: number,
  ) {
    this.#to = to;
    this.link = {
      exchange: memoryDuplex<Exchange>({
        accept: (stream) => this.#accept(stream),
        carry: (_way, _freight, arrive) => void Promise.resolve().then(arrive),
        opened: (line) => this.lines.push(line),
      }),
    };
  }

  /** Sends messages on the current stream. */
  send(...messages: Message[]): void {
    this.#stream?.send({ header: headerBetween(this.id, this.#to, this.done), body: messages });
  }

  /** Sends a frame with an arbitrary header. */
  sendRaw(exchange: Exchange): void {
    this.#stream?.send(exchange);
  }

  endStream(): void {
    this.#stream?.end();
  }

  /** The received messages of one kind. */
  of<Which extends Kind>(kind: Which): OfKind<Which>[] {
    return this.received.filter((message): message is OfKind<Which> => message.kind === kind);
  }

  #accept(stream: Duplex<Exchange>): DuplexEvents<Exchange> {
    this.#stream = stream;
    let isOpened = false;
    return {
      onMessage: ({ body }) => {
        if (!isOpened && this.answers.opening) this.send();
        isOpened = true;
        for (const message of body) {
          this.received.push(message);
          this.#answer(message);
        }
      },
      onEnd: (error) => this.ends.push(error),
    };
  }

  #answer(message: Message): void {
    const { answers } = this;
    switch (message.kind) {
      case 'heartbeat-request':
        if (answers.heartbeats) this.send({ kind: 'heartbeat', round: message.round, ...this.heartbeat });
        break;
      case 'probe': {
        const report = { slow: [], prompt: [], cause: 'network' } as const;
        const { number } = message;
        if (answers.heartbeats)
          this.send({
            kind: 'probe-reply',
            number,
            hearsLeader: this.heartbeat.led,
            quality: 'steady',
            report,
          });
        break;
      }
      case 'prepare':
        if (answers.prepares) this.send(promiseTo(message));
        break;
      case 'accept-sync':
      case 'accept-decide':
        this.#end = message.first + message.values.length;
        if (message.values.length > 0 || message.kind === 'accept-sync') this.#accepted(message.ballot);
        break;
      case 'confirm':
        if (answers.confirms) this.send({ ...message, kind: 'confirmed' });
        break;
      default:
        break;
    }
  }

  #accepted(ballot: OfKind<'accepted'>['ballot']): void {
    if (this.answers.values) this.send({ kind: 'accepted', ballot, acceptedEnd: this.#end });
  }
}
