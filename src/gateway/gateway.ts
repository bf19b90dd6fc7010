import type { DescMethod } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import type { AccessControl } from '../api/access/access-control.js';
import { toEtcdError } from '../api/etcd/errors.js';
import { grpcPathOf, prefixes, routesOf } from '../api/etcd/http-routes.js';
import { noteRefusal } from '../api/call/trail-events.js';
import type { CallStatus, MethodHandler, RequestMetadata } from '../grpc-server/call.js';
import type { HttpApi, HttpExchange } from '../grpc-server/http-exchange.js';
import { CallError as RequestError } from '../grpc-server/message-reader.js';
import { parseTimeout, ReceivedMetadata } from '../grpc-server/metadata.js';
import { CallError, toCallError } from '../rpc/call-error.js';
import { receiveLimitBytes } from '../rpc/channel.js';
import type { Clock } from '../runtime/clock.js';
import { errorMessage } from '../runtime/errors.js';
import { EvictingPool } from '../runtime/evicting-pool.js';
import type { MemoryPlan } from '../runtime/memory-plan.js';
import { BodyTurns } from './body-turns.js';
import { GatewayCall } from './call.js';
import { endWithError } from './errors.js';
import { ObjectSplitter, requestFromJson } from './json-requests.js';
import { ResponseRoom } from './response-room.js';

export interface GatewayOptions {
  /** The handlers that gRPC clients reach, so that permissions, interceptors, metrics and traces apply to both. */
  readonly handlerOf: (path: string) => MethodHandler | undefined;
  /** An encoded FileDescriptorSet. */
  readonly descriptors: Uint8Array;
  readonly access: AccessControl | undefined;
  readonly clock: Clock;
  readonly memoryPlan: MemoryPlan;
  readonly onFailure: (error: unknown) => void;
}

/** A longer request is parsed only for a client with valid credentials. */
const anonymousLimitBytes = 16 * 1024;
/** Renewals and most reads are shorter, and never wait for other requests to be read. */
const shortRequestBytes = 2048;
const catchUpLimitMs = 5000;
/** Base64 and field names make JSON longer than protobuf. */
const jsonGrowth = 2;
const metadataPrefix = 'grpc-metadata-';

const metadataOf = ({ request }: HttpExchange): RequestMetadata =>
  new ReceivedMetadata(
    request.fields.flatMap(({ name, value }) => {
      if (name.startsWith(metadataPrefix)) return { name: name.slice(metadataPrefix.length), value };
      if (name === 'authorization') return { name, value: value.includes(' ') ? value : `Bearer ${value}` };
      return ['grpc-timeout', 'traceparent'].includes(name) ? { name, value } : [];
    }),
  );

/** Returns why a request for a known path is not served; undefined if it is. */
function refusalOf({ request }: HttpExchange, timeout: string | undefined): CallStatus | undefined {
  // A browser adds this header to every POST. Without the check, any web page could write to a store on loopback.
  if (request.fields.some(({ name }) => name === 'origin'))
    return {
      code: status.PERMISSION_DENIED,
      message: 'web pages may not call the gateway; omit the Origin header',
    };
  if (request.method !== 'POST') return { code: status.UNIMPLEMENTED, message: 'Method Not Allowed' };
  if (timeout !== undefined && parseTimeout(timeout) === undefined)
    return { code: status.INVALID_ARGUMENT, message: `invalid grpc-timeout: ${timeout}` };
  return undefined;
}

/** With a raised `--max-request-bytes`, one message can be larger than the pool of a small heap. */
const poolOf = (limitBytes: number): EvictingPool<HttpExchange> =>
  new EvictingPool(limitBytes, (exchange) => exchange.abort(), limitBytes / 2);

/** Serves the etcd API as JSON over HTTP. */
export class Gateway implements HttpApi {
  readonly prefixes = prefixes;
  readonly #incompleteRequests: EvictingPool<HttpExchange>;
  readonly #unreadResponses: EvictingPool<HttpExchange>;
  readonly #room: ResponseRoom<HttpExchange>;
  readonly #turns: BodyTurns;
  /** Built at the first request, because most replicas never get one. */
  #routes: ReadonlyMap<string, DescMethod> | undefined;

  constructor(private readonly options: GatewayOptions) {
    this.#turns = new BodyTurns(options.clock);
    this.#incompleteRequests = poolOf(options.memoryPlan.bytesFor('gatewayRequests'));
    this.#unreadResponses = poolOf(options.memoryPlan.bytesFor('gatewayResponses'));
    this.#room = new ResponseRoom(this.#unreadResponses, options.clock, ({ takenBytes }) => takenBytes);
  }

