import { tagsOf, Writer, type Reader } from '../runtime/protobuf.js';
import type { Header } from './header.js';
import { incarnation, replicaId, type Slot } from './ids.js';
import type { TruncationWatermark } from './truncation-watermarks.js';
import { plausible, watermarkLimit } from './wire.js';

const tags = tagsOf('synod.peer.v1.Header', {
  protocolVersion: 1,
  clusterId: 2,
  groupId: 3,
  configEpoch: 4,
  from: 5,
  to: 6,
  incarnation: 7,
  bootCounter: 8,
  done: 9,
  learnedThrough: 10,
  durableLsn: 11,
});
const watermarkTags = tagsOf('synod.peer.v1.DoneEntry', { replicaId: 1, incarnation: 2, doneThrough: 3 });

const textLimitBytes = 1024;

/** The first fields of a header, which change only with the epoch. */
type Identity = Omit<Header, 'done' | 'decidedThrough' | 'durableLsn'>;

const encodeIdentity = Writer.encoder((writer, identity: Identity) => {
  writer.number(tags.protocolVersion, identity.protocolVersion).text(tags.clusterId, identity.clusterId);
  writer.number(tags.groupId, identity.groupId).number(tags.configEpoch, identity.configEpoch);
  writer.number(tags.from, identity.from).number(tags.to, identity.to);
  writer.text(tags.incarnation, identity.incarnation).number(tags.bootCounter, identity.bootCounter);
});

const isSame = (one: Identity, other: Identity): boolean =>
  one.protocolVersion === other.protocolVersion &&
  one.clusterId === other.clusterId &&
  one.groupId === other.groupId &&
  one.configEpoch === other.configEpoch &&
  one.from === other.from &&
  one.to === other.to &&
  one.incarnation === other.incarnation &&
  one.bootCounter === other.bootCounter;

const readText = (reader: Reader, tag: number): string =>
  reader.source.toString('utf8', reader.skipText(tag, textLimitBytes), reader.position);

const readSlot = (reader: Reader, tag: number): Slot | undefined =>
  reader.isNext(tag) ? plausible('slot', reader.number(tag)) : undefined;

const readIdentity = (reader: Reader): Identity => ({
  protocolVersion: reader.number(tags.protocolVersion) >>> 0,
  clusterId: readText(reader, tags.clusterId),
  groupId: reader.number(tags.groupId),
  configEpoch: reader.number(tags.configEpoch),
  from: replicaId(reader.number(tags.from)),
  to: replicaId(reader.number(tags.to)),
  incarnation: incarnation(readText(reader, tags.incarnation)),
  bootCounter: plausible('start', reader.number(tags.bootCounter)),
});

const readWatermark = (reader: Reader): TruncationWatermark => ({
  replica: replicaId(reader.number(watermarkTags.replicaId)),
  incarnation: incarnation(readText(reader, watermarkTags.incarnation)),
  through: readSlot(reader, watermarkTags.doneThrough),
});

interface EncodedIdentity {
  readonly identity: Identity;
  readonly bytes: Buffer;
}

/** Writes or reads the headers of one direction of a stream. It converts their identity only when that changes. */
export class HeaderCodec {
  #last: EncodedIdentity | undefined;

  write(writer: Writer, header: Header): Writer {
    const last = this.#last;
    writer.fields(
      (last !== undefined && isSame(last.identity, header) ? last : this.#remember(header)).bytes,
    );
    for (const watermark of header.done) {
      writer.begin(tags.done).number(watermarkTags.replicaId, watermark.replica);
      writer.text(watermarkTags.incarnation, watermark.incarnation);
      writer.optionalNumber(watermarkTags.doneThrough, watermark.through).end();
    }
    writer.optionalNumber(tags.learnedThrough, header.decidedThrough);
    return writer.number(tags.durableLsn, header.durableLsn);
  }

  /** @throws Error if a field is invalid */
  readonly read = (reader: Reader): Header => {
    const last = this.#last;
    const { identity } =
      last !== undefined && reader.skipFields(last.bytes) ? last : this.#remember(readIdentity(reader));
    const done = reader.list(tags.done, readWatermark);
    return {
      protocolVersion: identity.protocolVersion,
      clusterId: identity.clusterId,
      groupId: identity.groupId,
      configEpoch: identity.configEpoch,
      from: identity.from,
      to: identity.to,
      incarnation: identity.incarnation,
      bootCounter: identity.bootCounter,
      done: done.length > watermarkLimit ? reader.reject(done) : done,
      decidedThrough: readSlot(reader, tags.learnedThrough),
      durableLsn: plausible('frame', reader.number(tags.durableLsn)),
    };
  };

  #remember(identity: Identity): EncodedIdentity {
    return (this.#last = { identity, bytes: encodeIdentity(identity) });
  }
}
