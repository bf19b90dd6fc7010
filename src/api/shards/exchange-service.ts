import {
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
import { mapOf } from '../../state/shards/map-versions.js';
import type { MethodContext } from '../call/context.js';
import { GroupUnavailable } from '../call/errors.js';
import { duplex, type Method } from '../method.js';
import { Elsewhere, NotHere } from './placement.js';

/** A frame is sent when it reaches this size. Only a single request makes it much larger. */
export const frameBytes = 1024 * 1024;

export type ExecuteCall = (
  call: GroupCall,
  frame: ExchangeRequest,
  context: MethodContext,
) => Promise<Uint8Array | MessageInParts>;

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

/** The method of `GroupService`. */
export const exchangeMethod = (local: LocalGroup, execute: ExecuteCall): Method =>
  duplex(service.exchange, { permission: 'none' }, (send, context) => {
    const sender = new ResultSender(send, local);
    return {
      onMessage: (frame) => {
        if (frame.calls.length === 0) sender.flush();
        for (const call of frame.calls)
          execute(call, frame, context)
            .then((response) => sender.respond(call.tag, response))
            .catch((error: unknown) => sender.add(errorToWire(call.tag, error, local.number)));
      },
      onHalfClose: () => Promise.resolve(),
    };
  });
