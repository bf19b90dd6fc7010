import { expect } from 'chai';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { decode } from '../../../src/api/call/decode.js';
import type { Method } from '../../../src/api/call/method.js';
import { MalformedRequest } from '../../../src/rpc/decoding.js';

describe('the stage that decodes requests', () => {
  it('stops at the limit of nested messages', () => {
    const stage = decode(
      { codec: KVService.txn } as unknown as Method,
      { kind: 'unary', handle: () => Promise.resolve() } as never,
    );
    if (stage.kind !== 'unary') throw new Error('expected a unary handler');
    const emptyOperation = Buffer.from([0x12, 0]);
    const decoding = (count: number) => () =>
      stage.handle(Buffer.alloc(2 * count, emptyOperation), undefined as never);
    expect(decoding(249_999)).not.to.throw();
    expect(decoding(250_000)).to.throw(MalformedRequest, 'more than 250000 messages');
  });
});
