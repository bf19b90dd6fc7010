import { Reader, tagsOf, Writer } from '../../runtime/protobuf.js';
import { enterWrite, readWrite, writeArguments } from './encoded-write.js';
import { pipelineFrameLimitBytes } from '../limits.js';
import { clientId, type Result } from '../operation.js';
import type {
  OperationFrame,
  ReceivedFrame,
  ReceivedOperation,
  ResultFrame,
  TaggedOperation,
  TaggedResult,
} from './pipeline-frame.js';
import { getResponseTags, getTags, readGet } from './wire.js';

const frameTags = tagsOf('synod.kv.v1.PipelineRequest', {
  clientId: 1,
  acknowledgedThrough: 2,
  operations: 3,
});
const operationTags = tagsOf('synod.kv.v1.Operation', {
  tag: 1,
  sequence: 2,
  timeoutMs: 7,
  get: 3,
  put: 4,
  append: 5,
  'put-hash': 6,
});
export const responseTags = tagsOf('synod.kv.v1.PipelineResponse', {
  results: 1,
  leader: 2,
  members: 3,
  heldPrefix: 4,
});
export const resultTags = tagsOf('synod.kv.v1.OperationResult', {
  tag: 1,
  get: 2,
  put: 3,
  append: 4,
  'put-hash': 5,
  error: 6,
});

/** Encodes a PipelineRequest. */
export const encodeOperationFrame = Writer.encoder((writer, frame: OperationFrame) => {
  writer.number(frameTags.clientId, frame.clientId ?? 0);
  writer.number(frameTags.acknowledgedThrough, frame.acknowledgedThrough);
  for (const { tag, sequence, timeoutMs = 0, operation } of frame.operations) {
    writer
      .begin(frameTags.operations)
      .number(operationTags.tag, tag)
      .number(operationTags.sequence, sequence)
      .number(operationTags.timeoutMs, timeoutMs);
    writer.begin(operationTags[operation.kind]);
    if (operation.kind === 'get') writer.text(getTags.key, operation.key);
    else writeArguments(writer, operation);
    writer.end().end();
  }
});

function readOperation(reader: Reader): TaggedOperation<ReceivedOperation> {
  const tag = reader.number(operationTags.tag);
  const sequence = reader.number(operationTags.sequence);
  const timeoutMs = reader.number(operationTags.timeoutMs);
  const kind = enterWrite(reader, operationTags);
  const operation = kind === undefined ? reader.message(operationTags.get, readGet) : readWrite(reader, kind);
  return { tag, sequence, timeoutMs, operation };
}

/**
 * Reads a PipelineRequest without decoding the arguments of writes. Returns undefined unless the message is valid, within the limit
 * of a frame, and contains exactly the known fields in order; the generated decoder then accepts or refuses it.
 */
export function readOperationFrame(message: Uint8Array): ReceivedFrame | undefined {
  if (message.length > pipelineFrameLimitBytes) return undefined;
  const reader = new Reader(message);
  const id = reader.number(frameTags.clientId);
  return reader.complete({
    clientId: id === 0 ? undefined : clientId(id),
    acknowledgedThrough: reader.number(frameTags.acknowledgedThrough),
    operations: reader.list(frameTags.operations, readOperation),
  });
}

function readOutcome(reader: Reader): Result {
  if (reader.enterLast(resultTags.put)) return { kind: 'put' };
  if (reader.enterLast(resultTags.append)) return { kind: 'append' };
  if (!reader.enterLast(resultTags.get)) reader.reject(undefined);
  const value = reader.text(getResponseTags.value);
  return { kind: 'get', value, found: reader.number(getResponseTags.found) !== 0 };
}

const readResult = (reader: Reader): TaggedResult => ({
  tag: reader.number(resultTags.tag),
  outcome: readOutcome(reader),
});

/**
 * Reads a PipelineResponse. Returns undefined unless it contains only known fields in order and results of Get, Put and Append; the
 * generated decoder decodes all others.
 */
export function readResultFrame(message: Uint8Array): ResultFrame | undefined {
  const reader = new Reader(message);
  const results = reader.list(responseTags.results, readResult);
  return reader.complete({ results, leader: undefined, members: reader.number(responseTags.members) });
}
