import { expect } from 'chai';
import * as fc from 'fast-check';
import { ConnectionError } from '../../src/grpc-server/frames.js';
import { encodeFields, HeaderDecoder, type HeaderField } from '../../src/grpc-server/hpack.js';
import { thrown } from '../support/rejection.js';
import { encodeInteger, encodeString, FieldEncoder } from './field-encoder.js';

const decode = (decoder: HeaderDecoder, hex: string, limitBytes = 65_536) => {
  const block = Buffer.from(hex.replaceAll(' ', ''), 'hex');
  return decoder.decode(block, 0, block.length, limitBytes)?.map(({ name, value }) => `${name}: ${value}`);
};

const first = [':method: GET', ':scheme: http', ':path: /', ':authority: www.example.com'];
const second = [...first, 'cache-control: no-cache'];
const third = [
  ':method: GET',
  ':scheme: https',
  ':path: /index.html',
  ':authority: www.example.com',
  'custom-key: custom-value',
];

describe('header compression', () => {
  it('decodes the requests of RFC 7541, C.3', () => {
    const decoder = new HeaderDecoder();
    expect(decode(decoder, '8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d')).to.deep.equal(first);
    expect(decode(decoder, '8286 84be 5808 6e6f 2d63 6163 6865')).to.deep.equal(second);
    const block = '8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65';
    expect(decode(decoder, block)).to.deep.equal(third);
  });

  it('decodes the requests with Huffman codes of RFC 7541, C.4', () => {
    const decoder = new HeaderDecoder();
    expect(decode(decoder, '8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff')).to.deep.equal(first);
    expect(decode(decoder, '8286 84be 5886 a8eb 1064 9cbf')).to.deep.equal(second);
    expect(decode(decoder, '8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf')).to.deep.equal(
      third,
    );
  });

  it('evicts entries like the responses of RFC 7541, C.6', () => {
    const decoder = new HeaderDecoder();
    // The example has a table of 256 bytes, so a size update comes first.
    const opening =
      '3fe1 01 4882 6402 5885 aec3 771a 4b61 96d0 7abe 9410 54d4 44a8 2005 9504 0b81 66e0 82a6 2d1b ff';
    decode(decoder, `${opening} 6e91 9d29 ad17 1863 c78f 0b97 c8e9 ae82 ae43 d3`);
    expect(decode(decoder, '4883 640e ffc1 c0bf')).to.deep.equal([
      ':status: 307',
      'cache-control: private',
      'date: Mon, 21 Oct 2013 20:13:21 GMT',
      'location: https://www.example.com',
    ]);
    const last =
      '88c1 6196 d07a be94 1054 d444 a820 0595 040b 8166 e084 a62d 1bff c05a 839b d9ab 77ad 94e7 821d d7f2 e6c7 ' +
      'b335 dfdf cd5b 3960 d5af 2708 7f36 72c1 ab27 0fb5 291f 9587 3160 65c0 03ed 4ee5 b106 3d50 07';
    expect(decode(decoder, last)).to.deep.equal([
      ':status: 200',
      'cache-control: private',
      'date: Mon, 21 Oct 2013 20:13:22 GMT',
      'location: https://www.example.com',
      'content-encoding: gzip',
      'set-cookie: foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1',
    ]);
  });

  it('decodes what any encoder produces, on one connection', async () => {
    const text = fc.string({
      unit: fc.integer({ min: 0, max: 255 }).map((code) => String.fromCharCode(code)),
    });
    const name = fc.oneof(fc.constantFrom('grpc-timeout', ':path', 'x'), text);
    const field = fc.record({ name, value: text });
    await fc.assert(
      fc.property(fc.array(fc.array(fc.tuple(field, fc.nat())), { maxLength: 20 }), (blocks) => {
        const [encoder, decoder] = [new FieldEncoder(), new HeaderDecoder()];
        for (const fields of blocks) {
          const block = Buffer.concat(fields.map(([entry, choice]) => encoder.encode(entry, choice)));
          expect(decoder.decode(block, 0, block.length, 1e9)).to.deep.equal(fields.map(([entry]) => entry));
        }
      }),
    );
  });

  it('decodes what the server encodes', () => {
    const fields: HeaderField[] = [
      { name: ':status', value: '200' },
      { name: 'x'.repeat(127), value: 'y'.repeat(20_000) },
    ];
    const block = encodeFields(fields);
    expect(new HeaderDecoder().decode(block, 0, block.length, 65_536)).to.deep.equal(fields);
  });

  it('keeps the table when the fields of a block exceed the limit', () => {
    const decoder = new HeaderDecoder();
    expect(
      decode(decoder, '400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65 bebe', 150),
    ).to.equal(undefined);
    expect(decode(decoder, 'be')).to.deep.equal(['custom-key: custom-value']);
  });

  it('refuses invalid blocks', () => {
    const invalid = {
      'index 0': '80',
      'index beyond the table': 'be',
      'size update above the limit': '3fe2 1f',
      'size update after a field': '82 20',
      'endless integer': 'ffff ffff ffff ffff ff',
      'string beyond the block': '0005 6162',
      'missing value': '0001 61',
      'padding of eight bits': '0001 61 82 1fff',
      'padding of zeros': '0001 61 81 18',
      'end of string': '0001 61 84 ffff ffff',
    };
    for (const [name, hex] of Object.entries(invalid)) {
      expect(thrown(() => decode(new HeaderDecoder(), hex), ConnectionError).code, name).to.equal(9);
    }
  });

  it('encodes integers as RFC 7541, C.1', () => {
    expect([encodeInteger(5, 10), encodeInteger(5, 1337), encodeInteger(8, 42)]).to.deep.equal([
      [10],
      [31, 154, 10],
      [42],
    ]);
    expect(encodeString('www.example.com', true).toString('hex')).to.equal('8cf1e3c2e5f23a6ba0ab90f4ff');
  });
});
