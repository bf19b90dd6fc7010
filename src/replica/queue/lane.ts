import type { Clock, Timer } from '../../runtime/clock.js';
import type { Inflow, Origin } from './origin.js';
import { FairOrder, type Ordered } from './fair-order.js';
import type { MemoryShares } from './memory-shares.js';
import { cancelled, lateMs, tooBusy } from './rejections.js';

const checkIntervalMs = 50;
/** Estimated memory of a waiting request without its key and value. */
export const requestOverheadBytes = 1024;

/** A connection with at most this cost in progress is quiet. */
const quietCost = 16 * 1024;
/** A connection with this much waiting is asked to stop sending, until half of it is left. */
const pauseBytes = 2 * 2 ** 20;

/** Late requests are rejected while more than this many wait. */
const crowdRequests = 1024;
/** The same for clients of etcd, which do not retry a rejected request. etcd serves a burst of this size. */
const patientCrowdRequests = 8192;
/** Late requests that are rejected for each one that has ended: clients may retry at once, and responses must keep most of the time. */
const rejectionsPerResponse = 0.25;
/** Part of the waiting requests that may be rejected in each check in any case. */
const rejectedPart = 0.025;

export interface Capacity {
  /** A request starts while those in progress cost less. */
  readonly limit: number;
  /** Records a request that has succeeded. @param isFull whether others have waited meanwhile */
  observe?(cost: number, tookMs: number, nowMs: number, isFull: boolean): void;
}

export interface LaneOptions {
  readonly clock: Clock;
  readonly capacity: Capacity;
  /** For the requests that wait. */
  readonly memory: MemoryShares;
  /** What quiet connections may have in progress beyond the capacity, so that they need not wait for a place. Default: nothing. */
  readonly reserveCost?: number;
  /** Whether a connection with much waiting is slowed down. */
  readonly pushesBack?: boolean;
  /** Returns the error for a late request that must not wait any longer. */
  readonly expire?: (origin: Origin, waitedMs: number) => Error | undefined;
  /** Default: `tooBusy`. */
  readonly rejection?: Error;
}

/** What one connection has in a lane. */
interface Account {
  runningCost: number;
  waitingBytes: number;
  /** The part of that from requests with an inflow. Others keep arriving in a pause, and would never let it end. */
  pausableBytes: number;
  paused: Set<Inflow> | undefined;
}

/** The place of a request in progress. */
export interface Place {
  readonly lane: Lane;
  readonly account: Account;
  readonly cost: number;
  readonly startMs: number;
  readonly isReserve: boolean;
}

interface Waiting extends Ordered {
  readonly origin: Origin;
  readonly account: Account;
  readonly bytes: number;
  readonly sinceMs: number;
  readonly start: (place: Place) => void;
  readonly reject: (error: Error) => void;
}

export interface LaneCounts {
  waiting: number;
  /** Requests that had to wait, since the start. */
  delayed: number;
  rejected: number;
}

export interface WaitingClient {
  readonly user: string;
  readonly connection: object;
  readonly requests: number;
}

export const connectionOf = ({ client, signal }: Origin): object => client ?? signal;

const crowdFor = ({ waitsForOutcome }: Origin): number =>
  waitsForOutcome === true ? patientCrowdRequests : crowdRequests;

/** The requests that compete for one capacity. Those beyond it wait, and start in a fair order. */
export class Lane {
  readonly counts: LaneCounts = { waiting: 0, delayed: 0, rejected: 0 };
  readonly #options: LaneOptions;
  readonly #order = new FairOrder<Waiting>();
  readonly #accounts = new WeakMap<object, Account>();
  #runningCost = 0;
  #freeReserveCost: number;
  /** The moving average of the time from the start of a request to its end. */
  #usualMs = 0;
  /** When a request last ended while others waited. */
  #fullMs = -Infinity;
  #endedSinceCheck = 0;
  #timer: Timer | undefined;

  constructor(options: LaneOptions) {
    this.#options = options;
    this.#freeReserveCost = options.reserveCost ?? 0;
  }

