/** Random sizes and keys near the places at which a replica changes its behaviour. */
import { maxPayloadBytes } from '../../../src/grpc-server/frames.js';
import { smallMessageBytes } from '../../../src/grpc-server/message-stream.js';
import type { Random } from '../../../src/runtime/random.js';
import {
  defaultRequestLimits,
  keyLimitBytes,
  pipelineFrameLimitBytes,
  requestIdLimitBytes,
  valueLimitBytes,
} from '../../../src/state/limits.js';
import { shortValueBytes } from '../../../src/state/mvcc/chunk.js';
import { borderLimitBytes } from '../../../src/state/mvcc/spans.js';
import { chunkLimitBytes } from '../../../src/state/chunks/format.js';

export const mebibyte = 2 ** 20;
export const heapBytes = 256 * mebibyte;
export const containerBytes = 2 * heapBytes;

/** Thresholds that the source does not export; see docs/reference/limits.md and docs/internals/large-stores.md. */
export const indexedKeyBytes = 1900;
export const deferredDeletionKeys = 2048;
const passwordLimitBytes = 72;
const heldListKeys = 1024;
const largeRequestKeys = 1200;
const unreadRequests = 4096;
const commitChanges = 16_384;

export const shortLengths = [
  passwordLimitBytes,
  requestIdLimitBytes,
  borderLimitBytes,
  shortValueBytes,
  indexedKeyBytes,
  keyLimitBytes,
  smallMessageBytes,
  maxPayloadBytes,
];
export const longLengths = [
  chunkLimitBytes,
  valueLimitBytes,
  defaultRequestLimits.bytes,
  pipelineFrameLimitBytes,
];
export const counts = [
  defaultRequestLimits.operations,
  heldListKeys,
  largeRequestKeys,
  deferredDeletionKeys,
  unreadRequests,
  commitChanges,
];

export function pick<Value>(random: Random, values: readonly Value[]): Value {
  const value = values[random.below(values.length)];
  if (value === undefined) throw new RangeError('nothing to choose from');
  return value;
}

export const isOneIn = (random: Random, count: number): boolean => random.below(count) === 0;

export const times = <Value>(length: number, make: (index: number) => Value): Value[] =>
  Array.from({ length }, (_, index) => make(index));

/** A number just below, at or just above a threshold. The wider distance allows for overhead that counts towards it. */
export function around(random: Random, thresholds: readonly number[]): number {
  const threshold = pick(random, thresholds);
  const margin = Math.ceil(threshold * random.between(0, 0.03));
  return threshold + pick(random, [-margin, -margin, -1, 0, 1, margin]);
}

/** Separators, characters that are escaped, and bytes that are no text. One character stands for one byte. */
export const fillers = ['.', '/', 'a', ' ', '0', '\\', '\n', '\0', '\xff', './', '\xc3\xa9'];
export const keyStarts = ['', '/', '/registry/', '/registry/pods/'];

export const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1');

/** The end of the range of a prefix that ends with a slash. */
export const endOf = (prefix: string): string => `${prefix.slice(0, -1)}0`;
