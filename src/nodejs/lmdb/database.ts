import { createRequire } from 'node:module';
import { join } from 'node:path';
import shortCrc32 from 'crc-32';
import type * as Lmdb from 'lmdb';
import { readBinaryString, writeBinaryString } from '../../runtime/bytes.js';
import { errorMessage } from '../../runtime/errors.js';
import { crc32 } from '../../runtime/crc32.js';

/** The declarations of the library leave out that this method takes a transaction. */
export type Database = Lmdb.RootDatabase<Buffer, string> & {
  getBinaryFast(key: string, options: Lmdb.GetOptions): Buffer | undefined;
};

const require = createRequire(import.meta.url);

/** The library is loaded on demand, because that fails on some platforms. */
function library(): typeof Lmdb {
  const commonJs = require.resolve('lmdb');
  // The CommonJS build parses its own path as a URL, so these characters need the ES modules, which load more slowly.
  return require(/[%#?]/.test(commonJs) ? join(commonJs, '../../node-index.js') : commonJs) as typeof Lmdb;
}

/** Why `lmdb` cannot be loaded; undefined if it can. Its binary can be missing, or need a newer C library. */
export function loadProblem(): string | undefined {
  try {
    library();
    return undefined;
  } catch (error) {
    return `lmdb cannot be loaded: ${errorMessage(error)}`;
  }
}

/** Keys are strings with one code unit for each byte. For the open end of a range, the library passes its own value. */
const keyEncoder = {
  writeKey: (key: unknown, target: Buffer, start: number): number =>
    typeof key === 'string' ? writeBinaryString(target, key, start) : start,
  readKey: readBinaryString,
};

/** With an encoder, a range passes on the buffer of the library instead of copying each value. */
const encoder = { encode: (value: Buffer): Buffer => value, decode: (value: Buffer): Buffer => value };

/** The CRC-32 of key and value. For few bytes, JavaScript is faster than a native call. */
export const checksumOf = (key: string, value: Buffer): number =>
  value.length < 128
    ? shortCrc32.buf(value, shortCrc32.bstr(key)) >>> 0
    : crc32(value, shortCrc32.bstr(key) >>> 0);

/**
 * All handles of a file in this process share the map of the first one.
 * @param writeKey replaces the encoding of keys
 */
export function openDatabase(
  path: string,
  readOnly: boolean,
  mapBytes: number,
  writeKey = keyEncoder.writeKey,
): Database {
  const options = {
    ...{ path, readOnly, noSubdir: true, permissionsMode: 0o600 },
    ...{ keyEncoder: { ...keyEncoder, writeKey }, encoder },
    // Otherwise a commit would return before it is durable.
    overlappingSync: false,
    // In a file that exceeds the memory, reading ahead evicts more than it finds.
    noReadAhead: true,
    mapSize: mapBytes,
  };
  return library().open<Buffer, string>({ ...options, encoding: 'binary' });
}

/** A path commits the parts of a batch that came before it. The file stays open until `close`, which is answered like a commit. */
export type WriterRequest = Uint8Array | { readonly path: string } | 'collect' | 'close' | 'exit';

/** Null after a durable commit. A positive code is an errno, and a negative one is LMDB's own. */
export type WriterResponse = { readonly code: number; readonly message: string } | null;
