import { expect } from 'chai';
import * as fc from 'fast-check';
import { LeaseKeepAliveRequest, RangeRequest, WatchRequest } from '../../../gen/etcdserverpb/rpc.js';
import {
  readCancelRequest,
  readKeyRequest,
  readRenewalRequest,
} from '../../../src/api/etcd/short-requests.js';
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
  it('name the same lease or watch as the generated decoders', async () => {
    const ids = fc.oneof(
      fc.bigInt({ min: 0n, max: 300n }),
      fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
    );
    const short = { renewals: 0, cancellations: 0 };
    await fc.assert(
      fc.property(ids, rest, (id, more) => {
        const renewal = Buffer.concat([LeaseKeepAliveRequest.encode({ ID: id }).finish(), more]);
        const request: WatchRequest = { requestUnion: { $case: 'cancelRequest', value: { watchId: id } } };
        const lease = readRenewalRequest(renewal);
        const cancellation = readCancelRequest(Buffer.concat([WatchRequest.encode(request).finish(), more]));
        if (lease !== undefined) {
          expect([lease, more.length]).to.deep.equal([String(id), 0]);
          short.renewals += 1;
        }
        if (cancellation !== undefined) {
          expect([cancellation, more.length]).to.deep.equal([request, 0]);
          short.cancellations += 1;
        }
      }),
      { numRuns: 1000 },
    );
    expect(Math.min(short.renewals, short.cancellations)).to.be.above(100);
  });

  it('contain the only key of a range', async () => {
    const plain = RangeRequest.decode(Buffer.alloc(0));
    let short = 0;
    const changes = fc.record({
      key: bytes,
      limit: number,
      serializable: flag,
      rangeEnd: rarely(bytes, Buffer.alloc(0)),
    });
    await fc.assert(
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
