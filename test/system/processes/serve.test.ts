import { expect } from 'chai';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeDisk } from '../../../src/nodejs/disk.js';
import { QuarantineMarker } from '../../../src/replica/directory/quarantine.js';
import { peerAddressOf, peerPortOffset } from '../../../src/server/addresses.js';
import { latestVersion } from '../../../src/state/versions.js';
import { partOf } from '../../correctness/scenarios/report.js';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { killCommands, runCommand, RunningCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

describe('synod serve', () => {
  afterEach(killCommands);

  const single = async () => {
    const [port] = await freePorts(1);
    const address = `127.0.0.1:${port}`;
    return {
      address,
      flags: ['serve', '--id', '1', '--peers', `1=${peerAddressOf(address)}`, '--in-memory'],
    };
  };

  for (const signal of partOf('signal of serve', ['SIGINT', 'SIGTERM'] as const)) {
    it(`prints its startup messages with --in-memory, and exits with code 0 on ${signal}`, async () => {
      const { address, flags } = await single();
      const serve = new RunningCommand(flags);
      await serve.printed('stdout', /\n/);
      expect(serve.stdout).to.equal(`replica 1 pid ${serve.pid} ${address}\n`);
      expect(serve.stderr).to.match(/^replica 1 keeps its state in memory/m);
      expect(serve.stderr).not.to.contain('encrypted');
      const put = await runClient(['put', 'key', 'value', '--endpoints', address]);
      expect(put.exitCode).to.equal(0);
      serve.kill(signal);
      expect((await serve.exited).exit).to.equal(0);
    });
  }

  describe('on disk', () => {
    let directory: TemporaryDirectory;
    beforeEach(async () => {
      directory = await temporaryDirectory();
    });
    afterEach(async () => {
      await killCommands();
      await directory.remove();
    });
    const listening = async (serve: RunningCommand): Promise<RunningCommand> => {
      await serve.printed('stdout', /\n/);
      return serve;
    };
    const onDisk = async () => {
      const { address, flags } = await single();
      const data = join(directory.path, 'data');
      return {
        address,
        data,
        flags: [...flags.filter((flag) => flag !== '--in-memory'), '--data-dir', data],
      };
    };

    it('stores its state in ./data-ID, and recovers after kill -9', async () => {
      const { address, flags } = await single();
      const commandLine = flags.filter((flag) => flag !== '--in-memory');
      const first = await listening(new RunningCommand(commandLine, {}, directory.path));
      expect(first.stderr).to.match(/^replica 1 stores its state in data-1; /m);
      expect(await readdir(directory.path)).to.deep.equal(['data-1']);
      expect((await runClient(['put', 'key', 'value', '--endpoints', address])).exitCode).to.equal(0);
      first.kill('SIGKILL');
      await first.exited;
      await listening(new RunningCommand(commandLine, {}, directory.path));
      expect((await runClient(['get', 'key', '--endpoints', address])).stdout).to.equal('value\n');
    });

    it('exits with code 78 if its directory is in use or belongs to another replica', async () => {
      const { address, data, flags } = await onDisk();
      const first = await listening(new RunningCommand(flags));
      const refused = async (commandLine: readonly string[], pattern: RegExp): Promise<void> => {
        const { exit, stdout, stderr } = await runCommand([...commandLine, '--log-level', 'silent']);
        expect([exit, stdout]).to.deep.equal([78, '']);
        expect(stderr)
          .to.match(/^synod: [^\n]+\n$/)
          .and.to.match(pattern);
      };
      await refused(flags, /is in use by/);
      first.kill('SIGTERM');
      await first.exited;
      await refused(
        ['serve', '--id', '2', '--peers', `2=${peerAddressOf(address)}`, '--data-dir', data],
        /belongs to replica 1; this is replica 2/,
      );
      await refused(
        [...flags, '--cluster-id', 'other'],
        /belongs to cluster [0-9a-f]+; this replica is in cluster other/,
      );
    });

    it('has the engine of its directory, and exits with code 78 if --engine names another', async () => {
      const { address, flags } = await onDisk();
      const start = async (...engine: string[]): Promise<unknown> => {
        const serve = await listening(new RunningCommand([...flags, ...engine]));
        const { stdout } = await runClient(['status', '--json', '--endpoints', address]);
        serve.kill('SIGTERM');
        await serve.exited;
        return (JSON.parse(stdout) as { replicas: [{ engine: string }] }).replicas[0].engine;
      };
      expect(await start('--engine', 'omnipaxos')).to.equal('omnipaxos');
      expect(await start()).to.equal('omnipaxos');
      const { exit, stderr } = await runCommand([...flags, '--engine', 'paxos']);
      expect(exit).to.equal(78);
      expect(stderr).to.match(/omnipaxos.*paxos/);
    });

    it('exits with code 74 if its directory is quarantined', async () => {
      const { data, flags } = await onDisk();
      const first = await listening(new RunningCommand(flags));
      first.kill('SIGTERM');
      await first.exited;
      await (await QuarantineMarker.read(nodeDisk(data))).set(1024);
      const { exit, stderr } = await runCommand([...flags, '--log-level', 'silent']);
      expect(exit).to.equal(74);
      expect(stderr).to.match(/^synod: .* at slot 1024 .* --rebuild.*\n$/);
    });
  });

  it('exits with code 78 if a majority of its peers uses another engine', async () => {
    const ports = await freePorts(3);
    const peers = ports.map((port, index) => `${index + 1}=127.0.0.1:${port + peerPortOffset}`).join(',');
    const flags = (id: number, engine: string) => [
      ...['serve', '--id', String(id), '--peers', peers, '--in-memory', '--engine', engine],
      ...['--log-level', 'silent'],
    ];
    const others = [1, 2].map((id) => new RunningCommand(flags(id, 'omnipaxos')));
    for (const other of others) await other.printed('stdout', /\n/);
    const { exit, stderr } = await runCommand(flags(3, 'paxos'));
    expect(exit).to.equal(78);
    expect(stderr).to.match(
      /\nsynod: replica 3 .*rejected replica 3: .* its engine is paxos, not omnipaxos[^\n]*\n$/,
    );
  });

  it('warns with --insecure about missing encryption if it listens beyond loopback', async () => {
    const [port] = await freePorts(1);
    // A loopback address in a form that is not recognized as one.
    const address = `[::ffff:127.0.0.1]:${port}`;
    const serve = new RunningCommand([
      ...['serve', '--id', '1', '--peers', `1=${peerAddressOf(address)}`, '--in-memory', '--insecure'],
    ]);
    await serve.printed('stdout', /\n/);
    const warnings = /^warning: (\S+) .* connections are not encrypted or authenticated$/gm;
    const warned = [...serve.stderr.matchAll(warnings)].map(([, listening]) => listening);
    expect(warned).to.deep.equal([address, peerAddressOf(address)]);
  });

  it('listens on Unix sockets', async () => {
    const directory = await temporaryDirectory();
    try {
      const address = `unix:${join(directory.path, 'replica.sock')}`;
      const serve = new RunningCommand(['serve', '--id', '1', '--peers', `1=${address}.peer`, '--in-memory']);
      await serve.printed('stdout', /\n/);
      expect(serve.stdout).to.equal(`replica 1 pid ${serve.pid} ${address}\n`);
      expect((await runClient(['put', 'key', 'value', '--endpoints', address])).exitCode).to.equal(0);
    } finally {
      await killCommands();
      await directory.remove();
    }
  });

  it('exits with code 69 if its address is in use', async () => {
    const { address, flags } = await single();
    const serve = new RunningCommand(flags);
    await serve.printed('stdout', /\n/);
    const second = await runCommand([...flags, '--log-level', 'silent']);
    expect(second).to.deep.equal({
      exit: 69,
      stdout: '',
      stderr: `synod: cannot listen on ${address}: address already in use\n`,
    });
  });

  it('exits with code 69 if its address is not local', async () => {
    const { flags } = await single();
    const { exit, stderr } = await runCommand([
      ...flags,
      '--insecure',
      '--listen',
      '192.0.2.1:7101',
      '--log-level',
      'silent',
    ]);
    expect(exit).to.equal(69);
    expect(stderr).to.match(/^synod: cannot listen on 192\.0\.2\.1:7101: not an address of this machine$/m);
  });

  it('logs JSON lines from the given level, without keys or values', async () => {
    const { address, flags } = await single();
    const serve = new RunningCommand(flags, { SYNOD_LOG_LEVEL: 'debug' });
    await serve.printed('stdout', /\n/);
    await runClient(['put', 'some-key', 'some-value', '--endpoints', address]);
    serve.kill('SIGTERM');
    const { stderr } = await serve.exited;
    const lines = stderr.split('\n').filter((line) => line.startsWith('{'));
    const logs = lines.map((line) => JSON.parse(line) as { level: string; msg: string; replica: number });
    expect(logs.find(({ msg }) => msg === 'listening')).to.include({ level: 'info', replica: 1 });
    expect(logs.some(({ level }) => level === 'debug')).to.equal(true);
    expect(stderr).not.to.match(/some-key|some-value/);
  });

  it('names its build in the first log line, the status and a metric, as synod version does', async () => {
    const { version } = JSON.parse(await readFile('package.json', 'utf8')) as { version: string };
    const commit = (await readFile('build/commit', 'utf8')).trim();
    const build = { version, commit, maxStateVersion: latestVersion.number };
    expect(JSON.parse((await runCommand(['version', '--json'])).stdout)).to.include(build);

    const { address, flags } = await single();
    const serve = new RunningCommand(flags, { SYNOD_LOG_LEVEL: 'info' });
    await serve.printed('stdout', /\n/);
    const status = await runClient(['status', '--json', '--endpoints', address]);
    expect((JSON.parse(status.stdout) as { replicas: object[] }).replicas[0]).to.include(build);
    expect(await (await fetch(`http://${address}/metrics`)).text()).to.include(
      `synod_build_info{version="${version}",commit="${commit}",max_state_version="${latestVersion.number}"} 1`,
    );
    expect(JSON.parse(serve.stderr.split('\n')[0]!)).to.include({ event: 'starting', ...build });
  });

  it('exits with code 70 and prints one line after an uncaught error', async () => {
    const { flags } = await single();
    const crash =
      "setInterval(() => { if (process.listenerCount('uncaughtException') > 0) throw new Error('out of the blue'); }, 50)";
    const serve = new RunningCommand([...flags, '--log-level', 'silent'], {
      NODE_OPTIONS: `--import "data:text/javascript,${encodeURIComponent(crash)}"`,
    });
    const { exit, stderr } = await serve.exited;
    expect(exit).to.equal(70);
    expect(stderr).to.match(/^synod: internal error: out of the blue .*\n$/m);
    expect(stderr).not.to.match(/^\s+at /m);
  });

  it('exits with the code of the cause if the replica stops itself', async () => {
    const clients = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const peers = clients.map((address, index) => `${index + 1}=${peerAddressOf(address)}`).join();
    const start = (id: string) =>
      new RunningCommand(['serve', '--id', id, '--peers', peers, '--in-memory', '--log-level', 'silent']);
    const lost = start('1');
    for (const replica of [lost, start('2')]) await replica.printed('stdout', /\n/);
    expect((await runClient(['put', 'key', 'value', '--endpoints', clients.join()])).exitCode).to.equal(0);
    lost.kill('SIGKILL');
    await lost.exited;
    const { exit, stderr } = await start('1').exited;
    expect(exit).to.equal(78);
    expect(stderr.match(/^synod: .*$/gm)).to.have.length(1);
    expect(stderr).to.match(
      /^synod: replica 1 shut down to protect its data: replica 2 has recorded a different incarnation of replica 1 .+$/m,
    );
  });
});
