import { resultsOf } from '../runtime/time-slices.js';
import { crc32 } from '../runtime/crc32.js';
import type { StateSnapshot } from './state-machine.js';

/** A part of a snapshot in transfer to another process. */
export interface SnapshotChunk {
  /** Position in the snapshot, from 0. */
  readonly number: number;
  readonly content: Uint8Array;
  /** The CRC-32 of the content. */
  readonly crc: number;
  readonly last: boolean;
}

/** A long history with few superseded versions yields no chunk for minutes, and the receiver would give up. */
export const keepaliveMs = 1000;

/** Says that the sender is still searching for the content of this chunk. Only peers with state version 8 or later accept it. */
export const keepaliveFor = (number: number): SnapshotChunk => ({
  number,
  content: new Uint8Array(),
  crc: 0,
  last: false,
});

export const isKeepalive = ({ content, last }: SnapshotChunk): boolean => content.length === 0 && !last;

export const numberedChunks = (snapshot: StateSnapshot): Iterable<SnapshotChunk> =>
  resultsOf(numberedSteps(snapshot));

/** Numbers the chunks of a snapshot; see `Steps`. Reads one chunk ahead to mark the last one. */
export function* numberedSteps(snapshot: StateSnapshot): Generator<SnapshotChunk | undefined, void> {
  let number = 0;
  let previous: Uint8Array | undefined;
  const chunk = (content: Uint8Array, last: boolean): SnapshotChunk => ({
    number: number - 1,
    content,
    crc: crc32(content),
    last,
  });
  for (const content of snapshot.steps?.() ?? snapshot.chunks()) {
    if (content === undefined) {
      yield undefined;
      continue;
    }
    if (previous !== undefined) yield chunk(previous, false);
    previous = content;
    number += 1;
  }
  if (previous !== undefined) yield chunk(previous, true);
}

/** @throws Error unless the chunk is the next one and its checksum matches */
export function checkChunk(chunk: SnapshotChunk, next: number): void {
  if (chunk.number === next && chunk.crc === crc32(chunk.content)) return;
  throw new Error(`chunk ${chunk.number} is damaged or out of order; expected chunk ${next}`);
}
