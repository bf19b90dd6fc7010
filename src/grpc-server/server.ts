import type { Duplex } from 'node:stream';
import { EvictingPool } from '../runtime/evicting-pool.js';
import { ampleMemory } from '../runtime/memory-plan.js';
import type { CallStatus, InjectFault, MethodHandler } from './call.js';
import { Connection, type ConnectionLimits } from './connection.js';
import { Deadlines } from './deadlines.js';
import { withFault } from './fault.js';
import { maxStreamId } from './frames.js';
import { GrpcCall, type CallHead, type CallOptions } from './grpc-call.js';
import { Http2Exchange, isPathOf, type HttpApi } from './http-exchange.js';
import type { HttpRequest } from './http-request.js';
import { forbidding, type AcceptHttp1 } from './http1.js';
import type { Encoding } from './message-reader.js';
import { parseTimeout, ReceivedMetadata } from './metadata.js';
import { PlainResponse, textPage, type Page, type PageAt } from './plain-response.js';
import { ReadTurn } from './read-turn.js';
import type { OpenStream } from './request-decoder.js';
import { Backlog } from './send-queue.js';
import { statusCode } from './status-code.js';
import { StreamTable, type CallMemory } from './stream-table.js';

export interface GrpcServerOptions extends Partial<ConnectionLimits> {
  /** The largest message that is accepted, also after decompression. */
  readonly receiveLimitBytes: number;
  /** The memory of the open calls of all connections. Beyond it, each connection may have 1,000 calls. */
  readonly maxTotalCallBytes?: number;
  /** Replies of all connections that clients have not taken. Beyond it, each connection may hold little. */
  readonly maxBacklogBytes?: number;
  /** Incomplete and paused requests of all connections. Beyond it, the calls that have stalled longest fail. */
  readonly maxTotalRequestBytes?: number;
  readonly injectFault?: InjectFault;
  /** Called when a connection ends because of its client, with the reason. */
  readonly onConnectionError?: (error: Error) => void;
  /** Called with what a handler throws. Its call ends with the status UNKNOWN. */
  readonly onHandlerError?: (error: unknown, path: string) => void;
  /** Called for each part of a long unary request that is arriving slowly. */
  readonly onSlowRequest?: (path: string) => void;
}

/** The limits for all connections together. */
export type ServerPools = Pick<
  GrpcServerOptions,
  'maxTotalCallBytes' | 'maxBacklogBytes' | 'maxTotalRequestBytes'
>;

/** What a connection can be restricted to. `http` stands for all requests that are not gRPC. */
export type Traffic = 'grpc' | 'http';

const onlyServes: Record<Traffic, CallStatus> = {
  grpc: { code: statusCode.unimplemented, message: 'this address serves only gRPC' },
  http: { code: statusCode.unimplemented, message: 'this address serves only HTTP, not gRPC' },
};

const evicted: CallStatus = {
  code: statusCode.resourceExhausted,
  message: 'too much incomplete request data at this server',
};

const mebibyte = 1024 * 1024;

const defaultLimits = {
  maxConcurrentStreams: maxStreamId,
  maxCallBytes: 128 * mebibyte,
  maxOverheadPerSecond: 10_000,
  maxHeaderListBytes: 16_384,
  maxRequestBytes: 64 * mebibyte,
  maxUnsentBytes: 128 * mebibyte,
  headerTimeoutMs: 10_000,
  pingAfterMs: 60_000,
  pingTimeoutMs: 20_000,
};

/** A server of gRPC over HTTP/2, on any sockets. */
export class GrpcServer {
  private readonly handlers = new Map<string, MethodHandler>();
  private readonly connections = new Set<Connection>();
  private maxConnections = Infinity;
  private onConnectionLimit: () => void = () => undefined;
  private http1: AcceptHttp1 | undefined;
  private pageAt: PageAt | undefined;
  private api: HttpApi | undefined;
  private readonly http1Sockets = new Set<Duplex>();
  /** Sockets that are open, also those of connections that have ended. */
  private openSockets = 0;
  private readonly backlog: Backlog;
  private readonly callMemory: CallMemory;
  private readonly turn = new ReadTurn();
  private readonly limits: ConnectionLimits;
  private readonly checks: NodeJS.Timeout;
  private readonly callOptions: CallOptions;
  private onAllClosed: (() => void) | undefined;
  private closing: Promise<void> | undefined;

