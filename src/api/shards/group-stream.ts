import type { ExchangeRequest, ExchangeResponse, GroupCall } from '../../../gen/synod/group/v1/group.js';
import type { Duplex, OpenDuplex } from '../../rpc/call.js';
import { CallError } from '../../rpc/call-error.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import { errorFromWire, frameBytes } from './exchange-service.js';

export type Outgoing = Omit<GroupCall, 'tag'>;

export interface GroupStreamOptions {
  readonly address: string;
  readonly open: OpenDuplex<ExchangeRequest, ExchangeResponse>;
  readonly header: Omit<ExchangeRequest, 'calls'>;
  readonly clock: Clock;
  readonly onLeader: (address: string) => void;
  /** The replica cannot execute calls. */
  readonly onFailure: () => void;
  readonly onClosed: () => void;
}

interface Pending {
  readonly tick: number;
  readonly bytes: number;
  readonly parts: Buffer[];
  readonly resolve: (response: Buffer) => void;
  readonly reject: (error: CallError) => void;
}

/** Time is counted in ticks, so that a stall of this process is not held against the other one. */
const tickMs = 500;
const limitTicks = { connecting: 2, silent: 5, call: 20, idle: 20 } as const;
const pendingLimitBytes = 64 * 1024 * 1024;
const callOverheadBytes = 1024;

export const notSent = (message: string): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message: `not executed: ${message}` });

/** Whether a call that is safe to repeat can succeed later. */
export const isOutage = (error: unknown): boolean =>
  error instanceof CallError && ['NOT_PROPOSED', 'OUTCOME_UNKNOWN', 'QUEUE_FULL'].includes(error.reason);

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
  #unsent: GroupCall[] = [];
  #pendingBytes = 0;
  #lastTag = 0;
  #tick = 0;
  #silentTicks = 0;
  #isConnected = false;
  #timer: Timer | undefined;

  constructor(private readonly options: GroupStreamOptions) {
    this.#stream = options.open({
      onMessage: (frame) => this.#receive(frame),
      onEnd: (error) => this.#fail(error?.message ?? 'the stream was closed'),
    });
    this.#send([]);
    this.#timer = options.clock.timer(tickMs, this.#onTick);
  }

  /** Rejects with `CallError`. */
  call({ path, request, requestId, isAnonymous }: Outgoing): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      const [tag, bytes] = [(this.#lastTag += 1), request.length + callOverheadBytes];
      if (this.#pendingBytes + bytes > pendingLimitBytes) throw tooManyCalls();
      if (this.#pending.size === 0) this.#silentTicks = 0;
      this.#pendingBytes += bytes;
      this.#pending.set(tag, { tick: this.#tick, bytes, parts: [], resolve, reject });
      if (this.#unsent.push({ tag, path, request, requestId, isAnonymous }) === 1 && this.#isConnected)
        this.options.clock.timer(0, () => this.#flush());
    });
  }

  close(problem: string): void {
    if (this.#timer === undefined) return;
    this.#timer.cancel();
    this.#timer = undefined;
    this.isOpen = false;
    const message = `${this.options.address}: ${problem}`;
    for (const { tag } of this.#unsent.splice(0)) this.#take(tag)?.reject(notSent(message));
    // Retry policies of gRPC would repeat UNAVAILABLE.
    const unknown = new CallError({
      code: 'DEADLINE_EXCEEDED',
      reason: 'OUTCOME_UNKNOWN',
      message: `outcome unknown: ${message}`,
    });
    for (const tag of this.#pending.keys()) this.#take(tag)?.reject(unknown);
    this.#stream.end(unknown);
    this.options.onClosed();
  }

  #fail(problem: string): void {
    this.options.onFailure();
    this.close(problem);
  }

  #send(calls: GroupCall[]): void {
    this.#stream.send({ ...this.options.header, calls });
  }

  #flush(): void {
    while (this.#unsent.length > 0) {
      let bytes = 0;
      const count = this.#unsent.findIndex(
        ({ request }) => (bytes += request.length + callOverheadBytes) > frameBytes,
      );
      this.#send(this.#unsent.splice(0, count < 0 ? Infinity : Math.max(1, count)));
    }
  }

  #receive({ results, leader }: ExchangeResponse): void {
    this.#silentTicks = 0;
    if (!this.#isConnected) this.#flush();
    this.#isConnected = true;
    for (const result of results) {
      const { tag, response, hasMore } = result;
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
    this.#pendingBytes -= pending?.bytes ?? 0;
    return pending;
  }

  readonly #onTick = (): void => {
    this.#timer = this.options.clock.timer(tickMs, this.#onTick);
    this.#tick += 1;
    this.#silentTicks += 1;
    const [oldest] = this.#pending.values();
    const silentLimit = this.#isConnected ? limitTicks.silent : limitTicks.connecting;
    if (oldest === undefined) {
      if (!this.isOpen || this.#silentTicks >= limitTicks.idle) this.close('the stream is idle');
    } else if (this.#silentTicks >= silentLimit || this.#tick - oldest.tick >= limitTicks.call)
      this.#fail('no response');
    else if (this.#silentTicks > 1) this.#send([]);
  };
}
