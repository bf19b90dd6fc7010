import { expect } from 'chai';
import { withCallWindow } from '../../../src/client/calls/call-window.js';
import { inOneCluster } from '../../../src/client/endpoints/cluster-binding.js';
import { ClerkError } from '../../../src/client/errors.js';
import { fromEtcdError } from '../../../src/client/etcd/errors.js';
import { EtcdOperations } from '../../../src/client/etcd/operations.js';
import { ProductSwitch } from '../../../src/client/etcd/product-switch.js';
import { RetryLoop } from '../../../src/client/calls/retry-loop.js';
import { RoundRobinSelector } from '../../../src/client/endpoints/round-robin-selector.js';
import { StoreClient } from '../../../src/client/store/client.js';
import type { StoreConnection } from '../../../src/client/store/requests.js';
import { responseLost } from '../../../src/replica/requests/call-errors.js';
import { CallError, type CallCode } from '../../../src/rpc/call-error.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { FakeClock } from '../../support/fake-clock.js';
import { rejection } from '../../support/rejection.js';
import { timeControl } from '../clerk-fixture.js';

type Product = 'etcd' | 'synod';

const failure = (code: CallCode, message = '') => new CallError({ code, reason: 'UNKNOWN', message });
const lost = failure('UNAVAILABLE', 'Connection dropped');
const write = { then: [{ put: 'k', value: 'v' }] };

/** A proxy that keeps its connection. The first call gets `error` from one product, and the next product then takes over. */
function behindProxy(first: Product, error: CallError, next: Product) {
  const clock = new FakeClock();
  const received: Product[] = [];
  const product = () => (received.length === 0 ? first : next);
  const call = () => (received.push(product()) === 1 ? Promise.reject(error) : Promise.resolve('7'));
  const store = { transact: call } as unknown as StoreConnection;
  const ofSynod = () =>
    product() === 'synod'
      ? Promise.resolve({ kind: 'put' } as const)
      : Promise.reject(failure('UNIMPLEMENTED'));
  const common = {
    execute: ofSynod,
    listMembers: () => Promise.resolve([]),
    isConnected: () => true,
    close: () => undefined,
  };
  const etcd = {
    ...common,
    store: new EtcdOperations(store, clock).store,
    clusterId: () => Promise.resolve('etcd-1'),
  };
  const endpoint = new ProductSwitch({ ...common, store, checkHealth: ofSynod }, () => etcd, clock);
  const random = seededRandom(1);
  const selector = new RoundRobinSelector(
    inOneCluster([Object.assign(endpoint, { address: 'proxy' })], clock),
    random,
  );
  const options = {
    selector,
    clock,
    random,
    closing: new Cancellation(),
    attemptTimeoutMs: 1000,
    timeoutMs: 10_000,
  };
  return {
    client: new StoreClient({ ...options, retryLoop: new RetryLoop(options) }),
    received,
    ...timeControl(clock),
  };
}

describe('a clerk whose endpoint can be etcd or Synod', () => {
  for (const [first, next] of [
    ['etcd', 'etcd'],
    ['etcd', 'synod'],
    ['synod', 'etcd'],
  ] as const) {
    it(`sends ${next} no copy of a write that ${first} may have executed`, async () => {
      const { client, received, finish } = behindProxy(first, lost, next);
      const error = await rejection(finish(client.transact(write)), ClerkError);
      expect(error).to.include({ kind: 'timed-out', outcome: 'unknown', reason: 'OUTCOME_UNKNOWN' });
      expect(received).to.deep.equal([first]);
      await finish(client.transact(write));
    });
  }

  const retried: [string, Product, CallError, (client: StoreClient) => Promise<unknown>][] = [
    ['a write at Synod', 'synod', lost, (client) => client.transact(write)],
    ['a read at etcd', 'etcd', lost, (client) => client.transact({ then: [{ get: 'k' }] })],
    [
      'a write that etcd has dropped',
      'etcd',
      fromEtcdError(failure('UNKNOWN', 'raft proposal dropped')),
      (client) => client.transact(write),
    ],
  ];
  for (const [name, product, error, call] of retried) {
    it(`completes ${name} after a failure`, async () => {
      const { client, received, finish } = behindProxy(product, error, product);
      await finish(call(client));
      expect(received).to.have.lengthOf(2);
    });
  }

  it('leaves the outcome open after an error of a proxy', async () => {
    const { client, finish } = behindProxy(
      'synod',
      failure('UNKNOWN', 'Received HTTP status code 500'),
      'synod',
    );
    expect((await rejection(finish(client.transact(write)), ClerkError)).outcome).to.equal('unknown');
  });

  it('leaves the outcome open if the store has dropped the response to the only attempt', async () => {
    const { client, finish } = behindProxy('synod', responseLost(), 'synod');
    expect((await rejection(finish(client.transact(write)), ClerkError)).outcome).to.equal('unknown');
  });

  for (const text of [
    'etcdserver: mvcc: database space exceeded',
    'Received message larger than max',
    'Bandwidth exhausted or memory limit exceeded',
  ]) {
    it(`leaves the outcome open after "${text}"`, async () => {
      const { client, finish } = behindProxy(
        'etcd',
        fromEtcdError(failure('RESOURCE_EXHAUSTED', text)),
        'etcd',
      );
      expect(await rejection(finish(client.transact(write)), ClerkError)).to.include({
        kind: 'refused',
        outcome: 'unknown',
      });
    });
  }
});

describe('a burst of writes to a member of etcd', () => {
  async function burst(respond: (clock: FakeClock) => Promise<unknown>) {
    const clock = new FakeClock();
    let running = 0;
    let mostRunning = 0;
    const transact = () => {
      running += 1;
      mostRunning = Math.max(mostRunning, running);
      return respond(clock).finally(() => (running -= 1));
    };
    const { store } = new EtcdOperations({ transact } as unknown as StoreConnection, clock);
    const outcomes: Record<string, number> = {};
    const writes = Array.from({ length: 500 }, async () => {
      const outcome = await store.transact(write, { timeoutMs: 100, longestTimeoutMs: 800 }).then(
        () => 'done',
        (error: unknown) => (error as CallError).reason,
      );
      outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
    });
    await timeControl(clock).finish(Promise.all(writes));
    return { mostRunning, ...outcomes };
  }

  it('is sent a part at a time', async () => {
    expect(await burst((clock) => clock.sleep(50))).to.deep.equal({ mostRunning: 128, done: 500 });
  });

  it('is not sent with little time left', async () => {
    expect(await burst((clock) => clock.sleep(700))).to.include({ done: 128, NOT_PROPOSED: 372 });
  });

  it('is not continued after the member has failed', async () => {
    expect(await burst(() => Promise.reject(lost))).to.include({ OUTCOME_UNKNOWN: 128, NOT_PROPOSED: 372 });
  });
});

describe('a burst of writes that Synod holds', () => {
  it('is sent a part at a time, without a wait for the responses', async () => {
    const clock = new FakeClock();
    let sent = 0;
    const transact = () => new Promise(() => (sent += 1));
    const store = withCallWindow({ transact } as unknown as StoreConnection, clock, 50);
    for (let count = 0; count < 500; count += 1) void store.transact(write, { timeoutMs: 1000 });
    expect(sent).to.equal(128);
    await timeControl(clock).pass(160);
    expect(sent).to.equal(500);
  });
});
