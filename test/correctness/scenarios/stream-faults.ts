import { InterceptingCall, Metadata, status, type Interceptor } from '@grpc/grpc-js';
import {
  ExchangeRequest,
  OmniPaxosPeerServiceService as definition,
} from '../../../gen/synod/omnipaxos/v1/omnipaxos.js';
import type { Random } from '../../../src/runtime/random.js';
import { FaultyStream, type DirectedLink } from './faulty-stream.js';
import { LinkFaults, type CutMode } from './link-faults.js';
import { ownStream } from './random-choices.js';

/** Upper bound of the random delay of a message on an unreliable link. */
const delayBoundMs = 27;
/** An unreliable link loses one message in ten. */
const lossOneIn = 10;

/** One or several servers, numbered from 0. */
export type Servers = number | readonly number[];

/** Sent messages, including lost ones. */
export interface Traffic {
  /** Protocol messages. A frame contains several; a unary call counts as two. */
  readonly messages: number;
  /** Bytes of frames, without unary calls. */
  readonly bytes: number;
}

interface Link extends DirectedLink {
  readonly source: number;
  readonly destination: number;
  readonly random: Random;
  cut: boolean;
  messages: number;
  /** Those of `messages` that heartbeats consist of. */
  heartbeats: number;
  bytes: number;
}

interface OpenStream {
  readonly out: Link;
  readonly back: Link;
  readonly stream: FaultyStream;
}

/** Probes count too, because a timer sends them, and sends more for some seconds after a busy machine has delayed a response. */
const isHeartbeat = (kind: string): boolean =>
  ['heartbeatRequest', 'heartbeat', 'probe', 'probeReply'].includes(kind);

const all = (servers: Servers): readonly number[] => (typeof servers === 'number' ? [servers] : servers);

/**
 * Faults of links with long-lived streams. Each direction of a link is cut separately. In mode `black-hole`, a cut link drops
 * all frames, including those in flight, and the stream stays open. In mode `fail-at-once`, streams end with UNAVAILABLE if
 * either direction is cut. A unary call checks both directions at its start. The link of a server to itself is never cut.
 */
export class StreamFaults {
  mode: CutMode = 'fail-at-once';
  /**
   * Makes all links unreliable, with the rates of the MIT labs: frames are delayed by 0 to 26 ms and stay in order, and one in
   * ten messages is lost. Of unary calls, one in ten requests and one in ten replies is lost.
   */
  unreliable = false;
  readonly #links: readonly (readonly Link[])[];
  readonly #streams = new Set<OpenStream>();

  /** @param random seeds an independent random source for each direction of each link */
  constructor(
    readonly serverCount: number,
    random: Random,
  ) {
    const servers = Array.from({ length: serverCount }, (_, server) => server);
    this.#links = servers.map((source) =>
      servers.map((destination) => this.#newLink(source, destination, ownStream(random))),
    );
  }

  /** Cuts the links between `a` and `b` in both directions. */
  cut(a: Servers, b: Servers): void {
    this.#set([...this.#between(a, b), ...this.#between(b, a)], true);
  }

  /** Cuts only the direction from `source` to `destination`. */
  cutOneWay(source: Servers, destination: Servers): void {
    this.#set(this.#between(source, destination), true);
  }

  /** Cuts all links of each of these servers. */
  isolate(servers: Servers): void {
    const others = this.#links.map((_, server) => server);
    for (const server of all(servers)) this.cut(server, others);
  }

  /** Restores the links between `a` and `b`. */
  link(a: Servers, b: Servers): void {
    this.#set([...this.#between(a, b), ...this.#between(b, a)], false);
  }

  /** Restores all links. */
  heal(): void {
    this.#set(this.#links.flat(), false);
  }

  isOpen(source: number, destination: number): boolean {
    return !this.#link(source, destination).cut;
  }

  /** Messages from one server to another. */
  sent(source: number, destination: number): Traffic {
    const { messages, bytes } = this.#link(source, destination);
    return { messages, bytes };
  }

  /** Messages of all servers. */
  get traffic(): Traffic {
    const links = this.#links.flat();
    return {
      messages: links.reduce((sum, { messages }) => sum + messages, 0),
      bytes: links.reduce((sum, { bytes }) => sum + bytes, 0),
    };
  }

