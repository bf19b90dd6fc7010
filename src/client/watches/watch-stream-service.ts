/** One Watch stream with any number of watches. It is read without a pause, so that no watch delays another. */
import type { WatchCreateRequest, WatchRequest, WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import type { Duplex, OpenDuplex } from '../../rpc/call.js';
import { CallError } from '../../rpc/call-error.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import { notExecuted } from '../etcd/errors.js';

export interface StreamMember {
  readonly onResponse: (response: WatchResponse) => void;
  readonly onEnd: (error: CallError) => void;
}

export interface WatchStreamOptions {
  readonly open: OpenDuplex<WatchRequest, WatchResponse>;
  readonly clock: Clock;
}

/** Time is counted in ticks, so that a stall of this process is not held against the store. */
const tickMs = 1000;
/** Synod reports the progress of most watches every 5 s, and those need no probe. */
const probeTicks = 6;
const responseTicks = { least: 5, most: 160 } as const;

/**
 * A proxy responds to pings even if its member has frozen, and a store ignores a request for progress while a watch waits for its first
 * revision. Every store rejects this watch at once, on the same stream.
 */
const probe: WatchCreateRequest = {
  ...{ key: Buffer.from('b'), rangeEnd: Buffer.from('a'), startRevision: -1n, watchId: 0n },
  ...{ prevKv: false, progressNotify: false, filters: [], fragment: false },
};

interface Subscription {
  /** Undefined after a cancellation, and for a probe. */
  member: StreamMember | undefined;
  id?: bigint;
}

export class WatchStream {
  isOpen = true;
  readonly #stream: Duplex<WatchRequest>;
  readonly #clock: Clock;
  /** A member that has paused has no subscription. */
  readonly #members = new Map<StreamMember, Subscription | undefined>();
  /** The store confirms or rejects watches in the order of their requests. */
  readonly #unconfirmed: Subscription[] = [];
  readonly #running = new Map<bigint, Subscription>();
  #timer: Timer;
  #silentTicks = 0;
  #unconfirmedTicks = 0;
  #hasResponded = false;
  /** Doubles for the next stream after a silence, because one long response on a slow link looks the same. */
  #limitTicks: number;

  constructor({ open, clock }: WatchStreamOptions, previous: WatchStream | undefined) {
    this.#clock = clock;
    this.#limitTicks = previous === undefined ? responseTicks.least : previous.#limitTicks;
    this.#timer = clock.timer(tickMs, this.#onTick);
    this.#stream = open({
      onMessage: (response) => this.#receive(response),
      onEnd: (error) =>
        this.end(error instanceof CallError ? error : notExecuted(error?.message ?? 'the stream was closed')),
    });
  }

  /** Whether a new watch would wait behind one that the store has not confirmed, for instance because its group is down. */
  get isBlocked(): boolean {
    return this.#unconfirmedTicks > 1;
  }

  /** Adds a member, or resumes one. */
  subscribe(member: StreamMember, request: WatchCreateRequest): void {
    this.#members.set(member, this.#create(member, request));
  }

  /** The member gets no further responses, but still learns of the end of the stream. */
  pause(member: StreamMember): void {
    const subscription = this.#members.get(member);
    if (subscription === undefined) return;
    this.#members.set(member, undefined);
    subscription.member = undefined;
    if (subscription.id !== undefined) this.#cancel(subscription.id);
  }

  remove(member: StreamMember): void {
    if (this.#members.size > 1) this.pause(member);
    this.#members.delete(member);
    if (this.#members.size === 0) this.end(notExecuted('the last watch has ended'));
  }

  end(error: CallError): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.#timer.cancel();
    this.#stream.end(error);
    for (const member of this.#members.keys()) member.onEnd(error);
    this.#members.clear();
  }

  #create(member: StreamMember | undefined, value: WatchCreateRequest): Subscription {
    const subscription = { member };
    if (this.#unconfirmed.push(subscription) === 1) this.#silentTicks = 0;
    this.#stream.send({ requestUnion: { $case: 'createRequest', value } });
    return subscription;
  }

  #cancel(watchId: bigint): void {
    this.#running.delete(watchId);
    this.#stream.send({ requestUnion: { $case: 'cancelRequest', value: { watchId } } });
  }

  #receive(response: WatchResponse): void {
    const { created, canceled, watchId } = response;
    if (created && canceled && this.#silentTicks === 0) this.#limitTicks = responseTicks.least;
    this.#silentTicks = 0;
    this.#hasResponded = true;
    if (created) this.#unconfirmedTicks = 0;
    const subscription = created ? this.#unconfirmed.shift() : this.#running.get(watchId);
    if (subscription !== undefined && created && !canceled) {
      subscription.id = watchId;
      if (subscription.member === undefined) this.#cancel(watchId);
      else this.#running.set(watchId, subscription);
    }
    subscription?.member?.onResponse(response);
  }

  /** The watches behind the first can start on another stream. */
  #dismissWaiting(): void {
    for (const { member } of this.#unconfirmed.slice(1)) {
      if (member === undefined) continue;
      this.pause(member);
      member.onEnd(notExecuted('the store has not confirmed an earlier watch'));
    }
  }

  readonly #onTick = (): void => {
    this.#timer = this.#clock.timer(tickMs, this.#onTick);
    if (this.#unconfirmed.length > 0 && (this.#stream.linkDelay?.lastSeenMsAgo() ?? Infinity) < tickMs)
      return;
    this.#silentTicks += 1;
    if (this.#unconfirmed.length > 0) this.#unconfirmedTicks += 1;
    if (this.isBlocked) this.#dismissWaiting();
    if (this.#unconfirmed.length === 0) {
      if (this.#silentTicks >= probeTicks) this.#create(undefined, probe);
    } else if (this.#silentTicks >= (this.#hasResponded ? this.#limitTicks : responseTicks.least)) {
      if (this.#hasResponded) this.#limitTicks = Math.min(2 * this.#limitTicks, responseTicks.most);
      this.end(notExecuted('the store does not respond on the stream of the watch'));
    }
  };
}
