import { expect } from 'chai';
import { KeepAliveStream } from '../../../src/api/etcd/keep-alive.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { errorMessage } from '../../../src/runtime/errors.js';
import { FakeClock } from '../../support/fake-clock.js';

describe('a stream of lease renewals', () => {
  it('responds in the order of its requests, and gives each of them 7 s', async () => {
    const clock = new FakeClock();
    const seen: string[] = [];
    const context = {
      signal: new Cancellation(),
      end: (error: unknown) => void seen.push(errorMessage(error)),
    };
    const stream = new KeepAliveStream(
      { hasLeader: true },
      clock,
      (response) => seen.push(String(response)),
      context,
    );
    const slow = clock.sleep(3000).then(() => Buffer.from('first'));
    stream.add(slow);
    stream.add(Promise.resolve(Buffer.from('second')));
    clock.advance(3000);
    await stream.idle();
    stream.add(new Promise(() => undefined));
    clock.advance(6999);
    expect(seen).to.deep.equal(['first', 'second']);
    clock.advance(1);
    expect(seen).to.deep.equal(['first', 'second', 'etcdserver: request timed out']);
  });
});
