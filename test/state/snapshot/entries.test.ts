import { expect } from 'chai';
import fc from 'fast-check';
import { hashText } from '../../../src/state/hashed-text.js';
import { decodeEntries } from '../../../src/state/snapshot/entries.js';
import { decodeGenerically, encodeChunk } from '../../../src/state/snapshot/wire.js';

const texts = fc.oneof(fc.string({ maxLength: 200 }), fc.string({ unit: 'binary', maxLength: 100 }));
const chunks = fc.array(fc.tuple(texts, texts), { minLength: 1, maxLength: 5 }).map((entries) =>
  encodeChunk({
    kind: 'entries',
    entries: entries.map(([key, value]) => ({ key: hashText(key), value: hashText(value) })),
  }),
);

describe('decodeEntries', () => {
  it('decodes chunks of entries like generated code', () => {
    let decoded = 0;
    fc.assert(
      fc.property(chunks, (chunk) => {
        const entries = decodeEntries(chunk);
        // The writer never writes an empty key.
        if (entries === undefined) return;
        decoded += 1;
        expect({ kind: 'entries', entries }).to.deep.equal(decodeGenerically(chunk));
      }),
      { numRuns: 500 },
    );
    expect(decoded).to.be.above(250);
  });

  it('never decodes changed bytes unlike generated code', () => {
    let decoded = 0;
    fc.assert(
      fc.property(chunks, fc.nat(), fc.nat({ max: 255 }), (chunk, at, byte) => {
        const changed = Uint8Array.from(chunk);
        changed[at % changed.length] = byte;
        let entries: ReturnType<typeof decodeEntries>;
        try {
          entries = decodeEntries(changed);
        } catch {
          expect(() => decodeGenerically(changed)).to.throw();
          return;
        }
        if (entries === undefined) return;
        decoded += 1;
        expect({ kind: 'entries', entries }).to.deep.equal(decodeGenerically(changed));
      }),
      { numRuns: 3000 },
    );
    expect(decoded).to.be.above(100);
  });

  it('leaves a text beyond the end of its entry to generated code', () => {
    const notUtf8 = [0xf0, 0x90];
    expect(decodeEntries(Uint8Array.from([0x1a, 6, 0x0a, 0, 0x0a, 2, ...notUtf8]))).to.equal(undefined);
  });

  it('leaves other chunks to generated code', () => {
    expect(decodeEntries(new Uint8Array(0))).to.equal(undefined);
    expect(decodeEntries(encodeChunk({ kind: 'footer', checksum: new Uint8Array(64) }))).to.equal(undefined);
  });
});
