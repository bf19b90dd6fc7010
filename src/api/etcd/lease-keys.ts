/** Encodes and decodes the keys of a lease in steps. The generated code needs one turn for all of them, and a Buffer for each. */

import { BinaryReader } from '@bufbuild/protobuf/wire';
import sortedBTree from 'sorted-btree';
import { LeaseTimeToLiveResponse } from '../../../gen/etcdserverpb/rpc.js';
import { bufferOf } from '../../runtime/bytes.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';
import type { Steps, TimeSlices } from '../../runtime/time-slices.js';
import { compareKeys } from '../../state/mvcc/key-range.js';
import type { RequestMemory } from '../../state/reads/request-memory.js';
import { sentWithin, type EncodedReply } from './range-encoding.js';

export const timeToLiveTags = tagsOf('etcdserverpb.LeaseTimeToLiveResponse', { keys: 5 });

/** A part ends with the key that reaches this length. */
const partBytes = 64 * 1024;

/** Divides keys into the parts of a response. An empty part stands for a step. */
export function* keyParts(keys: Steps<string>): Generator<readonly string[]> {
  let part: string[] = [];
  let bytes = 0;
  for (const key of keys) {
    if (key !== undefined) part.push(key);
    bytes += key?.length ?? 0;
    if (bytes < partBytes) yield [];
    else {
      yield part;
      part = [];
      bytes = 0;
    }
  }
  yield part;
}

/** A repeated field of keys, which each iteration decodes again. */
export const keysIn = (
  messages: readonly Uint8Array[],
  tag: number,
  encoding: 'latin1' | 'utf8',
): Iterable<string> => ({
  *[Symbol.iterator]() {
    for (const message of messages) {
      for (const reader = new BinaryReader(message); reader.pos < reader.len;) {
        const [found, type] = reader.tag();
        if (found === tag) yield bufferOf(reader.bytes()).toString(encoding);
        else reader.skip(type);
      }
    }
  },
});

function writeKeys(writer: Writer, keys: readonly string[]): void {
  for (const key of keys) writer.binaryString(timeToLiveTags.keys, key);
}

const encodeKeys = Writer.encoder(writeKeys);
const sizeOfKeys = Writer.sizer(writeKeys);

function* partsOf(rest: Uint8Array, keys: Iterable<string>): Generator<Uint8Array> {
  yield rest;
  for (const part of keyParts(keys)) if (part.length > 0) yield encodeKeys(part);
}

/** The response has each key once, in order. @throws TooManyKeys, MemoryTaken */
export async function encodeTimeToLive(
  fields: Omit<LeaseTimeToLiveResponse, 'keys'>,
  keys: Steps<string>,
  memory: RequestMemory,
  slices: TimeSlices,
): Promise<EncodedReply> {
  const rest = LeaseTimeToLiveResponse.encode({ ...fields, keys: [] }).finish();
  // Sorting an array cannot be interrupted.
  const sorted = new sortedBTree.default<string, undefined>(undefined, compareKeys);
  let { length } = rest;
  await slices.forEach(keys, (key) => {
    if (key === undefined || !sorted.set(key, undefined)) return;
    memory.countKey(key);
    length += sizeOfKeys([key]);
  });
  return sentWithin(memory.keep(), { length, parts: partsOf(rest, sorted.keys()) });
}
