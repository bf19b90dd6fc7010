import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { lstat, unlink } from 'node:fs/promises';
import type { RequestListener } from 'node:http';
import { createServer, type ListenOptions, type Server as NetServer, type Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { CallObserver, InjectFault, MethodHandler } from '../grpc-server/call.js';
import type { HttpApi } from '../grpc-server/http-exchange.js';
import type { PageAt } from '../grpc-server/plain-response.js';
import { GrpcServer, type ServerPools, type Traffic } from '../grpc-server/server.js';
import { statusCode } from '../grpc-server/status-code.js';
import { Listeners } from '../runtime/events.js';
import { errorMessage } from '../runtime/errors.js';
import { CredentialsError } from '../tls/credentials.js';
import { createTlsListener, type ListenerTls } from '../tls/listener.js';
import { formatAddress, type Address } from './address.js';
import { ByteCounter } from './byte-counter.js';
import { recordCertificateName } from './certificate-name.js';
import { receiveLimitBytes } from './channel.js';
import { probe } from './connect.js';
import { limitHandshakes } from './handshake-limit.js';
import { http1Server } from './http1-server.js';
import type { KeepAlive } from './keep-alive.js';

/** A live listener on this machine accepts a connection within this time. */
const probeLimitMs = 1000;

/**
 * Removes a socket file without a listener. A killed process leaves its file behind, and bind fails as long as the file
 * exists. Does not remove live sockets and other files, so that bind reports its own error for them.
 */
async function removeStaleSocket(address: Extract<Address, { kind: 'unix' }>): Promise<void> {
  const { path } = address;
  try {
    // Connections to regular files are refused too, so the file type must be checked.
    if ((await lstat(path)).isSocket() && (await hasNoListener(address))) await unlink(path);
  } catch {
    // The file is missing or belongs to another user.
  }
}

/** Whether no process listens. A busy listener fails with another code than ECONNREFUSED. */
const hasNoListener = (address: Address): Promise<boolean> =>
  probe(address, probeLimitMs).then(
    () => false,
    (error: unknown) => error instanceof Error && 'code' in error && error.code === 'ECONNREFUSED',
  );

/** Time for a client to receive the reason why its certificate is refused. */
const refusalMs = 5000;

/** The server cannot listen on an address, for example because the address is in use. */
export class ListenError extends Error {
  readonly code = 'SYNOD_CANNOT_LISTEN';

  constructor(
    readonly address: string,
    cause: unknown,
  ) {
    super(`cannot listen on ${address}: ${errorMessage(cause)}`, { cause });
    this.name = 'ListenError';
  }
}

/** This machine has no such address. A name can stand for several addresses, of which the machine may lack those of IPv6. */
const isForeignAddress = (error: unknown): boolean =>
  error instanceof Error &&
  'code' in error &&
  (error.code === 'EADDRNOTAVAIL' || error.code === 'EAFNOSUPPORT');

/**
 * As in Go, `0.0.0.0` includes IPv6. That has a socket of its own, so that machines without IPv6 need no special case, and
 * addresses of IPv4 keep their form in logs and for interceptors.
 */
async function socketsOf(host: string): Promise<ListenOptions[]> {
  if (host === '0.0.0.0') return [{ host }, { host: '::', ipv6Only: true }];
  const addresses = new Set((await lookup(host, { all: true })).map(({ address }) => address));
  return Array.from(addresses, (address) => ({ host: address }));
}

/** The sockets of one address share its certificates, its log and its limit of handshakes. */
const passingTo = (listener: NetServer): NetServer =>
  createServer({ noDelay: true }, (socket) => listener.emit('connection', socket));

/** Gets each new connection before anything is read from it, and calls `serve` if and when the server shall have it. */
export type Gate = (socket: Socket, serve: () => void) => void;

/** A listener of TLS follows its certificates between the two events that it gets from here. */
function behindGate(listener: NetServer, gate: Gate): NetServer {
  const front = createServer({ noDelay: true }, (socket) =>
    gate(socket, () => listener.emit('connection', socket)),
  );
  for (const event of ['listening', 'close']) front.once(event, () => listener.emit(event));
  return front;
}

type ObserverFor = (path: string, request: MethodHandler['request']) => CallObserver;

/** A gRPC server on one or more addresses. */
export class Server {
  readonly bytes = new ByteCounter();
  /** Emits the path for each part of a long unary request that is arriving slowly. */
  readonly slowRequests = new Listeners<[path: string]>();
  readonly #grpc: GrpcServer;
  readonly #listeners: NetServer[] = [];
  readonly #methods = new Map<string, MethodHandler>();
  #http:
    | { readonly answer: RequestListener; readonly pageAt: PageAt; readonly api: HttpApi | undefined }
    | undefined;
  #handshakes = Infinity;
  #isClosed = false;
  #observerFor: ObserverFor | undefined;

  /** @param guard restricts the handler of each method */
  constructor(
    injectFault?: InjectFault,
    private readonly guard?: (path: string, handler: MethodHandler) => MethodHandler,
    limits: ServerPools & Partial<KeepAlive> = {},
  ) {
    this.#grpc = new GrpcServer({
      onSlowRequest: (path) => this.slowRequests.emit(path),
      receiveLimitBytes,
      ...limits,
      ...(injectFault && { injectFault }),
    });
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** The full names of the services, in the order in which they were added. */
  get services(): string[] {
    return [...new Set(Array.from(this.#methods.keys(), (path) => path.slice(1, path.lastIndexOf('/'))))];
  }

  /** See `GrpcServer.limitConnections`. An eighth of the number may be in the handshake of TLS. Must be called before `listen`. */
  limitConnections(connections: number, onReached: () => void): void {
    this.#grpc.limitConnections(connections, onReached);
    this.#handshakes = Math.ceil(connections / 8);
  }

  /**
   * Answers requests that are not gRPC on the same address.
   * @param answer gets the requests for which `pageAt` has no page, over HTTP/1.1
   * @param pageAt the pages that are also served over HTTP/2
   * @param api takes precedence for its paths, over both protocols
   */
  serveHttp(answer: RequestListener, pageAt: PageAt = () => undefined, api?: HttpApi): void {
    this.#http = { answer, pageAt, api };
    this.#grpc.passHttp1To(http1Server(answer, pageAt, api));
    this.#grpc.servePages(pageAt, api);
  }

  /** Observes the calls of all methods that are added from now on. */
  observeCalls(observerFor: ObserverFor): void {
    this.#observerFor = observerFor;
  }

  /** Serves a method. @param path `/package.Service/Method` */
  add(path: string, handler: MethodHandler): void {
    const guarded = this.guard?.(path, handler) ?? handler;
    const observer = this.#observerFor?.(path, handler.request);
    this.#mount(path, observer === undefined ? guarded : { ...guarded, observer });
  }

  /** The handler of a method, with its interceptors and its observer. */
  handlerOf(path: string): MethodHandler | undefined {
    return this.#methods.get(path);
  }

  /** Also serves the web pages that `other` has now, and those of its methods that this server lacks. */
  include(other: Server): void {
    for (const [path, handler] of other.#methods) if (!this.#methods.has(path)) this.#mount(path, handler);
    if (other.#http !== undefined) this.serveHttp(other.#http.answer, other.#http.pageAt, other.#http.api);
  }

  #mount(path: string, handler: MethodHandler): void {
    this.#methods.set(path, handler);
    this.#grpc.add(path, handler);
  }

  /**
   * Starts to serve on an address. Port 0 selects a free port, which the returned address contains. Replaces the socket file of
   * a killed process.
   * @param only refuses the other kind of requests at this address
   * @throws ListenError
   * @throws CredentialsError
   */
  async listen(address: Address, tls?: ListenerTls, only?: Traffic, gate?: Gate): Promise<Address> {
    const create = async (): Promise<NetServer> => {
      const listener = await this.#createListener(tls, only);
      return gate === undefined ? listener : behindGate(listener, gate);
    };
    try {
      if (address.kind === 'tcp') return { ...address, port: await this.#listenAtHost(address, create) };
      await removeStaleSocket(address);
      await this.#bind(await create(), { path: address.path });
      return address;
    } catch (error) {
      if (error instanceof CredentialsError) throw error;
      throw new ListenError(formatAddress(address), error);
    }
  }

  /** Accepts no more connections and calls, waits up to `graceMs` for running calls, then cancels them. */
  async close(graceMs: number): Promise<void> {
    this.#isClosed = true;
    for (const listener of this.#listeners) listener.close();
    await this.#grpc.close(graceMs);
  }

  /** Listens on all addresses of a host: `localhost` has one of IPv4 and one of IPv6. Returns the port. */
  async #listenAtHost(
    { host, port }: { readonly host: string; readonly port: number },
    create: () => Promise<NetServer>,
  ): Promise<number> {
    let first: NetServer | undefined;
    let boundPort = port;
    let failure: unknown;
    for (const options of await socketsOf(host)) {
      const listener = first === undefined ? await create() : passingTo(first);
      try {
        boundPort = await this.#bind(listener, { ...options, port: boundPort });
        first ??= listener;
      } catch (error) {
        if (!isForeignAddress(error)) throw error;
        failure = error;
      }
    }
    if (first === undefined) throw failure;
    return boundPort;
  }

  async #createListener(tls: ListenerTls | undefined, only: Traffic | undefined): Promise<NetServer> {
    if (tls === undefined) return createServer({ noDelay: true }, (socket) => this.#accept(socket, only));
    const listener = await createTlsListener(tls, (socket, refusal) => {
      if (refusal === undefined) recordCertificateName(socket);
      this.#acceptSecured(socket, refusal, only);
    });
    limitHandshakes(listener, this.#handshakes);
    return listener;
  }

  /** Returns the port, or 0 for a socket file. */
  async #bind(listener: NetServer, options: ListenOptions): Promise<number> {
    listener.listen(options);
    await once(listener, 'listening');
    this.#listeners.push(listener);
    // For instance if the process has too many open files. Only the new connection fails.
    listener.on('error', () => undefined);
    const bound = listener.address();
    return typeof bound === 'object' && bound !== null ? bound.port : 0;
  }

  #accept(socket: Socket, only: Traffic | undefined): void {
    this.bytes.add(socket);
    this.#grpc.accept(socket, undefined, only);
  }

  /** All calls of a refused client fail with the reason. Most clients show nothing of a connection that closes at once. */
  #acceptSecured(socket: TLSSocket, refusal: string | undefined, only: Traffic | undefined): void {
    if (refusal === undefined) {
      this.#accept(socket, only);
      return;
    }
    this.#grpc.accept(socket, { code: statusCode.unavailable, message: `TLS: ${refusal}` });
    setTimeout(() => socket.destroy(), refusalMs).unref();
  }
}
