import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '../../support/free-ports.js';
import { run } from './run.js';

/** Runs the command until it exits, or until it prints `ready`. */
async function synod(args: readonly string[], ready: RegExp) {
  const child = spawn(process.execPath, ['build/src/cli/main.js', ...args]);
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (data) => {
      output += String(data);
      if (!child.killed && ready.test(output)) child.kill('SIGTERM');
    });
  const [code] = (await once(child, 'close')) as [number];
  return { code, output };
}

/** Runs in its own mount namespace. */
describe('a first start on a disk that fills', () => {
  let mount: string;

  beforeEach(() => {
    mount = mkdtempSync(join(tmpdir(), 'synod-tmpfs-'));
    run('mount', '-t', 'tmpfs', '-o', 'size=64k', 'tmpfs', mount);
  });
  afterEach(() => {
    run('umount', mount);
    rmSync(mount, { recursive: true });
  });

  const flagsOf: Record<string, (client: string, peer: string) => string[]> = {
    dev: (client) => ['--replicas', '1', '--port', client.split(':')[1]!],
    serve: (client, peer) => ['--id', '1', '--peers', `1=${peer}`, '--listen', client],
    etcd: (client, peer) => [
      ...['--listen-client-urls', `http://${client}`, '--advertise-client-urls', `http://${client}`],
      ...['--listen-peer-urls', `http://${peer}`, '--initial-advertise-peer-urls', `http://${peer}`],
    ],
  };

  for (const [command, flags] of Object.entries(flagsOf))
    it(`ends synod ${command} with code 74 and the remedy, and succeeds once there is space`, async () => {
      const [client, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
      const args = [command, '--data-dir', join(mount, 'data'), ...flags(client!, peer!)];
      const ready = /"event":"serving"|^ready/m;
      const failed = await synod(args, ready);
      expect(failed.output).to.match(/^synod: .*no space left .*Free disk space/m);
      expect(failed.output).not.to.include('internal error');
      expect(failed.code).to.equal(74);
      run('mount', '-o', 'remount,size=160m', mount);
      const { code, output } = await synod(args, ready);
      expect(output).to.match(ready);
      expect(code).to.equal(0);
    });

  it('names the cause if not even the data directory can be created', async () => {
    run('mount', '-o', 'remount,nr_inodes=1', mount);
    const { output } = await synod(['dev', '--data-dir', join(mount, 'data')], /^ready/m);
    expect(output).to.include('has no space left');
  });
});
