import { expect } from 'chai';
import * as fc from 'fast-check';
import { Command } from '../../gen/synod/kv/v1/command.js';
import { GetRequest, GetResponse, KVServiceService, PutRequest } from '../../gen/synod/kv/v1/kv.js';
import { encodeCommand } from '../../src/state/parts/command.js';
import { encodeWriteCommand } from '../../src/state/codec/encoded-write.js';
import { keyLimitBytes } from '../../src/state/limits.js';
import { clientId, type Session, type WriteOperation } from '../../src/state/operation.js';
import { operationProblem } from '../../src/state/validate.js';
import {
  encodeGetResponse,
  readGetRequest,
  readWriteRequest,
  sessionFromWire,
} from '../../src/state/codec/wire.js';
import { requestDecoder } from '../../src/rpc/decoding.js';

const texts = fc.oneof(fc.string({ unit: 'grapheme' }), fc.string({ maxLength: 200 }));
const sessions: fc.Arbitrary<Session> = fc.record({
  clientId: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }).map(clientId),
  sequence: fc.maxSafeNat(),
  acknowledgedThrough: fc.maxSafeNat(),
});
const operations: fc.Arbitrary<WriteOperation> = fc.record({
  kind: fc.constantFrom('put', 'append', 'put-hash'),
  key: texts,
  value: texts,
});
const own: Session = { clientId: clientId(7), sequence: 12, acknowledgedThrough: 3 };
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

const generated = ({ kind, key, value }: WriteOperation, session: Session): Uint8Array => {
  const $case = { put: 'put', append: 'append', 'put-hash': 'putHash' }[kind] as 'put';
  return Command.encode({
    session,
    requestId: '',
    issuer: undefined,
    batchSession: undefined,
    kind: { $case, value: { key, value } },
  }).finish();
};

/** What the generated decoder makes of a request: the log entry, or undefined if the request is refused. */
function ordinaryWay(kind: WriteOperation['kind'], message: Buffer): Uint8Array | undefined {
  try {
    const { key, value, session } = requestDecoder(KVServiceService.put)(message);
    const operation = { kind, key, value };
    if (operationProblem(operation) !== undefined) return undefined;
    return generated(operation, sessionFromWire(session) ?? own);
  } catch {
    return undefined;
  }
}

const shortWay = (kind: WriteOperation['kind'], message: Buffer): Uint8Array | undefined => {
  const request = readWriteRequest(kind, message);
  return request && encodeWriteCommand(request.write, request.session ?? own);
};

describe('the log entry of a write', () => {
  it('has the bytes of the generated code', async () => {
    await fc.assert(
      fc.property(operations, sessions, (operation, session) => {
        const command = encodeCommand({ kind: 'write', session, operation });
        expect(hex(command)).to.equal(hex(generated(operation, session)));
      }),
    );
  });

  it('is made of the bytes of every valid request', async () => {
    await fc.assert(
      fc.property(operations, fc.option(sessions, { nil: undefined }), (operation, session) => {
        fc.pre(operation.key !== '' && session?.sequence !== 0);
        const message = Buffer.from(PutRequest.encode({ ...operation, session }).finish());
        const command = shortWay(operation.kind, message);
        expect(command && hex(command)).to.equal(hex(generated(operation, session ?? own)));
      }),
    );
  });

  it('is the same, or left to the generated decoder, for damaged requests', async () => {
    const damage = fc.record({
      at: fc.nat(),
      byte: fc.nat(255),
      kind: fc.constantFrom('set', 'insert', 'remove'),
    });
    await fc.assert(
      fc.property(
        operations,
        fc.option(sessions, { nil: undefined }),
        fc.array(damage, { maxLength: 3 }),
        (operation, session, damages) => {
          const bytes = [...PutRequest.encode({ ...operation, session }).finish()];
          for (const { at, byte, kind } of damages) {
            bytes.splice(
              at % (bytes.length + 1),
              kind === 'insert' ? 0 : 1,
              ...(kind === 'remove' ? [] : [byte]),
            );
          }
          const message = Buffer.from(bytes);
          const command = shortWay(operation.kind, message);
          if (command === undefined) return;
          const expected = ordinaryWay(operation.kind, message);
          expect(hex(command)).to.equal(expected && hex(expected));
        },
      ),
      { numRuns: 5000 },
    );
  });

  it('leaves keys that are too long, empty or no UTF-8 to the generated decoder', () => {
    const request = (key: Buffer) =>
      Buffer.concat([Buffer.from([0x0a, (key.length & 127) | 128, key.length >> 7]), key]);
    expect(shortWay('put', request(Buffer.alloc(keyLimitBytes, 'a')))).not.to.equal(undefined);
    expect(shortWay('put', request(Buffer.alloc(keyLimitBytes + 1, 'a')))).to.equal(undefined);
    expect(shortWay('put', request(Buffer.alloc(200, 0xff)))).to.equal(undefined);
    expect(shortWay('put', Buffer.from([0x0a, 0]))).to.equal(undefined);
  });
});

describe('a Get on the wire', () => {
  it('has the key of the generated decoder, or is left to it', async () => {
    await fc.assert(
      fc.property(texts, fc.uint8Array({ maxLength: 3 }), (key, rest) => {
        const message = Buffer.concat([GetRequest.encode({ key }).finish(), rest]);
        const isWhole = key !== '' && rest.length === 0;
        expect(readGetRequest(message)).to.deep.equal(isWhole ? { kind: 'get', key } : undefined);
      }),
    );
  });

  it('is answered with the bytes of the generated code', async () => {
    await fc.assert(
      fc.property(texts, fc.boolean(), (value, found) => {
        expect(hex(encodeGetResponse({ value, found }))).to.equal(
          hex(GetResponse.encode({ value, found }).finish()),
        );
      }),
    );
  });
});
