import { Client, credentials } from '@grpc/grpc-js';
import { expect } from 'chai';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { mock } from 'node:test';
import {
  MaintenanceService,
  WatchCreateRequest,
  WatchService,
  type WatchResponse,
} from '../../gen/etcdserverpb/rpc.js';
import { startReplica } from '../../src/index.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { EtcdClient, failure, put } from '../api/etcd/etcd-client.js';
import { etcdAt, eventually } from '../api/shards/three-groups.js';
import { archivedThrough, restore } from '../backup/archive/archived-cluster.js';
import { runCommandLine } from '../cli/fake-terminal.js';
import { freePorts } from '../support/free-ports.js';
import { Groups } from '../support/groups.js';
import { runClient } from '../support/run-client.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';

const written = async (client: EtcdClient): Promise<bigint> =>
  (await client.put(put('key', ''))).header!.revision;

describe('several restores of one cluster', () => {
  let directory: TemporaryDirectory;
  const at = (name: string): string => join(directory.path, name);
  async function save(name: string, address: string): Promise<void> {
    const { exitCode, stderr } = await runClient(['snapshot', 'save', at(name), '--endpoints', address]);
    expect(exitCode, stderr).to.equal(0);
  }

  before(async () => {
    directory = await temporaryDirectory();
    const optionsOf = () => ({ backups: { directory: at('archive'), archive: true } });
    await Groups.with({ groups: 1, optionsOf }, async (groups) => {
      await archivedThrough(at('archive'), await written(etcdAt(groups)(1)));
      await save('file', groups.endpoints(1).join());
    });
  });
  afterEach(() => mock.restoreAll());
  after(() => directory.remove());

  /** Restores all members of a cluster of three, and returns a function that starts one. */
  async function restoredMembers(name: string, engine: 'paxos' | 'omnipaxos') {
    const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    const peers = addresses.map((address, index) => ({ id: index + 1, address: peerAddressOf(address) }));
    const list = peers.map(({ id, address }) => `${id}=${address}`).join();
    let clusterId = '';
    for (const { id } of peers) {
      const place = ['--data-dir', at(`${name}-${id}`), '--id', `${id}`, '--peers', list, '--engine', engine];
      const { stdout } = await runCommandLine(['snapshot', 'restore', at('file'), '--json', ...place]);
      ({ clusterId } = JSON.parse(stdout) as { clusterId: string });
    }
    const start = (id: number) =>
      startReplica({
        id,
        peers,
        engine,
        clusterId,
        listen: addresses[id - 1]!,
        dataDirectory: at(`${name}-${id}`),
      });
    return { addresses, start };
  }

  it('issue no revision twice, from whichever file or archive', async () => {
    const revisions: bigint[] = [];
    const sources = [['file'], ['file'], ['later'], ['later'], ['archive', '--at', 'latest'], ['file']];
    for (const [name = '', ...flags] of sources) {
      const restored = await restore(directory.path, at(name), ...flags);
      await restored.use(async (client, address) => {
        revisions.push(await written(client), await written(client));
        if (revisions.length === 2) await save('later', address);
      });
    }
    expect(revisions).to.deep.equal([...new Set(revisions)].sort((one, other) => Number(one - other)));
  });

  for (const engine of ['paxos', 'omnipaxos'] as const)
    it(`end a watch of the earlier one that arrives before the members of ${engine} have met`, async () => {
      const earlier = await (await restore(directory.path, at('file'))).use(written);
      const { addresses, start } = await restoredMembers(engine, engine);
      const replicas = [await start(1)];
      const client = new EtcdClient(addresses[0]!);
      const channel = new Client(addresses[0]!, credentials.createInsecure());
      const { path, requestSerialize, responseDeserialize } = WatchService.watch;
      const watch = channel.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
      watch.on('error', () => undefined);
      try {
        const value = {
          ...WatchCreateRequest.decode(Buffer.alloc(0)),
          key: Buffer.from('key'),
          startRevision: earlier + 1n,
        };
        watch.write({ requestUnion: { $case: 'createRequest', value } });
        const responses: WatchResponse[] = [];
        watch.on('data', (response: WatchResponse) => responses.push(response));
        // The response to a later call on the same connection shows that the watch has arrived.
        await new Promise((resolve) =>
          channel.makeUnaryRequest(
            MaintenanceService.status.path,
            MaintenanceService.status.requestSerialize,
            () => undefined,
            {},
            resolve,
          ),
        );
        const firstWrite = written(client);
        replicas.push(await start(2), await start(3));
        expect(Number(await firstWrite)).to.be.above(Number(earlier));
        await eventually('the watch has responded twice', () => responses.length > 1);
        expect(Number(responses[1]!.compactRevision)).to.be.above(Number(earlier));
        await eventually(
          'all have one state',
          () => new Set(replicas.map((each) => each.status().digest)).size === 1,
        );
      } finally {
        watch.cancel();
        channel.close();
        client.close();
        for (const replica of replicas) await replica.close();
      }
    });

  for (const year of [1970, 2100])
    it(`refuse a clock that shows the year ${year}`, async () => {
      const { addresses, start } = await restoredMembers(`${year}`, 'omnipaxos');
      const realNow = Date.now;
      let offsetMs = Date.UTC(year, 5) - realNow();
      mock.method(Date, 'now', () => realNow() + offsetMs);
      const names = await readdir(directory.path);
      const refused = await restore(directory.path, at('file'));
      expect(refused.exitCode).to.equal(74);
      expect(refused.stderr).to.match(new RegExp(`clock shows ${year}-.*--bump-revision`));
      expect(await readdir(directory.path)).to.deep.equal(names);
      const explicit = await restore(directory.path, at('file'), '--bump-revision', '1000');
      expect(await explicit.use(written)).to.equal(1003n);

      const replicas = await Promise.all([1, 2, 3].map(start));
      const client = new EtcdClient(addresses[0]!);
      try {
        expect(await failure(client.put(put('key', '')))).to.include('UNAVAILABLE');
        expect(replicas[0]!.status().serving).to.equal(false);
        expect(JSON.stringify(replicas[0]!.status())).to.include(`clock shows ${year}-`);
        offsetMs = 0;
        await eventually('all serve', () => replicas.every((each) => each.status().serving));
      } finally {
        client.close();
        for (const replica of replicas) await replica.close();
      }
    });
});
