import type { Progress } from '../../rpc/call.js';
import { estimatedBytes } from '../../runtime/bytes.js';
import type { Random } from '../../runtime/random.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Recording } from '../core/recording.js';
import { traceText, type TraceHash } from '../core/trace.js';
import type { VirtualTime } from '../core/virtual-time.js';
import { Bandwidth } from './bandwidth.js';
import { Connections, type Connection, type DirectedLink } from './connection.js';

/** Loss, duplication and delay of messages. */
export interface NetworkConditions {
  /** Share of messages that are lost, from 0 to 1. */
  readonly lossRate: number;
  /** Share of requests between servers that arrive a second time. */
  readonly duplicationRate: number;
  /** Maximum delay of most messages. */
  readonly delayLimitMs: number;
  /** Share of messages that are delayed by up to `stragglerLimitMs`, so that others overtake them. */
  readonly stragglerRate: number;
  readonly stragglerLimitMs: number;
}

/** A fault that affects all messages with one name. */
export interface MessageFault {
  readonly isLost: boolean;
  readonly extraDelayMs: number;
}

export interface NetworkOptions {
  readonly time: VirtualTime;
  readonly random: Random;
  readonly trace: TraceHash | undefined;
  readonly recording?: Recording | undefined;
  readonly conditions: NetworkConditions;
}

const shortestDelayMs = 0.1;

/**
 * The simulated network. Delays, drops and duplicates messages according to the current conditions and blocked links.
 */
export class Network {
  readonly counts = { delivered: 0, lost: 0, duplicated: 0, retransmitted: 0 };
  readonly connections: Connections;
  /** Called for every message sent, lost or not. */
  onSend: (link: DirectedLink, message: unknown) => void = () => undefined;
  readonly #options: NetworkOptions;
  /** Number of faults that block each link, by sender and receiver. */
  readonly #blocks = new Map<string, Map<string, number>>();
  /** By sender and receiver. */
  readonly #bandwidths = new Map<string, Map<string, Bandwidth>>();
  /** The share of its packets that a host loses. */
  readonly #packetLossRates = new Map<string, number>();
  /** The size of the largest packet that passes from and to a host. */
  readonly #packetLimitsBytes = new Map<string, number>();
  /** By host. */
  readonly #distancesMs = new Map<string, number>();
  /** By message name. */
  readonly #messageFaults = new Map<string, MessageFault>();
  readonly #activeConditions: NetworkConditions[];
  #conditions: NetworkConditions;

  constructor(options: NetworkOptions) {
    this.#options = options;
    this.connections = new Connections(this, options.time);
    this.#activeConditions = [options.conditions];
    this.#conditions = options.conditions;
  }

  get recording(): Recording | undefined {
    return this.#options.recording;
  }

  get conditions(): NetworkConditions {
    return this.#conditions;
  }

  /**
   * Applies these conditions as well, until the returned function is called. The worst value of each property counts.
   */
  degrade(conditions: NetworkConditions): () => void {
    this.#activeConditions.push(conditions);
    this.#conditions = worstConditions(this.#activeConditions);
    return () => {
      this.#activeConditions.splice(this.#activeConditions.indexOf(conditions), 1);
      this.#conditions = worstConditions(this.#activeConditions);
    };
  }

