import type { MethodDefinition } from '@grpc/grpc-js';
import {
  KVServiceService as definition,
  PipelineResponse,
  type OperationResult,
} from '../../../gen/synod/kv/v1/kv.js';
import type { Result } from '../../state/operation.js';
import type { OperationFrame, ResultFrame } from '../../state/codec/pipeline-frame.js';
import { encodeOperationFrame, readResultFrame } from '../../state/codec/pipeline-wire.js';
import { operationResultFromWire } from '../../state/codec/wire.js';
import { fromRpcStatus } from '../../rpc/status.js';
import { toBinaryString } from '../../runtime/bytes.js';

const outcomeFromWire = (result: OperationResult['result']): Result | Error =>
  result?.$case === 'error'
    ? fromRpcStatus(result.value)
    : (operationResultFromWire(result) ?? new Error('the response has an unknown result type'));

const fromWire = ({ results, leader, members, heldPrefix }: PipelineResponse): ResultFrame => ({
  results: results.map(({ tag, result }) => ({ tag, outcome: outcomeFromWire(result) })),
  leader: leader === '' ? undefined : leader,
  members,
  ...(heldPrefix && { heldPrefix: toBinaryString(heldPrefix) }),
});

const notServed = (): never => {
  throw new Error('a client receives no requests and sends no responses');
};

/** The Pipeline RPC with the frames of a client. */
export const pipelineMethod: MethodDefinition<OperationFrame, ResultFrame> = {
  ...definition.pipeline,
  requestSerialize: encodeOperationFrame,
  requestDeserialize: notServed,
  responseSerialize: notServed,
  responseDeserialize: (bytes) => readResultFrame(bytes) ?? fromWire(PipelineResponse.decode(bytes)),
};
