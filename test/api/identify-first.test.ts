import { expect } from 'chai';
import { AccessControl } from '../../src/api/access/access-control.js';
import { Policy } from '../../src/api/access/policy.js';
import { callUnary } from '../../src/api/call/pipeline.js';
import { storeMethods } from '../../src/api/store-methods.js';
import { MethodTable } from '../../src/api/table.js';
import { CallError } from '../../src/rpc/call-error.js';
import { metadataOf } from '../../src/rpc/metadata.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { seededRandom } from '../../src/runtime/random.js';
import { rejection } from '../support/rejection.js';
import { SimulatedCluster } from '../support/simulated-cluster.js';

describe('A call without credentials', () => {
  it('is rejected before its request is decoded, in every method that has one request', async () => {
    const cluster = await SimulatedCluster.start({ engine: 'omnipaxos' });
    const policy = new Policy([]);
    const access = new AccessControl({ policy, watch: () => undefined, close: () => undefined });
    const schemes = { clients: 'http', peers: 'http' } as const;
    const etcd = { clock: cluster.clock, random: seededRandom(1), schemes };
    const { methods } = storeMethods({ replica: cluster.replica(1), access, etcd });
    const context = { metadata: metadataOf({}), connection: {}, signal: new Cancellation() };
    const truncated = Buffer.from([0x0a, 0x7f]);
    let count = 0;
    for (const method of new MethodTable(methods, access).methods) {
      if (method.kind === 'duplex' || method.permission === 'none') continue;
      const call = async () =>
        method.kind === 'unary'
          ? callUnary(method, truncated, context)
          : method.handle(truncated, context)[Symbol.asyncIterator]().next();
      const { code, message } = await rejection(call(), CallError);
      expect(code, method.path).to.equal('UNAUTHENTICATED');
      if (!method.path.startsWith('/synod.')) expect(message, method.path).to.match(/^etcdserver: /);
      count += 1;
    }
    expect(count).to.be.above(40);
  });
});
