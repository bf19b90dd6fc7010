import { ScalarType, type DescField, type DescMessage } from '@bufbuild/protobuf';
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import type { Random } from '../../../src/runtime/random.js';
import { roundOf, type Facts } from './facts.js';

/** Numbers at which software breaks. */
const extremes = [
  0n,
  1n,
  2n,
  127n,
  128n,
  1024n,
  65_536n,
  2n ** 31n - 1n,
  2n ** 31n,
  2n ** 32n,
  2n ** 40n,
  2n ** 40n + 1n,
].concat([2n ** 50n, 2n ** 53n - 1n, 2n ** 53n, 2n ** 63n, 2n ** 64n - 1n]);
/** Far above what a replica accepts, and still a safe integer. */
const impossibleNumbers = [2n ** 31n, 2n ** 32n, 2n ** 40n, 2n ** 52n, 2n ** 53n - 1n];

const maxDepth = 6;

/** A freeze, an alarm, or the ping of a server with an access file, would close the cluster to the checks, as requested. */
const closesCluster = ({ name, parent }: DescField): boolean =>
  name === 'freeze' || name === 'alarm' || (name === 'has_access_file' && parent.name === 'PingRequest');

/**
 * Writes random messages from their descriptors. A stranger knows nothing about the cluster. A peer knows everything, and
 * sends valid headers.
 *
 * A replica must survive everything that no healthy peer sends, but it believes votes, values and logs of its peers. So what a peer
 * writes here is never a possible vote: its ballots are of no member, of a past election or far in the future, and its values are no
 * batches.
 */
export class MessageWriter {
  constructor(
    private readonly random: Random,
    /** Undefined for a stranger. */
    private readonly facts: Facts | undefined,
  ) {}

  message(type: DescMessage): Uint8Array {
    const writer = new BinaryWriter();
    this.#fields(writer, type, 0);
    return this.#damaged(writer.finish());
  }

