import type { ExchangeRequest, ExchangeResponse, GroupCall } from '../../../gen/synod/group/v1/group.js';
import { FairOrder, type Ordered } from '../../replica/queue/fair-order.js';
import { MemoryShares, type Holder } from '../../replica/queue/memory-shares.js';
import type { Duplex, OpenDuplex } from '../../rpc/call.js';
import { CallError } from '../../rpc/call-error.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import { errorFromWire, frameBytes } from './exchange-service.js';
import { responseLost, type LongResponse } from './long-response.js';
import { remoteClient } from './remote-clients.js';

export type Outgoing = Omit<GroupCall, 'tag'>;

export interface GroupStreamOptions {
  readonly address: string;
  readonly open: OpenDuplex<ExchangeRequest, ExchangeResponse>;
  readonly header: Pick<ExchangeRequest, 'root' | 'sender' | 'receiver'>;
  readonly clock: Clock;
  /** The memory of its open calls. */
  readonly limitBytes: number;
  readonly onLeader: (address: string) => void;
  /** The replica cannot execute calls. */
  readonly onFailure: () => void;
  readonly onClosed: () => void;
}

interface Pending {
  readonly endTick: number;
  readonly holder?: Holder;
  readonly bytes: number;
  readonly parts: Buffer[];
  readonly resolve: (response: Buffer | LongResponse) => void;
  readonly reject: (error: CallError) => void;
}

interface Unsent extends Ordered {
  readonly call: GroupCall;
}

/** Time is counted in ticks, so that a stall of this process is not held against the other one. Those on a busy link do not count. */
const tickMs = 500;
const limitTicks = { connecting: 4, silent: 5, call: 20, range: 120, idle: 20 } as const;
/** A call is not sent with less time left, because it would probably end with an unknown outcome. */
const responseTicks = 4;
const callOverheadBytes = 1024;
/** How often a full transport is checked. */
const drainPollMs = 1;

export const notSent = (message: string): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message: `not executed: ${message}` });

/** Whether a call that is safe to repeat can succeed later. */
export const isOutage = (error: unknown): boolean =>
  error instanceof CallError && ['NOT_PROPOSED', 'OUTCOME_UNKNOWN', 'QUEUE_FULL'].includes(error.reason);

/** For the response to a call without `hold`. @throws CallError */
export function whole(response: Buffer | LongResponse): Buffer {
  if (Buffer.isBuffer(response)) return response;
  response.close();
  throw responseLost('the other group has held a response without being asked to');
}

const tooManyCalls = (): CallError =>
  new CallError({
    code: 'RESOURCE_EXHAUSTED',
    reason: 'QUEUE_FULL',
    message: 'too many requests wait for another group',
    retryAfterMs: 50,
  });

/** Calls to one replica of another group. None is sent before its first response, so a dead replica leaves no write in doubt. */
export class GroupStream {
  /** Whether it takes further calls. */
  isOpen = true;
  readonly #stream: Duplex<ExchangeRequest>;
  readonly #pending = new Map<number, Pending>();
  /** The calls whose responses the other replica holds. */
  readonly #held = new Set<number>();
  /** Calls wait here and take turns, because in the transport a renewal would wait for all writes of a flood. */
  readonly #unsent = new FairOrder<Unsent>();
  /** Sent since the transport was last seen empty. */
  #bufferedBytes = 0;
  readonly #pulledTags: number[] = [];
  readonly #droppedTags: number[] = [];
  #isFlushDue = false;
  readonly #memory: MemoryShares;
  #lastTag = 0;
  #tick = 0;
  #silentTicks = 0;
  #isConnected = false;
  #timer: Timer | undefined;

