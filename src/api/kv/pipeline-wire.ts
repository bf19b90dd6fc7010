import type { MethodDefinition } from '@grpc/grpc-js';
import { Status } from '../../../gen/google/rpc/status.js';
import {
  KVServiceService as definition,
  PipelineRequest,
  PutHashResponse,
} from '../../../gen/synod/kv/v1/kv.js';
import { clientId, type Result } from '../../state/operation.js';
import type { ReceivedFrame, ResultFrame } from '../../state/pipeline-frame.js';
import { resultTags, responseTags } from '../../state/codec/pipeline-wire.js';
import { encodeGetResponse, operationFromWire } from '../../state/codec/wire.js';
import { toCallError } from '../../rpc/call-error.js';
import { toRpcStatus } from '../../rpc/status.js';
import {
  bytesFieldBytes,
  numberFieldBytes,
  textFieldBytes,
  writeBytesField,
  writeLength,
  writeNumberField,
  writeTextField,
} from '../../runtime/protobuf.js';

const noBytes = Buffer.alloc(0);

function encodeOutcome(outcome: Result | Error): { readonly tag: number; readonly bytes: Uint8Array } {
  if (outcome instanceof Error) {
    return { tag: resultTags.error, bytes: Status.encode(toRpcStatus(toCallError(outcome))).finish() };
  }
  switch (outcome.kind) {
    case 'get':
      return { tag: resultTags.get, bytes: encodeGetResponse(outcome) };
    case 'put':
      return { tag: resultTags.put, bytes: noBytes };
    case 'append':
      return { tag: resultTags.append, bytes: noBytes };
    case 'put-hash':
      return { tag: resultTags['put-hash'], bytes: PutHashResponse.encode(outcome).finish() };
    default:
      throw new Error(`${outcome.kind} is not the result of an operation`);
  }
}

/** The bytes of a PipelineResponse. */
export function encodeResultFrame({ results, leader = '', members }: ResultFrame): Buffer {
  const encoded = results.map(({ tag, outcome }) => {
    const content = encodeOutcome(outcome);
    return { tag, content, bytes: numberFieldBytes(tag) + bytesFieldBytes(content.bytes.length) };
  });
  const leaderBytes = Buffer.byteLength(leader);
  const total = encoded.reduce((sum, { bytes }) => sum + bytesFieldBytes(bytes), 0);
  const target = Buffer.allocUnsafe(total + textFieldBytes(leaderBytes) + numberFieldBytes(members));
  let end = 0;
  for (const { tag, content, bytes } of encoded) {
    end = writeLength(target, responseTags.result, bytes, end);
    end = writeNumberField(target, resultTags.tag, tag, end);
    end = writeBytesField(target, content.tag, content.bytes, end);
  }
  end = writeTextField(target, responseTags.leader, leader, leaderBytes, end);
  writeNumberField(target, responseTags.members, members, end);
  return target;
}

const fromWire = (frame: PipelineRequest): ReceivedFrame => ({
  clientId: frame.clientId === 0 ? undefined : clientId(frame.clientId),
  acknowledgedThrough: frame.acknowledgedThrough,
  operations: frame.operations.map((message) => ({
    tag: message.tag,
    sequence: message.sequence,
    operation: operationFromWire(message),
  })),
});

/** The Pipeline RPC with the frames of a replica. */
export const pipelineMethod: MethodDefinition<ReceivedFrame, ResultFrame> = {
  ...definition.pipeline,
  requestSerialize: () => {
    throw new Error('a replica sends no requests');
  },
  requestDeserialize: (bytes) => fromWire(PipelineRequest.decode(bytes)),
  responseSerialize: encodeResultFrame,
  responseDeserialize: () => {
    throw new Error('a replica receives no responses');
  },
};