  /** Half the number of messages, as for request and reply. */
  get rpcCount(): number {
    return Math.ceil(this.traffic.messages / 2);
  }

  /** The part of `rpcCount` that depends on time and not on work. */
  get heartbeatCount(): number {
    return Math.floor(this.#links.flat().reduce((sum, { heartbeats }) => sum + heartbeats, 0) / 2);
  }

  /** Interceptor for the channel from one server to another. */
  interceptor(source: number, destination: number): Interceptor {
    const out = this.#link(source, destination);
    const back = this.#link(destination, source);
    return (options, nextCall) => {
      const isStream = options.method_definition.path === definition.exchange.path;
      if (!isStream) this.#countUnary(out, back);
      const isCut = out.cut || back.cut;
      if (isCut && (this.mode === 'fail-at-once' || !isStream)) {
        return severed(this.mode)(options, nextCall);
      }
      if (isStream) return this.#open(out, back, nextCall(options));
      if (this.#isLost(out)) return severed('fail-at-once')(options, nextCall);
      return this.#isLost(back) ? withoutReply(nextCall(options)) : new InterceptingCall(nextCall(options));
    };
  }

  #open(out: Link, back: Link, inner: ReturnType<Parameters<Interceptor>[1]>): InterceptingCall {
    const stream = new FaultyStream(inner, out, back, () => this.#streams.delete(open));
    const open = { out, back, stream };
    this.#streams.add(open);
    return stream.call;
  }

  #countUnary(out: Link, back: Link): void {
    out.messages += 1;
    back.messages += 1;
  }

  #set(links: readonly Link[], cut: boolean): void {
    for (const link of links) link.cut = cut && link.source !== link.destination;
    for (const { out, back, stream } of [...this.#streams]) {
      if (this.mode === 'fail-at-once' && (out.cut || back.cut)) stream.fail('the link is cut');
      else stream.linkChanged();
    }
  }

  #between(sources: Servers, destinations: Servers): Link[] {
    return all(sources).flatMap((source) =>
      all(destinations).map((destination) => this.#link(source, destination)),
    );
  }

  #link(source: number, destination: number): Link {
    const link = this.#links[source]?.[destination];
    if (link === undefined) {
      throw new RangeError(`there is no link from server ${source} to server ${destination}`);
    }
    return link;
  }

  #newLink(source: number, destination: number, random: Random): Link {
    const link: Link = {
      source,
      destination,
      random,
      cut: false,
      messages: 0,
      heartbeats: 0,
      bytes: 0,
      isOpen: () => !link.cut,
      meet: (frame) => this.#meet(link, frame),
    };
    return link;
  }

  #meet(link: Link, frame: Buffer): ReturnType<DirectedLink['meet']> {
    const { header, messages } = ExchangeRequest.decode(frame);
    link.messages += messages.length;
    link.heartbeats += messages.filter(({ kind }) => kind !== undefined && isHeartbeat(kind.$case)).length;
    link.bytes += frame.length;
    if (!this.unreliable) return { left: frame, delayMs: 0 };
    const delayMs = link.random.below(delayBoundMs);
    const kept = messages.filter(() => !this.#isLost(link));
    if (kept.length === messages.length) return { left: frame, delayMs };
    const left = kept.length === 0 ? undefined : ExchangeRequest.encode({ header, messages: kept }).finish();
    return { left: left && Buffer.from(left), delayMs };
  }

  #isLost(link: Link): boolean {
    return this.unreliable && link.random.below(lossOneIn) === 0;
  }
}

/** Interceptor for a call that never reaches the network. */
const severed = (mode: CutMode): Interceptor => {
  const faults = new LinkFaults();
  faults.mode = mode;
  faults.partition([]);
  return faults.interceptor(0, 1);
};

/** Executes a call and replaces its reply with an error. */
const withoutReply = (inner: ReturnType<Parameters<Interceptor>[1]>): InterceptingCall =>
  new InterceptingCall(inner, {
    start: (metadata, listener, next) =>
      next(metadata, {
        onReceiveMetadata: (received: Metadata) => listener.onReceiveMetadata(received),
        onReceiveMessage: () => undefined,
        onReceiveStatus: () =>
          listener.onReceiveStatus({
            code: status.UNAVAILABLE,
            details: 'the reply was lost',
            metadata: new Metadata(),
          }),
      }),
  });
