import { expect } from 'chai';
import * as fc from 'fast-check';
import { Batch as BatchMessage } from '../../gen/synod/log/v1/batch.js';
import { Header as HeaderMessage } from '../../gen/synod/peer/v1/header.js';
import { sameIdentity, type Batch } from '../../src/replicated-log/batch.js';
import type { Header } from '../../src/replicated-log/header.js';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import type { TruncationWatermark } from '../../src/replicated-log/truncation-watermarks.js';
import { decodeBatch, encodeBatch, headerFromWire, headerToWire } from '../../src/replicated-log/wire.js';
import { headerOf, incarnationOf, watermarkOf } from '../support/registries.js';
import { thrown } from '../support/rejection.js';

const count = fc.maxSafeNat();
const ids = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }).map(replicaId);
const incarnations = fc.string({ minLength: 1, maxLength: 64 }).map(incarnation);

const batches: fc.Arbitrary<Batch> = fc.record({
  origin: ids,
  incarnation: incarnations,
  number: count,
  commands: fc.array(fc.uint8Array({ maxLength: 40 }), { maxLength: 5 }),
});

const plausibleCount = fc.nat({ max: 2 ** 31 - 1 });
const plausibleSlots = fc.option(plausibleCount, { nil: undefined });

const headers: fc.Arbitrary<Header> = fc.record({
  protocolVersion: fc.nat(),
  clusterId: fc.string(),
  groupId: count,
  configEpoch: count,
  from: ids,
  to: ids,
  incarnation: incarnations,
  bootCounter: plausibleCount,
  done: fc.array(
    fc.record<TruncationWatermark>({ replica: ids, incarnation: incarnations, through: plausibleSlots }),
    {
      maxLength: 5,
    },
  ),
  decidedThrough: plausibleSlots,
  durableLsn: plausibleCount,
});

const plain = (batch: Batch) => ({ ...batch, commands: batch.commands.map((command) => [...command]) });

describe('a batch on the wire', () => {
  it('survives encoding and decoding', async () => {
    await fc.assert(
      fc.property(batches, (batch) => {
        expect(plain(decodeBatch(encodeBatch(batch)))).to.deep.equal(plain(batch));
      }),
    );
  });

  it('encodes a command that is a view of a larger buffer', () => {
    const command = Buffer.from('0123456789').subarray(3, 6);
    const batch = { origin: replicaId(1), incarnation: incarnationOf(1), number: 1, commands: [command] };
    expect(Buffer.from(decodeBatch(encodeBatch(batch)).commands[0]!).toString()).to.equal('345');
  });

  it('has the bytes of the generated code', async () => {
    await fc.assert(
      fc.property(batches, (batch) => {
        const commands = batch.commands.map((command) => Buffer.from(command));
        const generated = BatchMessage.encode({ ...batch, commands, authors: undefined }).finish();
        expect(Buffer.from(encodeBatch(batch)).toString('hex')).to.equal(
          Buffer.from(generated).toString('hex'),
        );
      }),
    );
  });

  it('is decoded from any order of fields, and without unknown ones', () => {
    const batch = {
      origin: replicaId(1),
      incarnation: incarnationOf(1),
      number: 300,
      commands: [Buffer.from('a')],
    };
    const bytes = encodeBatch(batch);
    const reordered = Buffer.concat([bytes.subarray(2), Buffer.from([0x78, 1]), bytes.subarray(0, 2)]);
    expect(plain(decodeBatch(reordered))).to.deep.equal(plain(batch));
  });

  it('is rejected with an invalid origin or incarnation', () => {
    const noOrigin = { origin: 0, incarnation: 'process', number: 1, commands: [], authors: undefined };
    const noIncarnation = { ...noOrigin, origin: 1, incarnation: '' };
    for (const message of [noOrigin, noIncarnation]) {
      thrown(() => decodeBatch(BatchMessage.encode(message).finish()), RangeError);
    }
    thrown(() => decodeBatch(Buffer.from([0x22, 0xff])), Error);
  });

  it('has the identity of another batch only if origin, incarnation and number are equal', async () => {
    await fc.assert(
      fc.property(batches, batches, (left, right) => {
        expect(sameIdentity(left, { ...right, ...pickIdentity(left) })).to.equal(true);
        expect(sameIdentity(left, { ...left, number: left.number === 0 ? 1 : 0 })).to.equal(false);
        const origin = replicaId(left.origin === 1 ? 2 : 1);
        expect(sameIdentity(left, { ...left, origin })).to.equal(false);
        const other = incarnation(left.incarnation === 'a' ? 'b' : 'a');
        expect(sameIdentity(left, { ...left, incarnation: other })).to.equal(false);
      }),
    );
  });
});

const pickIdentity = ({ origin, incarnation, number }: Batch) => ({ origin, incarnation, number });

describe('a header on the wire', () => {
  it('survives encoding and decoding', async () => {
    await fc.assert(
      fc.property(headers, (header) => {
        const bytes = HeaderMessage.encode(headerToWire(header)).finish();
        expect(headerFromWire(HeaderMessage.decode(bytes))).to.deep.equal(header);
      }),
    );
  });

  it('distinguishes slot 0 from no slot', () => {
    for (const slot of [0, undefined]) {
      const header = headerOf({ decidedThrough: slot, done: [watermarkOf(2, slot)] });
      const bytes = HeaderMessage.encode(headerToWire(header)).finish();
      expect(headerFromWire(HeaderMessage.decode(bytes))).to.deep.equal(header);
    }
  });

  it('is rejected if missing, empty, or with an invalid replica id or incarnation', () => {
    const whole = headerToWire(headerOf());
    thrown(() => headerFromWire(undefined), Error);
    thrown(() => headerFromWire(HeaderMessage.decode(Buffer.alloc(0))), RangeError);
    thrown(() => headerFromWire({ ...whole, from: 0 }), RangeError);
    thrown(() => headerFromWire({ ...whole, to: 0 }), RangeError);
    thrown(() => headerFromWire({ ...whole, incarnation: '' }), RangeError);
    thrown(() => headerFromWire({ ...whole, incarnation: 'x'.repeat(65) }), RangeError);
    const entry = { replicaId: 0, incarnation: 'process', doneThrough: 1 };
    thrown(() => headerFromWire({ ...whole, done: [entry] }), RangeError);
  });
});
