/** Writes well-formed random requests of any method, from its descriptor and the kinds in `surface.ts`. */
import { ScalarType, type DescField, type DescMessage, type DescMethod } from '@bufbuild/protobuf';
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import type { Random } from '../../../src/runtime/random.js';
import { defaultRequestLimits, pipelineFrameLimitOperations } from '../../../src/state/limits.js';
import { methodsFor } from '../fuzz/services.js';
import { heads } from '../../correctness/scenarios/random-choices.js';
import { dataPrefix, type Data } from './data.js';
import {
  around,
  bytesOf,
  counts,
  endOf,
  fillers,
  isOneIn,
  keyStarts,
  longLengths,
  pick,
  shortLengths,
} from './draws.js';
import { fieldKinds, peerServices, type Kind } from './surface.js';

const depthLimit = 6;
/** After this many bytes of keys and values, a request gets only short ones. */
const longFieldsLimitBytes = defaultRequestLimits.bytes;
const extremes = [-1n, 2n ** 31n, 2n ** 32n, 2n ** 53n, 2n ** 63n - 1n];
/** Without them, nearly every request would be rejected at once. */
const usualKinds: readonly Kind[] = ['key', 'text', 'value'];
/** Their defaults would apply to all keys. */
const requiredKinds: readonly Kind[] = ['ruleKey'];

export const clientMethods = async (): Promise<DescMethod[]> =>
  (await methodsFor('omnipaxos')).filter(({ parent }) => !peerServices.includes(parent.typeName));

export class RequestWriter {
  /** A recent revision of the store. */
  revision = 1n;
  #lastKey = '';
  #writtenBytes = 0;

  readonly #draws: Record<Kind, (field: DescField) => string | number | bigint> = {
    any: (field) => (field.enum === undefined ? 1 : pick(this.random, field.enum.values).number),
    key: () => (this.#lastKey = this.#key()),
    end: () => pick(this.random, ['\0', endOf(dataPrefix), this.#key()]),
    // A wide deletion would leave no data for the other features.
    nearEnd: () => `${this.#lastKey}\x01`,
    // A rule for other keys would forbid the transactions of the other features.
    ruleKey: () => `${dataPrefix}rules/${this.#text(fillers)}/`,
    value: (field) => this.#text(field.scalar === ScalarType.STRING ? ['v'] : fillers),
    // No user is named root, so authentication stays off.
    text: () => this.#text(['.', '/', 'a', ' ', '\\']),
    number: () => pick(this.random, [1, 2, 3, around(this.random, counts), pick(this.random, extremes)]),
    revision: () =>
      pick(this.random, [
        1n,
        this.revision / 2n,
        this.revision,
        this.revision + 1n,
        pick(this.random, extremes),
      ]),
    lease: () => this.data.leaseCount + 1 + this.random.below(3),
    // A real id would remove a replica or a group, as requested.
    unknownId: () => 2 ** 30 + this.random.below(1000),
    noId: () => 0,
    longTimeMs: () => pick(this.random, [3_600_000, 2 ** 31, 2 ** 32 - 1]),
    peerAddress: () => this.vacantAddress,
    peerUrl: () => `http://${this.vacantAddress}`,
  };

  /** @param vacantAddress the only address in any request, because replicas connect to it */
  constructor(
    private readonly random: Random,
    private readonly data: Data,
    private readonly vacantAddress: string,
  ) {}

  request(type: DescMessage): Uint8Array {
    const writer = new BinaryWriter();
    this.#writtenBytes = 0;
    this.#message(writer, type, 0);
    return writer.finish();
  }

  #message(writer: BinaryWriter, type: DescMessage, depth: number): void {
    const chosen = type.oneofs.map(({ fields }) => pick(this.random, fields));
    for (const field of type.fields) {
      const kind = fieldKinds[type.typeName]?.[field.name];
      if (kind === undefined) throw new Error(`surface.ts lacks ${type.typeName}.${field.name}`);
      const count =
        field.oneof === undefined ? this.#countOf(field, kind, depth) : Number(chosen.includes(field));
      for (let index = 0; index < count; index += 1) this.#field(writer, field, kind, depth);
    }
  }

  #countOf(field: DescField, kind: Kind, depth: number): number {
    const { random } = this;
    if (field.fieldKind === 'list') {
      if (depth === 0 && isOneIn(random, 16))
        return around(random, [defaultRequestLimits.operations, pipelineFrameLimitOperations]);
      return depth < depthLimit ? random.below(3) : 0;
    }
    if (requiredKinds.includes(kind)) return 1;
    const isUsual =
      usualKinds.includes(kind) || field.message !== undefined || field.parent.fields.length <= 2;
    return Number(isUsual ? !isOneIn(random, 10) : isOneIn(random, 3));
  }

  #field(writer: BinaryWriter, field: DescField, kind: Kind, depth: number): void {
    if (field.message !== undefined) {
      writer.tag(field.number, WireType.LengthDelimited).fork();
      this.#message(writer, field.message, depth + 1);
      writer.join();
      return;
    }
    const value = this.#draws[kind](field);
    if (typeof value === 'string') writer.tag(field.number, WireType.LengthDelimited).bytes(bytesOf(value));
    else writer.tag(field.number, WireType.Varint).int64(value);
  }

  #key(): string {
    const { random, data } = this;
    if (heads(random) || this.#writtenBytes > longFieldsLimitBytes)
      return pick(random, keyStarts) + this.#text(fillers);
    const key = data.key(random.below(data.keyCount));
    this.#writtenBytes += key.length;
    return key;
  }

  /** Mostly one of a few names, so that requests meet what earlier ones have made. */
  #text(characters: readonly string[]): string {
    const { random } = this;
    if (!isOneIn(random, 3) || this.#writtenBytes > longFieldsLimitBytes) return `name${random.below(3)}`;
    const length = around(random, isOneIn(random, 5) ? longLengths : shortLengths);
    this.#writtenBytes += length;
    return ''.padEnd(length, pick(random, characters));
  }
}
