import { expect } from 'chai';
import { join } from 'node:path';
import { peerPortOffset } from '../../../src/server/addresses.js';
import { itWhenExhaustive } from '../../support/exhaustive.js';
import { freePorts } from '../../support/free-ports.js';
import type { ExitedProcess } from '../../support/process.js';
import { hangLimitFlags, runClient } from '../../support/run-client.js';
import { killCommands, runCommand, RunningCommand } from './command.js';
import { devCluster } from './dev-cluster.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

const pairs = Array.from(
  { length: 12 },
  (_, index) => [`key-${index}`, `value ${index} ${'é'.repeat(index)}`] as const,
);

/** Parses the suggested command, without `./synod`. */
const nextCommand = (stderr: string): string[] =>
  (/^ {2}\.\/synod (.*)$/m.exec(stderr)?.[1] ?? '').split(' ');

describe('A cluster restored from a snapshot', () => {
  let directory: TemporaryDirectory;
  let file: string;

  const succeeded = async (running: Promise<ExitedProcess>): Promise<ExitedProcess> => {
    const ended = await running;
    expect(ended.exit, ended.stderr).to.equal(0);
    return ended;
  };
  const client = async (...commandLine: string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await runClient(commandLine);
    expect(exitCode, stderr).to.equal(0);
    return stdout;
  };
  const expectPairs = async (endpoints: string): Promise<void> => {
    for (const [key, value] of pairs.slice(-3)) {
      const stdout = await client('get', key, '--raw', '--endpoints', endpoints);
      expect(stdout).to.equal(value);
    }
  };

  before(async () => {
    directory = await temporaryDirectory();
    file = join(directory.path, 'backup');
    const { addresses, dev } = await devCluster(await freePorts(1), join(directory.path, 'first'));
    const endpoints = addresses.join();
    await Promise.all(pairs.map(([key, value]) => client('put', key, value, '--endpoints', endpoints)));
    const { stdout, stderr } = await succeeded(
      runCommand(['snapshot', 'save', file, '--endpoints', endpoints, ...hangLimitFlags]),
    );
    expect(stdout).to.match(/^keys +12$/m);
    // No progress, because standard error is not a terminal.
    expect(stderr).to.equal('');
    dev.pressCtrlC();
    await dev.exited;
  });
  afterEach(killCommands);
  after(() => directory.remove());

  it('starts with the suggested synod dev command, and has every value', async () => {
    const ports = await freePorts(3);
    const target = join(directory.path, 'restored');
    const { stderr } = await succeeded(
      runCommand([
        ...['snapshot', 'restore', file, '--data-dir', target, '--replicas', '3', '--port', String(ports[0])],
      ]),
    );
    const dev = new RunningCommand(nextCommand(stderr));
    const [, endpoints] = await dev.printed('stdout', /^ready: (.*)$/m);
    await expectPairs(endpoints!);
    await client('put', 'new', 'value', '--endpoints', endpoints!);
    dev.pressCtrlC();
    expect((await dev.exited).exit).to.equal(0);
    const again = await devCluster(ports, target);
    await expectPairs(again.addresses.join());
    const get = await client('get', 'new', '--endpoints', again.addresses.join());
    expect(get).to.equal('value\n');
  });

  itWhenExhaustive('starts with the suggested synod serve commands', async () => {
    const ports = await freePorts(2);
    const peers = ports.map((port, index) => `${index + 1}=127.0.0.1:${port + peerPortOffset}`).join();
    for (const id of ['1', '2']) {
      const target = join(directory.path, `replica-${id}`);
      const { stderr } = await succeeded(
        runCommand(['snapshot', 'restore', file, '--data-dir', target, '--id', id, '--peers', peers]),
      );
      const serve = new RunningCommand(nextCommand(stderr));
      await serve.printed('stdout', /^replica \d pid \d+ /m);
      expect(serve.stderr).to.contain(`stores its state in ${target}`);
    }
    await expectPairs(ports.map((port) => `127.0.0.1:${port}`).join());
  });
});
