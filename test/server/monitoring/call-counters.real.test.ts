import { expect } from 'chai';
import { Clerk } from '../../../src/client/clerk.js';
import { CallCounters } from '../../../src/server/monitoring/call-counters.js';
import { clientId, type Request, type Result } from '../../../src/state/operation.js';
import { callOptions, RawClient } from '../../support/raw-client.js';
import { serve } from '../../support/served.js';
import { serveFakeStore } from '../../support/execute.js';

/** Never answers a read. */
function execute(request: Request): Promise<Result> {
  const { kind } = request;
  if (kind === 'operation' && request.operation.kind === 'get') return new Promise(() => undefined);
  return Promise.resolve(
    kind === 'open-session' ? { kind: 'session-opened', clientId: clientId(1) } : { kind: 'put' },
  );
}

describe('the counters of calls', () => {
  it('count unary calls, operations in streams, failures and abandoned calls', async () => {
    const calls = new CallCounters();
    const served = await serve((server) => {
      server.observeCalls((path) => calls.add(path));
      serveFakeStore(server, execute, calls.addPipeline('/kv/Pipeline'));
    });
    const client = new RawClient(served.address);
    const clerk = new Clerk({ endpoints: [served.address] });
    const ended = (name: string) => calls.methods.find(({ method }) => method === name)!.ended;
    try {
      const cancel = new AbortController();
      const read = client.get({ key: 'k' }, { ...callOptions, signal: cancel.signal }).catch(() => undefined);
      await client.put({ key: 'k', value: 'v', session: undefined }, callOptions);
      await client
        .bytes('Put')(Buffer.from([0xff]), callOptions)
        .catch(() => undefined);
      cancel.abort();
      await read;
      await Promise.all([clerk.put('a', '1'), clerk.put('b', '2')]);
    } finally {
      await clerk.close();
      client.close();
      await served.close();
    }
    expect([...ended('Put').subarray(0, 4)]).to.deep.equal([1, 0, 0, 1]);
    expect(ended('Get')[1]).to.equal(1);
    expect(ended('Pipeline.Put')[0]).to.equal(2);
    const { writeDurations, ...totals } = calls.totals();
    expect(totals).to.deep.equal({ reads: 0, writes: 3 });
    expect(writeDurations.reduce((a, b) => a + b)).to.equal(4);
  });
});
