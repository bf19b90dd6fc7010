import {
  bytesFieldBytes,
  FieldReader,
  numberFieldBytes,
  textFieldBytes,
  writeLength,
  writeNumberField,
  writeTextField,
} from '../../runtime/protobuf.js';
import { argumentTags } from './encoded-write.js';
import { pipelineFrameLimitBytes } from '../limits.js';
import { clientId, type Result } from '../operation.js';
import type {
  OperationFrame,
  ReceivedFrame,
  ReceivedOperation,
  ResultFrame,
  TaggedOperation,
  TaggedResult,
} from '../pipeline-frame.js';
import { readGetRequest, readGetResponse, readWriteRequest } from './wire.js';

/** Tags of PipelineRequest. */
const frameTags = { clientId: 0x08, acknowledgedThrough: 0x10, operation: 0x1a } as const;
/** Tags of Operation. */
const operationTags = {
  tag: 0x08,
  sequence: 0x10,
  get: 0x1a,
  put: 0x22,
  append: 0x2a,
  'put-hash': 0x32,
} as const;
/** An operation with the encoded sizes of its parts. */
interface SizedOperation extends TaggedOperation {
  readonly value: string;
  readonly keyBytes: number;
  readonly valueBytes: number;
  readonly textBytes: number;
  readonly bytes: number;
}

function withSizes({ tag, sequence, operation }: TaggedOperation): SizedOperation {
  const value = operation.kind === 'get' ? '' : operation.value;
  const keyBytes = Buffer.byteLength(operation.key);
  const valueBytes = Buffer.byteLength(value);
  const textBytes = textFieldBytes(keyBytes) + textFieldBytes(valueBytes);
  const bytes = numberFieldBytes(tag) + numberFieldBytes(sequence) + bytesFieldBytes(textBytes);
  return { tag, sequence, operation, value, keyBytes, valueBytes, textBytes, bytes };
}

function writeOperation(target: Buffer, sized: SizedOperation, offset: number): number {
  const { operation, value, keyBytes, valueBytes } = sized;
  let end = writeLength(target, frameTags.operation, sized.bytes, offset);
  end = writeNumberField(target, operationTags.tag, sized.tag, end);
  end = writeNumberField(target, operationTags.sequence, sized.sequence, end);
  end = writeLength(target, operationTags[operation.kind], sized.textBytes, end);
  end = writeTextField(target, argumentTags.key, operation.key, keyBytes, end);
  return writeTextField(target, argumentTags.value, value, valueBytes, end);
}

/** The bytes of a PipelineRequest. */
export function encodeOperationFrame(frame: OperationFrame): Buffer {
  const { clientId = 0, acknowledgedThrough } = frame;
  const operations = frame.operations.map(withSizes);
  const operationBytes = operations.reduce((sum, { bytes }) => sum + bytesFieldBytes(bytes), 0);
  const target = Buffer.allocUnsafe(
    numberFieldBytes(clientId) + numberFieldBytes(acknowledgedThrough) + operationBytes,
  );
  let end = writeNumberField(target, frameTags.clientId, clientId, 0);
  end = writeNumberField(target, frameTags.acknowledgedThrough, acknowledgedThrough, end);
  for (const operation of operations) end = writeOperation(target, operation, end);
  return target;
}

function readContent(reader: FieldReader): ReceivedOperation {
  const get = reader.bytes(operationTags.get);
  if (get !== undefined) return readGetRequest(get);
  for (const kind of writeKinds) {
    const write = reader.bytes(operationTags[kind]);
    // The operations of a frame have the first fields of the unary requests.
    if (write !== undefined) return readWriteRequest(kind, write)?.write;
  }
  return undefined;
}

const writeKinds = ['put', 'append', 'put-hash'] as const;

function readOperation(bytes: Uint8Array): TaggedOperation<ReceivedOperation> | undefined {
  const reader = new FieldReader(bytes);
  const tag = reader.number(operationTags.tag);
  const sequence = reader.number(operationTags.sequence);
  const operation = readContent(reader);
  if (tag === undefined || sequence === undefined || operation === undefined) return undefined;
  return reader.isAtEnd ? { tag, sequence, operation } : undefined;
}

/**
 * Reads a PipelineRequest without decoding the arguments of writes. Returns undefined unless the message is valid, within the limit
 * of a frame, and contains exactly the known fields in order; the generated decoder then accepts or refuses it.
 */
export function readOperationFrame(message: Uint8Array): ReceivedFrame | undefined {
  if (message.length > pipelineFrameLimitBytes) return undefined;
  const reader = new FieldReader(message);
  const id = reader.number(frameTags.clientId);
  const acknowledgedThrough = reader.number(frameTags.acknowledgedThrough);
  if (id === undefined || acknowledgedThrough === undefined) return undefined;
  const operations: TaggedOperation<ReceivedOperation>[] = [];
  while (reader.isNext(frameTags.operation)) {
    const bytes = reader.bytes(frameTags.operation);
    const operation = bytes && readOperation(bytes);
    if (operation === undefined) return undefined;
    operations.push(operation);
  }
  return reader.isAtEnd
    ? { clientId: id === 0 ? undefined : clientId(id), acknowledgedThrough, operations }
    : undefined;
}

/** Tags of PipelineResponse. */
export const responseTags = { result: 0x0a, leader: 0x12, members: 0x18 } as const;
/** Tags of OperationResult. */
export const resultTags = {
  tag: 0x08,
  get: 0x12,
  put: 0x1a,
  append: 0x22,
  'put-hash': 0x2a,
  error: 0x32,
} as const;
/** Reads the result of a Get, Put or Append. */
function readResult(reader: FieldReader): Result | undefined {
  if (reader.isNext(resultTags.put)) return reader.number(resultTags.put) === 0 ? { kind: 'put' } : undefined;
  if (reader.isNext(resultTags.append))
    return reader.number(resultTags.append) === 0 ? { kind: 'append' } : undefined;
  const bytes = reader.bytes(resultTags.get);
  return bytes && readGetResponse(bytes);
}

/**
 * Reads a PipelineResponse. Returns undefined unless it contains only known fields in order and results of Get, Put and Append; the
 * generated decoder decodes all others.
 */
export function readResultFrame(message: Uint8Array): ResultFrame | undefined {
  const reader = new FieldReader(message);
  const results: TaggedResult[] = [];
  while (reader.isNext(responseTags.result)) {
    const end = reader.enter(responseTags.result);
    const tag = reader.number(resultTags.tag);
    const outcome = readResult(reader);
    if (tag === undefined || outcome === undefined || reader.position !== end) return undefined;
    results.push({ tag, outcome });
  }
  const members = reader.number(responseTags.members);
  return reader.isAtEnd && members !== undefined ? { results, leader: undefined, members } : undefined;
}
