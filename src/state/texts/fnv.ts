const offsetBasis = 0x811c9dc5;
const prime = 0x01000193;

/**
 * 32-bit FNV-1a over the bytes of `previous` and `next`, as decimal text.
 * @param encoding `latin1` for texts with one code unit a byte
 */
export function chainHash(previous: string, next: string, encoding: 'utf8' | 'latin1' = 'utf8'): string {
  let hash = offsetBasis;
  for (const text of [previous, next]) {
    for (const byte of Buffer.from(text, encoding)) hash = Math.imul(hash ^ byte, prime);
  }
  return String(hash >>> 0);
}
