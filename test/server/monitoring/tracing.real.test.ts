import { expect } from 'chai';
import { AsyncLocalStorage } from 'node:async_hooks';
import { Clerk } from '../../../src/client/clerk.js';
import { parseTraceparent } from '../../../src/rpc/traceparent.js';
import { silentLogger, type LogFields } from '../../../src/runtime/logger.js';
import { exportingProvider } from '../../../src/server/monitoring/trace-export.js';
import { startPrimaryBackup } from '../../../src/server/start-primary-backup.js';
import { startViewService } from '../../../src/server/start-view-service.js';
import { EtcdClient } from '../../api/etcd/etcd-client.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { freePorts } from '../../support/free-ports.js';
import { startLocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { startOtlpReceiver, type ReceivedSpan } from './otlp-receiver.js';

const callerId = '1234567890abcdef';
const header = (digit: string, flags = '01') => `00-${digit.repeat(32)}-${callerId}-${flags}`;
const context = new AsyncLocalStorage<string>();
const service = 'synod.kv.v1.KVService';

describe('traces', () => {
  let receiver: Awaited<ReturnType<typeof startOtlpReceiver>>;
  const opened: { close(): unknown }[] = [];
  const keep = <Opened extends { close(): unknown }>(resource: Opened) => {
    opened.unshift(resource);
    return resource;
  };
  const clerkOf = (endpoints: readonly string[]) =>
    keep(new Clerk({ endpoints, traceparent: () => context.getStore() }));
  const tracing = (ratio: number) => ({ endpoint: receiver.endpoint, ratio });

  beforeEach(async () => {
    receiver = keep(await startOtlpReceiver());
  });
  afterEach(async () => {
    for (const resource of opened.splice(0)) await resource.close();
  });

  /** `call(child child)`. Checks that children lie within their parent. */
  function treeOf(span: ReceivedSpan): string {
    const children = receiver.spans.filter(
      ({ parentId, traceId }) => parentId === span.id && traceId === span.traceId,
    );
    for (const { startNs, endNs, name } of children)
      expect(span.startNs <= startNs && endNs <= span.endNs, name).to.equal(true);
    return children.length === 0 ? span.name : `${span.name}(${children.map(treeOf).join(' ')})`;
  }

  /** @param digit of the trace id; undefined for a trace that a replica has begun */
  const received = (tree: string, digit?: string) =>
    until(tree, hangLimitMs, () =>
      receiver.spans
        .filter(({ traceId, parentId }) =>
          digit === undefined ? parentId === '' : parentId === callerId && traceId === digit.repeat(32),
        )
        .find((span) => treeOf(span) === tree),
    );

  for (const engine of ['omnipaxos', 'paxos'] as const) {
    it(`follow concurrent calls of a clerk, each in the trace of its caller: ${engine}`, async () => {
      const clerk = clerkOf(keep(await startLocalCluster(3, { engine, tracing: tracing(0) })).endpoints);
      await Promise.all([
        context.run(header('a'), () => clerk.put('secret', 'secret')),
        context.run(header('b'), () => clerk.append('secret', 'secret')),
        context.run(header('c'), () => clerk.get('secret')),
        context.run(header('d', '00'), () => clerk.putHash('not', 'sampled')),
        context.run('invalid\n', () => clerk.delete('invalid')),
        clerk.putHash('no', 'parent'),
      ]);
      await context.run(header('e'), () => clerk.delete('secret'));
      await received(`${service}/Put(queue agree apply)`, 'a');
      await received(`${service}/Append(queue agree apply)`, 'b');
      await received(`${service}/Get(read)`, 'c');
      await received('etcdserverpb.KV/Txn(queue agree apply)', 'e');
      expect(
        receiver.spans.filter(({ bytes }) => /secret|PutHash/.test(bytes.toString('latin1'))),
      ).to.deep.equal([]);
    });
  }

  it('continue the traceparent of any gRPC client, down to the disk', async () => {
    const directory = await temporaryDirectory();
    keep({ close: () => directory.remove() });
    const { endpoints } = keep(
      await startLocalCluster(1, { dataDirectory: directory.path, tracing: tracing(0) }),
    );
    await keep(new EtcdClient(endpoints[0]!, { traceparent: header('a') })).leaseGrant({ TTL: 60n, ID: 0n });
    await received('etcdserverpb.Lease/LeaseGrant(queue agree(sync) apply)', 'a');
  });

  it('begin at a primary for calls without a parent', async () => {
    const viewService = keep(await startViewService({ address: '127.0.0.1:0', deadPings: 100 })).address;
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    keep(await startPrimaryBackup({ address, peerListen: '127.0.0.1:0', viewService, tracing: tracing(1) }));
    const clerk = clerkOf([address]);
    await clerk.put('a', 'b');
    await Promise.all([clerk.put('a', 'b'), clerk.put('c', 'd')]);
    await received(`${service}/Pipeline.Put(queue agree apply)`);
  });

  it('are dropped with a warning if the receiver refuses them', async () => {
    const events: string[] = [];
    const logger = { ...silentLogger, warn: (event: string) => void events.push(event) };
    const cluster = keep(
      await startLocalCluster(1, { logger, tracing: { endpoint: `${receiver.endpoint}/wrong`, ratio: 1 } }),
    );
    const clerk = clerkOf(cluster.endpoints);
    await clerk.put('a', 'b');
    await until('a warning', hangLimitMs, () => events.includes('traces-dropped') || undefined);
    expect(await clerk.get('a')).to.equal('b');
  });

  describe('for a slow receiver', () => {
    const dropped: number[] = [];
    const warn = (event: string, _: string, fields?: LogFields): void => {
      if (event === 'traces-dropped') dropped.push(Number(fields?.['spans']));
    };
    const logger = { ...silentLogger, warn };
    beforeEach(() => dropped.splice(0));

    it('are either received or counted in a warning', async () => {
      const ready = Promise.withResolvers<undefined>();
      const slow = keep(await startOtlpReceiver(ready.promise));
      const provider = exportingProvider(slow.endpoint, 'test', logger);
      keep({ close: () => provider.shutdown() });
      const tracer = provider.getTracer('test');
      const total = 10_000;
      for (let count = 0; count < total; count += 1) tracer.startSpan('call').end();
      await until('a warning', hangLimitMs, () => dropped.length > 0 || undefined);
      ready.resolve(undefined);
      await provider.forceFlush();
      await provider.shutdown();
      expect(slow.spans.length).to.be.at.least(8192);
      expect(dropped.reduce((sum, count) => sum + count, slow.spans.length)).to.equal(total);
      expect(dropped.length).to.be.below(4);
    });

    it('are counted in a warning if the replica stops before the response', async () => {
      const slow = keep(await startOtlpReceiver(Promise.withResolvers().promise));
      const options = { logger, tracing: { endpoint: slow.endpoint, ratio: 1 } };
      const cluster = keep(await startLocalCluster(1, options));
      await clerkOf(cluster.endpoints).put('a', 'b');
      await cluster.close();
      expect(dropped).to.have.length(1);
      expect(dropped[0]).to.be.at.least(4);
    });
  });

  it('ignore an invalid traceparent', () => {
    const rest = header('a').slice(2);
    for (const text of ['', header('0'), header('A'), `ff${rest}`, `00${rest}-x`])
      expect(parseTraceparent(text), text).to.equal(undefined);
    expect(parseTraceparent(`01${rest}-x`)).to.include({ spanId: callerId, isSampled: true });
  });
});
