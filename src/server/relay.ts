import { BlockList, connect, isIPv6, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { descriptorLimit } from '../nodejs/descriptors.js';
import type { RelayMode, Route } from '../replica/relay-mode.js';
import { formatAddress, isLoopback, isWildcard, type Address } from '../rpc/address.js';
import { probeWhenIdle } from '../rpc/keep-alive.js';
import { answerProbe } from '../rpc/relay-probe.js';
import type { Gate } from '../rpc/server.js';
import { errorMessage } from '../runtime/errors.js';
import type { Logger } from '../runtime/logger.js';

export interface RelayConfig {
  readonly listen: Address;
  /** Whether the replica uses TLS there once it serves. Until then, etcd's TLS passes through. */
  readonly hasTls: boolean;
  readonly target: Address;
}

/** An address that names only this machine gets the host at which the peers reach it. */
export function routeOf({ listen, hasTls, target }: RelayConfig, peer: Address): Route {
  const urlsOf = (address: Address): string[] => {
    if (address.kind !== 'tcp') return [];
    const isLocal = isLoopback(address) || isWildcard(address);
    const keepsHost = !isLocal || peer.kind !== 'tcp' || (isLoopback(peer) && !isWildcard(address));
    const reachable = keepsHost ? address : { ...address, host: peer.host };
    return [`${hasTls ? 'https' : 'http'}://${formatAddress(reachable)}`];
  };
  return { target: formatAddress(target), listenUrls: urlsOf(listen), targetUrls: urlsOf(target) };
}

/** gRPC gives up a connection after this time, and a socket that is not read yet does not report that. */
const connectLimitMs = 20_000;
/** Two pipelines share each socket, and Node.js would warn of their listeners. */
const listenerLimit = 24;
/** Of the descriptors of the process. A relayed connection takes two. */
const connectionPart = 0.3;

const modeTexts: Readonly<Record<RelayMode, string>> = {
  holding: 'the relay holds new connections',
  relaying: 'the relay passes its connections on to etcd',
  serving: 'the relay passes its connections on to this replica',
};

/** Where a connection to a wildcard address arrives. */
const loopbackOfWildcard = new Map([
  ['0.0.0.0', '127.0.0.1'],
  ['::', '::1'],
]);
const familyOf = (address: string): 'ipv4' | 'ipv6' => (isIPv6(address) ? 'ipv6' : 'ipv4');

/**
 * Ends `outgoing` before it connects to the address at which `client` has arrived, because each such connection would cause another one.
 * The flags do not show this mistake if the target is a name, or if the relay listens on all addresses.
 */
function refuseLoop(outgoing: Socket, host: string, { localAddress }: Socket): void {
  if (localAddress === undefined) return;
  // The list matches all spellings of an address.
  const own = new BlockList();
  own.addAddress(localAddress, familyOf(localAddress));
  const check = (found: string): void => {
    const address = loopbackOfWildcard.get(found) ?? found;
    if (own.check(address, familyOf(address)))
      outgoing.destroy(new Error('--relay-to leads back to the relay'));
  };
  check(host);
  outgoing.on('lookup', (error: Error | null, address: string) => {
    if (error === null) check(address);
  });
}

/**
 * An address for clients that leads to etcd or to this replica, whichever accepts writes. In between, connections wait, because a refusal
 * would start the backoff of their clients.
 */
export class Relay {
  #mode: RelayMode = 'holding';
  /** Each with the function that passes it to this replica. */
  readonly #held = new Map<Socket, { readonly serve: () => void; readonly timer: NodeJS.Timeout }>();
  /** The sockets of the present mode, on both sides. */
  readonly #passed = new Set<Socket>();
  readonly #connectionLimit = Math.floor(connectionPart * descriptorLimit());

  constructor(
    private readonly target: Address,
    private readonly logger: Logger,
  ) {}

  readonly admit: Gate = (socket, serve) => {
    socket.on('error', () => socket.destroy());
    if (this.#mode !== 'serving' && this.#held.size + this.#passed.size / 2 >= this.#connectionLimit) {
      const details = { kind: 'relay', connections: this.#connectionLimit };
      this.logger.warn(
        'connection-limit-reached',
        'connection limit reached; new connections are refused',
        details,
      );
      socket.destroy();
    } else if (this.#mode === 'holding') this.#hold(socket, serve);
    else this.#pass(socket, serve);
  };

  /** No byte of an earlier connection passes after this call. */
  setMode(mode: RelayMode): void {
    if (mode === this.#mode) return;
    this.#mode = mode;
    this.logger.info('relay-changed', modeTexts[mode], { mode, target: formatAddress(this.target) });
    for (const socket of this.#passed) socket.destroy();
    this.#passed.clear();
    if (mode === 'holding') return;
    for (const [socket, { serve }] of this.#held) {
      this.#release(socket);
      if (!socket.destroyed) this.#pass(socket, serve);
    }
  }

  /** The server ends the connections that it has got. */
  close(): void {
    for (const socket of this.#held.keys()) socket.destroy();
    if (this.#mode === 'relaying') for (const socket of this.#passed) socket.destroy();
  }

  #hold(socket: Socket, serve: () => void): void {
    this.#held.set(socket, { serve, timer: setTimeout(() => socket.destroy(), connectLimitMs) });
    socket.once('close', () => this.#release(socket));
  }

  #release(socket: Socket): void {
    clearTimeout(this.#held.get(socket)?.timer);
    this.#held.delete(socket);
  }

  #pass(socket: Socket, serve: () => void): void {
    this.#track(socket);
    if (this.#mode === 'serving') {
      serve();
      return;
    }
    const etcd = this.#connect();
    this.#track(etcd);
    for (const side of [socket, etcd]) probeWhenIdle(side.setMaxListeners(listenerLimit).setNoDelay());
    const onEnd = (error: Error | null): void => {
      if (error) for (const side of [socket, etcd]) side.destroy();
    };
    pipeline(socket, etcd, onEnd);
    pipeline(etcd, socket, onEnd);
    answerProbe(socket);
    // This comes last, because newer versions of Node.js throw if a pipeline leads to a destroyed socket.
    const { target } = this;
    if (target.kind === 'tcp' && target.port === socket.localPort) refuseLoop(etcd, target.host, socket);
  }

  #connect(): Socket {
    const { target, logger } = this;
    const socket = target.kind === 'unix' ? connect(target.path) : connect(target.port, target.host);
    const timer = setTimeout(() => socket.destroy(new Error('no response in time')), connectLimitMs);
    const onError = (error: Error): void =>
      logger.warn('relay-failed', 'the relay cannot connect to etcd', {
        target: formatAddress(target),
        error: errorMessage(error),
      });
    socket.once('error', onError).once('close', () => clearTimeout(timer));
    return socket.once('connect', () => {
      clearTimeout(timer);
      socket.off('error', onError);
    });
  }

  #track(socket: Socket): void {
    this.#passed.add(socket);
    socket.once('close', () => this.#passed.delete(socket));
  }
}
