import type { MethodDefinition } from '@grpc/grpc-js';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { KVServiceService, PutRequest } from '../../gen/synod/kv/v1/kv.js';
import { PaxosPeerServiceService } from '../../gen/synod/paxos/v1/paxos.js';
import { requestDecoder } from '../../src/rpc/decoding.js';
import { errorMessage } from '../../src/runtime/errors.js';

type Decoded =
  | { readonly ok: true; readonly message: unknown }
  | { readonly ok: false; readonly problem: string };

const decoderOf =
  <Request, Reply>(method: MethodDefinition<Request, Reply>) =>
  (bytes: Uint8Array): Decoded => {
    try {
      return { ok: true, message: requestDecoder(method)(Buffer.from(bytes)) };
    } catch (error) {
      return { ok: false, problem: errorMessage(error) };
    }
  };

const decode = decoderOf(KVServiceService.put);
const decodeAccept = decoderOf(PaxosPeerServiceService.accept);

const putRequest = (key: string, value: string): PutRequest => ({ key, value, session: undefined });
const encoded = (request: PutRequest): Buffer => Buffer.from(PutRequest.encode(request).finish());

describe('strict decoding', () => {
  it('accepts every valid request', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'binary' }), fc.string({ unit: 'binary' }), (key, value) => {
        fc.pre(key.isWellFormed() && value.isWellFormed());
        const request = putRequest(key, value);
        expect(decode(encoded(request))).to.deep.equal({ ok: true, message: request });
      }),
    );
  });

  it('keeps a byte order mark in text', () => {
    expect(decode(encoded(putRequest('\uFEFFkey', 'value')))).to.deep.equal({
      ok: true,
      message: putRequest('\uFEFFkey', 'value'),
    });
  });

  it('rejects invalid UTF-8', () => {
    for (const bytes of [[0xff], [0xc0, 0x80], [0xed, 0xa0, 0x80], [0xf4, 0x90, 0x80, 0x80], [0xe2, 0x82]]) {
      const decoded = decode(Uint8Array.from([0x0a, bytes.length, ...bytes]));
      expect(decoded, JSON.stringify(bytes)).to.have.property('ok', false);
      expect(decoded).to.have.property('problem').that.is.not.empty;
    }
  });

  it('rejects a request that is truncated within a field', () => {
    const whole = encoded(putRequest('key', 'value'));
    const between = new Set([0, encoded(putRequest('key', '')).length, whole.length]);
    for (let length = 0; length <= whole.length; length += 1) {
      expect(decode(whole.subarray(0, length)).ok, `${length} bytes`).to.equal(between.has(length));
    }
  });

  it('rejects bytes after the end of a message', () => {
    const whole = encoded(putRequest('key', 'value'));
    for (const junk of [
      [0x00, 0xff, 0xff],
      [0x1c, 0x01],
    ]) {
      expect(decode(Buffer.concat([whole, Buffer.from(junk)])).ok, JSON.stringify(junk)).to.equal(false);
    }
  });

  it('rejects a number that is not a safe integer', () => {
    const slotField = 0x10;
    const tooLarge = Buffer.from([slotField, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01]);
    expect(decodeAccept(tooLarge)).to.have.property('ok', false);
  });

  it('never throws for random bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        const decoded = decodeAccept(bytes);
        expect(decoded.ok ? typeof decoded.message : typeof decoded.problem).to.be.oneOf([
          'object',
          'string',
        ]);
      }),
    );
  });
});