  constructor(private readonly options: GrpcServerOptions) {
    this.limits = { ...defaultLimits, ...options };
    const {
      maxTotalCallBytes = ampleMemory.bytesFor('openCalls'),
      maxBacklogBytes = ampleMemory.bytesFor('unreadResponses'),
      maxTotalRequestBytes = ampleMemory.bytesFor('incompleteRequests'),
    } = options;
    this.callMemory = { bytes: 0, limitBytes: maxTotalCallBytes };
    this.backlog = new Backlog(maxBacklogBytes);
    this.callOptions = {
      deadlines: new Deadlines(),
      heldRequests: new EvictingPool(maxTotalRequestBytes, (call) => call.cancel(evicted)),
      receiveLimitBytes: options.receiveLimitBytes,
      onSlowRequest: options.onSlowRequest,
      onHandlerError: (error, path) => options.onHandlerError?.(error, path),
    };
    const { headerTimeoutMs, pingAfterMs, pingTimeoutMs } = this.limits;
    const intervalMs = Math.min(1000, headerTimeoutMs / 4, pingAfterMs / 4, pingTimeoutMs / 4);
    this.checks = setInterval(() => {
      for (const connection of this.connections) connection.check(intervalMs);
    }, intervalMs).unref();
  }

  /** Serves a method at `/package.Service/Method`. */
  add(path: string, handler: MethodHandler): void {
    this.handlers.set(path, handler);
  }

  /**
   * Limits the connections. Beyond the limit, a new one replaces one without calls, or is refused.
   * @param onReached called each time
   */
  limitConnections(maxConnections: number, onReached: () => void): void {
    this.maxConnections = maxConnections;
    this.onConnectionLimit = onReached;
  }

  /** Passes the connections of clients of HTTP/1.1 on. */
  passHttp1To(accept: AcceptHttp1): void {
    this.http1 = accept;
  }

  /** Answers the requests GET, HEAD and OPTIONS of HTTP/2 that are not gRPC, and all requests for the paths of `api`. */
  servePages(pageAt: PageAt, api?: HttpApi): void {
    this.api = api;
    this.pageAt = pageAt;
  }

  /**
   * Serves one connection. The socket belongs to the server from now on.
   * @param refusal the status of all its calls, for a client that may not call anything
   * @param only refuses the other kind of requests
   */
  accept(socket: Duplex, refusal?: CallStatus, only?: Traffic): void {
    if (this.closing !== undefined || !this.makeRoom()) {
      socket.destroy();
      return;
    }
    this.openSockets += 1;
    socket.once('close', () => (this.openSockets -= 1));
    const connection = new Connection(
      socket,
      (request) => (refusal === undefined ? this.route(request, only) : this.refusing(request, refusal)),
      this.limits,
      new StreamTable(this.limits.maxCallBytes, this.callMemory),
      this.backlog,
      this.turn,
      (error) => {
        this.connections.delete(connection);
        if (error !== undefined) this.options.onConnectionError?.(error);
        if (this.connections.size === 0) this.onAllClosed?.();
      },
      this.http1For(refusal ?? (only === 'grpc' ? onlyServes.grpc : undefined)),
    );
    this.connections.add(connection);
  }

  private http1For(refusal: CallStatus | undefined): AcceptHttp1 | undefined {
    if (this.http1 === undefined) return undefined;
    const accept = refusal === undefined ? this.http1 : forbidding(refusal.message ?? '');
    return (socket, received) => {
      this.http1Sockets.add(socket);
      socket.once('close', () => this.http1Sockets.delete(socket));
      accept(socket, received);
    };
  }

  /**
   * Whether one more connection can be served. At the limit, closes the oldest connection of HTTP/1.1, or else the oldest that has
   * never made a call, or else the one that has been idle the longest.
   */
  private makeRoom(): boolean {
    if (this.openSockets < this.maxConnections) return true;
    this.onConnectionLimit();
    for (const socket of this.http1Sockets) {
      this.http1Sockets.delete(socket);
      socket.destroy();
      return true;
    }
    let idle: Connection | undefined;
    for (const connection of this.connections) {
      if (connection.isIdle && connection.lastUseMs < (idle?.lastUseMs ?? Infinity)) idle = connection;
      if (idle?.lastUseMs === 0) break;
    }
    idle?.giveUp();
    return idle !== undefined;
  }

  /** Accepts no more calls, waits up to `graceMs` for running ones, then cancels them. */
  close(graceMs: number): Promise<void> {
    this.closing ??= this.closeConnections(graceMs);
    return this.closing;
  }

  private async closeConnections(graceMs: number): Promise<void> {
    clearInterval(this.checks);
    if (this.connections.size > 0) await this.endCalls(graceMs);
    for (const socket of this.http1Sockets) socket.destroy();
  }

  private async endCalls(graceMs: number): Promise<void> {
    const allClosed = new Promise<void>((resolve) => (this.onAllClosed = resolve));
    for (const connection of this.connections) connection.drain();
    const force = setTimeout(() => {
      for (const connection of this.connections) connection.cancelCalls();
    }, graceMs);
    await allClosed;
    clearTimeout(force);
  }

