import {
  GroupCall_Hold as Hold,
  GroupServiceService as service,
  type ExchangeRequest,
  type ExchangeResponse,
  type GroupCall,
  type GroupResult,
} from '../../../gen/synod/group/v1/group.js';
import type { MessageInParts } from '../../grpc-server/call.js';
import type { LocalGroup } from '../../replica/shards/local-group.js';
import { CallError, toCallError } from '../../rpc/call-error.js';
import type { SendReply } from '../../rpc/handlers.js';
import { fromRpcStatus, toRpcStatus } from '../../rpc/status.js';
import { bufferOf } from '../../runtime/bytes.js';
import { Cancellation } from '../../runtime/cancellation.js';
import { errorMessage } from '../../runtime/errors.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { encodeReply, type MethodContext, type Reply } from '../call/context.js';
import { GroupUnavailable } from '../call/errors.js';
import { duplex, type Method } from '../call/method.js';
import { shortResponseBytes } from '../call/copy-memory.js';
import { HeldResponses, smallerForm } from './held-responses.js';
import { LocalResponse, responseLost } from './long-response.js';
import { Elsewhere, NotHere } from '../call/placement.js';

/** A frame is sent when it reaches this size. Only a single request makes it much larger. */
export const frameBytes = 1024 * 1024;

export type ExecuteCall = (call: GroupCall, frame: ExchangeRequest, context: MethodContext) => Promise<Reply>;

const noBytes = Buffer.alloc(0);

function errorToWire(tag: number, cause: unknown, group: number): GroupResult {
  if (cause instanceof Elsewhere) return { tag, response: noBytes, error: undefined, elsewhere: cause };
  // The sender retries, and does not avoid this replica.
  if (cause instanceof GroupUnavailable) return { tag, response: noBytes, error: undefined, owner: group };
  if (cause instanceof NotHere) return { tag, response: noBytes, error: undefined, owner: cause.owner };
  // The leader of this group is of no use to a client of another one.
  const { code, reason, message, retryAfterMs } = toCallError(cause);
  const error = new CallError({ code, reason, message, ...(retryAfterMs !== undefined && { retryAfterMs }) });
  return { tag, response: noBytes, error: toRpcStatus(error) };
}

export function errorFromWire({ owner, elsewhere, error }: GroupResult): CallError | undefined {
  if (elsewhere !== undefined) return new Elsewhere(elsewhere.places);
  try {
    return owner === undefined ? error && fromRpcStatus(error) : new NotHere(owner);
  } catch (cause) {
    return toCallError(cause);
  }
}

/** An address can belong to another cluster by now, and a removed group no longer learns of changed permissions. */
export function checkSender(
  { sharding, options }: LocalGroup,
  { root, sender, receiver }: ExchangeRequest,
): void {
  const isMember = sender === root || mapOf(sharding).groups.some(({ clusterId }) => clusterId === sender);
  if (isMember && root === sharding?.rootClusterId && receiver === options.registry.clusterId) return;
  throw new CallError({
    code: 'UNAVAILABLE',
    reason: 'NOT_PROPOSED',
    message: 'not executed: the two groups are not part of the same cluster',
  });
}

/** Results of the same turn share a frame. */
class ResultSender {
  #results: GroupResult[] = [];
  #bytes = 0;

  constructor(
    private readonly send: SendReply<ExchangeResponse>,
    private readonly local: LocalGroup,
  ) {}

