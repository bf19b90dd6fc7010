import { expect } from 'chai';
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { commandPath, runCommand } from '../processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../processes/temporary-directory.js';
import { startLocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

/** Runs `synod serve` with network, mount and process namespaces of its own, as a container does. */
const container = (directory: string, name: string): ChildProcess => {
  const socket = `unix:${join(directory, name)}`;
  const flags = ['--id', '1', '--peers', `1=${socket}.peer`, '--log-level', 'silent'];
  const serve = [commandPath, 'serve', ...flags, '--data-dir', join(directory, 'data')];
  return spawn('unshare', ['-nmpf', '--kill-child', process.execPath, ...serve]);
};

const hasStarted = async ({ stdout }: ChildProcess): Promise<boolean> =>
  (await text(stdout!.take(1))).startsWith('replica 1 pid');

describe('a data directory on a read-only mount', () => {
  it('can be saved by `snapshot save --data-dir`', async () => {
    const directory = await temporaryDirectory();
    const [data, file] = [join(directory.path, 'data'), join(directory.path, 'backup')];
    const cluster = await startLocalCluster(1, { dataDirectory: data });
    const put = await runCommand(['put', 'key', 'value', '--endpoints', cluster.endpoints.join()]);
    await cluster.close();
    const mount = (...words: string[]) => spawnSync('mount', words, { encoding: 'utf8' }).stderr;
    expect(mount('--bind', data, data) + mount('-o', 'remount,bind,ro', data)).to.equal('');
    const saved = await runCommand(['snapshot', 'save', file, '--data-dir', data]);
    spawnSync('umount', [data]);
    await directory.remove();
    expect([put.exit, saved.exit], saved.stderr).to.deep.equal([0, 0]);
    expect(saved.stdout).to.match(/^keys +1$/m);
  });
});

describe('a data directory on a volume of two containers', () => {
  let directory: TemporaryDirectory;
  const containers: ChildProcess[] = [];
  const start = (name: string): ChildProcess => {
    const started = container(directory.path, name);
    containers.push(started);
    return started;
  };

  beforeEach(async () => {
    directory = await temporaryDirectory();
  });
  afterEach(async () => {
    for (const started of containers.splice(0)) started.kill('SIGKILL');
    await directory.remove();
  });

  it('is used by one replica at a time, and by the next one after kill -9', async () => {
    const first = start('first');
    expect(await hasStarted(first)).to.equal(true);
    const second = start('second');
    const [problem] = await Promise.all([text(second.stderr!), once(second, 'close')]);
    expect([problem, second.exitCode]).to.deep.equal([
      `synod: the data directory ${join(directory.path, 'data')} is in use by another process. Stop that process first, ` +
        'or specify another directory\n',
      78,
    ]);
    first.kill('SIGKILL');
    await until(
      'the next replica starts',
      hangLimitMs,
      async () => (await hasStarted(start('next'))) || undefined,
    );
  });
});
