import { emptyText } from '../hashed-text.js';
import { TextReader } from '../codec/text-reader.js';
import type { EntryFragment } from './format.js';

/** Tags of `Part`, `Entries` and `Entry` in synod/snapshot/v1/snapshot.proto. */
const tags = { entries: 0x1a, entry: 0x0a, key: 0x0a, value: 0x12 } as const;

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const decodeStrictly = (bytes: Uint8Array): string => decoder.decode(bytes);

/**
 * Decodes a chunk of entries as the snapshot writer encodes it. Returns undefined for anything else.
 * @throws TypeError if a text is not valid UTF-8
 */
export function decodeEntries(chunk: Uint8Array): EntryFragment[] | undefined {
  const reader = new TextReader(chunk, decodeStrictly);
  if (reader.enter(tags.entries) !== chunk.length) return undefined;
  const entries: EntryFragment[] = [];
  while (!reader.isAtEnd) {
    const end = reader.enter(tags.entry);
    const key = reader.text(tags.key, end);
    const value = reader.position === end ? emptyText : reader.text(tags.value, end);
    if (key === undefined || value === undefined || reader.position !== end) return undefined;
    entries.push({ key, value });
  }
  return entries;
}