  add(result: GroupResult): void {
    if (this.#results.push(result) === 1)
      this.local.options.settings.clock.timer(0, () => this.#results.length > 0 && this.flush());
    this.#bytes += result.response.length;
    if (this.#bytes >= frameBytes) this.flush();
  }

  async respond(tag: number, response: Uint8Array | MessageInParts): Promise<void> {
    const isShort = response instanceof Uint8Array && response.length <= frameBytes;
    if (!isShort) await this.#sendParts(tag, response instanceof Uint8Array ? [response] : response.parts);
    this.add({ tag, response: isShort ? bufferOf(response) : noBytes, error: undefined });
  }

  flush(onSent?: () => void): void {
    this.send({ results: this.#results, leader: this.local.leaderPeerAddress }, onSent);
    [this.#results, this.#bytes] = [[], 0];
  }

  /** Encodes a long response only as fast as the transport takes it. */
  async #sendParts(tag: number, parts: Iterable<Uint8Array>): Promise<void> {
    for (const part of parts) {
      for (let start = 0; start < part.length; start += frameBytes) {
        this.#results.push({
          tag,
          response: bufferOf(part).subarray(start, start + frameBytes),
          hasMore: true,
          error: undefined,
        });
        await new Promise<void>((resolve) => this.flush(resolve));
      }
    }
  }
}

interface OpenCall {
  readonly ended: Cancellation;
  response?: LocalResponse;
}

/** The calls of one stream, from their start until their responses are sent. */
class OpenCalls {
  readonly #calls = new Map<number, OpenCall>();

  constructor(
    private readonly sender: ResultSender,
    private readonly held: HeldResponses,
    private readonly local: LocalGroup,
  ) {}

  async run(
    { tag, hold }: GroupCall,
    execute: (signal: Cancellation) => ReturnType<ExecuteCall>,
  ): Promise<void> {
    const call: OpenCall = { ended: new Cancellation() };
    this.#calls.set(tag, call);
    try {
      // One barrier can release a thousand reads, so each is admitted or dropped before the next one is encoded.
      const reply = encodeReply(await execute(call.ended));
      const response = hold === Hold.WRITE ? smallerForm(reply) : reply;
      if (call.ended.aborted) return;
      const { length } = response;
      if (hold === undefined || length <= shortResponseBytes) {
        await this.sender.respond(tag, response);
        return;
      }
      const hasMore = this.held.admit(call.ended, hold, response);
      if (hasMore) call.response = new LocalResponse(response, call.ended, this.local.clock);
      call.ended.addEventListener('abort', () => this.drop(tag));
      this.sender.add({ tag, length, hasMore, response: noBytes, error: undefined });
    } catch (error) {
      this.sender.add(errorToWire(tag, error, this.local.number));
    } finally {
      if (call.response === undefined) this.drop(tag);
    }
  }

  async pull(tag: number): Promise<void> {
    const call = this.#calls.get(tag);
    try {
      if (call?.response === undefined) throw responseLost('the response has waited too long for its client');
      this.held.onPull(call.ended);
      this.sender.add({ tag, response: await call.response.read(), error: undefined });
    } catch (error) {
      this.drop(tag);
      this.sender.add(errorToWire(tag, responseLost(errorMessage(error)), this.local.number));
    }
  }

  drop(tag: number): void {
    const call = this.#calls.get(tag);
    this.#calls.delete(tag);
    call?.response?.close();
    call?.ended.abort();
  }

  dropAll(): void {
    for (const tag of this.#calls.keys()) this.drop(tag);
  }
}

/** The method of `GroupService`. */
export function exchangeMethod(local: LocalGroup, execute: ExecuteCall): Method {
  const held = new HeldResponses(local.options.memoryPlan);
  return duplex(service.exchange, { permission: 'none' }, (send, { metadata, connection, signal: ended }) => {
    const sender = new ResultSender(send, local);
    const calls = new OpenCalls(sender, held, local);
    ended.addEventListener('abort', () => calls.dropAll());
    return {
      onMessage: (frame) => {
        if (frame.calls.length === 0 && frame.pulledTags.length === 0) sender.flush();
        for (const call of frame.calls)
          void calls.run(call, (signal) => execute(call, frame, { metadata, connection, signal }));
        for (const tag of frame.pulledTags) void calls.pull(tag);
        for (const tag of frame.droppedTags) calls.drop(tag);
      },
      onHalfClose: () => Promise.resolve(),
    };
  });
}
