import { HeaderDecoder, type HeaderField } from './hpack.js';
import { parseRequest, type HttpRequest } from './http-request.js';
import type { Stream, StreamHost } from './stream.js';

/** Creates the stream of a request. Requests with the same headers share it. */
export interface OpenStream {
  (id: number, host: StreamHost): Stream;
  /** Serves a request that differs only in `grpc-timeout`. Returns undefined if that is invalid. */
  withTimeout?: (timeout: string, fields: readonly HeaderField[]) => OpenStream | undefined;
}

/** Decides by the headers how a request is served. Undefined stands for headers that are too large. */
export type Route = (request: HttpRequest | undefined) => OpenStream;

interface KnownBlock {
  readonly bytes: Buffer;
  readonly open: OpenStream;
}

interface TimedRequest {
  readonly fields: readonly HeaderField[];
  readonly timeoutIndex: number;
  readonly open: OpenStream;
}

const maxKnownBlocks = 8;
const maxTimedRequests = 4;
const maxKnownBytes = 512;

/**
 * Decodes the headers of requests. A client that repeats a request sends the same bytes again once its fields are in the dynamic
 * table. Such a block is recognised without decoding it. The timeout of a Go client differs in each request, so its blocks are decoded,
 * but not checked and routed again.
 */
export class RequestDecoder {
  private readonly decoder = new HeaderDecoder();
  private readonly known: KnownBlock[] = [];
  /** The version of the dynamic table for which `known` is valid. */
  private knownVersion = 0;
  private next = 0;
  private readonly timed: TimedRequest[] = [];

  constructor(
    private readonly route: Route,
    private readonly maxListBytes: number,
  ) {}

  /**
   * Returns undefined for a malformed request.
   * @throws ConnectionError
   */
  decode(block: Buffer, start: number, end: number): OpenStream | undefined {
    if (this.decoder.tableVersion === this.knownVersion) {
      for (const { bytes, open } of this.known) if (isEqual(bytes, block, start, end)) return open;
    }
    const version = this.decoder.tableVersion;
    const fields = this.decoder.decode(block, start, end, this.maxListBytes);
    const open =
      fields === undefined ? this.route(undefined) : (this.routeAsBefore(fields) ?? this.routeNew(fields));
    if (open === undefined) return undefined;
    if (this.decoder.tableVersion === version && end - start <= maxKnownBytes) {
      this.remember({ bytes: Buffer.from(block.subarray(start, end)), open });
    }
    return open;
  }

  /** Decodes the trailers of a request. Returns undefined if they are too large. */
  decodeTrailers(block: Buffer, start: number, end: number): ReturnType<HeaderDecoder['decode']> {
    return this.decoder.decode(block, start, end, this.maxListBytes);
  }

  private routeAsBefore(fields: readonly HeaderField[]): OpenStream | undefined {
    for (const request of this.timed) {
      if (differsOnlyInTimeout(request, fields))
        return request.open.withTimeout?.(fields[request.timeoutIndex]?.value ?? '', fields);
    }
    return undefined;
  }

  private routeNew(fields: readonly HeaderField[]): OpenStream | undefined {
    const request = parseRequest(fields);
    const open = request && this.route(request);
    if (open?.withTimeout !== undefined) {
      const timeoutIndex = fields.findIndex(({ name }) => name === 'grpc-timeout');
      if (this.timed.unshift({ fields, timeoutIndex, open }) > maxTimedRequests) this.timed.pop();
    }
    return open;
  }

  private remember(block: KnownBlock): void {
    if (this.knownVersion !== this.decoder.tableVersion) {
      this.known.length = 0;
      this.next = 0;
      this.knownVersion = this.decoder.tableVersion;
    }
    this.known[this.next] = block;
    this.next = (this.next + 1) % maxKnownBlocks;
  }
}

function differsOnlyInTimeout(known: TimedRequest, fields: readonly HeaderField[]): boolean {
  if (known.fields.length !== fields.length) return false;
  for (let index = 0; index < fields.length; index += 1) {
    const before = known.fields[index];
    const now = fields[index];
    if (before?.name !== now?.name || (before?.value !== now?.value && index !== known.timeoutIndex))
      return false;
  }
  return true;
}

function isEqual(known: Buffer, block: Buffer, start: number, end: number): boolean {
  if (known.length !== end - start) return false;
  // From the end, where blocks of one client differ first.
  for (let index = known.length - 1; index >= 0; index -= 1) {
    if (known[index] !== block[start + index]) return false;
  }
  return true;
}
