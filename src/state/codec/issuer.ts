import { tagsOf, Writer, type Reader } from '../../runtime/protobuf.js';
import type { Issuer } from '../administration.js';
import { noOwner, ownerField } from '../auth/owner.js';
import { commandTags } from './encoded-write.js';

const tags = tagsOf('synod.admin.v1.Issuer', { fence: 1, user: 2, owner: 3 });

/** Encodes the field `Command.issuer`. It precedes the operation, whose bytes are then the same for all retries of a write. */
export const encodeIssuer: (issuer: Issuer) => Uint8Array = Writer.encoder(
  (writer, { fence, user, owner = noOwner }) =>
    writer
      .begin(commandTags.issuer)
      .number(tags.fence, fence)
      .binaryString(tags.user, user)
      .number(tags.owner, owner)
      .end(),
);

export const readIssuer = (reader: Reader): Issuer => ({
  fence: reader.number(tags.fence),
  user: reader.binaryString(tags.user) ?? '',
  ...ownerField(reader.number(tags.owner)),
});
