/**
 * Passes the response of another group on to a client, and holds one chunk of it at a time. The first chunk arrives before the client
 * gets anything, so a read whose response fits into it is still retried if its owner fails.
 */
import { GroupCall_Hold as Hold } from '../../../gen/synod/group/v1/group.js';
import { GetResponse, PutHashResponse } from '../../../gen/synod/kv/v1/kv.js';
import type { MessageInParts } from '../../grpc-server/call.js';
import { errorMessage } from '../../runtime/errors.js';
import { ReadExpired } from '../../runtime/table.js';
import type { HeldResult } from '../kv/pipeline.js';
import { NoRoom, type CopyShare } from '../call/copy-memory.js';
import { chunkBytes, responseLost, type LongResponse } from './long-response.js';

const partBytes = 64 * 1024;
const noBytes: Buffer = Buffer.alloc(0);

export const holdOfRead = (share: CopyShare): Hold => (share.bytes > 0 ? Hold.RESERVED : Hold.READ);

/** Grows the share of a read. It waits without its response, which could hold memory that running reads need at the owner. @throws NoRoom */
export function makeRoom(response: LongResponse, share: CopyShare, bytes: number): void {
  if (response.isHeld && share.tryGrow(bytes)) return;
  response.close();
  throw new NoRoom(bytes);
}

/** Reads the first bytes of a response once the share has room for them. @throws CallError; NoRoom for a read */
async function readWithin(
  response: LongResponse,
  share: CopyShare,
  isRead: boolean,
  bytes: number,
): Promise<Buffer> {
  if (isRead) makeRoom(response, share, bytes);
  try {
    if (!share.tryGrow(bytes)) await share.waitFor(bytes);
    let start = await response.read();
    while (start.length < bytes) start = Buffer.concat([start, await response.read()]);
    return start;
  } catch (error) {
    response.close();
    // Any other error could make a write run again.
    throw responseLost(errorMessage(error));
  }
}

/** @throws as `readWithin` */
export async function relay(
  response: LongResponse,
  share: CopyShare,
  isRead: boolean,
): Promise<MessageInParts> {
  const firstChunk = await readWithin(response, share, isRead, Math.min(response.length, chunkBytes));
  return new RelayedResponse(response, firstChunk, share);
}

/** As `relay`, for a value of `KVService`, which is decoded because it can become part of a Pipeline frame. */
export async function relayResult(
  kind: 'get' | 'put-hash',
  response: LongResponse,
  share: CopyShare,
): Promise<HeldResult> {
  let held: Buffer | undefined = await readWithin(response, share, kind === 'get', response.length);
  share.ended.addEventListener('abort', () => (held = undefined));
  share.awaitClient();
  const encoded = (): Buffer => {
    if (held === undefined) throw new ReadExpired();
    return held;
  };
  const hold = { bytes: response.length, release: share.end };
  if (kind === 'get')
    return {
      kind,
      hold,
      found: true,
      get value(): string {
        return GetResponse.decode(encoded()).value;
      },
    };
  return {
    kind,
    hold,
    get previousValue(): string {
      return PutHashResponse.decode(encoded()).previousValue;
    },
  };
}

class RelayedResponse implements MessageInParts {
  readonly length: number;
  readonly parts: Iterable<Uint8Array>;
  arrival: Promise<void> | undefined;
  #chunk: Buffer;
  #failure: Error | undefined;

  constructor(
    private readonly response: LongResponse,
    firstChunk: Buffer,
    private readonly share: CopyShare,
  ) {
    this.length = response.length;
    this.#chunk = firstChunk;
    share.ended.addEventListener('abort', () => {
      this.#chunk = noBytes;
      response.close();
    });
    this.parts = share.sending(this.#parts());
  }

  *#parts(): Generator<Uint8Array> {
    for (let position = 0; position < this.length;) {
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#chunk.length === 0) this.arrival ??= this.#fetch();
      const part = this.#takePart();
      position += part.length;
      yield part;
    }
  }

  /** Returns a copy, because a part that waits for a stalled client must not keep the chunk. */
  #takePart(): Buffer {
    const part = Buffer.from(this.#chunk.subarray(0, partBytes));
    this.#chunk = part.length < this.#chunk.length ? this.#chunk.subarray(partBytes) : noBytes;
    return part;
  }

  async #fetch(): Promise<void> {
    try {
      const chunk = await this.response.read();
      if (!this.share.ended.aborted) this.#chunk = chunk;
    } catch (error) {
      this.#failure = responseLost(errorMessage(error));
    }
    this.arrival = undefined;
  }
}