  /** Applies a fault to all messages with this name, until the returned function is called. */
  injectMessageFault(name: string, fault: MessageFault): () => void {
    this.#messageFaults.set(name, fault);
    return () => {
      if (this.#messageFaults.get(name) === fault) this.#messageFaults.delete(name);
    };
  }

  /** Blocks one direction of a link until the returned function is called. */
  block(from: string, to: string): () => void {
    const blocks = this.#blocks.get(from) ?? new Map<string, number>();
    this.#blocks.set(from, blocks);
    const change = (by: 1 | -1) => {
      blocks.set(to, (blocks.get(to) ?? 0) + by);
      this.recording?.add({ kind: 'link', from, to, by });
    };
    change(1);
    return () => change(-1);
  }

  /** Limits one direction of a link. The messages of all its connections wait in one queue. */
  limitBandwidth(from: string, to: string, bytesPerSecond: number): void {
    this.#limit(from, to, new Bandwidth(bytesPerSecond));
  }

  /** Limits the interface of a host. Its links to these peers share one queue in each direction. */
  limitInterface(host: string, peers: readonly string[], bytesPerSecond: number): void {
    this.limitSending(host, peers, bytesPerSecond);
    const inward = { busyUntilMs: 0 };
    for (const peer of peers) this.#limit(peer, host, new Bandwidth(bytesPerSecond, inward));
  }

  /** As `limitInterface`, but only for what the host sends. */
  limitSending(host: string, peers: readonly string[], bytesPerSecond: number): void {
    const outward = { busyUntilMs: 0 };
    for (const peer of peers) this.#limit(host, peer, new Bandwidth(bytesPerSecond, outward));
  }

  /** Adds this delay to each message from and to a host. */
  setDistance(host: string, delayMs: number): void {
    this.#distancesMs.set(host, delayMs);
  }

  /** Drops this share of the packets from and to a host. Their connections send them again. */
  losePackets(host: string, rate: number): void {
    this.#packetLossRates.set(host, rate);
  }

  /** Drops all longer packets from and to a host, as a path with a wrong MTU does, until the returned function is called. */
  loseLargePackets(host: string, limitBytes: number): () => void {
    this.#packetLimitsBytes.set(host, limitBytes);
    return () => void this.#packetLimitsBytes.delete(host);
  }

  /** Whether a message needs a packet that the link never carries. */
  isTooLarge({ from, to }: DirectedLink, message: unknown): boolean {
    const limitBytes = this.#packetLimitsBytes.get(from) ?? this.#packetLimitsBytes.get(to);
    return limitBytes !== undefined && estimatedBytes(message) > limitBytes;
  }

  /** Draws whether a packet on a link is lost. */
  losesPacket({ from, to }: DirectedLink): boolean {
    const rate = this.#packetLossRates.get(from) ?? this.#packetLossRates.get(to);
    return rate !== undefined && this.#options.random.between(0, 1) < rate;
  }

  #limit(from: string, to: string, bandwidth: Bandwidth): void {
    const bandwidths = this.#bandwidths.get(from) ?? new Map<string, Bandwidth>();
    bandwidths.set(to, bandwidth);
    this.#bandwidths.set(from, bandwidths);
  }

  /** The counters at the sender's end of a link. Undefined unless both directions have a limited bandwidth and are open. */
  progressOf({ from, to }: DirectedLink): Progress | undefined {
    const outward = this.#bandwidths.get(from)?.get(to);
    const inward = this.#bandwidths.get(to)?.get(from);
    if (outward === undefined || inward === undefined || !this.isConnected(from, to)) return undefined;
    const deliveredBytes = inward.transmittedBytes(this.nowMs) + outward.transmittedBytes(this.nowMs);
    return { sentBytes: outward.queuedBytes, deliveredBytes };
  }

