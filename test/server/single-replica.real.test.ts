import { expect } from 'chai';
import { Clerk, OptionsError, startReplica } from '../../src/index.js';
import { rejection } from '../support/rejection.js';

describe('startReplica without members', () => {
  it('starts a separate cluster each time, which ends with its scope', async () => {
    await using first = await startReplica();
    await using one = new Clerk({ endpoints: [first.address] });
    expect(await one.compareAndSet('k', undefined, 'v')).to.equal(true);
    const second = await startReplica({ engine: 'paxos' });
    {
      await using scoped = second;
      await using other = new Clerk({ endpoints: [scoped.address] });
      expect(await other.compareAndSet('k', undefined, 'v')).to.equal(true);
    }
    expect(second.serving).to.equal(false);
  });

  it('rejects incomplete options', async () => {
    for (const options of [null, { id: 1 }, { peers: undefined }, { join: ['127.0.0.1:1'] }])
      await rejection(startReplica(options as never), OptionsError);
  });
});
