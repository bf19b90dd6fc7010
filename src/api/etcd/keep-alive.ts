import { leaderWaitLimitMs } from '../../replica/requests/leader-wait.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { SendReply } from '../../rpc/handlers.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { StreamContext } from '../call/context.js';
import { noLeader } from '../call/errors.js';
import { RequestThrottle } from '../request-throttle.js';
import { outcomeUnknown } from './errors.js';

/** Requests of one stream that have no response, or whose responses the client has not taken. Further ones wait. */
const streamLimitRequests = 4096;

interface Renewal {
  readonly endMs: number;
  readonly onSent: () => void;
  response: Uint8Array | undefined;
}

/**
 * Sends the responses of one stream of `LeaseKeepAlive` in the order of its requests. A stream has no deadline, so the wait for each
 * renewal is limited as in etcd. The oldest renewal reaches that limit first, so one timer serves all of them.
 */
export class KeepAliveStream {
  readonly #throttle: RequestThrottle;
  readonly #open: Renewal[] = [];
  #timer: Timer | undefined;
  #onIdle: (() => void) | undefined;

  constructor(
    private readonly backend: Pick<ServiceBackend, 'hasLeader'>,
    private readonly clock: Clock,
    private readonly send: SendReply<Uint8Array>,
    private readonly stream: Pick<StreamContext, 'signal' | 'end' | 'flow'>,
  ) {
    this.#throttle = new RequestThrottle(stream.flow, streamLimitRequests);
    stream.signal.addEventListener('abort', () => this.#timer?.cancel());
  }

  /** A renewal that fails ends the stream. */
  add(renewed: Promise<Uint8Array>): void {
    const renewal: Renewal = {
      endMs: this.clock.now() + leaderWaitLimitMs,
      onSent: this.#throttle.begin(),
      response: undefined,
    };
    this.#open.push(renewal);
    this.#timer ??= this.clock.timer(leaderWaitLimitMs, this.#checkOldest);
    renewed.then((response) => {
      renewal.response = response;
      this.#sendReady();
    }, this.stream.end);
  }

  /** Resolves when all responses are sent. */
  async idle(): Promise<void> {
    if (this.#open.length > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
  }

  #sendReady(): void {
    for (let oldest = this.#open[0]; oldest?.response !== undefined; oldest = this.#open[0]) {
      this.#open.shift();
      this.send(oldest.response, oldest.onSent);
    }
    if (this.#open.length === 0) this.#onIdle?.();
  }

  readonly #checkOldest = (): void => {
    this.#timer = undefined;
    const [oldest] = this.#open;
    if (oldest === undefined) return;
    const leftMs = oldest.endMs - this.clock.now();
    if (leftMs > 0) this.#timer = this.clock.timer(Math.ceil(leftMs), this.#checkOldest);
    else this.stream.end(this.backend.hasLeader ? outcomeUnknown() : noLeader());
  };
}
