import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { Reader, Writer } from '../../src/runtime/protobuf.js';

const numbers = fc.oneof(
  fc.maxSafeNat(),
  fc.nat(70_000),
  fc.integer({ min: 0, max: 53 }).map((bits) => 2 ** bits - 1),
);

type Field = { readonly tag: number } & (
  | { readonly kind: 'number'; readonly value: number }
  | { readonly kind: 'optionalNumber'; readonly value: number | string }
  | { readonly kind: 'text' | 'binaryString' | 'optionalBinaryString'; readonly value: string }
  | { readonly kind: 'bytes'; readonly value: Uint8Array }
  | { readonly kind: 'message'; readonly value: readonly Field[] }
);

const bytes = fc.uint8Array({ maxLength: 200, size: 'max' });
const fieldOf = <const Kind extends string, Value>(kind: Kind, value: fc.Arbitrary<Value>) =>
  fc.record({ tag: fc.integer({ min: 1, max: 15 }), kind: fc.constant(kind), value });
const binaryStrings = fc.oneof(fc.uint8Array(), bytes).map((array) => Buffer.from(array).toString('latin1'));
const { message: messages } = fc.letrec<{ message: Field[]; field: Field }>((tie) => ({
  message: fc.array(tie('field'), { maxLength: 4 }),
  field: fc.oneof(
    { maxDepth: 4 },
    fieldOf('number', numbers),
    fieldOf('optionalNumber', fc.oneof(fc.constant(0), fc.maxSafeInteger())),
    fieldOf('optionalNumber', fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }).map(String)),
    fieldOf('text', fc.oneof(fc.string({ maxLength: 60, size: 'max' }), fc.string({ unit: 'binary' }))),
    fieldOf('binaryString', binaryStrings),
    fieldOf('optionalBinaryString', binaryStrings),
    fieldOf('bytes', bytes),
    { weight: 4, arbitrary: fieldOf('message', tie('message')) },
  ),
}));

function write(writer: Writer, fields: readonly Field[]): Writer {
  for (const { tag, kind, value } of fields) {
    if (kind === 'message') write(writer.begin(tag), value).end();
    else if (kind === 'number') writer.number(tag, value);
    else if (kind === 'optionalNumber') writer.optionalNumber(tag, value);
    else if (kind === 'bytes') writer.bytes(tag, value);
    else writer[kind](tag, value);
  }
  return writer;
}

function encodeByLibrary(fields: readonly Field[]): Buffer {
  const writer = new BinaryWriter();
  for (const { tag, kind, value } of fields) {
    if (!kind.startsWith('optional') && (value === 0 || value === '')) continue;
    if (kind === 'number' || kind === 'optionalNumber') {
      writer.tag(tag, WireType.Varint).int64(value);
      continue;
    }
    writer.tag(tag, WireType.LengthDelimited);
    if (kind === 'message') writer.bytes(encodeByLibrary(value));
    else if (kind === 'bytes') writer.bytes(value);
    else writer.bytes(Buffer.from(value, kind === 'text' ? 'utf8' : 'latin1'));
  }
  return Buffer.from(writer.finish());
}

describe('a protobuf Writer', () => {
  const encode = Writer.encoder(write);
  const one: Field[] = [{ tag: 1, kind: 'message', value: [{ tag: 2, kind: 'text', value: 'é' }] }];

  it('produces the bytes and the size of the library', async () => {
    const sizeOf = Writer.sizer(write);
    await fc.assert(
      fc.property(messages, (fields) => {
        const expected = encodeByLibrary(fields);
        expect(encode(fields).toString('hex')).to.equal(expected.toString('hex'));
        expect(sizeOf(fields)).to.equal(expected.length);
      }),
      { numRuns: 1000 },
    );
  });

  it('encodes a message while it encodes another one', () => {
    const encodeOuter = Writer.encoder((writer) => writer.begin(3).fields(encode(one)).end());
    encode(one);
    expect(encodeOuter()).to.deep.equal(encodeByLibrary([{ tag: 3, kind: 'message', value: one }]));
  });

  it('encodes the next message after one has failed', () => {
    const fail = Writer.encoder((writer) => writer.number(1, 1).begin(2).optionalNumber(1, 'no number'));
    expect(fail).to.throw(SyntaxError);
    expect(encode(one)).to.deep.equal(encodeByLibrary(one));
  });

  it('throws instead of returning memory that it has not written', () => {
    const texts = ['long text', 'short'];
    expect(Writer.encoder((writer) => writer.binaryString(1, texts.shift()!))).to.throw('changed');
  });
});

describe('a protobuf Reader', () => {
  const read = <Value>(hex: string, fields: (reader: Reader) => Value): Value | undefined => {
    const reader = new Reader(Buffer.from(hex.replaceAll(' ', ''), 'hex'));
    return reader.complete(fields(reader));
  };
  const number = (reader: Reader): number => reader.number(1);

  it('reads the numbers of the library', async () => {
    await fc.assert(
      fc.property(numbers, (value) => {
        const hex = Buffer.from(new BinaryWriter().uint64(value).finish()).toString('hex');
        expect(read(`08${hex}`, number)).to.equal(value);
      }),
    );
  });

  it('returns the default of a missing field', () => {
    const fields = (reader: Reader) => [
      number(reader),
      reader.text(2),
      reader.binaryString(3),
      reader.list(4, number),
      reader.number(5),
    ];
    expect(read('2805', fields)).to.deep.equal([0, '', undefined, [], 5]);
  });

  it('rejects a number that is truncated, too large or of another wire type', () => {
    for (const hex of ['08', '0880', `08${'ff'.repeat(10)}`, `08${'ff'.repeat(7)}7f`, '0a00'])
      expect(read(hex, number), hex).to.equal(undefined);
  });

  it('rejects bytes that are truncated or of another wire type', () => {
    for (const hex of ['0a', '0a0261', '0800'])
      expect(
        read(hex, (reader) => reader.bytes(1)),
        hex,
      ).to.equal(undefined);
  });

  it('rejects fields that are unknown or out of order', () => {
    const fields = (reader: Reader) => [reader.number(1), reader.number(2)];
    expect(read('0801 1002', fields)).to.deep.equal([1, 2]);
    for (const hex of ['1002 0801', '0801 1803', '0801 0801'])
      expect(read(hex, fields), hex).to.equal(undefined);
  });

  it('keeps the fields of a nested message apart from those around it', () => {
    const fields = (reader: Reader) => [reader.message(2, number), reader.number(1)];
    expect(read('1200 0807', fields)).to.deep.equal([0, 7]);
    expect(read('1202 0807', fields)).to.deep.equal([7, 0]);
    for (const hex of ['0807', '1201 0807', '1204 0807 0807', '1203 0807'])
      expect(read(hex, fields), hex).to.equal(undefined);
  });

  it('enters a message without a callback only if it is the last field', () => {
    const fields = (reader: Reader) => [reader.enterLast(2), reader.number(1)];
    expect(read('1202 0807', fields)).to.deep.equal([true, 7]);
    expect(read('0807', fields)).to.deep.equal([false, 7]);
    expect(read('1200 0807', fields)).to.equal(undefined);
  });
});
