import { Hasher, type Hash64 } from '../../runtime/hash.js';
import type { BytesWrite } from '../codec/write-decoder.js';
import { hashText } from '../../runtime/hashed-text.js';
import type { WriteOperation } from '../operation.js';
import { kindNumbers } from '../sessions/session-entry.js';
import { textOf } from '../texts/versioned-texts.js';

/** Decodes the key and the value of a write. One that is not valid UTF-8 becomes empty. */
export const operationOf = ({ kind, key, value }: BytesWrite): WriteOperation => ({
  kind,
  key: textOf(key.text) ?? '',
  value: textOf(value.text) ?? '',
});

/** Returns the hash that state version 2 records with the reply to a write. */
export function textHashOf(write: BytesWrite): Hash64 {
  const { kind, key, value } = operationOf(write);
  const hashed = hashText(value);
  return new Hasher()
    .number(kindNumbers[kind])
    .text(key)
    .number(key.length)
    .hash64(hashed)
    .number(hashed.bytes)
    .finish();
}