  /** Returns a place if the request may start at once. Each place must be passed to `end`. */
  tryStart(origin: Origin, cost: number): Place | undefined {
    const account = this.#accountOf(origin);
    if (this.counts.waiting === 0 && this.#hasRoom()) return this.#start(account, cost, false);
    const isQuiet = account.waitingBytes === 0 && account.runningCost + cost <= quietCost;
    return isQuiet && cost <= this.#freeReserveCost ? this.#start(account, cost, true) : undefined;
  }

  /** Resolves when it is the turn of a request for which `tryStart` had no place. A rejected request was not executed. */
  wait(origin: Origin, cost: number, requestBytes: number): Promise<Place> {
    const { clock, memory, pushesBack, rejection = tooBusy } = this.#options;
    return new Promise((start, reject) => {
      const account = this.#accountOf(origin);
      const request: Waiting = {
        user: origin.user,
        connection: connectionOf(origin),
        cost,
        origin,
        account,
        bytes: requestOverheadBytes + requestBytes,
        sinceMs: clock.now(),
        start,
        reject,
      };
      if (!memory.tryTake(request, request.bytes)) {
        this.#reject(request, rejection);
        return;
      }
      this.#order.add(request);
      this.counts.waiting += 1;
      this.counts.delayed += 1;
      account.waitingBytes += request.bytes;
      if (origin.inflow !== undefined) account.pausableBytes += request.bytes;
      if (pushesBack === true && account.pausableBytes > pauseBytes) pause(account, origin.inflow);
      if (this.#timer === undefined) this.#checkLater();
    });
  }

  /** @param isSample whether the time of the request shows how fast the cluster is */
  end({ account, cost, startMs, isReserve }: Place, isSample: boolean): void {
    account.runningCost -= cost;
    if (isReserve) this.#freeReserveCost += cost;
    else this.#runningCost -= cost;
    this.#endedSinceCheck += 1;
    if (isSample) {
      const { clock, capacity } = this.#options;
      const nowMs = clock.now();
      this.#usualMs += (nowMs - startMs - this.#usualMs) / 4;
      // The first responses of a batch can empty the queue, while the rest of a burst waits in its paused client.
      if (this.counts.waiting > 0) this.#fullMs = nowMs;
      capacity.observe?.(cost, nowMs - startMs, nowMs, startMs <= this.#fullMs);
    }
    this.#startWaiting();
  }

  waitingClients(): WaitingClient[] {
    const clients: WaitingClient[] = [];
    this.#order.forEachLine(({ items }) => {
      const [first] = items;
      if (first?.user !== undefined)
        clients.push({ user: first.user, connection: first.connection, requests: items.length });
    });
    return clients;
  }

  #accountOf(origin: Origin): Account {
    const connection = connectionOf(origin);
    let account = this.#accounts.get(connection);
    if (account === undefined) {
      account = { runningCost: 0, waitingBytes: 0, pausableBytes: 0, paused: undefined };
      this.#accounts.set(connection, account);
    }
    return account;
  }

  #hasRoom(): boolean {
    return this.#runningCost < this.#options.capacity.limit;
  }

  #start(account: Account, cost: number, isReserve: boolean): Place {
    account.runningCost += cost;
    if (isReserve) this.#freeReserveCost -= cost;
    else this.#runningCost += cost;
    return { lane: this, account, cost, startMs: this.#options.clock.now(), isReserve };
  }

  #startWaiting(): void {
    while (this.counts.waiting > 0 && this.#hasRoom()) {
      const request = this.#order.take();
      if (request === undefined) return;
      this.#leave(request);
      if (request.origin.signal.aborted) request.reject(cancelled);
      else if (this.#wouldExpire(request.origin)) this.#reject(request, this.#options.rejection ?? tooBusy);
      else request.start(this.#start(request.account, request.cost, false));
    }
  }

  /** Without this, a long queue would start each request just before its deadline, and none would finish. */
  #wouldExpire({ deadline }: Origin): boolean {
    if (deadline?.timeoutMs === undefined || this.counts.waiting === 0) return false;
    return deadline.remainingMs < Math.min(2 * this.#usualMs, deadline.timeoutMs / 2);
  }

  #leave(request: Waiting): void {
    const { account, bytes } = request;
    this.counts.waiting -= 1;
    this.#options.memory.release(request, bytes);
    account.waitingBytes -= bytes;
    if (request.origin.inflow !== undefined) account.pausableBytes -= bytes;
    if (account.paused === undefined || account.pausableBytes > pauseBytes / 2) return;
    for (const inflow of account.paused) inflow.resume();
    account.paused = undefined;
  }

  #reject(request: Waiting, error: Error): void {
    if (error !== cancelled) this.counts.rejected += 1;
    request.reject(error);
  }

  #checkLater(): void {
    this.#endedSinceCheck = 0;
    this.#timer = this.#options.clock.timer(checkIntervalMs, () => {
      this.#timer = undefined;
      this.#startWaiting();
      this.#rejectLate();
      if (this.counts.waiting > 0) this.#checkLater();
    });
  }

  #rejectLate(): void {
    const { clock, expire, rejection = tooBusy } = this.#options;
    const nowMs = clock.now();
    const { waiting } = this.counts;
    let affordable = Math.max(rejectionsPerResponse * this.#endedSinceCheck, rejectedPart * waiting);
    const errorOf = ({ origin, sinceMs }: Waiting): Error | undefined => {
      if (origin.signal.aborted) return cancelled;
      if (nowMs - sinceMs < lateMs) return undefined;
      if (affordable <= 0 || this.counts.waiting <= crowdFor(origin))
        return expire?.(origin, nowMs - sinceMs);
      affordable -= 1;
      return rejection;
    };
    this.#order.forEachLine((line) => {
      const kept: Waiting[] = [];
      for (const request of line.items) {
        const error = errorOf(request);
        if (error === undefined) kept.push(request);
        else {
          this.#leave(request);
          this.#reject(request, error);
        }
      }
      line.items = kept;
      const [oldest] = kept;
      if (oldest === undefined) return;
      // Under a lasting overload, all requests would otherwise be late.
      line.isNewestFirst = waiting > crowdFor(oldest.origin) && nowMs - oldest.sinceMs >= lateMs;
    });
  }
}

function pause(account: Account, inflow: Inflow | undefined): void {
  if (inflow === undefined) return;
  account.paused ??= new Set();
  account.paused.add(inflow);
  inflow.pause();
}
