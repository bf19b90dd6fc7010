import { expect } from 'chai';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import type { Server } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { peerPortOffset } from '../../../src/server/addresses.js';
import { describeError, EtcdClient, failure, puts, range, txn } from '../../api/etcd/etcd-client.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands, RunningCommand } from './command.js';
import type { Flood } from './flood.js';
import { slowLink } from './slow-link.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

const TTL = 5n;
const renewalIntervalMs = 5000 / 3;
const leastRenewals = 6;

const floods: Record<string, Flood & { readonly isAtFollower?: boolean }> = {
  // These keep the event loops of all replicas busy.
  gets: { kind: 'get', openRequests: 2000 },
  lists: { kind: 'list', openRequests: 6 },
  // These fill the sockets between the follower and the leader.
  'puts of 50 kB at that follower': {
    kind: 'put',
    openRequests: 1000,
    valueBytes: 50_000,
    isAtFollower: true,
  },
  'puts of 50 kB through the gateway of that follower': {
    kind: 'json-put',
    openRequests: 1000,
    valueBytes: 50_000,
    isAtFollower: true,
  },
};

const addressOf = (port: number): string => `127.0.0.1:${port}`;

// sim/timing/flooded-leases has further floods, but no sockets and no cost of CPU time.
describe('A lease of 5 s at a follower, with peer links of 8 MB/s', function () {
  this.timeout(2 * hangLimitMs);
  let directory: TemporaryDirectory;
  let links: Server[] = [];
  let replicas: { readonly address: string; readonly client: EtcdClient }[] = [];

  const findFollower = () =>
    until('a follower serves', hangLimitMs, async () => {
      for (const replica of replicas) {
        if ((await failure(replica.client.range(range('any')))) !== 'no error') return undefined;
        const { header, leader } = await replica.client.status({});
        if (header?.memberId !== leader) return replica;
      }
      return undefined;
    });

  before(async () => {
    directory = await temporaryDirectory();
    const ports = await freePorts(3);
    const peerPorts = ports.map((port) => port + peerPortOffset);
    const dialled = await freePorts(3);
    links = await Promise.all(dialled.map((port, index) => slowLink(port, peerPorts[index]!, 8e6)));
    const peers = dialled.map((port, index) => `${index + 1}=${addressOf(port)}`).join(',');
    const started = ports.map((port, index) =>
      new RunningCommand([
        'serve',
        `--id=${index + 1}`,
        `--peers=${peers}`,
        `--listen=${addressOf(port)}`,
        `--peer-listen=${addressOf(port + peerPortOffset)}`,
        `--data-dir=${join(directory.path, String(index))}`,
      ]).printed('stdout', /\n/),
    );
    await Promise.all(started);
    replicas = ports.map(addressOf).map((address) => ({ address, client: new EtcdClient(address) }));
    const { client } = await findFollower();
    for (let first = 0; first < 10_000; first += 125)
      await client.txn(
        txn(
          [],
          Array.from({ length: 125 }, (_, index) => puts(`/keys/${first + index}`, 'v'.repeat(256))),
        ),
      );
  });

  after(async () => {
    for (const { client } of replicas) client.close();
    await killCommands();
    for (const link of links) link.close();
    await directory.remove();
  });

  for (const [name, flood] of Object.entries(floods)) {
    it(`lasts only if it is renewed, beside ${name}`, async () => {
      const follower = await findFollower();
      const { client } = follower;
      const { ID } = await client.leaseGrant({ TTL, ID: 0n });
      const abandoned = await client.leaseGrant({ TTL, ID: 0n });
      const addresses = (flood.isAtFollower === true ? [follower] : replicas).map(({ address }) => address);
      const child = fork(new URL('flood.js', import.meta.url), [JSON.stringify(flood), ...addresses]);
      const exited = once(child, 'exit');
      let floodResponses = 0;
      child.on('message', (count: number) => (floodResponses = count));
      const renewals: Promise<unknown>[] = [];
      const renew = () => client.leaseKeepAlive([{ ID }]).then(([response]) => response?.TTL, describeError);
      const timer = setInterval(() => renewals.push(renew()), renewalIntervalMs);
      try {
        await sleep(leastRenewals * renewalIntervalMs);
        expect([...new Set(await Promise.all(renewals))]).to.deep.equal([TTL]);
        await until('the flood is served, and the other lease expires', hangLimitMs, async () => {
          const left = await client.leaseTimeToLive({ ID: abandoned.ID, keys: false });
          return (floodResponses > 0 && left.TTL === -1n) || undefined;
        });
        expect(await renew()).to.equal(TTL);
      } finally {
        clearInterval(timer);
        child.kill('SIGKILL');
        await exited;
      }
    });
  }
});
