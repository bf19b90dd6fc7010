import type { Clock, Timer } from '../../runtime/clock.js';
import type { Logger } from '../../runtime/logger.js';
import type { ServerAddress, ViewServiceIncarnation } from './ids.js';
import type { ServerPing, ViewState } from './messages.js';
import { ViewStateMachine } from './view-state-machine.js';

export interface ViewServerOptions {
  readonly incarnation: ViewServiceIncarnation;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly pingIntervalMs: number;
  /** Number of intervals without a ping after which a server is considered dead. */
  readonly deadPings: number;
}

/** Drives the ViewStateMachine with a clock and the servers' pings. All state is in memory (R16). */
export class ViewServer {
  readonly #options: ViewServerOptions;
  readonly #views: ViewStateMachine;
  #timer: Timer | undefined;
  #loggedReason = '';
  #isProtected = false;

  constructor(options: ViewServerOptions) {
    this.#options = options;
    this.#views = new ViewStateMachine(options.deadPings);
  }

  get state(): ViewState {
    const { view, isAcknowledged, isBackupReady, unavailableReason } = this.#views;
    return {
      view,
      isAcknowledged,
      isBackupReady,
      viewService: this.#options.incarnation,
      unavailableReason,
      ...(this.#isProtected && { isProtected: true }),
    };
  }

  /** All servers that have pinged, in the order of their first ping. */
  get servers(): readonly { readonly address: ServerAddress; readonly isAlive: boolean }[] {
    return this.#views.servers;
  }

  start(): void {
    const { clock, pingIntervalMs } = this.#options;
    this.#timer = clock.timer(pingIntervalMs, () => {
      this.start();
      this.#changed(() => this.#views.tick());
    });
  }

  /** Responds to a ping, but ignores one from a server whose view came from another view service process (R16). @throws RangeError */
  handlePing(ping: ServerPing): ViewState {
    const isOurs = ping.viewService === undefined || ping.viewService === this.#options.incarnation;
    if (isOurs) this.#changed(() => this.#views.ping(ping));
    this.#isProtected ||= isOurs && ping.hasAccessFile === true;
    return this.state;
  }

  close(): void {
    this.#timer?.cancel();
  }

  #changed(change: () => void): void {
    const { logger } = this.#options;
    const { viewNumber } = this.#views.view;
    change();
    const { view, unavailableReason } = this.#views;
    if (view.viewNumber !== viewNumber) logger.info('view-changed', 'view changed', { ...view });
    if (unavailableReason !== this.#loggedReason && unavailableReason !== '')
      logger.warn('view-unavailable', unavailableReason);
    this.#loggedReason = unavailableReason;
  }
}
