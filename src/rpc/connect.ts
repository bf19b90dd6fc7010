import { ChannelCredentials, credentials, type experimental } from '@grpc/grpc-js';
import { connect, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Clock } from '../runtime/clock.js';
import { Patience } from '../runtime/patience.js';
import { secureSocket, type ConnectionTls } from '../tls/connect.js';
import type { Address } from './address.js';

/**
 * TCP doubles the wait before each retransmission. A connection or an attempt that lived through an outage therefore stays
 * broken for about as long again. These limits replace it by a new one soon after the peer fell silent.
 */
export const connectionLimits = {
  /** Time until the peer is tried again with a new socket, beside the earlier ones. */
  attemptMs: 100,
  /** Time until an attempt to connect fails. A peer with a longer round trip is unreachable. */
  connectMs: 500,
  /** Interval of the pings of grpc-js while a call is running, which a peer answers even if it has nothing to send. */
  pingMs: 250,
  /** End of a connection on which no answer arrives. Measured delays extend it. */
  silenceMs: 800,
} as const;

/** Resolves to the first connection that the peer accepts. Rejects if the peer refuses one, or after `limitMs`. */
const firstSocket = (address: Address, limitMs: number): Promise<Socket> =>
  new Promise((resolve, reject) => {
    const sockets: Socket[] = [];
    const end = (kept?: Socket) => {
      clearInterval(attempts);
      clearTimeout(timeout);
      for (const socket of sockets.splice(0)) if (socket !== kept) socket.destroy();
    };
    const fail = (error: Error) => {
      end();
      reject(error);
    };
    const attempt = () => {
      const socket = connect(address, () => {
        end(socket);
        resolve(socket);
      });
      sockets.push(socket.once('error', fail));
    };
    const attempts = setInterval(attempt, connectionLimits.attemptMs);
    // After a stall, the timer fires before the event of a connection that was accepted in time.
    const timeout = setTimeout(
      () => setImmediate(fail, new Error(`no connection within ${limitMs} ms`)),
      limitMs,
    );
    attempt();
  });

/** As `firstSocket`, but closes the connection. */
export const probe = async (address: Address, limitMs: number): Promise<void> =>
  void (await firstSocket(address, limitMs)).destroy();

/** Called with each new connection of a channel, before anything is sent. The attempt fails if it throws. */
export type OnSocket = (socket: Socket) => void;

/**
 * Credentials that limit the time to connect: grpc-js waits for a connection as long as the operating system does. A probe first
 * shows that the peer can be reached. Without `tls`, connections are not encrypted.
 */
export class CredentialsWithinLimits extends ChannelCredentials {
  /** Outlives the connections of the channel. */
  readonly #patience = new Patience(performance);

  constructor(
    readonly address: Address,
    private readonly tls?: ConnectionTls,
    private readonly onSocket?: OnSocket,
    /** Without frequent pings, a slow response cannot be distinguished from silence. */
    private readonly detectsSilence = true,
  ) {
    super();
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
      waitForReady: () => probe(this.address, connectionLimits.connectMs),
      connect: async (socket) => ({ socket: await this.#prepare(socket), secure: this._isSecure() }),
    };
  }

  /** Opens a connection outside of grpc-js, with the same limits and encryption. */
  async dial(): Promise<Socket> {
    const socket = await firstSocket(this.address, connectionLimits.connectMs);
    try {
      return await this.#prepare(socket.setNoDelay());
    } catch (error) {
      socket.destroy();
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

type Traffic = Pick<Socket, 'bytesRead' | 'bytesWritten'>;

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
    if (detector.check(isNew ? noTraffic : socket)) socket.destroy();
    isNew = false;
  });
}
