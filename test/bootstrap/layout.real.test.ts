import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { cp, mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KVService } from '../../gen/etcdserverpb/rpc.js';
import { realClock } from '../../src/nodejs/clock.js';
import { openDirectory } from '../../src/nodejs/directory.js';
import { DirectoryInUse } from '../../src/nodejs/directory-lock.js';
import { readOnlyDisk } from '../../src/nodejs/disk.js';
import { realRandom } from '../../src/nodejs/random.js';
import { openDataDirectory } from '../../src/replica/directory/data-directory.js';
import { DirectoryMismatch, storedIdentity } from '../../src/replica/directory/identity.js';
import { replicaId } from '../../src/replicated-log/ids.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { replicaConfig, type ReplicaConfig } from '../../src/server/config.js';
import { saveDirectory } from '../../src/backup/save-directory.js';
import { forceNewCluster } from '../../src/server/force-new-cluster.js';
import { findState, newMemberDirectory, ReplicaFiles } from '../../src/bootstrap/layout.js';
import type { RunningReplica } from '../../src/server/services/client-services.js';
import { SnapshotError } from '../../src/backup/restore/errors.js';
import { runReplica } from '../../src/server/start-replica.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { writeChecksummedFile } from '../../src/storage/checksummed-file.js';
import { put, range } from '../api/etcd/etcd-client.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { freePorts } from '../support/free-ports.js';
import { rejection } from '../support/rejection.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { callAt } from '../support/users.js';

const segmentBytes = 64 * 1024;

