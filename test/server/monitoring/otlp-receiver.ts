import { BinaryReader, WireType } from '@bufbuild/protobuf/wire';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';

export type ReceivedSpan = ReturnType<typeof spanOf>;

/** The contents of all fields with a number. */
function fields(message: Uint8Array, number: number): Buffer[] {
  const found: Buffer[] = [];
  for (const reader = new BinaryReader(message); reader.pos < reader.len;) {
    const [field, type] = reader.tag();
    const content = type === WireType.LengthDelimited ? reader.bytes() : reader.skip(type);
    if (field === number) found.push(Buffer.from(content));
  }
  return found;
}

/** Decodes `opentelemetry.proto.trace.v1.Span`. */
const spanOf = (bytes: Buffer) => ({
  traceId: fields(bytes, 1)[0]!.toString('hex'),
  id: fields(bytes, 2)[0]!.toString('hex'),
  parentId: fields(bytes, 4)[0]?.toString('hex') ?? '',
  name: fields(bytes, 5)[0]!.toString(),
  startNs: fields(bytes, 7)[0]!.readBigUInt64LE(),
  endNs: fields(bytes, 8)[0]!.readBigUInt64LE(),
  bytes,
});

/** The attributes of the resources in an `ExportTraceServiceRequest`, which must be strings. */
function resourceAttributesOf(body: Buffer): Record<string, string> {
  const pairs = fields(body, 1)
    .flatMap((spans) => fields(spans, 1))
    .flatMap((resource) => fields(resource, 1));
  return Object.fromEntries(
    pairs.map((pair) => [String(fields(pair, 1)[0]), String(fields(fields(pair, 2)[0]!, 1)[0])]),
  );
}

/** Receives OTLP over HTTP on a free port. It sends no response before `ready` resolves. */
export async function startOtlpReceiver(ready: Promise<unknown> = Promise.resolve()) {
  const spans: ReceivedSpan[] = [];
  const exports: { headers: IncomingHttpHeaders; attributes: Record<string, string> }[] = [];
  const type = 'application/x-protobuf';
  const server = createServer((request, response) => {
    const receive = (body: Buffer) => {
      const isOtlp = request.url === '/v1/traces' && request.headers['content-type'] === type;
      const scopes = isOtlp ? fields(body, 1).flatMap((resource) => fields(resource, 2)) : [];
      spans.push(...scopes.flatMap((scope) => fields(scope, 2)).map(spanOf));
      exports.push({ headers: request.headers, attributes: resourceAttributesOf(body) });
      void ready.then(() => response.writeHead(isOtlp ? 200 : 404, { 'content-type': type }).end());
    };
    buffer(request).then(receive, () => response.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { endpoint, spans, exports, close: () => server.close().closeAllConnections() };
}
