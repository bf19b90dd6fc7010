import { expect } from 'chai';
import * as fc from 'fast-check';
import { JsonError, parseJson } from '../../src/runtime/json-parser.js';

describe('parseJson', () => {
  it('returns the value that JSON.parse returns', async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), fc.nat(2), (value, indent) => {
        const text = JSON.stringify(value, undefined, indent);
        expect(parseJson(text).value).to.deep.equal(JSON.parse(text));
      }),
    );
  });

  it('accepts the sequences of tokens that JSON.parse accepts', () => {
    const tokens = ['{', '}', '[', ']', ',', ':', '"a"', '0', '-'];
    const accepts = (parse: (text: string) => unknown, text: string): boolean => {
      try {
        parse(text);
        return true;
      } catch {
        return false;
      }
    };
    const valid = ['{', '"b"', ':', '[', '1', ',', '{', '}', ']', ',', '"c"', ':', 'null', '}'];
    for (let index = 0; index <= valid.length; index += 1)
      for (const token of ['', ...tokens])
        for (const removed of [0, 1, 2]) {
          const text = [...valid.slice(0, index), token, ...valid.slice(index + removed)].join('');
          expect(accepts(parseJson, text), text).to.equal(accepts(JSON.parse, text));
        }
  });

  for (const [text, message] of [
    [' ', 'line 1: the text is empty'],
    ['{}\n{}', 'line 2: expected only one JSON value'],
    ['{"a": 1,\n}', 'line 2: expected a field name in double quotes before "}"'],
    ['{"a": 1\n{', 'line 2: expected "," or "}" for the bracket on line 1'],
    ['{\n// a\n}', 'line 2: JSON does not allow comments'],
    [
      '{"a": ["C:\\data"]}',
      'line 1: a[0]: the string has a control character or a backslash that is not escaped',
    ],
  ] as const) {
    it(`reports ${message}`, () => {
      expect(() => parseJson(text)).to.throw(JsonError, message);
    });
  }
});
