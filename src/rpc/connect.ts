import { ChannelCredentials, credentials, type experimental } from '@grpc/grpc-js';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Clock } from '../runtime/clock.js';
import { Patience, patienceLimitMs } from '../runtime/patience.js';
import { secureSocket, type ConnectionTls } from '../tls/connect.js';
import type { Address } from './address.js';
import type { Traffic } from './call.js';
import { attemptMs, ConnectTimeout, Dialer } from './dialer.js';
import { readDuringWrite } from './grpc-session.js';

/**
 * TCP doubles the wait before each retransmission. A connection or an attempt that lived through an outage therefore stays
 * broken for about as long again. These limits replace it by a new one soon after the peer fell silent.
 */
export const connectionLimits = {
  attemptMs,
  /** Time until the first attempt to connect fails. */
  connectMs: 500,
  /** The same after such a failure, because the peer may only be far away. */
  farConnectMs: 1000,
  /** Interval of the pings of grpc-js while a call is running, which a peer answers even if it has nothing to send. */
  pingMs: 250,
  /** End of a connection on which no answer arrives. Measured delays extend it. */
  silenceMs: 800,
} as const;

/** Opens a connection and closes it. */
export const probe = async (address: Address, limitMs: number): Promise<void> =>
  void (await new Dialer(address).connect(limitMs)).destroy();

/** Called with each new connection of a channel, before anything is sent. The attempt fails if it throws. */
export type OnSocket = (socket: Socket) => void;

/**
 * Credentials that limit the time to connect: grpc-js waits for a connection as long as the operating system does. A probe first
 * shows that the peer can be reached. Without `tls`, connections are not encrypted.
 */
export class CredentialsWithinLimits extends ChannelCredentials {
  readonly dialer: Dialer;
  /** The limit of the next attempt to connect. */
  connectMs: number = connectionLimits.connectMs;
  /** Outlives the connections of the channel. */
  readonly #patience = new Patience(performance);

  constructor(
    readonly address: Address,
    private readonly tls?: ConnectionTls,
    private readonly onSocket?: OnSocket,
    /** Without frequent pings, a slow response cannot be distinguished from silence. */
    readonly detectsSilence = true,
  ) {
    super();
    this.dialer = new Dialer(address);
  }

  override _isSecure(): boolean {
    return this.tls !== undefined;
  }

  override _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  override _createSecureConnector(...args: ConnectorArguments): experimental.SecureConnector {
    const connector = credentials.createInsecure()._createSecureConnector(...args);
    return {
      ...connector,
      waitForReady: async () => void (await this.#connect()).destroy(),
      connect: async (socket) => ({ socket: await this.#prepare(socket), secure: this._isSecure() }),
    };
  }

  /** Opens a connection outside of grpc-js, with the same limits and encryption. */
  async dial(): Promise<Socket> {
    const socket = await this.#connect();
    try {
      return await this.#prepare(socket.setNoDelay());
    } catch (error) {
      socket.destroy();
      throw error;
    }
  }

  /** A full link loses packets, and a connection is silent until they are sent again. */
  readonly onSlowLink = (): void => this.#patience.observeDelay(patienceLimitMs);

  async #connect(): Promise<Socket> {
    try {
      const socket = await this.dialer.connect(this.connectMs);
      this.connectMs = connectionLimits.connectMs;
      return socket;
    } catch (error) {
      if (error instanceof ConnectTimeout) this.connectMs = connectionLimits.farConnectMs;
      throw error;
    }
  }

  async #prepare(socket: Socket): Promise<Socket> {
    const { address, tls } = this;
    this.onSocket?.(socket);
    if (this.detectsSilence) endWhenSilent(socket, this.#patience);
    if (tls === undefined) return socket;
    return secureSocket(socket, address.kind === 'tcp' ? address.host : 'localhost', tls);
  }
}

type ConnectorArguments = Parameters<ChannelCredentials['_createSecureConnector']>;

const noTraffic: Traffic = { bytesRead: 0, bytesWritten: 0 };

export const silenceCheckMs = connectionLimits.silenceMs / 5;

/**
 * Detects a connection on which nothing arrives after something was sent. Counts checks instead of time, because a process that
 * was suspended has not yet read what arrived meanwhile. Late responses and late checks extend the limit.
 */
export class SilenceDetector {
  #answered: Traffic = noTraffic;
  #silentChecks = 0;
  #checkedMs: number;

  constructor(
    private readonly patience: Patience,
    private readonly clock: Pick<Clock, 'now'>,
  ) {
    this.#checkedMs = clock.now();
  }

  /** Returns whether the connection has failed. To be called every `silenceCheckMs`. */
  check({ bytesRead, bytesWritten }: Traffic): boolean {
    const nowMs = this.clock.now();
    this.patience.observeDelay(nowMs - this.#checkedMs - silenceCheckMs);
    this.#checkedMs = nowMs;
    if (bytesRead > this.#answered.bytesRead || bytesWritten === this.#answered.bytesWritten) {
      // The first silent check may have come just after the request.
      if (this.#silentChecks > 1) this.patience.observeDelay((this.#silentChecks - 1) * silenceCheckMs);
      this.#answered = { bytesRead, bytesWritten };
      this.#silentChecks = 0;
      return false;
    }
    this.#silentChecks += 1;
    const limitMs = this.patience.extend(connectionLimits.silenceMs);
    return this.#silentChecks >= Math.floor(limitMs / silenceCheckMs);
  }
}

const connectionChecks = new Set<() => void>();
let checkTimer: NodeJS.Timeout | undefined;

/** Calls `check` every `silenceCheckMs` until the socket closes. All connections share one timer, so an idle process wakes up once. */
export function checkRegularly(socket: Duplex, check: () => void): void {
  if (socket.destroyed) return;
  connectionChecks.add(check);
  checkTimer ??= setInterval(() => {
    for (const each of connectionChecks) each();
  }, silenceCheckMs).unref();
  socket.once('close', () => {
    connectionChecks.delete(check);
    if (connectionChecks.size > 0) return;
    clearInterval(checkTimer);
    checkTimer = undefined;
  });
}

function endWhenSilent(socket: Socket, patience: Patience): void {
  const detector = new SilenceDetector(patience, performance);
  // The shared timer can fire at once, which must not shorten the time for the handshake.
  let isNew = checkTimer !== undefined;
  checkRegularly(socket, () => {
    readDuringWrite(socket);
    if (detector.check(isNew ? noTraffic : socket)) socket.destroy();
    isNew = false;
  });
}
