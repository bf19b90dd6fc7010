import { HeaderDecoder, type HeaderField } from './hpack.js';
import { isValidValue, parseRequest, type HttpRequest } from './http-request.js';
import type { Stream, StreamHost } from './stream.js';

/** Creates the stream of a request. Requests with the same headers share it. */
export interface OpenStream {
  (id: number, host: StreamHost): Stream;
  /** Serves a request that differs only in the values of its metadata. Returns undefined if its timeout is invalid. */
  withFields?: (fields: readonly HeaderField[]) => OpenStream | undefined;
}

/** Decides by the headers how a request is served. Undefined stands for headers that are too large. */
export type Route = (request: HttpRequest | undefined) => OpenStream;

interface KnownBlock {
  readonly bytes: Buffer;
  readonly open: OpenStream;
}

interface RoutedRequest {
  readonly fields: readonly HeaderField[];
  readonly open: OpenStream;
}

const maxKnownBlocks = 8;
const maxRoutedRequests = 4;
const maxKnownBytes = 512;

/**
 * Decodes the headers of requests. A client that repeats a request sends the same bytes again once its fields are in the dynamic
 * table. Such a block is recognised without decoding it. A timeout or a request id differs in each request, so such blocks are decoded,
 * but not routed again.
 */
export class RequestDecoder {
  private readonly decoder = new HeaderDecoder();
  private readonly known: KnownBlock[] = [];
  /** The version of the dynamic table for which `known` is valid. */
  private knownVersion = 0;
  private next = 0;
  private readonly routed: RoutedRequest[] = [];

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
    for (const request of this.routed) {
      if (differsOnlyInMetadata(request.fields, fields)) return request.open.withFields?.(fields);
    }
    return undefined;
  }

  private routeNew(fields: readonly HeaderField[]): OpenStream | undefined {
    const request = parseRequest(fields);
    const open = request && this.route(request);
    if (open?.withFields !== undefined && this.routed.unshift({ fields, open }) > maxRoutedRequests)
      this.routed.pop();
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

const decidesRoute = (name: string): boolean =>
  name.startsWith(':') || name === 'content-type' || name === 'grpc-encoding' || name === 'te';

function differsOnlyInMetadata(known: readonly HeaderField[], fields: readonly HeaderField[]): boolean {
  if (known.length !== fields.length) return false;
  for (let index = 0; index < fields.length; index += 1) {
    const before = known[index];
    const now = fields[index];
    if (before === now) continue;
    if (now === undefined || before?.name !== now.name) return false;
    if (before.value !== now.value && (decidesRoute(now.name) || !isValidValue(now.value))) return false;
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
