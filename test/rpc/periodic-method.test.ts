import { expect } from 'chai';
import { reusingLast } from '../../src/rpc/periodic-method.js';

const messages = (): unknown[] => [
  {},
  { slot: undefined },
  { slot: 0 },
  { round: 0 },
  { slot: 0, round: 0 },
  { peers: [] },
  { peers: [{ lsn: 1 }] },
  { peers: [{ lsn: 2 }] },
  { peers: [{ lsn: 1 }, { lsn: 1 }] },
  { digest: Buffer.of(1, 2) },
  { digest: Buffer.of(1, 3) },
  Buffer.of(1),
  Buffer.of(1, 0),
];

describe('the messages of a periodic method', () => {
  it('are converted again exactly if their content has changed', () => {
    for (const [index, first] of messages().entries()) {
      for (const [otherIndex, second] of messages().entries()) {
        const convert = reusingLast((message: unknown) => message);
        convert(first);
        expect(convert(second)).to.equal(index === otherIndex ? first : second);
      }
    }
  });
});
