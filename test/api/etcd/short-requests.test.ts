import { expect } from 'chai';
import fc from 'fast-check';
import { PutRequest, RangeRequest } from '../../../gen/etcdserverpb/rpc.js';
import { readKeyRequest, readPutRequest } from '../../../src/api/etcd/short-requests.js';
import { toBinaryString } from '../../../src/runtime/bytes.js';

const bytes = fc.oneof(
  fc.string().map((text) => Buffer.from(text)),
  fc.uint8Array({ maxLength: 8 }).map((array) => Buffer.from(array)),
);
/** A flag or number that is absent from most requests. */
const rarely = <Value>(value: fc.Arbitrary<Value>, absent: Value) =>
  fc.oneof({ weight: 9, arbitrary: fc.constant(absent) }, { weight: 1, arbitrary: value });
const flag = rarely(fc.boolean(), false);
const number = rarely(fc.bigInt({ min: -1n, max: 5n }), 0n);
/** Fields that follow the known ones: none, a cut off one, unknown ones, and a known one of another type. */
const rest = rarely(
  fc.constantFrom(...['0a', '1a020801', '3a0161', '0a0161', '1800'].map((hex) => Buffer.from(hex, 'hex'))),
  Buffer.alloc(0),
);

describe('the short requests of the etcd API', () => {
  it('are those that mean the same to the generated decoder', () => {
    let short = 0;
    const put = fc.record({
      ...{ key: bytes, value: bytes, lease: number },
      ...{ prevKv: flag, ignoreValue: flag, ignoreLease: flag },
    });
    fc.assert(
      fc.property(put, rest, (request, more) => {
        const message = Buffer.concat([PutRequest.encode(request).finish(), more]);
        const read = readPutRequest(message);
        if (read === undefined) return;
        short += 1;
        expect(read).to.deep.equal({
          kind: 'write',
          write: { kind: 'put', fields: message },
          session: undefined,
        });
        const { key, value } = PutRequest.decode(message);
        const plain = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
        expect(PutRequest.decode(message)).to.deep.equal({ key, value, ...plain });
        expect(Buffer.from(PutRequest.encode({ key, value, ...plain }).finish())).to.deep.equal(message);
      }),
      { numRuns: 2000 },
    );
    expect(short).to.be.above(100);
  });

  it('contain the only key of a range', () => {
    const plain = RangeRequest.decode(Buffer.alloc(0));
    let short = 0;
    const changes = fc.record({
      key: bytes,
      limit: number,
      serializable: flag,
      rangeEnd: rarely(bytes, Buffer.alloc(0)),
    });
    fc.assert(
      fc.property(changes, rest, (changed, more) => {
        const message = Buffer.concat([RangeRequest.encode({ ...plain, ...changed }).finish(), more]);
        const read = readKeyRequest(message);
        if (read === undefined) return;
        short += 1;
        const { key } = RangeRequest.decode(message);
        expect(RangeRequest.decode(message)).to.deep.equal({ ...plain, key });
        expect(read).to.deep.equal({ onlyKey: toBinaryString(key) });
      }),
      { numRuns: 2000 },
    );
    expect(short).to.be.above(100);
  });
});