  #transmissionMs({ from, to }: DirectedLink, message: unknown): number {
    const distanceMs = (this.#distancesMs.get(from) ?? 0) + (this.#distancesMs.get(to) ?? 0);
    return distanceMs + (this.#bandwidths.get(from)?.get(to)?.transmit(message, this.nowMs) ?? 0);
  }

  isBlocked(from: string, to: string): boolean {
    return (this.#blocks.get(from)?.get(to) ?? 0) > 0;
  }

  /** Whether messages pass in both directions. */
  isConnected(one: string, other: string): boolean {
    return !this.isBlocked(one, other) && !this.isBlocked(other, one);
  }

  /**
   * Sends a message to a process on the host `to`, where `arrive` is called at most once. Messages to an ended process are
   * lost. A message that meets a blocked link is sent again on its connection, and lost without one.
   */
  send(
    link: DirectedLink,
    message: unknown,
    target: SimulatedProcess | undefined,
    arrive: () => void,
    connection?: Connection,
  ): void {
    const fault = this.#messageFaults.get(link.name);
    const waitMs = this.#transmissionMs(link, message) + (connection?.drawStallMs(link, message) ?? 0);
    const delayMs = this.#delayMs() + (fault?.extraDelayMs ?? 0) + waitMs;
    const isLost = this.#options.random.between(0, 1) < this.#conditions.lossRate || fault?.isLost === true;
    this.#record(link, () => (isLost ? 'lost' : delayMs.toFixed(3)), message);
    this.recording?.add({ kind: 'sent', id: arrive, link, message });
    if (isLost || target === undefined || delayMs === Infinity) this.counts.lost += 1;
    else this.#carry(link, target, delayMs, this.recording?.onArrival(arrive, arrive) ?? arrive, connection);
  }

  /** Like `send`, for requests between servers, which may arrive twice. `again` is called for the duplicate. */
  sendWithDuplicates(
    link: DirectedLink,
    message: unknown,
    target: SimulatedProcess | undefined,
    arrive: () => void,
    again: () => void,
    connection?: Connection,
  ): void {
    this.send(link, message, target, arrive, connection);
    if (this.#options.random.between(0, 1) >= this.#conditions.duplicationRate) return;
    if (this.isTooLarge(link, message)) return;
    this.counts.duplicated += 1;
    const delayMs = this.#delayMs() + this.#delayMs();
    this.#record(link, () => `again ${delayMs.toFixed(3)}`, '');
    if (target !== undefined)
      this.#carry(link, target, delayMs, this.recording?.onArrival(arrive, again) ?? again, connection);
  }

  /**
   * Draws the delay of a message on a stream, and the number that decides whether the message or the whole stream is
   * lost.
   */
  drawStreamDelivery(
    link: DirectedLink,
    message: unknown,
  ): { readonly delayMs: number; readonly draw: number; readonly isLost: boolean } {
    const fault = this.#messageFaults.get(link.name);
    const delayMs = this.#delayMs() + (fault?.extraDelayMs ?? 0) + this.#transmissionMs(link, message);
    const delivery = { delayMs, draw: this.#options.random.between(0, 1), isLost: fault?.isLost === true };
    this.#record(link, () => `${delivery.delayMs.toFixed(3)} ${delivery.draw.toFixed(3)}`, message);
    return delivery;
  }

  get nowMs(): number {
    return this.#options.time.nowMs;
  }

  /** Draws the time until an endpoint detects a failure, up to `limitMs`. */
  failureDetectionMs(limitMs: number): number {
    return this.#options.random.between(shortestDelayMs, limitMs);
  }

  /** Draws a message delay under the current conditions. */
  delayMs(): number {
    return this.#delayMs();
  }

  #carry(
    link: DirectedLink,
    target: SimulatedProcess,
    delayMs: number,
    arrive: () => void,
    connection: Connection | undefined,
  ): void {
    /** Whether the message is lost, or waits for a retransmission. */
    const isStopped = (): boolean => {
      if (connection !== undefined) {
        return connection.holdIfStalled(link, () => this.#carry(link, target, delayMs, arrive, connection));
      }
      const isLost = this.isBlocked(link.from, link.to);
      if (isLost) this.counts.lost += 1;
      return isLost;
    };
    if (isStopped()) return;
    target.after(delayMs, () => {
      if (isStopped()) return;
      this.counts.delivered += 1;
      arrive();
    });
  }

  #record(link: DirectedLink, delivery: () => string, message: unknown): void {
    const { time, trace } = this.#options;
    trace?.add(
      `${time.nowMs.toFixed(3)} ${link.from}>${link.to} ${link.name} ${delivery()} ${traceText(message)}`,
    );
    this.onSend(link, message);
  }

  #delayMs(): number {
    const { random } = this.#options;
    const { stragglerRate, stragglerLimitMs, delayLimitMs } = this.#conditions;
    const isStraggler = random.between(0, 1) < stragglerRate;
    return random.between(shortestDelayMs, isStraggler ? stragglerLimitMs : delayLimitMs);
  }
}

const worstConditions = (all: readonly NetworkConditions[]): NetworkConditions =>
  all.reduce((worst, conditions) => ({
    lossRate: Math.max(worst.lossRate, conditions.lossRate),
    duplicationRate: Math.max(worst.duplicationRate, conditions.duplicationRate),
    delayLimitMs: Math.max(worst.delayLimitMs, conditions.delayLimitMs),
    stragglerRate: Math.max(worst.stragglerRate, conditions.stragglerRate),
    stragglerLimitMs: Math.max(worst.stragglerLimitMs, conditions.stragglerLimitMs),
  }));
