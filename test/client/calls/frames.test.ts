import { expect } from 'chai';
import * as fc from 'fast-check';
import { framesOf, type UnsentOperation } from '../../../src/client/calls/frames.js';
import { pipelineFrameLimitBytes, pipelineFrameLimitOperations } from '../../../src/state/limits.js';
import { clientId, type Operation } from '../../../src/state/operation.js';

const megabyte = 1024 * 1024;
const bytesOf = (operation: Operation | undefined): number =>
  operation === undefined
    ? 0
    : Buffer.byteLength(operation.key) + ('value' in operation ? Buffer.byteLength(operation.value) : 0);

/** Writes of up to two sessions and without a session, and reads. */
const operations = fc
  .array(
    fc.record({
      writer: fc.constantFrom<'read' | 0 | 1 | 2>('read', 0, 1, 1, 1, 2),
      text: fc.constantFrom('', 'v', 'é', '漢', '😀'),
      repeat: fc.constantFrom(1, 1, 1, 1, 1, 1, 1, megabyte / 8, megabyte / 4),
    }),
    { maxLength: 700 },
  )
  .map((drawn) => {
    const taken = [0, 0, 0];
    return drawn.map(({ writer, text, repeat }, index): UnsentOperation => {
      const tag = index + 1;
      if (writer === 'read') return { tag, operation: { kind: 'get', key: 'k' }, session: undefined };
      const operation: Operation = { kind: 'put', key: 'k', value: text.repeat(repeat) };
      if (writer === 0) return { tag, operation, session: undefined };
      const sequence = (taken[writer]! += 1);
      // All writes are in flight, so no acknowledgement reaches the first one.
      return {
        tag,
        operation,
        session: {
          clientId: clientId(writer),
          sequence: sequence + 10,
          acknowledgedThrough: Math.min(sequence, 10),
        },
      };
    });
  });

describe('the frames of a clerk', () => {
  it('contain every operation once, in order, under its own session, within the limits', async () => {
    await fc.assert(
      fc.property(operations, (unsent) => {
        const frames = framesOf(unsent);
        const sent = frames.flatMap((frame) =>
          frame.operations.map((operation) => ({ frame, ...operation })),
        );
        expect(sent.map(({ tag }) => tag)).to.deep.equal(unsent.map(({ tag }) => tag));
        for (const [index, { session, operation }] of unsent.entries()) {
          const { frame, sequence } = sent[index]!;
          expect(sent[index]!.operation).to.equal(operation);
          if (operation.kind === 'get') continue;
          expect([frame.clientId, sequence]).to.deep.equal([session?.clientId, session?.sequence ?? 0]);
          if (session === undefined) continue;
          expect(frame.acknowledgedThrough).to.be.within(session.acknowledgedThrough, sequence - 1);
        }
        for (const { operations } of frames) {
          expect(operations.length).to.be.within(1, pipelineFrameLimitOperations);
          const bytes = operations.reduce((sum, { operation }) => sum + bytesOf(operation), 0);
          expect(bytes).to.be.at.most(pipelineFrameLimitBytes);
        }
      }),
      { numRuns: 50 },
    );
  });

  it('are full if the operations suffice', () => {
    const reads = Array.from({ length: 600 }, (_, index): UnsentOperation => {
      return { tag: index + 1, operation: { kind: 'get', key: `key ${index}` }, session: undefined };
    });
    expect(framesOf(reads).map((frame) => frame.operations.length)).to.deep.equal([256, 256, 88]);
  });
});
