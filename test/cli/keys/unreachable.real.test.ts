import { expect } from 'chai';
import { PassThrough } from 'node:stream';
import { InspectServiceService as inspection } from '../../../gen/synod/inspect/v1/inspect.js';
import { KVServiceService as definition } from '../../../gen/synod/kv/v1/kv.js';
import { serveUnary } from '../../../src/rpc/handlers.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitText, runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { serve, type Served } from '../../support/served.js';
import { timingOut } from '../../support/timing-out.js';
import { until } from '../../support/until.js';
import { FakeTerminal, runCommandLine } from '../fake-terminal.js';

/** A store that answers only requests to open and close sessions. */
const silentStore = (onRequest = (): unknown => undefined): Promise<Served> =>
  serve((server) => {
    const { get, put, append, openSession, closeSession } = definition;
    for (const { path } of [inspection.getStatus, get, put, append])
      server.add(path, { request: 'single', handle: () => void onRequest() });
    serveUnary(server, openSession, () => Promise.resolve({ clientId: 1 }));
    serveUnary(server, closeSession, () => Promise.resolve({}));
  });

describe('Commands on an unreachable cluster', () => {
  it('print the error of every endpoint on one line, and exit with code 2', async () => {
    const [first, second] = await freePorts(2);
    const endpoints = [`127.0.0.1:${first}`, `127.0.0.1:${second}`, 'unix:/nonexistent/socket'];
    const tried =
      `(127.0.0.1:${first}: connection refused; 127.0.0.1:${second}: connection refused; ` +
      'unix:/nonexistent/socket: no such socket)';
    const flags = ['--endpoints', endpoints.join(',')];
    const expected = [
      [['get', 'key'], `get timed out after ${hangLimitText} ${tried}`],
      [['put', 'key', 'value'], `put timed out after ${hangLimitText} ${tried}; nothing was written`],
      [['status'], `no replica reachable ${tried}`],
    ] as const;
    for (const [commandLine, message] of expected) {
      const { exitCode, stdout, stderr } = await timingOut(6, () => runClient([...commandLine, ...flags]));
      expect({ exitCode, stdout, stderr }).to.deep.equal({
        exitCode: 2,
        stdout: '',
        stderr: `synod: ${message}\n`,
      });
    }
  });

  it('print the error of every endpoint with --json', async () => {
    const [port] = await freePorts(1);
    const endpoint = `127.0.0.1:${port}`;
    for (const command of [['get', 'key'], ['status']]) {
      const flags = ['--endpoints', endpoint, '--json'];
      const { exitCode, stdout, stderr } = await timingOut(2, () => runClient([...command, ...flags]));
      expect([exitCode, stderr]).to.deep.equal([2, '']);
      expect(JSON.parse(stdout))
        .to.have.nested.property('error.endpoints')
        .that.deep.equals([{ endpoint, problem: 'connection refused' }]);
    }
  });

  it('report an unknown outcome after a write has timed out', async () => {
    const store = await silentStore();
    try {
      const flags = ['--endpoints', store.address];
      const write = await timingOut(1, () => runClient(['put', 'key', 'value', ...flags]));
      expect(write.exitCode).to.equal(2);
      expect(write.stderr).to.match(
        /^synod: put timed out after 2m .*; outcome unknown: .*read the key before.*\n$/,
      );
      const json = await timingOut(1, () => runClient(['append', 'key', 'value', ...flags, '--json']));
      expect(JSON.parse(json.stdout)).to.have.property('error').that.includes({
        kind: 'timed-out',
        outcome: 'unknown',
      });
      const read = await timingOut(1, () => runClient(['get', 'key', ...flags]));
      expect(read.stderr).to.equal(
        `synod: get timed out after ${hangLimitText} (${store.address}: no response in time)\n`,
      );
    } finally {
      await store.close();
    }
  });

  it('exit with code 130 on Ctrl-C, and report an unknown outcome for a write in flight', async () => {
    let requestCount = 0;
    const store = await silentStore(() => (requestCount += 1));
    try {
      const expected = [
        [['put', 'key', 'value'], /^synod: interrupted; outcome unknown: .*\n$/],
        [['get', 'key'], /^synod: interrupted\n$/],
        [['status'], /^synod: interrupted\n$/],
      ] as const;
      for (const [commandLine, pattern] of expected) {
        const before = requestCount;
        const terminal = new FakeTerminal();
        // Only the interrupt can end the command before the test times out.
        const running = runCommandLine(
          [...commandLine, '--endpoints', store.address, '--timeout', '60m'],
          terminal,
        );
        await until('the request arrives', hangLimitMs, () => requestCount > before || undefined);
        terminal.interrupt();
        const { exitCode, stdout, stderr } = await running;
        expect([exitCode, stdout]).to.deep.equal([130, '']);
        expect(stderr).to.match(pattern);
      }
    } finally {
      await store.close();
    }
  });

  it('exit on Ctrl-C while they read standard input', async () => {
    const terminal = new FakeTerminal();
    terminal.openInput = () => new PassThrough();
    const running = runCommandLine(['put', 'key', '-'], terminal);
    terminal.interrupt();
    expect(await running).to.deep.equal({
      exitCode: 130,
      stdout: '',
      stderr: 'synod: interrupted; nothing was written\n',
    });
  });
});
