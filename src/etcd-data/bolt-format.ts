// The layout of bbolt, the storage engine of etcd. docs/internals/storage-format.md describes it.

export const pageHeadBytes = 16;
export const elementBytes = 16;
/** The value of a bucket begins with its root page and a sequence. */
export const bucketHeadBytes = 16;
export const pageKinds = { branch: 1, leaf: 2, meta: 4 } as const;
export const magic = 0xed0cdaed;
export const formatVersion = 2;

/** Offsets within a meta page. */
export const metaAt = {
  magic: 16,
  version: 20,
  pageBytes: 24,
  root: 32,
  freeList: 48,
  pages: 56,
  transaction: 64,
  checksum: 72,
  end: 80,
} as const;

/** The SHA-256 that etcd appends to a snapshot. */
export const hashBytes = 32;

export interface Entry {
  readonly key: Buffer;
  readonly value: Uint8Array;
}

export interface ReadableFile {
  readonly bytes: number;
  /** Returns fewer bytes at the end of the file. */
  read(offset: number, length: number): Promise<Buffer>;
}

/** FNV-1a with 64 bits over the fields of a meta page. */
export function metaChecksum(page: Buffer): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of page.subarray(metaAt.magic, metaAt.checksum))
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash;
}