  private route(request: HttpRequest | undefined, only: Traffic | undefined): OpenStream {
    if (request === undefined)
      return this.failing({ code: statusCode.resourceExhausted, message: 'the metadata exceeds the limit' });
    const { method, path, fields, contentLength } = request;
    const metadata = new ReceivedMetadata(fields, request.authority);
    const traffic = isGrpc(metadata.get('content-type')) ? 'grpc' : 'http';
    if (only !== undefined && traffic !== only) return this.refusing(request, onlyServes[only]);
    if (traffic === 'http') return this.routePlain(request);
    if (method !== 'POST')
      return responding(request, () => textPage(405, 'This server speaks gRPC: the method must be POST.'));
    const handler = this.handlers.get(path);
    if (handler === undefined)
      return this.failing({ code: statusCode.unimplemented, message: `unknown method ${path}` });
    const encoding = metadata.get('grpc-encoding') ?? 'identity';
    if (!isEncoding(encoding)) {
      return this.failing({
        code: statusCode.unimplemented,
        message: `unknown encoding ${encoding}`,
        metadata: [['grpc-accept-encoding', 'identity,deflate,gzip']],
      });
    }
    const openWith = (own: ReceivedMetadata): OpenStream | undefined => {
      const timeout = own.get('grpc-timeout');
      const timeoutMs = timeout === undefined ? undefined : parseTimeout(timeout);
      if (timeout !== undefined && timeoutMs === undefined) return undefined;
      let fieldBytes = request.authority?.length ?? 0;
      for (const { name, value } of own.fields) fieldBytes += name.length + value.length + 32;
      return this.opener({ path, metadata: own, handler, timeoutMs, encoding, fieldBytes });
    };
    const open = openWith(metadata);
    if (open === undefined) {
      const message = `invalid grpc-timeout ${metadata.get('grpc-timeout') ?? ''}`;
      return this.failing({ code: statusCode.invalidArgument, message });
    }
    if (contentLength !== undefined) return expecting(contentLength, open);
    open.withFields = (all) => openWith(new ReceivedMetadata(all.slice(-fields.length), request.authority));
    return open;
  }

  private routePlain(request: HttpRequest): OpenStream {
    const { pageAt, api } = this;
    if (api !== undefined && isPathOf(api, request.path))
      return expecting(request.contentLength, (id, host) => new Http2Exchange(id, host, request, api));
    if (pageAt !== undefined && ['GET', 'HEAD', 'OPTIONS'].includes(request.method))
      return responding(request, (connection) => {
        const authorization = request.fields.find(({ name }) => name === 'authorization')?.value;
        return pageAt(request.path, { authorization, connection });
      });
    // Browsers choose HTTP/2 with TLS, but the calls of the live page need HTTP/1.1.
    if (this.http1 !== undefined && isBrowser(request)) return responding(request, () => undefined);
    return responding(request, () =>
      textPage(415, 'This server speaks gRPC: the content-type must be application/grpc.'),
    );
  }

  private opener(head: CallHead): OpenStream {
    const { injectFault } = this.options;
    if (injectFault === undefined) return (id, host) => new GrpcCall(id, host, head, this.callOptions);
    return (id, host) => {
      const fault = injectFault(head.path);
      const handler = fault === undefined ? head.handler : withFault(head.handler, fault);
      return new GrpcCall(id, host, { ...head, handler }, this.callOptions);
    };
  }

  /** A status of gRPC comes with status 200 of HTTP, which browsers, probes and scrapers would take for a success. */
  private refusing(request: HttpRequest | undefined, refusal: CallStatus): OpenStream {
    if (request === undefined || isGrpc(new ReceivedMetadata(request.fields).get('content-type')))
      return this.failing(refusal);
    return responding(request, () => textPage(403, refusal.message ?? ''));
  }

  /** Calls that fail at once with this status. */
  private failing(status: CallStatus): OpenStream {
    const handler: MethodHandler = {
      request: 'stream',
      open: (call) => {
        call.end(status);
        return { onMessage: () => undefined, onHalfClose: () => undefined };
      },
    };
    const metadata = new ReceivedMetadata([]);
    const head: CallHead = {
      path: '',
      metadata,
      handler,
      timeoutMs: undefined,
      encoding: 'identity',
      fieldBytes: 0,
    };
    return (id, host) => new GrpcCall(id, host, head, this.callOptions);
  }
}

const isGrpc = (contentType = ''): boolean => /^application\/grpc(?:[+;]|$)/.test(contentType);

const responding = (
  { method, contentLength }: HttpRequest,
  load: (connection: object) => Page | Promise<Page> | undefined,
): OpenStream => expecting(contentLength, (id, host) => new PlainResponse(id, host, method, load));

const isBrowser = ({ fields }: HttpRequest): boolean => fields.some(({ name }) => name === 'sec-fetch-mode');

const isEncoding = (name: string): name is Encoding => ['identity', 'gzip', 'deflate'].includes(name);

/** Streams that check the length of the request, if it has a `content-length`. */
function expecting(contentLength: number | undefined, open: OpenStream): OpenStream {
  if (contentLength === undefined) return open;
  return (id, host) => {
    const stream = open(id, host);
    stream.bytesLeft = contentLength;
    return stream;
  };
}
