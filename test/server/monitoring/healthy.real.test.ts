import { expect } from 'chai';
import { AuthService } from '../../../gen/etcdserverpb/rpc.js';
import { MembersServiceService } from '../../../gen/synod/members/v1/members.js';
import { ShardServiceService } from '../../../gen/synod/shard/v1/shard.js';
import { UsageServiceService } from '../../../gen/synod/usage/v1/usage.js';
import { LockService } from '../../../gen/v3lockpb/v3lock.js';
import { Clerk } from '../../../src/client/clerk.js';
import { CallCounters } from '../../../src/server/monitoring/call-counters.js';
import { EtcdClient, failure, put } from '../../api/etcd/etcd-client.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { callOptions, RawClient } from '../../support/raw-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { holdWhileAnotherWaits, secondsBesidesHold, takeTurns } from './lock-turns.js';

describe('the metrics of a healthy replica', () => {
  let directory: TemporaryDirectory;
  let cluster: LocalCluster;
  let address: string;
  let client: EtcdClient;

  /** The values of the series that have this name, and each of these texts among their labels. */
  async function valuesOf(name: string, ...labels: string[]): Promise<number[]> {
    const page = await (await fetch(`http://${address}/metrics`)).text();
    return page
      .split('\n')
      .filter((line) => line.split(/[{ ]/)[0] === name && labels.every((label) => line.includes(label)))
      .map((line) => Number(line.split(' ').at(-1)));
  }

  async function sumOf(name: string, ...labels: string[]): Promise<number> {
    const values = await valuesOf(name, ...labels);
    return values.reduce((sum, value) => sum + value, 0);
  }

  const secondsOf = (method: string): Promise<number> =>
    sumOf('grpc_server_handling_seconds_sum', `grpc_method="${method}"`);
  const countOf = (method: string): Promise<number> =>
    sumOf('grpc_server_handling_seconds_count', `grpc_method="${method}"`);

  beforeEach(async () => {
    directory = await temporaryDirectory();
    cluster = await startLocalCluster(1, { dataDirectory: directory.path, stateMemoryBytes: 2 ** 20 });
    address = cluster.endpoints.join();
    client = new EtcdClient(address);
  });
  afterEach(async () => {
    client.close();
    await cluster.close();
    await directory.remove();
  });

  for (const method of ['Lock', 'Campaign'] as const) {
    it(`leave the wait of ${method} out of its duration`, async () => {
      const limitSeconds = await takeTurns(client, method);
      expect(await countOf(method)).to.equal(2);
      expect(await secondsOf(method))
        .to.be.above(0)
        .and.below(limitSeconds);
    });
  }

  it('leave out the wait of a client of the gateway that gives up', async () => {
    const limitSeconds = await secondsBesidesHold(async () => {
      await client.unary(LockService.lock)({ name: Buffer.from('Lock'), lease: 0n });
      const giveUp = new AbortController();
      const body = JSON.stringify({ name: btoa('Lock') });
      const waiter = fetch(`http://${address}/v3/lock/lock`, { method: 'POST', body, signal: giveUp.signal });
      await holdWhileAnotherWaits(client, 'Lock');
      giveUp.abort();
      await failure(waiter);
      await until('the call has ended', hangLimitMs, async () => (await countOf('Lock')) === 2 || undefined);
    });
    expect(await secondsOf('Lock')).to.be.below(limitSeconds);
  });

  it('leave out the second for which Traffic counts', async () => {
    const startMs = performance.now();
    await client.unary(UsageServiceService.traffic)({ prefix: Buffer.alloc(0), depth: 1, limit: 0 });
    const elapsedSeconds = (performance.now() - startMs) / 1000;
    expect(await countOf('Traffic')).to.equal(1);
    expect(await secondsOf('Traffic')).to.be.below(elapsedSeconds - 0.9);
  });

  it('leave out the hashing of passwords, and the procedures of operators', async () => {
    const { prototype } = CallCounters;
    const original = Object.getOwnPropertyDescriptors(prototype);
    const waiting: string[] = [];
    prototype.beginWait = ({ path }) => {
      waiting.push(path.replace(/.*\//, ''));
      return () => undefined;
    };
    const root = { name: 'root', password: 'secret', hashedPassword: '', options: undefined };
    const join = ShardServiceService.join.requestDeserialize(Buffer.alloc(0));
    try {
      await client.put(put('key', 'value'));
      await client.unary(UsageServiceService.space)({ prefix: Buffer.alloc(0), depth: 1, limit: 0 });
      await failure(client.moveLeader({ targetID: 1n }));
      await failure(client.memberPromote({ ID: 1n }));
      await failure(client.memberRemove({ ID: 1n }));
      await failure(client.unary(MembersServiceService.change)({ add: [9], remove: [] }));
      await failure(client.unary(ShardServiceService.join)(join));
      await client.unary(AuthService.userAdd)(root);
      await client.unary(AuthService.userChangePassword)(root);
      await client.unary(AuthService.userGrantRole)({ user: 'root', role: 'root' });
      await client.unary(AuthService.authEnable)({});
      await client.authenticate(root);
    } finally {
      Object.defineProperties(prototype, original);
    }
    expect(waiting.join(' ')).to.equal(
      'Space MoveLeader MemberPromote MemberRemove Change Join UserAdd UserChangePassword Authenticate',
    );
  });

  it('count no failure when a new clerk asks for the cluster id', async () => {
    await using clerk = new Clerk({ endpoints: [address] });
    await clerk.put('key', 'value');
    expect(await sumOf('grpc_server_handled_total', 'FailedPrecondition')).to.equal(0);
  });

  it('count the failure of a call for another cluster', async () => {
    const raw = new RawClient(address);
    await failure(raw.get({ key: 'key' }, { ...callOptions, clusterId: 'another' }));
    raw.close();
    expect(await sumOf('grpc_server_handled_total', 'FailedPrecondition')).to.equal(1);
  });

  it("have the methods on etcd's dashboard before their first call", async () => {
    for (const method of ['Range', 'Put', 'Watch', 'LeaseKeepAlive']) {
      const label = `grpc_method="${method}"`;
      expect(await valuesOf('grpc_server_started_total', label), method).to.deep.equal([0]);
      expect(await valuesOf('grpc_server_handled_total', label, '"OK"'), method).to.deep.equal([0]);
    }
  });

  const commitDelay = 'etcd_disk_backend_commit_duration_seconds';

  it('count no time for a commit that holds back no write', async () => {
    await client.put(put('large', 'x'.repeat(1_200_000)));
    await client.defragment({});
    await client.put(put('large', 'y'.repeat(600_000)));
    // The first commit is the move from memory.
    await until(
      'two commits end',
      hangLimitMs,
      async () => (await sumOf(`${commitDelay}_count`)) >= 2 || undefined,
    );
    expect(await sumOf(`${commitDelay}_sum`)).to.equal(0);
    expect(await sumOf('synod_state_commit_seconds_sum')).to.be.above(0);
  });

  it('count the time for which commits hold back writes', async () => {
    const value = 'x'.repeat(2 ** 20);
    await until('writes outrun a commit', hangLimitMs, async () => {
      await Promise.all(Array.from({ length: 8 }, (_, key) => client.put(put(`key ${key}`, value))));
      return (await sumOf(`${commitDelay}_sum`)) > 0 || undefined;
    });
  });
});
