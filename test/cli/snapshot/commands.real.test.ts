import { expect } from 'chai';
import { cpSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SnapshotServiceService as definition } from '../../../gen/synod/snapshot/v1/snapshot.js';
import { SnapshotError } from '../../../src/backup/restore/errors.js';
import { restoreSnapshot } from '../../../src/backup/restore/restore.js';
import { startReplica } from '../../../src/server/start-replica.js';
import { EtcdClient, put } from '../../api/etcd/etcd-client.js';
import { freePorts } from '../../support/free-ports.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { rejection } from '../../support/rejection.js';
import { hangLimitText } from '../../support/run-client.js';
import { serve, serveSilence } from '../../support/served.js';
import { FakeTerminal, runCommandLine } from '../fake-terminal.js';

const failed = (exitCode: number, message: RegExp) => ({ exitCode, stdout: '', message });

describe('synod snapshot', () => {
  let cluster: LocalCluster;
  let directory: string;
  const inDirectory = (name: string): string => join(directory, name);
  const save = (file: string, ...flags: string[]) =>
    runCommandLine(['snapshot', 'save', file, '--endpoints', cluster.endpoints.join(','), ...flags]);
  const restore = (file: string, ...flags: string[]) =>
    runCommandLine(['snapshot', 'restore', file, ...flags]);

  const expectFailure = async (
    running: ReturnType<typeof runCommandLine>,
    expected: ReturnType<typeof failed>,
  ): Promise<void> => {
    const { exitCode, stdout, stderr } = await running;
    expect({ exitCode, stdout }, stderr).to.deep.equal({ exitCode: expected.exitCode, stdout: '' });
    expect(stderr)
      .to.match(/^synod: [^\n]+\n$/)
      .and.to.match(expected.message);
  };

  before(async () => {
    cluster = await startLocalCluster(1);
    for (const key of ['a', 'b', 'c']) {
      await runCommandLine(['put', key, `value of ${key}`, '--endpoints', cluster.endpoints.join(',')]);
    }
  });
  after(() => cluster.close());
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'synod-snapshot-'));
  });
  afterEach(() => rm(directory, { recursive: true }));

  describe('save', () => {
    it('prints slot, keys, bytes, digest and endpoint, and shows progress', async () => {
      const terminal = new FakeTerminal();
      const file = inDirectory('backup');
      const { exitCode, stdout, stderr } = await runCommandLine(
        ['snapshot', 'save', file, '--endpoints', cluster.endpoints.join(',')],
        terminal,
      );
      expect([exitCode, stderr]).to.deep.equal([0, '']);
      const fields = new Map(
        stdout
          .trimEnd()
          .split('\n')
          .map((line) => line.split(/ +/) as [string, string]),
      );
      expect([...fields.keys()]).to.deep.equal(['file', 'through', 'keys', 'bytes', 'digest', 'endpoint']);
      expect(fields.get('file')).to.equal(file);
      expect(Number(fields.get('through'))).to.be.at.least(2);
      expect(fields.get('keys')).to.equal('3');
      expect(fields.get('digest')).to.match(/^[0-9a-f]{32,}$/);
      expect(fields.get('endpoint')).to.equal(cluster.endpoints[0]);
      expect(await readdir(directory)).to.deep.equal(['backup']);
      expect(terminal.shown[0]).to.equal('preparing the snapshot');
      expect(terminal.shown.slice(-2)).to.deep.equal([`saved ${fields.get('bytes')}B`, '']);
    });

    it('saves an empty store, which can be restored', async () => {
      const file = inDirectory('empty');
      const empty = await startLocalCluster(1);
      const saved = await runCommandLine([
        'snapshot',
        'save',
        file,
        '--json',
        '--endpoints',
        empty.endpoints.join(),
      ]);
      await empty.close();
      expect(JSON.parse(saved.stdout)).to.include({ keys: 0 });
      const { exitCode } = await restore(file, '--data-dir', inDirectory('restored'), '--replicas', '3');
      expect(exitCode).to.equal(0);
    });

    it('overwrites an existing file only with --force', async () => {
      const file = inDirectory('backup');
      await writeFile(file, 'precious');
      await expectFailure(save(file), failed(64, /already exists; .* --force$/m));
      expect(await readFile(file, 'utf8')).to.equal('precious');
      expect((await save(file, '--force')).exitCode).to.equal(0);
      expect(await readFile(file, 'utf8')).not.to.equal('precious');
    });

    it('tries the next endpoint if one is unreachable', async () => {
      const [port] = await freePorts(1);
      const endpoints = [`127.0.0.1:${port}`, ...cluster.endpoints].join(',');
      const { exitCode, stdout } = await runCommandLine([
        ...['snapshot', 'save', inDirectory('backup'), '--json', '--endpoints', endpoints],
      ]);
      expect(exitCode).to.equal(0);
      expect(JSON.parse(stdout)).to.include({ keys: 3, endpoint: cluster.endpoints[0] });
    });

    it('exits with code 2 if no endpoint is reachable, and leaves no file', async () => {
      const [port] = await freePorts(1);
      const silent = await serve((server) => serveSilence(server, definition.save));
      try {
        const saveFrom = (endpoint: string, timeout: string) =>
          runCommandLine([
            'snapshot',
            'save',
            inDirectory('x'),
            '--timeout',
            timeout,
            '--endpoints',
            endpoint,
          ]);
        await expectFailure(
          saveFrom(`127.0.0.1:${port}`, hangLimitText),
          failed(2, /tried 127\.0\.0\.1:\d+; last error: connection refused\); nothing was saved$/m),
        );
        await expectFailure(
          saveFrom(silent.address, '200ms'),
          failed(2, /tried .*; last error: no response within 200ms\); nothing was saved$/m),
        );
      } finally {
        await silent.close();
      }
      expect(await readdir(directory)).to.deep.equal([]);
    });

    it('exits with code 0 on Ctrl-C, and leaves no file', async () => {
      const silent = await serve((server) => serveSilence(server, definition.save));
      try {
        const terminal = new FakeTerminal();
        setTimeout(() => terminal.interrupt(), 100);
        const commandLine = ['snapshot', 'save', inDirectory('x'), '--endpoints', silent.address];
        expect(await runCommandLine(commandLine, terminal)).to.deep.equal({
          exitCode: 130,
          stdout: '',
          stderr: 'synod: interrupted; nothing was saved\n',
        });
      } finally {
        await silent.close();
      }
      expect(await readdir(directory)).to.deep.equal([]);
    });

    it('exits with code 74 if the file cannot be written', async () => {
      const file = inDirectory(join('nowhere', 'backup'));
      await expectFailure(save(file), failed(74, /nowhere.*no such file or directory/));
    });
  });

  describe('save --data-dir', () => {
    const saveDirectory = (file: string, dataDirectory: string, ...flags: string[]) =>
      runCommandLine(['snapshot', 'save', file, '--data-dir', dataDirectory, ...flags]);

    for (const engine of ['paxos', 'omnipaxos'] as const) {
      it(`saves the state of a stopped replica of ${engine}, which can be restored`, async () => {
        const [data, file] = [inDirectory('data'), inDirectory('backup')];
        const stopped = await startLocalCluster(1, { engine, dataDirectory: data });
        await runCommandLine(['put', 'key', 'value', '--endpoints', stopped.endpoints.join()]);
        await expectFailure(saveDirectory(file, data), failed(78, /is in use by another process/));
        await stopped.close();
        const saved = await saveDirectory(file, data);
        expect(saved.exitCode, saved.stderr).to.equal(0);
        expect(saved.stdout).to.match(/^replica +1\nthrough +[1-9]\d*\nkeys +1\n/m);
        expect(saved.stderr).to.match(
          /Other replicas may hold later acknowledged writes.*combines all remaining directories\n$/,
        );
        const restored = JSON.parse(
          (await restore(file, '--data-dir', inDirectory('restored'), '--replicas', '3', '--json')).stdout,
        ) as unknown;
        expect(restored).to.include({ keys: 1 });
      });
    }

    it('has the last acknowledged write of a single replica that was killed', async () => {
      const [data, killed] = [inDirectory('data'), inDirectory('killed')];
      const running = await startLocalCluster(1, { dataDirectory: data });
      const client = new EtcdClient(running.endpoints[0]!);
      await client.put(put('last', ''));
      cpSync(data, killed, { recursive: true, filter: (path) => !path.endsWith('/lock') });
      client.close();
      await running.close();
      expect((await saveDirectory(inDirectory('backup'), killed)).stdout).to.match(/^keys +1$/m);
    });

    it('fails after damage to the log, and names the command that takes what is left', async () => {
      const [data, file] = [inDirectory('data'), inDirectory('backup')];
      const stopped = await startLocalCluster(1, { dataDirectory: data });
      for (const key of ['first', 'damaged', 'third', 'fourth'])
        await runCommandLine(['put', key, 'value', '--endpoints', stopped.endpoints.join()]);
      await stopped.close();
      for (const name of (await readdir(data)).filter((each) => each.endsWith('.segment'))) {
        const text = await readFile(join(data, name), 'latin1');
        await writeFile(join(data, name), text.replace('damaged', 'eamaged'), 'latin1');
      }
      await expectFailure(saveDirectory(file, data), failed(74, /is damaged.*`synod member salvage/));
      expect(await readdir(directory)).to.deep.equal(['data']);
    });

    it('rejects directories that are missing, empty or not those of a replica', async () => {
      const file = inDirectory('backup');
      await expectFailure(saveDirectory(file, inDirectory('gone')), failed(64, /gone: no such directory$/m));
      await expectFailure(saveDirectory(file, directory), failed(78, /has no file identity/));
      // With a majority, a replica soon writes its address and the limits to the log.
      const peers = (await freePorts(3)).map((port, index) => ({
        id: index + 1,
        address: `127.0.0.1:${port}`,
      }));
      const stopped = await startReplica({ id: 1, peers, dataDirectory: inDirectory('data') });
      await stopped.close();
      await expectFailure(
        saveDirectory(file, inDirectory('data')),
        failed(74, /has neither a readable snapshot nor a log/),
      );
    });
  });

  describe('restore', () => {
    const one = (target: string) => ['--data-dir', target, '--id', '1', '--peers', '1=127.0.0.1:7101'];

    it('rejects a truncated, altered or invalid file with exit code 74, and creates nothing', async () => {
      const file = inDirectory('backup');
      await save(file);
      const good = await readFile(file);
      const flipped = (offset: number): Buffer => {
        const bytes = Buffer.from(good);
        bytes[offset]! ^= 1;
        return bytes;
      };
      const wrong = [
        Buffer.alloc(0),
        good.subarray(0, good.length / 2),
        good.subarray(0, good.length - 1),
        Buffer.concat([good, Buffer.from([0])]),
        flipped(0),
        flipped(Math.floor(good.length / 2)),
        flipped(good.length - 1),
        Buffer.from('{"keys": 3}\n'.repeat(100)),
      ];
      const target = inDirectory('restored');
      for (const [index, bytes] of wrong.entries()) {
        const path = inDirectory(`wrong-${index}`);
        await writeFile(path, bytes);
        await expectFailure(restore(path, ...one(target)), failed(74, new RegExp(`wrong-${index} `)));
        await expectFailure(
          restore(path, '--data-dir', target, '--replicas', '3'),
          failed(74, new RegExp(`wrong-${index} `)),
        );
        expect(await readdir(directory)).not.to.include('restored');
      }
    });

    it('reports a missing file as a usage error', async () => {
      await expectFailure(
        restore(inDirectory('missing'), ...one(inDirectory('restored'))),
        failed(64, /missing: no such file$/m),
      );
    });

    it('rejects a directory that is not empty with exit code 78', async () => {
      const file = inDirectory('backup');
      await save(file);
      for (const flags of [one(directory), ['--data-dir', directory, '--replicas', '1']]) {
        await expectFailure(
          restore(file, ...flags),
          failed(78, /is not empty \(it contains backup\); choose/),
        );
      }
      expect(await readdir(directory)).to.deep.equal(['backup']);
    });

    it('restores into the root of a new volume, and keeps its lost+found', async () => {
      const file = inDirectory('backup');
      await save(file);
      const [single, whole] = [inDirectory('single'), inDirectory('whole')];
      for (const [volume, flags] of [
        [single, one(single)],
        [whole, ['--data-dir', whole, '--replicas', '1']],
      ] as const) {
        await mkdir(join(volume, 'lost+found'), { recursive: true });
        const { exitCode, stderr } = await restore(file, ...flags);
        expect(exitCode, stderr).to.equal(0);
        expect(await readdir(volume)).to.include('lost+found');
        await expectFailure(restore(file, ...flags), failed(78, /is not empty/));
      }
    });

    it('rejects peers without the id of the replica', async () => {
      const file = inDirectory('backup');
      await save(file);
      const flags = ['--data-dir', inDirectory('restored'), '--id', '2', '--peers', '1=127.0.0.1:7101'];
      await expectFailure(restore(file, ...flags), failed(64, /do not include .* own id 2/));
    });

    it('gives replicas the same state and cluster id only if they have the same bump', async () => {
      const file = inDirectory('backup');
      await save(file);
      const restored = async (id: string, ...flags: string[]) => {
        const target = inDirectory([id, ...flags].join('-'));
        const place = ['--data-dir', target, '--id', id, '--peers', '1=a:1,2=b:1'];
        const { stdout } = await restore(file, '--json', ...place, ...flags);
        return JSON.parse(stdout) as { clusterId: string };
      };
      const first = await restored('1');
      expect(await restored('2')).to.deep.equal(first);
      const others = [
        await restored('2', '--bump-revision', '0'),
        await restored('2', '--bump-revision', '1024000000000'),
      ];
      expect(new Set([first, ...others].map(({ clusterId }) => clusterId)).size).to.equal(3);
    });

    it('rejects a bump that is no whole number or too large, and creates nothing', async () => {
      const file = inDirectory('backup');
      await save(file);
      for (const bump of ['-1', '1.5', '1e9', '9007199254740992']) {
        const { exitCode, stderr } = await restore(
          file,
          ...one(inDirectory('new')),
          `--bump-revision=${bump}`,
        );
        expect(exitCode).to.equal(64);
        expect(stderr).to.include('a whole number from 0 to 9007199254740991');
      }
      const options = { path: file, dataDirectory: inDirectory('new'), id: 1, engine: 'paxos' };
      const peers = [{ id: 1, address: 'a:1' }];
      for (const bumpRevision of [-1, 1.5, NaN, Number.MAX_SAFE_INTEGER]) {
        const { message } = await rejection(
          restoreSnapshot({ ...options, peers, bumpRevision }),
          SnapshotError,
        );
        expect(message).to.include('cannot be bumped');
      }
      expect(await readdir(directory)).to.deep.equal(['backup']);
    });

    it('shows progress while it reads the file and while it writes each directory', async () => {
      const file = inDirectory('backup');
      await save(file);
      const terminal = new FakeTerminal();
      const flags = ['--data-dir', inDirectory('restored'), '--replicas', '2'];
      await runCommandLine(['snapshot', 'restore', file, ...flags], terminal);
      expect([...new Set(terminal.shown.map((text) => text.replaceAll(/[\d.]+\w*B/g, 'N')))]).to.deep.equal([
        ...[
          'replica 1: read N of N',
          'replica 1: wrote N',
          'replica 2: read N of N',
          'replica 2: wrote N',
          '',
        ],
      ]);
    });

    it('derives the cluster id from the file and the peers', async () => {
      const file = inDirectory('backup');
      await save(file);
      const clusterIdOf = async (id: number, peers: string): Promise<unknown> => {
        const target = inDirectory(`replica-${id}-of-${peers.length}`);
        const { stdout } = await restore(
          file,
          '--json',
          '--data-dir',
          target,
          '--id',
          String(id),
          '--peers',
          peers,
        );
        return (JSON.parse(stdout) as { clusterId: unknown }).clusterId;
      };
      const first = await clusterIdOf(1, '1=a:1,2=b:1');
      expect(first).to.be.a('string');
      expect(await clusterIdOf(2, '1=a:1,2=b:1')).to.equal(first);
      expect(await clusterIdOf(1, '1=a:1,2=b:1,3=c:1')).not.to.equal(first);
    });
  });
});
