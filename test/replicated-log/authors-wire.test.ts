import { expect } from 'chai';
import * as fc from 'fast-check';
import { Authors, Batch } from '../../gen/synod/log/v1/batch.js';
import { callerNamed, decodeAuthors, encodeAuthors } from '../../src/replicated-log/authors-wire.js';
import { checkBatchSize } from '../../src/replicated-log/batch-check.js';
import { BatchFactory } from '../../src/replicated-log/batch.js';
import { replicaId } from '../../src/replicated-log/ids.js';
import { limits } from '../../src/replicated-log/limits.js';
import { decodeBatch, encodeBatch } from '../../src/replicated-log/wire.js';
import { incarnationOf } from '../support/registries.js';

const registry = { me: replicaId(1), incarnation: incarnationOf(1), bootCounter: 0 };
const command = Buffer.from('command');

describe('the authors of a batch', () => {
  it('arrive with each command, also through generated code', async () => {
    const names = fc.string({ unit: 'grapheme', maxLength: 200 });
    const callers = fc.array(fc.option(fc.tuple(names, names), { nil: undefined }), { minLength: 1 });
    await fc.assert(
      fc.property(callers, fc.integer({ min: 0, max: 2 ** 45 }), (pairs, timeMs) => {
        const once = pairs.map((pair) => pair && callerNamed(...pair));
        const named = [...once, ...once];
        const factory = new BatchFactory(registry, () => timeMs);
        const bytes = encodeBatch(factory.create(named.map((caller) => ({ command, caller }))));
        const withUnknownField = Buffer.concat([bytes, Buffer.from([0x78, 1])]);
        for (const value of [bytes, withUnknownField])
          expect(decodeAuthors(decodeBatch(value).authors!, named.length)).to.deep.equal({
            timeMs,
            callers: named,
          });
        expect(Batch.decode(bytes).authors?.callers).to.have.length(once.filter(Boolean).length);
      }),
    );
  });

  it('are absent without a time, so that the batch has the bytes of earlier releases', () => {
    const batch = new BatchFactory(registry, () => undefined).create([
      { command, caller: callerNamed('a', 'b') },
    ]);
    expect(batch).to.have.all.keys('origin', 'incarnation', 'number', 'commands');
  });

  it('fit into their limit with the longest names', () => {
    const long = '€'.repeat(10_000);
    const proposals = Array.from({ length: limits.batchCommands }, () => ({
      command,
      caller: callerNamed(long, long),
    }));
    const batch = new BatchFactory(registry, () => 1).create(proposals);
    checkBatchSize(batch);
    expect(() => checkBatchSize({ ...batch, authors: Buffer.alloc(limits.authorsBytes + 1) })).to.throw(
      'authors',
    );
  });

  it('are unknown if a faulty replica has encoded them', () => {
    const encoded = (fields: Partial<Authors>): Uint8Array =>
      Authors.encode({ timeMs: 1, callers: [], positions: [0], ...fields }).finish();
    expect(decodeAuthors(encoded({}), 1)).to.deep.equal({ timeMs: 1, callers: [undefined] });
    const invalid = [
      encoded({ positions: [1] }),
      encoded({ positions: [] }),
      encoded({ timeMs: 2 ** 52 }),
      Buffer.of(0x12, 0xff),
    ];
    for (const bytes of invalid) expect(decodeAuthors(bytes, 1)).to.equal(undefined);
    expect(decodeAuthors(encodeAuthors({ timeMs: -5, callers: [] }), 0)?.timeMs).to.equal(0);
  });
});
