import { BinaryReader, BinaryWriter } from '@bufbuild/protobuf/wire';
import { Issuer as Message } from '../../../gen/synod/admin/v1/admin.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { Issuer } from '../administration.js';

// The issuer is encoded before the other fields of a command. Without it, the rest suits the fast decoders, and is the same for
// all retries of a write.

/** The tag of `Command.issuer`, which has the number 26. */
const tag = Uint8Array.of(0xd2, 0x01);

/** Stands for the issuer of a command that has none. */
const noIssuer: Issuer = { fence: 0, user: '' };

const hasIssuer = (command: Uint8Array): boolean => command[0] === tag[0] && command[1] === tag[1];

const readerOf = (command: Uint8Array): BinaryReader => new BinaryReader(command.subarray(tag.length));

export const encodeIssuer = ({ fence, user }: Issuer): Uint8Array =>
  Message.encode({ fence, user: fromBinaryString(user) }, new BinaryWriter().raw(tag).fork())
    .join()
    .finish();

/** @throws Error if the bytes are invalid */
export function issuerOf(command: Uint8Array): Issuer {
  if (!hasIssuer(command)) return noIssuer;
  const { fence, user } = Message.decode(readerOf(command).bytes());
  return { fence, user: toBinaryString(user) };
}

/** @throws Error if the bytes are invalid */
export function withoutIssuer(command: Uint8Array): Uint8Array {
  if (!hasIssuer(command)) return command;
  const reader = readerOf(command);
  reader.bytes();
  return command.subarray(tag.length + reader.pos);
}