  constructor(private readonly options: GroupStreamOptions) {
    this.#memory = new MemoryShares(options.limitBytes);
    this.#stream = options.open({
      onMessage: (frame) => this.#receive(frame),
      onEnd: (error) => this.#fail(error?.message ?? 'the stream was closed'),
    });
    this.#send([]);
    this.#timer = options.clock.timer(tickMs, this.#onTick);
  }

  /** Only a call with `hold` can return a `LongResponse`. Rejects with `CallError`. */
  call({
    path,
    request,
    requestId,
    isAnonymous,
    hold,
    user,
    client,
    isRelayed,
    session,
    caller,
  }: Outgoing): Promise<Buffer | LongResponse> {
    return new Promise((resolve, reject) => {
      const [tag, bytes] = [(this.#lastTag += 1), request.length + callOverheadBytes];
      const holder = { user, connection: remoteClient(this, client) };
      if (!this.#memory.tryTake(holder, bytes)) throw tooManyCalls();
      const call = {
        tag,
        path,
        request,
        requestId,
        isAnonymous,
        hold,
        user,
        client,
        isRelayed,
        session,
        caller,
      };
      this.#unsent.add({ user, connection: holder.connection, cost: bytes, call });
      // The part of a range can wait for memory that a stalled client holds for 30 s.
      const isPartOfRange = path === '' && hold !== undefined;
      const endTick = this.#tick + (isPartOfRange ? limitTicks.range : limitTicks.call);
      this.#expect(tag, { endTick, holder, bytes, parts: [], resolve, reject });
    });
  }

  close(problem: string): void {
    if (this.#timer === undefined) return;
    this.#timer.cancel();
    this.#timer = undefined;
    this.isOpen = false;
    const message = `${this.options.address}: ${problem}`;
    for (let next = this.#unsent.take(); next !== undefined; next = this.#unsent.take())
      this.#take(next.call.tag)?.reject(notSent(message));
    const unknown = responseLost(message);
    this.#held.clear();
    for (const tag of this.#pending.keys()) this.#take(tag)?.reject(unknown);
    this.#stream.end(unknown);
    this.options.onClosed();
  }

  #fail(problem: string): void {
    this.options.onFailure();
    this.close(problem);
  }

  #send(calls: GroupCall[]): void {
    this.#stream.send({
      ...this.options.header,
      calls,
      pulledTags: this.#pulledTags.splice(0),
      droppedTags: this.#droppedTags.splice(0),
    });
  }

  #expect(tag: number, pending: Pending): void {
    if (this.#pending.size === 0) this.#silentTicks = 0;
    this.#pending.set(tag, pending);
    this.#flushSoon();
  }

  #longResponse(tag: number, length: number, isHeld: boolean): LongResponse {
    if (isHeld) this.#held.add(tag);
    let restBytes = length;
    return {
      length,
      isHeld,
      read: async () => {
        const chunk = whole(await this.#pull(tag));
        restBytes -= chunk.length;
        if (chunk.length === 0 || restBytes < 0) throw responseLost('a response differs from its length');
        if (restBytes === 0) this.#held.delete(tag);
        return chunk;
      },
      close: () => {
        if (this.#held.has(tag)) this.#drop(tag, 'the response was dropped');
      },
    };
  }

  #pull(tag: number): Promise<Buffer | LongResponse> {
    return new Promise((resolve, reject) => {
      if (!this.#held.has(tag)) throw responseLost(`${this.options.address}: the stream was closed`);
      this.#pulledTags.push(tag);
      this.#expect(tag, { endTick: this.#tick + limitTicks.call, bytes: 0, parts: [], resolve, reject });
    });
  }

  #drop(tag: number, problem: string): void {
    this.#held.delete(tag);
    this.#take(tag)?.reject(responseLost(`${this.options.address}: ${problem}`));
    this.#droppedTags.push(tag);
    this.#flushSoon();
  }

  /** A call can be late because it waits for memory, so the other calls of the stream continue. */
  #dropLateCalls(): void {
    this.#unsent.forEachLine((line) => {
      for (const { call } of line.items)
        if (this.#tick >= (this.#pending.get(call.tag)?.endTick ?? 0) - responseTicks)
          this.#take(call.tag)?.reject(tooManyCalls());
      line.items = line.items.filter(({ call }) => this.#pending.has(call.tag));
    });
    for (const [tag, { endTick }] of this.#pending) {
      if (this.#tick < endTick) continue;
      this.options.onFailure();
      this.#drop(tag, 'no response');
    }
  }

  #flushSoon(delayMs = 0): void {
    if (this.#isFlushDue || !this.#isConnected) return;
    this.#isFlushDue = true;
    this.options.clock.timer(delayMs, () => this.#flush());
  }

  #flush(): void {
    this.#isFlushDue = false;
    if (this.#timer === undefined) return;
    for (let calls = this.#takeFrame(); calls.length > 0; calls = this.#takeFrame()) this.#send(calls);
    if (this.#bufferedBytes >= frameBytes) this.#flushSoon(drainPollMs);
    if (this.#pulledTags.length + this.#droppedTags.length > 0) this.#send([]);
  }

  /** Returns the next calls for which the transport has room. */
  #takeFrame(): GroupCall[] {
    if (this.#stream.pendingBytes === 0) this.#bufferedBytes = 0;
    const calls: GroupCall[] = [];
    let bytes = 0;
    while (this.#bufferedBytes < frameBytes) {
      const next = this.#unsent.peek();
      if (next === undefined || (bytes > 0 && bytes + next.cost > frameBytes)) break;
      this.#unsent.take();
      calls.push(next.call);
      bytes += next.cost;
      this.#bufferedBytes += next.cost;
    }
    return calls;
  }

  #receive({ results, leader }: ExchangeResponse): void {
    this.#silentTicks = 0;
    if (!this.#isConnected) {
      this.#isConnected = true;
      this.#flush();
    }
    for (const result of results) {
      const { tag, response, hasMore = false, length } = result;
      if (length !== undefined) {
        this.#take(tag)?.resolve(this.#longResponse(tag, length, hasMore));
        continue;
      }
      this.#pending.get(tag)?.parts.push(response);
      if (hasMore) continue;
      const [pending, error] = [this.#take(tag), errorFromWire(result)];
      if (error?.reason === 'NOT_PROPOSED' || error?.reason === 'DISK_FULL') this.options.onFailure();
      if (error !== undefined) pending?.reject(error);
      else pending?.resolve(pending.parts.length === 1 ? response : Buffer.concat(pending.parts));
    }
    if (leader !== '' && this.isOpen) this.options.onLeader(leader);
  }

  #take(tag: number): Pending | undefined {
    const pending = this.#pending.get(tag);
    this.#pending.delete(tag);
    if (pending?.holder !== undefined) this.#memory.release(pending.holder, pending.bytes);
    return pending;
  }

  readonly #onTick = (): void => {
    this.#timer = this.options.clock.timer(tickMs, this.#onTick);
    if (this.#pending.size > 0 && (this.#stream.linkDelay?.lastSeenMsAgo() ?? Infinity) < tickMs) {
      this.#silentTicks = 0;
      return;
    }
    this.#tick += 1;
    this.#silentTicks += 1;
    this.#dropLateCalls();
    const silentLimit = this.#isConnected ? limitTicks.silent : limitTicks.connecting;
    if (this.#pending.size === 0) {
      if (this.#held.size > 0) return;
      if (!this.isOpen || this.#silentTicks >= limitTicks.idle) this.close('the stream is idle');
    } else if (this.#silentTicks >= silentLimit) this.#fail('no response');
    else if (this.#silentTicks > 1) this.#send([]);
  };
}
