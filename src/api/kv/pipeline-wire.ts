import type { MethodDefinition } from '@grpc/grpc-js';
import { Status } from '../../../gen/google/rpc/status.js';
import { KVServiceService as definition, PipelineRequest } from '../../../gen/synod/kv/v1/kv.js';
import { clientId, type Result } from '../../state/operation.js';
import type { ReceivedFrame, ResultFrame } from '../../state/codec/pipeline-frame.js';
import { resultTags, responseTags } from '../../state/codec/pipeline-wire.js';
import { operationFromWire, writeGetResponse } from '../../state/codec/wire.js';
import { toCallError } from '../../rpc/call-error.js';
import { toRpcStatus } from '../../rpc/status.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';

const putHashTags = tagsOf('synod.kv.v1.PutHashResponse', { previousValue: 1 });

/** The result of an operation, or its error as an encoded `google.rpc.Status`. */
type Outcome = Result | Uint8Array;

function writeOutcome(writer: Writer, outcome: Outcome): Writer {
  if (outcome instanceof Uint8Array) return writer.bytes(resultTags.error, outcome);
  switch (outcome.kind) {
    case 'get':
      return writeGetResponse(writer.begin(resultTags.get), outcome).end();
    case 'put':
    case 'append':
      return writer.begin(resultTags[outcome.kind]).end();
    case 'put-hash':
      return writer
        .begin(resultTags['put-hash'])
        .text(putHashTags.previousValue, outcome.previousValue)
        .end();
    default:
      throw new Error(`${outcome.kind} is not the result of an operation`);
  }
}

const encodeOutcomes = Writer.encoder((writer, frame: ResultFrame, outcomes: readonly Outcome[]) => {
  let index = 0;
  for (const outcome of outcomes) {
    writer.begin(responseTags.results).number(resultTags.tag, frame.results[index++]?.tag ?? 0);
    writeOutcome(writer, outcome).end();
  }
  writer.text(responseTags.leader, frame.leader ?? '').number(responseTags.members, frame.members);
  if (frame.heldPrefix !== undefined)
    writer.bytes(responseTags.heldPrefix, fromBinaryString(frame.heldPrefix));
});

/** Encodes a PipelineResponse. */
export function encodeResultFrame(frame: ResultFrame): Buffer {
  const outcomes = frame.results.map(({ outcome }) =>
    outcome instanceof Error ? Status.encode(toRpcStatus(toCallError(outcome))).finish() : outcome,
  );
  return encodeOutcomes(frame, outcomes);
}

const fromWire = (frame: PipelineRequest): ReceivedFrame => ({
  clientId: frame.clientId === 0 ? undefined : clientId(frame.clientId),
  acknowledgedThrough: frame.acknowledgedThrough,
  operations: frame.operations.map((message) => ({
    tag: message.tag,
    sequence: message.sequence,
    timeoutMs: message.timeoutMs ?? 0,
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
