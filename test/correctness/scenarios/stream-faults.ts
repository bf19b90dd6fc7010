import { ExchangeRequest } from '../../../gen/synod/omnipaxos/v1/omnipaxos.js';
import {
  refusedStream,
  type InjectFault,
  type MethodHandler,
  type ServerCall,
  type StreamReceiver,
} from '../../../src/grpc-server/call.js';
import type { Random } from '../../../src/runtime/random.js';
import { FaultTally } from './fault-tally.js';
import { FaultyStream, type DirectedLink } from './faulty-stream.js';
import { failOverCut, isPeerMethod, onArrival, senderOf, type CutMode, type Fate } from './peer-calls.js';
import { ownStream } from './random-choices.js';

/** Upper bound of the random delay of a message on an unreliable link. */
const delayBoundMs = 27;
/** An unreliable link loses one message in ten. */
const lossOneIn = 10;

/** One or several servers, numbered from 0. */
export type Servers = number | readonly number[];

/** Messages between running servers, including lost ones. */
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
 * either direction is cut. A unary call checks both directions when it arrives. The link of a server to itself is never cut.
 */
export class StreamFaults {
  mode: CutMode = 'fail-at-once';
  readonly tally = new FaultTally();
  #isUnreliable = false;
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

  /**
   * Makes all links unreliable, with the rates of the MIT labs: frames are delayed by 0 to 26 ms and stay in order, and one in
   * ten messages is lost. Of unary calls, one in ten requests and one in ten replies is lost.
   */
  setUnreliable(unreliable: boolean): void {
    this.#isUnreliable = unreliable;
    this.tally.set('loss', unreliable);
    this.tally.set('delay', unreliable);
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

  /** The faults of the calls that `server` receives from its peers. */
  injectFaultAt(server: number): InjectFault {
    const wrap = (handler: MethodHandler): MethodHandler =>
      handler.request === 'single'
        ? onArrival(handler, (request) => this.#fateOfCall(senderOf(request), server))
        : { ...handler, open: (call) => this.#accept(server, call, handler.open) };
    return (path) => (isPeerMethod(path) ? { wrap } : undefined);
  }

  #fateOfCall(source: number, destination: number): Fate {
    const out = this.#link(source, destination);
    const back = this.#link(destination, source);
    out.messages += 1;
    back.messages += 1;
    if (out.cut || back.cut) {
      this.tally.hit('cut');
      return this.mode;
    }
    if (this.#isLost(out)) return { lost: 'request' };
    return this.#isLost(back) ? { lost: 'reply' } : undefined;
  }

  /** The first frame of a stream names its sender. */
  #accept(server: number, call: ServerCall, open: (call: ServerCall) => StreamReceiver): StreamReceiver {
    let receiver: StreamReceiver | undefined;
    return {
      onMessage: (frame) => {
        receiver ??= this.#open(senderOf(frame), server, call, open);
        receiver.onMessage(frame);
      },
      onHalfClose: () => (receiver ?? open(call)).onHalfClose(),
    };
  }

  #open(
    source: number,
    destination: number,
    call: ServerCall,
    open: (call: ServerCall) => StreamReceiver,
  ): StreamReceiver {
    const links = { out: this.#link(source, destination), back: this.#link(destination, source) };
    if (this.#breaksStream(links)) {
      failOverCut(call);
      return refusedStream;
    }
    const stream = new FaultyStream(call, open, links, () => this.#streams.delete(opened));
    const opened = { ...links, stream };
    this.#streams.add(opened);
    return stream;
  }

  #breaksStream({ out, back }: Pick<OpenStream, 'out' | 'back'>): boolean {
    const isBroken = this.mode === 'fail-at-once' && (out.cut || back.cut);
    if (isBroken) this.tally.hit('cut');
    return isBroken;
  }

  #set(links: readonly Link[], cut: boolean): void {
    for (const link of links) link.cut = cut && link.source !== link.destination;
    this.tally.set(
      'cut',
      this.#links.flat().some((link) => link.cut),
    );
    for (const opened of [...this.#streams]) {
      if (this.#breaksStream(opened)) opened.stream.fail();
      else opened.stream.linkChanged();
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
    if (link.cut) this.tally.hit('cut');
    if (!this.#isUnreliable) return { left: frame, delayMs: 0 };
    const delayMs = link.random.below(delayBoundMs);
    if (delayMs > 0) this.tally.hit('delay');
    const kept = messages.filter(() => !this.#isLost(link));
    if (kept.length === messages.length) return { left: frame, delayMs };
    const left = kept.length === 0 ? undefined : ExchangeRequest.encode({ header, messages: kept }).finish();
    return { left: left && Buffer.from(left), delayMs };
  }

  #isLost(link: Link): boolean {
    const isLost = this.#isUnreliable && link.random.below(lossOneIn) === 0;
    if (isLost) this.tally.hit('loss');
    return isLost;
  }
}