  serve(exchange: HttpExchange): void {
    const { descriptors, handlerOf, clock, onFailure } = this.options;
    this.#routes ??= routesOf(descriptors);
    const method = this.#routes.get(exchange.request.path.split('?')[0] ?? '');
    const handler = method && handlerOf(grpcPathOf(method));
    if (method === undefined || handler === undefined) {
      endWithError(exchange, { code: status.NOT_FOUND, message: 'Not Found' });
      return;
    }
    const metadata = metadataOf(exchange);
    const timeout = metadata.get('grpc-timeout');
    const refusal = refusalOf(exchange, timeout);
    if (refusal !== undefined) {
      endWithError(exchange, refusal);
      return;
    }
    const onEnded = (code: number): void => {
      deadline?.cancel();
      handler.observer?.onEnd(code, startMs, call);
    };
    const call = new GatewayCall(exchange, {
      method,
      metadata,
      unreadResponses: this.#unreadResponses,
      room: this.#room,
      onFailure,
      onEnded,
    });
    const startMs = handler.observer?.onStart(call) ?? 0;
    const timeoutMs = parseTimeout(timeout ?? '');
    const expire = (): void =>
      call.cancel({ code: status.DEADLINE_EXCEEDED, message: 'context deadline exceeded' });
    const deadline = timeoutMs === undefined ? undefined : clock.timer(timeoutMs, expire);
    const requests = this.#requestsOf(exchange, call, method, handler.receiveLimitBytes ?? receiveLimitBytes);
    deliver(requests, handler, call).catch((error: unknown) => {
      if (error instanceof RequestError) call.cancel(error, handler.request === 'single');
      else call.fail(error);
    });
  }

  /** Yields the requests of a body as protobuf. @throws RequestError */
  async *#requestsOf(
    exchange: HttpExchange,
    call: GatewayCall,
    { input }: DescMethod,
    limitBytes: number,
  ): AsyncGenerator<Buffer> {
    const splitter = new ObjectSplitter();
    let sinceMs: number | undefined;
    const checkJson = async (bytes: number): Promise<void> => {
      if (bytes > anonymousLimitBytes) await this.#identify(call);
      checkSize(bytes, jsonGrowth * limitBytes);
    };
    try {
      for (
        let part = await exchange.read();
        part !== undefined && !call.isEnded();
        part = await exchange.read()
      ) {
        const heldBytes = splitter.heldBytes + part.length;
        this.#incompleteRequests.set(exchange, heldBytes);
        sinceMs ??= this.options.clock.now();
        if (heldBytes > shortRequestBytes) await this.#turns.wait(sinceMs, part.length, () => call.isEnded());
        if (call.isEnded()) return;
        for (const json of splitter.push(part)) {
          await checkJson(json.length);
          const request = requestFromJson(input, json);
          checkSize(request.length, limitBytes);
          yield request;
        }
        // The next request of a stream goes to the end of the line.
        if (splitter.heldBytes < heldBytes) sinceMs = undefined;
        await checkJson(splitter.heldBytes);
        this.#incompleteRequests.set(exchange, splitter.heldBytes);
      }
      if (splitter.heldBytes > 0) throw new SyntaxError('unexpected EOF');
    } catch (error) {
      throw error instanceof RequestError
        ? error
        : new RequestError(status.INVALID_ARGUMENT, errorMessage(error));
    } finally {
      this.#incompleteRequests.set(exchange, 0);
    }
  }

  async #identify({ metadata, socket, path }: GatewayCall): Promise<void> {
    const { access } = this.options;
    const context = { metadata, connection: socket, signal: AbortSignal.timeout(catchUpLimitMs) };
    // If this replica cannot catch up, its local state decides.
    if (access?.userOf(context) instanceof CallError && access.dependsOnLog(context))
      await access.catchUp(context).catch(() => undefined);
    const user = access?.userOf(context);
    if (!(user instanceof CallError)) return;
    noteRefusal({ ...context, access, method: { path } }, user);
    throw new RequestError(status[user.code], toCallError(toEtcdError(user)).message);
  }
}

function checkSize(bytes: number, limitBytes: number): void {
  if (bytes > limitBytes)
    throw new RequestError(
      status.RESOURCE_EXHAUSTED,
      `grpc: received message larger than max (${bytes} vs. ${limitBytes})`,
    );
}

async function deliver(
  requests: AsyncGenerator<Buffer>,
  handler: MethodHandler,
  call: GatewayCall,
): Promise<void> {
  if (handler.request === 'single') {
    // As in etcd, an empty body is an empty request, and anything after the first request is ignored.
    const first = await requests.next();
    await requests.return(undefined);
    if (!call.isEnded()) handler.handle(first.done === true ? Buffer.alloc(0) : first.value, call);
    return;
  }
  const receiver = handler.open(call);
  for await (const request of requests) {
    await call.ready();
    if (call.isEnded()) return;
    receiver.onMessage(request);
  }
  if (!call.isEnded()) receiver.onHalfClose();
}