describe('the place of the files in a data directory', () => {
  let parent: TemporaryDirectory;
  let data: string;
  let peers: string[];
  let events: string[];
  let failures: unknown[];
  const running = new Set<RunningReplica>();
  const record = (event: string) => void events.push(event);
  const logger = { ...silentLogger, info: record, warn: record };
  const names = (...path: string[]) => readdirSync(join(...path)).sort();
  const waitFor = (what: string, check: () => boolean) =>
    until(what, hangLimitMs, () => check() || undefined);

  async function run(options: Parameters<typeof replicaConfig>[0], more: Partial<ReplicaConfig>) {
    const onFailure = (error: unknown) => void failures.push(error);
    const config = replicaConfig({ ...options, listen: '127.0.0.1:0', logger, onFailure });
    const replica = await runReplica({ ...config, segmentBytes, layout: 'etcd', ...more });
    running.add(replica);
    await waitFor('it serves', () => replica.serving);
    return replica;
  }

  const start = (options = {}, more: Partial<ReplicaConfig> = {}) =>
    run({ id: 1, peers: [{ id: 1, address: peers[0]! }], dataDirectory: data, ...options }, more);

  async function stop(replica: RunningReplica): Promise<void> {
    running.delete(replica);
    await replica.close();
  }

  const write = ({ address }: RunningReplica, key: string, value = 'value') =>
    callAt(address)(KVService.put, put(key, value));
  const read = async ({ address }: RunningReplica, key: string) =>
    (await callAt(address)(KVService.range, range(key))).kvs[0]?.value.toString();

  /** Creates a directory as the last release without `member/` did. */
  async function createOld(): Promise<void> {
    const members = [{ id: replicaId(1), address: peers[0]! }];
    const identity = { engine: 'omnipaxos', members, sessionParameters: defaultSessionParameters };
    const { log } = await openDataDirectory({
      ...{ disk: await openDirectory(data), clock: realClock, random: realRandom, segmentBytes },
      expected: { ...identity, replica: replicaId(1), clusterId: undefined },
      ...{ newClusterId: 'old', initialStateVersion: 9, fatal: () => undefined },
    });
    await log.close();
  }

  /** The replica raises the state version while its files are at the top. */
  async function startOld(options = {}) {
    await createOld();
    return start(options);
  }

  /** Returns a trace that copies the directory at each step, as a killed process would leave it. */
  function crashes() {
    const copies: string[] = [];
    const trace = () => {
      copies.push(join(parent.path, `crash-${copies.length}`));
      execFileSync('cp', ['-a', data, copies.at(-1)!]);
    };
    return { copies, trace };
  }

  const save = (directory: string) =>
    saveDirectory(directory, { path: join(parent.path, 'saved'), signal: new AbortController().signal });

  beforeEach(async () => {
    parent = await temporaryDirectory();
    [data, events, failures] = [join(parent.path, 'data'), [], []];
    peers = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  });
  afterEach(async () => {
    await Promise.all([...running].map(stop));
    await parent.remove();
    expect(failures).to.deep.equal([]);
  });

  it('says how to keep its data after etcd has started on the directory', async () => {
    const replica = await start();
    await write(replica, 'key');
    await stop(replica);
    const ofEtcd = ['snap', 'wal'].map((name) => join(data, 'member', name));
    for (const folder of ofEtcd) await mkdir(folder);
    expect(await start().catch(String)).to.include("To use Synod's data, move snap and wal out of");
    for (const folder of ofEtcd) await rm(folder, { recursive: true });
    expect(await read(await start(), 'key')).to.equal('value');
  });

  it('is the top for `serve`, which still opens them beside the data of etcd, and warns', async () => {
    const first = await start({}, { layout: 'plain' });
    await write(first, 'key');
    await stop(first);
    await mkdir(join(data, 'member', 'wal'), { recursive: true });
    expect(await read(await start({}, { layout: 'plain' }), 'key')).to.equal('value');
    expect(events).to.include('etcd-data-ignored');
  });

  it('excludes etcd even if a killed etcd has left its probe', async () => {
    await mkdir(join(data, 'member'), { recursive: true });
    await writeFile(join(data, 'member', '.touch'), '');
    await start();
    expect(names(data, 'member', '.touch')).to.deep.equal([]);
  });

  it('is member/ for a new member, where `serve` and a reader find them, and the lock holds', async () => {
    await mkdir(data);
    await writeFile(join(data, 'config'), '');
    const first = await start();
    await write(first, 'key');
    expect(names(data)).to.deep.equal(['config', 'member']);
    for (const directory of [data, join(data, 'member')]) {
      await rejection(ReplicaFiles.open(directory, 'plain'), DirectoryInUse);
      await rejection(save(directory), DirectoryInUse);
    }
    await stop(first);
    expect(await save(data)).to.include({ keys: 1 });
    expect(await read(await start({}, { layout: 'plain' }), 'key')).to.equal('value');
    expect(names(data)).to.deep.equal(['config', 'member']);
  });

  it('stays at the top while the log is below state version 10, and changes at the first start after that', async () => {
    const large = { stateMemoryBytes: 64 * 1024 };
    const value = 'v'.repeat(16 * 1024);
    const first = await startOld(large);
    let count = 0;
    while (!names(data).some((name) => /^state-\d+$/.test(name))) await write(first, `key-${count++}`, value);
    await stop(first);
    expect(names(data)).to.include('identity').and.not.include('member');
    expect(events).to.include('files-beside-member').and.not.include('files-moved');

    const second = await start(large);
    expect(events).to.include('files-moved');
    expect(names(data)).to.deep.equal(['member']);
    expect(names(data, 'member')).to.include('.touch');
    await rejection(ReplicaFiles.open(data, 'etcd'), DirectoryInUse);
    for (let more = 0; more < 20; more += 1) await write(second, `key-${count++}`, value);
    await stop(second);
    expect(await save(data)).to.include({ keys: count });
    expect(await read(await start(large), 'key-0')).to.equal(value);
  });

  it('is member/ for a new member of a cluster that began below state version 10', async () => {
    await write(await startOld(), 'key');
    const joined = join(parent.path, 'joined');
    await mkdir(joined);
    await writeFile(join(joined, 'config'), '');
    const second = await run({ join: [peers[0]!], peerAddress: peers[1]!, dataDirectory: joined }, {});
    expect(names(joined)).to.deep.equal(['config', 'member']);
    expect(await read(second, 'key')).to.equal('value');
  });

  it('has the whole state after a crash at each step of the move', async () => {
    const old = await startOld();
    await write(old, 'key');
    await stop(old);
    const [{ digest }, all] = [await save(data), await readOnlyDisk(data).list()];
    const { copies, trace } = crashes();
    const files = await ReplicaFiles.open(data, 'etcd', trace);
    await files.moveBelowMember();
    await files.release();
    expect(copies).to.have.length(2 * all.length + 1);
    for (const copy of copies) {
      expect(await save(copy), copy).to.include({ digest });
      const again = await ReplicaFiles.open(copy, 'etcd');
      await again.moveBelowMember();
      await again.release();
      expect(names(copy).filter((name) => name !== 'lock')).to.deep.equal(['member']);
      expect(await again.disk.list()).to.deep.equal(all);
    }
  });

  it('stays at the top, and the replica serves, if member/ cannot be created', async () => {
    await stop(await startOld());
    await mkdir(join(data, 'member', 'notes'), { recursive: true });
    const replica = await start();
    expect(events).to.include('files-not-moved');
    await write(replica, 'key');
    expect(names(data).filter((name) => name.startsWith('.'))).to.deep.equal([]);
  });

  it('is refused if there are two states, even of the same replica', async () => {
    await stop(await startOld());
    await rejection(newMemberDirectory(data), DirectoryMismatch);
    for (const name of await readOnlyDisk(data).list())
      await cp(join(data, name), join(data, 'member', name));
    for (const attempt of [() => start(), () => start({}, { layout: 'plain' }), () => save(data)])
      expect((await rejection<DirectoryMismatch>(attempt(), DirectoryMismatch)).message).to.include(
        'two states',
      );
  });

  describe('with --force-new-cluster', () => {
    const force = (dataDirectory: string, trace: () => void = () => undefined) =>
      forceNewCluster({ dataDirectory, peerAddress: peers[0]!, logger, trace });
    const clusterOf = async (directory: string) =>
      (await storedIdentity(readOnlyDisk(await findState(directory, 'etcd'))))!.clusterId;

    it('has the old cluster or the new one after a crash at each step, and forces only once', async () => {
      const old = await startOld();
      await write(old, 'key');
      await stop(old);
      const { digest } = await save(data);
      const { copies, trace } = crashes();
      await force(data, trace);
      const forced = await clusterOf(data);
      const found = new Set<string>();
      for (const copy of copies) {
        const before = await clusterOf(copy);
        found.add(before);
        if (before === 'old') expect(await save(copy), copy).to.include({ digest });
        else {
          await force(copy);
          expect(await clusterOf(copy), copy).to.equal(forced);
          expect(names(copy, 'member'), copy).to.deep.equal(names(data, 'member'));
        }
        await rm(copy, { recursive: true });
      }
      expect([...found]).to.deep.equal(['old', forced]);
      expect(await save(join(data, 'member', `before-${forced}`))).to.include({ digest });
      expect(await read(await start(), 'key')).to.equal('value');
    });

    it('remembers the flag of a first start, and forgets it after a start without it', async () => {
      const large = { stateMemoryBytes: 64 * 1024 };
      await force(data);
      const replica = await start(large, { isForced: true });
      const value = 'v'.repeat(16 * 1024);
      while (!names(data, 'member').some((name) => /^state-\d+$/.test(name)))
        await write(replica, 'key', value);
      await stop(replica);
      const first = await clusterOf(data);
      await force(data);
      expect(await clusterOf(data)).to.equal(first);
      await stop(await start(large));
      await force(data);
      expect(await clusterOf(data)).not.to.equal(first);
      expect(await read(await start(large), 'key')).to.equal(value);
    });

    it('changes nothing in a damaged directory', async () => {
      const old = await startOld();
      await write(old, 'key');
      await stop(old);
      await writeChecksummedFile(await openDirectory(data), 'suspect', { sinceSlot: 0 });
      const before = names(data);
      expect((await rejection(force(data), SnapshotError)).message).to.include('synod member salvage');
      expect(names(data)).to.deep.equal(before);
    });
  });
});
