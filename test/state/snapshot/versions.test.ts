import { expect } from 'chai';
import * as fc from 'fast-check';
import type { VersionFragment, VersionsContent } from '../../../src/state/chunks/format.js';
import { decodeVersions, encodeVersions } from '../../../src/state/snapshot/versions.js';
import { decodeGenerically, encodeGenerically } from '../../../src/state/snapshot/wire.js';
import { hashBytes } from '../../../src/state/mvcc/version.js';

const bytes = fc
  .uint8Array({ maxLength: 200 })
  .map((array) => hashBytes(Buffer.from(array).toString('latin1')));
const versions: fc.Arbitrary<VersionFragment> = fc.record({
  key: bytes.filter(({ text }) => text !== ''),
  value: bytes,
  modRevision: fc.maxSafeNat(),
  index: fc.nat(),
  version: fc.maxSafeNat(),
  age: fc.nat(),
  origin: fc.option(fc.record({ revision: fc.maxSafeNat(), isFirst: fc.boolean() }), {
    nil: undefined,
    freq: 2,
  }),
  lease: fc.oneof(
    { weight: 19, arbitrary: fc.constant(undefined) },
    { weight: 1, arbitrary: fc.constantFrom('7', '-1', '9223372036854775807') },
  ),
});
const contents: fc.Arbitrary<VersionsContent> = fc.record({
  kind: fc.constantFrom('newest', 'superseded'),
  versions: fc.array(versions, { minLength: 1, maxLength: 5 }),
});

describe('the encoding of versions', () => {
  it('is that of the generated code', async () => {
    let known = 0;
    await fc.assert(
      fc.property(contents, (content) => {
        const expected = encodeGenerically(content);
        expect(decodeGenerically(expected)).to.deep.equal(content);
        expect(Buffer.compare(encodeVersions(content), expected)).to.equal(0);
        const decoded = decodeVersions(expected);
        if (decoded === undefined) return;
        known += 1;
        expect(decoded).to.deep.equal(content);
      }),
      { numRuns: 500 },
    );
    expect(known).to.be.above(250);
  });

  it('is never decoded unlike generated code if bytes change', async () => {
    let decoded = 0;
    await fc.assert(
      fc.property(contents, fc.nat(), fc.nat({ max: 255 }), (content, at, byte) => {
        const changed = Uint8Array.from(encodeGenerically(content));
        changed[at % changed.length] = byte;
        const found = decodeVersions(changed);
        if (found === undefined) return;
        decoded += 1;
        expect(found).to.deep.equal(decodeGenerically(changed));
      }),
      { numRuns: 3000 },
    );
    expect(decoded).to.be.above(100);
  });
});
