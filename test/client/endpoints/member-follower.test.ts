import { expect } from 'chai';
import { BaseClerk } from '../../../src/client/base-clerk.js';
import { ClusterBinding } from '../../../src/client/endpoints/cluster-binding.js';
import type { ReplicaConnection } from '../../../src/client/endpoints/endpoint-selector.js';
import { MemberFollower } from '../../../src/client/endpoints/member-follower.js';
import { RoundRobinSelector } from '../../../src/client/endpoints/round-robin-selector.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { FakeClock } from '../../support/fake-clock.js';
import { attemptTimeoutMs, timeControl, type TimeControl } from '../clerk-fixture.js';
import { callError, FakeEndpoint } from '../fake-store.js';

const refused = () => callError({ message: 'connection refused' });

describe('a clerk that follows the members of its cluster', () => {
  let clock: FakeClock;
  let time: TimeControl;
  let replicas: Map<string, FakeEndpoint>;
  /** What every replica answers. */
  let members: (string | undefined)[];
  let requests: number;
  let onRequest: () => void;
  let clerk: BaseClerk;
  let selector: RoundRobinSelector;
  let follower: MemberFollower;
  let closing: Cancellation;

  const replica = (address: string): FakeEndpoint => {
    const known = replicas.get(address) ?? new FakeEndpoint(address, clock, () => 1);
    if (!replicas.has(address)) known.clusterId = 'red';
    replicas.set(address, known);
    return known;
  };
  /** Nothing listens at the address. */
  const stop = (address: string): void => {
    const stopped = replica(address);
    stopped.clusterId = undefined;
    stopped.answer = stopped.open = refused;
  };
  const connect = (address: string): ReplicaConnection => {
    const endpoint = replica(address);
    endpoint.isClosed = false;
    return {
      address,
      execute: (request, options) => endpoint.execute(request, options),
      listMembers: () => {
        requests += 1;
        onRequest();
        return endpoint.clusterId === undefined ? Promise.reject(refused()) : Promise.resolve(members);
      },
      close: () => endpoint.close(),
    };
  };
  const start = (...given: readonly string[]): void => {
    const binding = new ClusterBinding(given.map(connect), clock);
    selector = new RoundRobinSelector(binding.endpoints, seededRandom(1));
    const options = { selector, clock, closing };
    follower = new MemberFollower({ ...options, binding, connect, timeoutMs: attemptTimeoutMs });
    clerk = new BaseClerk({ ...options, attemptTimeoutMs, sequenceWindow: 1024 });
  };
  const used = (): string[] => selector.connections.map(({ address }) => address);

  beforeEach(() => {
    clock = new FakeClock();
    time = timeControl(clock);
    replicas = new Map();
    requests = 0;
    onRequest = () => undefined;
    closing = new Cancellation();
  });

  it('asks nothing before its first call, and nothing after its end', async () => {
    members = ['a'];
    start('a');
    await time.pass(5000);
    expect(requests).to.equal(0);
    await clerk.get('k');
    await time.pass(10_000);
    expect(requests).to.be.within(5, 12);
    const before = requests;
    onRequest = () => closing.abort();
    await time.pass(10_000);
    expect([requests, clock.waiting]).to.deep.equal([before + 1, 0]);
  });

  it('goes on at members that it was not given, when all others have left', async () => {
    members = ['a', 'b'];
    start('a');
    await clerk.put('k', 'v');
    await time.pass(2000);
    expect(used()).to.deep.equal(['a', 'b']);
    members = ['b', 'c'];
    stop('a');
    await time.finish(clerk.put('k', 'v'));
    await time.pass(2000);
    members = ['c'];
    await time.pass(4000);
    expect(used()).to.deep.equal(['a', 'c']);
    expect(replica('b').isClosed).to.equal(true);
    await time.finish(clerk.put('k', 'v'));
    expect(replica('c').count('operation')).to.be.above(0);
  });

  it('asks at once when a replica sends another hash', async () => {
    members = ['a'];
    start('a');
    await clerk.get('k');
    await time.pass(10_000);
    members = ['a', 'b'];
    follower.onHash(7);
    await time.pass(110);
    expect(used()).to.deep.equal(['a', 'b']);
    const before = requests;
    follower.onHash(7);
    follower.onHash(0);
    await time.pass(100);
    expect(requests).to.equal(before);
  });

  it('leaves out members that it cannot reach, and those of another cluster', async () => {
    members = ['inside:1', 'other:1'];
    stop('inside:1');
    replica('other:1').clusterId = 'blue';
    start('proxy:1');
    await clerk.get('k');
    await time.pass(5000);
    expect(used()).to.deep.equal(['proxy:1']);
    expect(replica('other:1').requests).to.deep.equal([]);
  });

  it('stays at the endpoints that it was given while they answer, also if another replica leads', async () => {
    members = ['a', 'b'];
    start('a');
    replica('a').leader = 'b';
    for (let call = 0; call < 5; call += 1) {
      await time.finish(clerk.get('k'));
      await time.pass(1000);
    }
    expect(used()).to.deep.equal(['a', 'b']);
    expect(replica('a').count('operation')).to.equal(5);
    expect(replica('b').requests).to.deep.equal([]);
  });

  it('keeps a member while its address is not known', async () => {
    members = ['a', 'b'];
    start('a');
    await clerk.get('k');
    await time.pass(2000);
    members = ['a', undefined];
    await time.pass(5000);
    expect(used()).to.deep.equal(['a', 'b']);
  });

  it('does not follow an address that has left to a new cluster', async () => {
    members = ['a', 'b'];
    start('a', 'b');
    await clerk.put('k', 'v');
    await time.pass(2000);
    members = ['b'];
    await time.pass(5000);
    replica('a').clusterId = 'blue';
    const before = replica('a').requests.length;
    await time.finish(clerk.put('k', 'v'));
    expect(replica('a').requests).to.have.lengthOf(before);
    expect(replica('b').count('operation')).to.be.above(0);
  });
});
