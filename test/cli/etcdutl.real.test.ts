import { expect } from 'chai';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runCommand } from '../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { startLocalCluster } from '../support/local-cluster.js';
import { FakeTerminal, runCommandLine } from './fake-terminal.js';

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

  it('shows its progress, but only on a terminal', async () => {
    const file = join(directory.path, 'file');
    const shown = async (...words: string[]) => {
      const terminal = new FakeTerminal();
      await runCommandLine(['etcdutl', 'snapshot', ...words], terminal);
      return [...new Set(terminal.shown.map((text) => text.replaceAll(/[\d.]+\w*B/g, 'N')))];
    };
    expect(await shown('restore', file, '--data-dir', `${file}.d`)).to.deep.equal(['read N', 'wrote N', '']);
    expect(await shown('status', file)).to.deep.equal(['hashed N of N', 'read N of N', '']);
    const { stderr } = await etcdutl('snapshot restore DIR/file --data-dir DIR/e');
    expect(stderr).to.match(/^[\w: ]*restored 0 keys[^\r\n]*\n$/);
  });

  for (const verb of ['restore', 'status'])
    it(`ends snapshot ${verb} at Ctrl-C, and leaves no member`, async () => {
      const file = join(directory.path, 'file');
      const flags = verb === 'restore' ? ['--data-dir', `${file}.interrupted`] : [];
      const terminal = new FakeTerminal();
      terminal.progress = () => terminal.interrupt();
      const result = await runCommandLine(['etcdutl', 'snapshot', verb, file, ...flags], terminal);
      expect(result.exitCode).to.equal(130);
      if (verb === 'restore')
        expect(await readdir(`${file}.interrupted/member`)).to.have.members(['lock', 'restore-incomplete']);
    });

  for (const [place, offset] of Object.entries({
    'an unused byte': 4000,
    'the header of a page': 3 * 4096,
  })) {
    it(`reports a wrong hash, and leaves no member, after damage to ${place}`, async () => {
      const file = join(directory.path, 'damaged');
      const bytes = await readFile(join(directory.path, 'file'));
      bytes[offset]! ^= 1;
      await writeFile(file, bytes);
      const result = await runCommandLine([
        'etcdutl',
        'snapshot',
        'restore',
        file,
        '--data-dir',
        `${file}.d`,
      ]);
      expect(result.exitCode).to.equal(74);
      expect(result.stderr).to.include('its SHA-256 does not match its content');
      expect(await readdir(directory.path, { recursive: true })).not.to.include('damaged.d/member');
    });
  }

  it('prints the version in the form of etcdutl', async () => {
    expect((await etcdutl('version')).stdout).to.match(/^etcdutl version: (3\.\d+)\.\d+\nAPI version: \1\n/);
  });
});
