import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import type { CallStatus, MetadataEntry, ServerCall, StreamReceiver } from '../../../src/grpc-server/call.js';
import type { GrpcServer } from '../../../src/grpc-server/server.js';

/** The values of a protobuf message by field number. All numbers are varints here. */
type Fields = ReadonlyMap<number, readonly (number | Uint8Array)[]>;

function decode(message: Uint8Array): Fields {
  const fields = new Map<number, (number | Uint8Array)[]>();
  const reader = new BinaryReader(message);
  while (reader.pos < reader.len) {
    const [field, type] = reader.tag();
    const value = type === WireType.Varint ? Number(reader.int64()) : reader.bytes();
    fields.set(field, [...(fields.get(field) ?? []), value]);
  }
  return fields;
}

const numberAt = (fields: Fields, field: number): number => Number(fields.get(field)?.[0] ?? 0);
const messagesAt = (fields: Fields, field: number): readonly Fields[] =>
  (fields.get(field) ?? []).map((value) => decode(value as Uint8Array));

/** SimpleResponse and StreamingOutputCallResponse: field 1 is a payload, whose field 2 is its body. */
function payloadOf(size: number): Uint8Array {
  const payload = new BinaryWriter().tag(2, WireType.LengthDelimited).bytes(new Uint8Array(size)).finish();
  return new BinaryWriter().tag(1, WireType.LengthDelimited).bytes(payload).finish();
}

/** The status that a request asks for in its field `response_status`. */
function requestedStatus(request: Fields): CallStatus | undefined {
  const [status] = messagesAt(request, 7);
  if (status === undefined) return undefined;
  const message = status.get(2)?.[0] ?? Buffer.alloc(0);
  return { code: numberAt(status, 1), message: Buffer.from(message as Uint8Array).toString() };
}

/** Sends back the metadata that the test cases define. Returns the trailers. */
function echoMetadata(call: ServerCall): readonly MetadataEntry[] {
  const [initial, trailing] = ['x-grpc-test-echo-initial', 'x-grpc-test-echo-trailing-bin'] as const;
  const [first, last] = [call.metadata.get(initial), call.metadata.getBinary(trailing)];
  if (first !== undefined) call.sendMetadata([[initial, first]]);
  return last === undefined ? [] : [[trailing, last]];
}

function unaryCall(message: Buffer, call: ServerCall): void {
  const request = decode(message);
  const metadata = echoMetadata(call);
  const status = requestedStatus(request);
  if (status === undefined) call.reply(payloadOf(numberAt(request, 2)), metadata);
  else call.end({ ...status, metadata });
}

function streamingInputCall(call: ServerCall): StreamReceiver {
  let size = 0;
  return {
    onMessage: (message) => {
      for (const payload of messagesAt(decode(message), 1))
        size += (payload.get(2)?.[0] as Uint8Array).length;
    },
    onHalfClose: () => call.reply(new BinaryWriter().tag(1, WireType.Varint).int32(size).finish()),
  };
}

const sendPayloads = (request: Fields, call: ServerCall): void => {
  for (const parameters of messagesAt(request, 2)) call.send(payloadOf(numberAt(parameters, 1)));
};

function fullDuplexCall(call: ServerCall): StreamReceiver {
  const metadata = echoMetadata(call);
  return {
    onMessage: (message) => {
      const request = decode(message);
      const status = requestedStatus(request);
      if (status === undefined) sendPayloads(request, call);
      else call.end({ ...status, metadata });
    },
    onHalfClose: () => call.end({ code: 0, metadata }),
  };
}

/** Serves `grpc.testing.TestService`, which the test cases of gRPC call. */
export function serveTestService(server: GrpcServer): void {
  const service = '/grpc.testing.TestService';
  server.add(`${service}/EmptyCall`, {
    request: 'single',
    handle: (_message, call) => call.reply(Buffer.alloc(0)),
  });
  server.add(`${service}/UnaryCall`, { request: 'single', handle: unaryCall });
  server.add(`${service}/StreamingInputCall`, { request: 'stream', open: streamingInputCall });
  server.add(`${service}/FullDuplexCall`, { request: 'stream', open: fullDuplexCall });
  server.add(`${service}/StreamingOutputCall`, {
    request: 'single',
    handle: (message, call) => {
      sendPayloads(decode(message), call);
      call.end({ code: 0 });
    },
  });
}
