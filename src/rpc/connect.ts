import { ChannelCredentials, credentials, type experimental } from '@grpc/grpc-js';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { checkPeriodically } from '../nodejs/process-sleep.js';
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
  /** Time until the first attempt to connect fails. Each failure doubles it up to 2 s, because the peer may only be far away. */
  connectMs: 500,
  /** The same for a caller that must reach a distant peer with its first attempt. */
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
  /** Whether the next connection waits longer for its first response, as it does after one that has ended without any. */
  mayBeFar = false;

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
      if (error instanceof ConnectTimeout) this.connectMs = Math.min(2 * this.connectMs, patienceLimitMs);
      throw error;
    }
  }

  async #prepare(socket: Socket): Promise<Socket> {
    const { address, tls } = this;
    this.onSocket?.(socket);
    if (this.detectsSilence) this.#endWhenSilent(socket);
    if (tls === undefined) return socket;
    return secureSocket(socket, address.kind === 'tcp' ? address.host : 'localhost', tls);
  }

  #endWhenSilent(socket: Socket): void {
    const opening = { connectMs: this.dialer.lastConnectMs, followsSilence: this.mayBeFar };
    const detector = new SilenceDetector(this.#patience, performance, opening);
    socket.once('close', () => (this.mayBeFar = !detector.hasResponse));
    endWhenSilent(socket, detector);
  }
}

type ConnectorArguments = Parameters<ChannelCredentials['_createSecureConnector']>;

const noTraffic: Traffic = { bytesRead: 0, bytesWritten: 0 };

export const silenceCheckMs = connectionLimits.silenceMs / 5;

/** What is known about the distance of the peer when a connection opens. */
interface Opening {
  /** The time that it took to connect. */
  readonly connectMs: number;
  /** The previous connection got no response at all. The peer may be far away behind a proxy, which accepts connections at once. */
  readonly followsSilence: boolean;
}

/**
 * Detects a connection on which nothing arrives after something was sent. Counts checks instead of time, because a process that
 * was suspended has not yet read what arrived meanwhile. Late responses, late checks and a long round trip extend the limit.
 */
export class SilenceDetector {
  #answered: Traffic = noTraffic;
  #silentChecks = 0;
  #checkedMs: number;
  /** The shorter of the times to connect and to get the first response, because a stall can lengthen either. */
  #roundTripMs: number;
  readonly #followsSilence: boolean;

  constructor(
    private readonly patience: Patience,
    private readonly clock: Pick<Clock, 'now'>,
    { connectMs, followsSilence }: Opening,
  ) {
    this.#checkedMs = clock.now();
    this.#roundTripMs = connectMs;
    this.#followsSilence = followsSilence;
  }

  get hasResponse(): boolean {
    return this.#answered.bytesRead > 0;
  }

  /** Returns whether the connection has failed. To be called every `silenceCheckMs`. */
  check({ bytesRead, bytesWritten }: Traffic, sleptMs = 0): boolean {
    const nowMs = this.clock.now();
    this.patience.observeDelay(nowMs - this.#checkedMs - silenceCheckMs - sleptMs);
    this.#checkedMs = nowMs;
    if (bytesRead > this.#answered.bytesRead || bytesWritten === this.#answered.bytesWritten) {
      // The first silent check may have come just after the request.
      if (this.#silentChecks > 1) this.patience.observeDelay((this.#silentChecks - 1) * silenceCheckMs);
      if (bytesRead > 0 && !this.hasResponse)
        this.#roundTripMs = Math.min(this.#roundTripMs, (this.#silentChecks + 1) * silenceCheckMs);
      this.#answered = { bytesRead, bytesWritten };
      this.#silentChecks = 0;
      return false;
    }
    this.#silentChecks += 1;
    return this.#silentChecks >= Math.floor(this.#limitMs() / silenceCheckMs);
  }

  #limitMs(): number {
    if (this.#followsSilence && !this.hasResponse) return patienceLimitMs;
    const distanceMs = Math.min(2 * this.#roundTripMs, patienceLimitMs);
    return this.patience.extend(Math.max(connectionLimits.silenceMs, distanceMs));
  }
}

const connectionChecks = new Set<(sleptMs: number) => void>();
let stopChecks: (() => void) | undefined;

/** Calls `check` every `silenceCheckMs` until the socket closes. All connections share one timer, so an idle process wakes up once. */
export function checkRegularly(socket: Duplex, check: (sleptMs: number) => void): void {
  if (socket.destroyed) return;
  connectionChecks.add(check);
  stopChecks ??= checkPeriodically(silenceCheckMs, (sleptMs) => {
    for (const each of connectionChecks) each(sleptMs);
  });
  socket.once('close', () => {
    connectionChecks.delete(check);
    if (connectionChecks.size > 0) return;
    stopChecks?.();
    stopChecks = undefined;
  });
}

function endWhenSilent(socket: Socket, detector: SilenceDetector): void {
  // The shared timer can fire at once, which must not shorten the time for the handshake.
  let isNew = stopChecks !== undefined;
  checkRegularly(socket, (sleptMs) => {
    readDuringWrite(socket);
    if (detector.check(isNew ? noTraffic : socket, sleptMs)) socket.destroy();
    isNew = false;
  });
}