  /** Damages one of 16 messages as a whole. */
  #damaged(bytes: Uint8Array): Uint8Array {
    if (bytes.length === 0 || !this.#isOneIn(16)) return bytes;
    const position = this.random.below(bytes.length);
    switch (this.random.below(3)) {
      case 0:
        return bytes.subarray(0, position);
      case 1:
        return Buffer.concat([bytes, this.#bytes()]);
      default: {
        // Only tags and lengths at the beginning: a changed number could become a possible vote.
        const changed = Uint8Array.from(bytes);
        changed[0] = this.random.below(256);
        return changed;
      }
    }
  }

  #fields(writer: BinaryWriter, type: DescMessage, depth: number): void {
    const chosen = type.oneofs.map(({ fields }) => fields[this.random.below(fields.length)]);
    for (const field of type.fields) {
      if (field.oneof !== undefined && !chosen.includes(field)) continue;
      if (closesCluster(field)) continue;
      const count = this.#countOf(field, depth);
      for (let index = 0; index < count; index += 1) this.#field(writer, field, depth);
    }
    if (!this.#isOneIn(30)) return;
    const extra = 1 + this.random.below(40);
    if (!type.fields.some((field) => field.number === extra && closesCluster(field)))
      writer.tag(extra, WireType.Varint).uint64(this.#extreme());
  }

  #countOf(field: DescField, depth: number): number {
    if (depth >= maxDepth) return 0;
    if (field.message?.typeName === 'synod.peer.v1.Header') return this.#isOneIn(40) ? 0 : 1;
    if (field.fieldKind === 'list' || field.fieldKind === 'map')
      return [0, 1, 1, 2, 5][this.random.below(5)] ?? 0;
    // Peers and clients nearly always fill their fields.
    return this.#isOneIn(8) ? 0 : 1;
  }

  #field(writer: BinaryWriter, field: DescField, depth: number): void {
    const { number } = field;
    if (this.#isOneIn(100)) {
      writer.tag(number, WireType.Varint).uint64(this.#extreme());
      return;
    }
    if (field.message !== undefined) {
      writer.tag(number, WireType.LengthDelimited).fork();
      this.#submessage(writer, field.message, depth + 1);
      writer.join();
      return;
    }
    const scalar = field.fieldKind === 'enum' ? ScalarType.INT32 : field.scalar;
    switch (scalar) {
      case ScalarType.STRING:
        writer.tag(number, WireType.LengthDelimited).bytes(this.#text(field));
        return;
      case ScalarType.BYTES:
        writer.tag(number, WireType.LengthDelimited).bytes(this.#bytes());
        return;
      case ScalarType.FIXED32:
        writer.tag(number, WireType.Bit32).fixed32(this.random.below(2 ** 31));
        return;
      default:
        writer.tag(number, WireType.Varint).uint64(this.#number(field));
    }
  }

  #submessage(writer: BinaryWriter, type: DescMessage, depth: number): void {
    const { facts } = this;
    if (facts === undefined || this.#isOneIn(50)) this.#fields(writer, type, depth);
    else if (type.typeName === 'synod.peer.v1.Header') this.#header(writer, facts);
    else if (type.typeName === 'synod.log.v1.Ballot') this.#ballot(writer, facts);
    else if (type.typeName === 'synod.backup.v1.Standing') this.#standing(writer, facts);
    else this.#fields(writer, type, depth);
  }

  /** A header that is valid, or differs in one field from a valid one. */
  #header(writer: BinaryWriter, { from, to }: Facts): void {
    const change = this.#isOneIn(6) ? 1 + this.random.below(11) : 0;
    const uint64 = (number: number, value: number | bigint) =>
      writer.tag(number, WireType.Varint).uint64(change === number ? this.#pick(impossibleNumbers) : value);
    const text = (number: number, value: string) =>
      writer.tag(number, WireType.LengthDelimited).string(change === number ? 'another' : value);
    uint64(1, 1);
    text(2, to.clusterId);
    uint64(5, from.replicaId);
    uint64(6, to.replicaId);
    text(7, from.incarnation);
    uint64(8, from.storage?.bootCounter ?? 0);
    // The slots that a healthy sender has decided, or a claim that only lasts until its next message.
    if (!this.#isOneIn(4)) uint64(10, from.slots?.applied ?? 0);
    uint64(11, 0);
  }

  #ballot(writer: BinaryWriter, { to, statuses }: Facts): void {
    const past = Math.max(0, roundOf(to) - 1 - this.random.below(3));
    const member = this.#pick(statuses).replicaId;
    const [round, replica] = this.#pick([
      [past, member],
      [0, member],
      [this.#pick(impossibleNumbers), member],
      [1 + this.random.below(100), 1000],
    ] as const);
    writer.tag(1, WireType.Varint).uint64(round);
    writer.tag(2, WireType.Varint).uint64(replica);
  }

  #standing(writer: BinaryWriter, { from, to }: Facts): void {
    const isPast = this.#isOneIn(2);
    writer.tag(1, WireType.LengthDelimited).string(isPast ? 'an earlier view service' : to.clusterId);
    writer.tag(2, WireType.Varint).uint64(to.view?.viewNumber ?? 0);
    writer.tag(3, WireType.LengthDelimited).string(from.address);
  }

  #number(field: DescField): bigint {
    // A valid id would remove a member, as requested.
    if (field.name === 'remove') return this.#pick(impossibleNumbers);
    const isSlot = ['slot', 'first_slot', 'last_slot'].includes(field.name);
    if (this.facts === undefined || !isSlot) return this.#extreme();
    const { slots } = this.facts.to;
    const applied = slots?.applied ?? 0;
    switch (this.random.below(3)) {
      case 0:
        return this.#pick(impossibleNumbers);
      case 1:
        return BigInt(this.random.below(applied + 1));
      default:
        return BigInt(applied + 1 + this.random.below(100));
    }
  }

  #extreme(): bigint {
    return this.#isOneIn(3) ? BigInt(this.random.below(1000)) : this.#pick(extremes);
  }

  #text(field: DescField): Uint8Array {
    const text = (value: string) => Buffer.from(value);
    // A ping of another view service has no effect. A valid one would add a server to the cluster.
    if (field.name === 'view_service_incarnation') return text('an earlier view service');
    switch (this.random.below(8)) {
      case 0:
        return text('');
      case 1:
        return text('long '.repeat(1 + this.random.below(4000)));
      case 2:
        return Buffer.from([0xff, 0xfe, 0xc0, 0x80]);
      case 3:
        return text('control \u0000\u001b[31m\n\r\u202e');
      default:
        return text(`key ${this.random.below(50)}`);
    }
  }

  /** The first byte is a tag that no message of Synod has, so the bytes are no batch and no command. */
  #bytes(): Uint8Array {
    const length = this.#isOneIn(20) ? this.random.below(100_000) : this.random.below(60);
    return Buffer.concat([Buffer.from([0xff]), Buffer.alloc(length, this.random.below(256))]);
  }

  #isOneIn(count: number): boolean {
    return this.random.below(count) === 0;
  }

  #pick<Value>(values: readonly Value[]): Value {
    const value = values[this.random.below(values.length)];
    if (value === undefined) throw new RangeError('nothing to choose from');
    return value;
  }
}
