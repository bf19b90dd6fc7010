import { expect } from 'chai';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { runCommand } from '../processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../processes/temporary-directory.js';
import { startLocalCluster } from '../support/local-cluster.js';

describe('synod etcdutl', () => {
  let directory: TemporaryDirectory;
  const etcdutl = (line: string) =>
    runCommand(['etcdutl', ...line.split(' ').map((word) => word.replace('DIR', directory.path))]);

  before(async () => {
    directory = await temporaryDirectory();
    const cluster = await startLocalCluster(1);
    const flags = ['--format', 'etcd', '--timeout', '2m', '--endpoints', cluster.endpoints[0]!];
    const saved = await runCommand(['snapshot', 'save', join(directory.path, 'file'), ...flags]);
    await cluster.close();
    expect(saved).to.include({ exit: 0 });
  });
  after(() => directory.remove());

  it('takes flags before and between the commands, as the manual of Kubernetes has them', async () => {
    const lines = [
      '--data-dir DIR/a snapshot restore DIR/file',
      '--timeout 5s snapshot --skip-hash-check --data-dir=DIR/b restore DIR/file',
    ];
    for (const result of await Promise.all(lines.map(etcdutl))) expect(result).to.include({ exit: 0 });
    expect(await readdir(directory.path)).to.include.members(['a', 'b']);
  });

  it('restores the log into the data directory despite --wal-dir, and says so', async () => {
    const { exit, stderr } = await etcdutl('snapshot restore DIR/file --data-dir DIR/c --wal-dir DIR/wal');
    expect(exit).to.equal(0);
    expect(stderr).to.include('--wal-dir has no effect: the log is in the data directory');
  });

  it('prints the version in the form of etcdutl', async () => {
    expect((await etcdutl('version')).stdout).to.match(/^etcdutl version: (3\.\d+)\.\d+\nAPI version: \1\n/);
  });

  it('points to the online defragmentation', async () => {
    const { exit, stderr } = await etcdutl('defrag --data-dir DIR/a');
    expect(exit).to.equal(64);
    expect(stderr).to.include('etcdctl defrag');
  });
});
