import { Metadata, status, type ServiceError } from '@grpc/grpc-js';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { ErrorInfo } from '../../gen/google/rpc/error_details.js';
import { Status } from '../../gen/google/rpc/status.js';
import { statusFields } from '../../src/grpc-server/metadata.js';
import { CallError, toCallError, type CallCode, type CallReason } from '../../src/rpc/call-error.js';
import { fromServiceError, toCallStatus, toRpcStatus } from '../../src/rpc/status.js';

const codes: readonly CallCode[] = [
  'CANCELLED',
  'INVALID_ARGUMENT',
  'DEADLINE_EXCEEDED',
  'NOT_FOUND',
  'RESOURCE_EXHAUSTED',
  'FAILED_PRECONDITION',
  'UNIMPLEMENTED',
  'INTERNAL',
  'UNAVAILABLE',
  'UNKNOWN',
];
const reasons: readonly CallReason[] = [
  'BAD_REQUEST',
  'SESSION_NEVER_ISSUED',
  'SEQUENCE_REUSED',
  'WRONG_CLUSTER',
  'SEQUENCE_OUTSIDE_WINDOW',
  'SESSION_EXPIRED',
  'ALREADY_ACKNOWLEDGED',
  'VALUE_LIMIT',
  'QUOTA_EXCEEDED',
  'REQUEST_TOO_LARGE',
  'NOT_TEXT',
  'NOT_PROPOSED',
  'OUTCOME_UNKNOWN',
  'QUEUE_FULL',
  'REPLIES_FULL',
  'PEER_REFUSED',
  'WRONG_RECEIVER',
  'UNKNOWN',
];

const received = (parts: Partial<ServiceError>): ServiceError =>
  Object.assign(new Error('received'), {
    code: status.UNKNOWN,
    details: '',
    metadata: new Metadata(),
    ...parts,
  });

/** The error that a client receives for an error of the server. */
const sent = (error: CallError): ServiceError => {
  const { code, message = '', metadata: entries = [] } = toCallStatus(error);
  const metadata = new Metadata();
  for (const [name, value] of entries) {
    metadata.set(name, typeof value === 'string' ? value : Buffer.from(value));
  }
  const name = status[code] as keyof typeof status;
  return received({ code: status[name], details: message, metadata });
};

const partsOf = ({ code, reason, message, retryAfterMs, leader }: CallError) => ({
  code,
  reason,
  message,
  retryAfterMs,
  leader,
});

describe('an error on the wire', () => {
  it('keeps code, reason and trailers', async () => {
    const details = fc.record({
      code: fc.constantFrom(...codes),
      reason: fc.constantFrom(...reasons),
      message: fc.string({ unit: 'binary' }),
      retryAfterMs: fc.option(fc.nat(), { nil: undefined }),
      leader: fc.option(fc.constantFrom('127.0.0.1:8001', '[::1]:8001'), { nil: undefined }),
    });
    await fc.assert(
      fc.property(details, ({ retryAfterMs, leader, ...rest }) => {
        const error = new CallError({
          ...rest,
          ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
          ...(leader === undefined ? {} : { leader }),
        });
        expect(partsOf(fromServiceError(sent(error)))).to.deep.equal(partsOf(error));
      }),
    );
  });

  it('contains reason and trailers as google.rpc.ErrorInfo', () => {
    const error = new CallError({
      code: 'RESOURCE_EXHAUSTED',
      reason: 'QUEUE_FULL',
      message: 'too much waits',
      retryAfterMs: 250,
      leader: '127.0.0.1:8002',
    });
    const { code, message, details } = Status.decode(Status.encode(toRpcStatus(error)).finish());
    expect({ code, message }).to.deep.equal({ code: status.RESOURCE_EXHAUSTED, message: 'too much waits' });
    expect(details.map(({ typeUrl }) => typeUrl)).to.deep.equal(['type.googleapis.com/google.rpc.ErrorInfo']);
    expect(ErrorInfo.decode(details[0]!.value)).to.deep.equal({
      reason: 'QUEUE_FULL',
      domain: 'synod',
      metadata: new Map([
        ['synod-retry-after-ms', '250'],
        ['synod-leader', '127.0.0.1:8002'],
      ]),
    });
  });

  it('has the reason UNKNOWN if another server sent it', () => {
    const error = fromServiceError(received({ code: status.UNAVAILABLE, details: 'no connection' }));
    expect(partsOf(error)).to.deep.equal({
      code: 'UNAVAILABLE',
      reason: 'UNKNOWN',
      message: 'no connection',
      retryAfterMs: undefined,
      leader: undefined,
    });
  });

  it('has the code UNKNOWN if Synod does not use its code', () => {
    expect(fromServiceError(received({ code: status.DATA_LOSS })).code).to.equal('UNKNOWN');
  });

  it('has the reason UNKNOWN if a newer server sends a new reason', () => {
    const info = ErrorInfo.encode({ reason: 'FROM_THE_FUTURE', domain: 'synod', metadata: new Map() });
    const metadata = new Metadata();
    metadata.set(
      'grpc-status-details-bin',
      Buffer.from(
        Status.encode({
          code: status.UNAVAILABLE,
          message: '',
          details: [
            {
              typeUrl: 'type.googleapis.com/google.rpc.ErrorInfo',
              value: Buffer.from(info.finish()),
            },
          ],
        }).finish(),
      ),
    );
    expect(fromServiceError(received({ metadata })).reason).to.equal('UNKNOWN');
  });

  it('has the reason UNKNOWN if its details do not decode', () => {
    const metadata = new Metadata();
    metadata.set('grpc-status-details-bin', Buffer.from([0x1a, 0xff]));
    expect(partsOf(fromServiceError(received({ code: status.UNAVAILABLE, metadata })))).to.deep.include({
      code: 'UNAVAILABLE',
      reason: 'UNKNOWN',
    });
  });
});

describe('toCallError', () => {
  it('returns a CallError unchanged', () => {
    const error = new CallError({ code: 'NOT_FOUND', reason: 'UNKNOWN', message: 'nothing there' });
    expect(toCallError(error)).to.equal(error);
  });

  it('converts other values to INTERNAL', () => {
    expect(partsOf(toCallError(new TypeError('oops')))).to.deep.include({
      code: 'INTERNAL',
      reason: 'UNKNOWN',
      message: 'internal error: oops',
    });
    expect(toCallError('text').message).to.equal('internal error: text');
  });
});

describe('the trailers of an error that quotes a long input', () => {
  for (const character of ['/', '%', '€', '😀']) {
    it(`fit into the 8 KiB that gRPC clients accept: ${character}`, () => {
      const message = `unknown service "${character.repeat(200_000)}"`;
      const sent = toCallStatus(new CallError({ code: 'NOT_FOUND', reason: 'UNKNOWN', message }));
      const bytes = statusFields(sent).reduce(
        (sum, { name, value }) => sum + name.length + value.length + 32,
        0,
      );
      expect(bytes).to.be.below(8192);
      expect(sent.message).to.match(new RegExp(`^unknown service "(${character})+…$`));
      expect(Status.decode(sent.metadata![0]![1] as Uint8Array).message).to.equal(sent.message);
    });
  }
});
