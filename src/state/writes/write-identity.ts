import { sameHash, Hasher, type Hash64 } from '../../runtime/hash.js';
import { Reader, varintBytes, Writer } from '../../runtime/protobuf.js';
import { commandTags } from '../codec/encoded-write.js';
import type { BytesWrite } from '../codec/write-decoder.js';
import { textHashOf } from '../upgrade/write-hash.js';
import { hasStart, idIn } from '../sessions/request-name.js';
import { kindNumbers, type WriteIdentity, identityOf } from '../sessions/session-entry.js';

/** Identity from state version 3 on. Recognizes copies of writes that were recorded before. */
export class BytesWriteIdentity implements WriteIdentity {
  readonly hash: Hash64;

  constructor(private readonly write: BytesWrite) {
    const { kind, key, value } = write;
    this.hash = new Hasher(key)
      .rest(key.text)
      .hash64(value)
      .rest(value.text)
      .low32(kindNumbers[kind])
      .finish();
  }

  hasHash(recorded: Hash64): boolean {
    return sameHash(recorded, this.hash) || sameHash(recorded, textHashOf(this.write));
  }
}

const encodeId: (id: string) => Uint8Array = Writer.encoder((writer, id) => {
  writer.text(commandTags.requestId, id);
});

/** @param whole encoded `store-write` */
export function storeWriteIdentity(whole: Uint8Array, name = ''): WriteIdentity {
  // A program that starts again may repeat its id with a new start. The name is the last field.
  const command = hasStart(name) ? whole.subarray(0, -(1 + varintBytes(name.length) + name.length)) : whole;
  const reader = new Reader(command);
  // Copies of a write can differ in these fields.
  reader.skip(commandTags.batchSession);
  reader.skip(commandTags.issuer);
  reader.skip(commandTags.session);
  const start = reader.isRejected ? 0 : reader.position;
  const hash = new Hasher().bytes(command, start).finish();
  if (!hasStart(name)) return identityOf(hash);
  // An earlier release ignores the start, and records the write as one with an id alone.
  const withIdAlone = (): Hash64 =>
    new Hasher().bytes(Buffer.concat([command, encodeId(idIn(name))]), start).finish();
  return { hash, hasHash: (recorded) => sameHash(recorded, hash) || sameHash(recorded, withIdAlone()) };
}
