import { expect } from 'chai';
import * as fc from 'fast-check';
import {
  PipelineRequest,
  PipelineResponse,
  type Operation as OperationMessage,
  type OperationResult,
} from '../../gen/synod/kv/v1/kv.js';
import { pipelineMethod as clientMethod } from '../../src/client/calls/pipeline-service.js';
import { encodeWrite } from '../../src/state/codec/encoded-write.js';
import { clientId, type Operation, type Result } from '../../src/state/operation.js';
import type { OperationFrame, ReceivedFrame, ResultFrame } from '../../src/state/codec/pipeline-frame.js';
import {
  encodeOperationFrame,
  readOperationFrame,
  readResultFrame,
} from '../../src/state/codec/pipeline-wire.js';
import { operationProblem } from '../../src/state/validate.js';
import { CallError } from '../../src/rpc/call-error.js';
import { toRpcStatus } from '../../src/rpc/status.js';
import { pipelineMethod as serverMethod } from '../../src/api/kv/pipeline-wire.js';

const text = fc.oneof(fc.string({ unit: 'grapheme' }), fc.string({ minLength: 100, maxLength: 300 }));
const number = fc.oneof(fc.nat(300), fc.maxSafeNat());
const operation: fc.Arbitrary<Operation> = fc.oneof(
  fc.record({ kind: fc.constant('get' as const), key: text }),
  fc.record({
    kind: fc.constantFrom('put' as const, 'append' as const, 'put-hash' as const),
    key: text,
    value: text,
  }),
);
const operationFrame: fc.Arbitrary<OperationFrame> = fc.record({
  clientId: number.map((id) => (id === 0 ? undefined : clientId(id))),
  acknowledgedThrough: number,
  operations: fc.array(fc.record({ tag: number, sequence: number, timeoutMs: number, operation })),
});
const results: fc.Arbitrary<Result | CallError> = fc.oneof(
  fc.constantFrom<Result[]>({ kind: 'put' }, { kind: 'append' }),
  fc.record({ kind: fc.constant('get' as const), value: text, found: fc.boolean() }),
  fc.record({ kind: fc.constant('put-hash' as const), previousValue: text }),
  text.map(
    (message) => new CallError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message, leader: 'a:1' }),
  ),
);
const resultFrame: fc.Arbitrary<ResultFrame> = fc.record({
  results: fc.array(fc.record({ tag: number, outcome: results })),
  leader: fc.constantFrom(undefined, undefined, '127.0.0.1:7101'),
  members: fc.nat({ max: 0xffffffff }),
});

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

const kindOf = (operation: Operation): OperationMessage['kind'] => {
  if (operation.kind === 'get') return { $case: 'get', value: { key: operation.key } };
  const { kind, key, value } = operation;
  return { $case: kind === 'put-hash' ? 'putHash' : kind, value: { key, value } };
};

const messageOf = (frame: OperationFrame): PipelineRequest => ({
  clientId: frame.clientId ?? 0,
  acknowledgedThrough: frame.acknowledgedThrough,
  operations: frame.operations.map(({ tag, sequence, timeoutMs, operation }) => ({
    timeoutMs: timeoutMs === 0 ? undefined : timeoutMs,
    tag,
    sequence,
    kind: kindOf(operation),
  })),
});

const resultOf = (outcome: Result | Error): OperationResult['result'] => {
  if (outcome instanceof CallError) return { $case: 'error', value: toRpcStatus(outcome) };
  if ('previousValue' in outcome)
    return { $case: 'putHash', value: { previousValue: outcome.previousValue } };
  if ('found' in outcome) return { $case: 'get', value: { value: outcome.value, found: outcome.found } };
  return { $case: 'kind' in outcome && outcome.kind === 'append' ? 'append' : 'put', value: {} };
};

/** The frame as a replica reads it: the arguments of writes stay encoded. */
const received = (frame: OperationFrame): ReceivedFrame => ({
  ...frame,
  operations: frame.operations.map(({ operation, ...tagged }) => ({
    ...tagged,
    operation: operation.kind === 'get' ? operation : encodeWrite(operation),
  })),
});

describe('the encoding of Pipeline frames', () => {
  it('is that of the generated code for requests', async () => {
    await fc.assert(
      fc.property(operationFrame, (frame) => {
        expect(hex(encodeOperationFrame(frame))).to.equal(
          hex(PipelineRequest.encode(messageOf(frame)).finish()),
        );
      }),
    );
  });

  it('is that of the generated code for responses', async () => {
    await fc.assert(
      fc.property(resultFrame, (frame) => {
        const message = {
          results: frame.results.map(({ tag, outcome }) => ({ tag, result: resultOf(outcome) })),
          leader: frame.leader ?? '',
          members: frame.members,
        };
        expect(hex(serverMethod.responseSerialize(frame))).to.equal(
          hex(PipelineResponse.encode(message).finish()),
        );
      }),
    );
  });

  it('is read by replicas if all operations are valid, and left to the generated code otherwise', async () => {
    await fc.assert(
      fc.property(operationFrame, (frame) => {
        const read = readOperationFrame(encodeOperationFrame(frame));
        const isValid = frame.operations.every(({ operation }) => operationProblem(operation) === undefined);
        expect(read).to.deep.equal(isValid ? received(frame) : undefined);
      }),
    );
  });

  it('is read by clients, also results that the generated code decodes', async () => {
    await fc.assert(
      fc.property(resultFrame, (frame) => {
        const read = clientMethod.responseDeserialize(serverMethod.responseSerialize(frame));
        expect(read.leader).to.equal(frame.leader);
        expect(read.members).to.equal(frame.members);
        expect(read.results.map(({ tag }) => tag)).to.deep.equal(frame.results.map(({ tag }) => tag));
        for (const [index, { outcome }] of read.results.entries()) {
          const sent = frame.results[index]!.outcome;
          if (sent instanceof CallError) {
            const { code, reason, message, leader } = sent;
            expect(outcome).to.be.instanceOf(CallError).and.to.include({ code, reason, message, leader });
          } else expect(outcome).to.deep.equal(sent);
        }
      }),
    );
  });

  it('is never misread if bytes are cut off or changed', async () => {
    const message = fc.tuple(operationFrame, resultFrame, fc.nat(), fc.nat(255));
    await fc.assert(
      fc.property(message, ([operations, results, position, byte]) => {
        const damaged = (bytes: Buffer) => {
          const copy = Buffer.from(bytes.subarray(0, position % (bytes.length + 1)));
          if (copy.length > 0) copy[position % copy.length] = byte;
          return copy;
        };
        const request = damaged(encodeOperationFrame(operations));
        const read = readOperationFrame(request);
        if (read !== undefined) {
          const decoded = PipelineRequest.decode(request);
          expect(read.operations.map(({ tag, sequence }) => [tag, sequence])).to.deep.equal(
            decoded.operations.map(({ tag, sequence }) => [tag, sequence]),
          );
        }
        const response = damaged(serverMethod.responseSerialize(results));
        const known = readResultFrame(response);
        if (known === undefined) return;
        const { results: decoded } = PipelineResponse.decode(response);
        expect(known.results.map(({ tag }) => tag)).to.deep.equal(decoded.map(({ tag }) => tag));
      }),
    );
  });
});
