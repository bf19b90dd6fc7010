import { expect } from 'chai';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseHistory } from '../../../src/check/history/json-lines.js';
import { checkLinearizable } from '../../../src/check/linearizable/linearizable.js';
import type { CheckReport } from '../../../src/cli/check/report.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { freePorts } from '../../support/free-ports.js';
import { lyingStore, type Lie, type LyingStore } from '../../support/lying-store.js';
import { hangLimitText, runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { timingOut } from '../../support/timing-out.js';
import { until } from '../../support/until.js';
import { FakeTerminal, runCommandLine, type CommandResult } from '../fake-terminal.js';

describe('synod check', () => {
  let store: LyingStore;
  let directory: TemporaryDirectory;
  const inDirectory = (name: string): string => join(directory.path, name);
  const files = () => ['--picture', inDirectory('picture.html'), '--history', inDirectory('history.jsonl')];
  const checking = (flags: readonly string[], terminal?: FakeTerminal): Promise<CommandResult> =>
    runClient(['check', '--endpoints', store.addresses.join(','), ...flags], terminal);
  const report = async (...flags: readonly string[]): Promise<CheckReport> =>
    JSON.parse((await checking([...flags, '--json'])).stdout) as CheckReport;
  const untilEachEndpointHas = (count: number): Promise<true> =>
    until(
      `${count} requests at each endpoint`,
      hangLimitMs,
      () => Math.min(...store.counts) > count || undefined,
    );

  beforeEach(async () => {
    store = await lyingStore(3);
    directory = await temporaryDirectory();
  });
  afterEach(async () => {
    await store.close();
    await directory.remove();
  });

  it('prints the verdict first, then statistics', async () => {
    const terminal = new FakeTerminal();
    const { exitCode, stdout, stderr } = await checking(['--duration', '1200ms', '--keys', '7'], terminal);
    expect([exitCode, stderr]).to.deep.equal([0, '']);
    expect(stdout).to.match(/^linearizable: \d+ responses on 7 keys\n/);
    expect(stdout).to.match(/^clients +16$/m);
    expect(stdout).to.match(/^requests +\d+: \d+ get, \d+ put, \d+ append, \d+ puthash$/m);
    expect(stdout).to.match(/^keys +7 under "check-[0-9a-f]{8}\/"$/m);
    // A slow run does not write all keys.
    expect(stdout).to.match(
      new RegExp(`^left in store +${store.keyCount} keys under "check-[0-9a-f]{8}/"$`, 'm'),
    );
    expect(store.keyCount).to.be.within(1, 7);
    expect(terminal.shown[0]).to.match(/^\ds of 1\.2s: \d+ responses \(\d+\/s\), longest pause \d+ms$/);
    expect(terminal.shown.at(-1)).to.equal('');
  });

  it('uses new keys in each run with the same prefix and seed, and respects --rate', async () => {
    const flags = ['--duration', '1s', '--prefix', 'mine/', '--seed', '5', '--rate', '100', '--clients', '4'];
    const [one, other] = [await report(...flags), await report(...flags)];
    expect([one.verdict, other.verdict]).to.deep.equal(['linearizable', 'linearizable']);
    expect(one.keyPrefix)
      .to.match(/^mine\/[0-9a-f]{8}\/$/)
      .and.not.to.equal(other.keyPrefix);
    expect([one.seed, one.clients, one.keys, one.interrupted]).to.deep.equal([5, 4, 64, false]);
    // Each key is read once more at the end. test/check/load has the lower limit of the rate, in virtual time.
    expect(one.answered).to.be.within(64, 64 + 104);
    expect(one.violation).to.equal(null);
    expect(await readdir(directory.path)).to.deep.equal([]);
  });

  const lies: readonly Lie[] = [
    { kind: 'stale-get', every: 10 },
    { kind: 'dropped-append', every: 10 },
    { kind: 'repeated-put', every: 4 },
  ];
  for (const lie of lies) {
    it(`detects a violation: ${lie.kind}`, async () => {
      store.lie = lie;
      const terminal = new FakeTerminal();
      const running = checking(['--duration', '10m', '--keys', '8', '--clients', '4', ...files()], terminal);
      const requests = () => store.counts.reduce((sum, count) => sum + count);
      await until('900 requests', hangLimitMs, () => requests() > 900 || undefined);
      terminal.interrupt();
      const { exitCode, stdout } = await running;
      expect(exitCode).to.equal(4);
      const [, key] = /^violated: key "([^"]*)" is not linearizable\nClient \d+ called /.exec(stdout)!;
      expect(stdout).to.contain(`picture       ${inDirectory('picture.html')}\n`);
      expect(await readFile(inDirectory('picture.html'), 'utf8')).to.contain(key!);
      const history = parseHistory(await readFile(inDirectory('history.jsonl'), 'utf8'));
      expect(checkLinearizable(history).kind).to.equal('violated');
    });
  }

  it('writes the history of a linearizable run with --history', async () => {
    const { history, calls, answered } = await report('--duration', '500ms', ...files());
    expect(history).to.equal(inDirectory('history.jsonl'));
    expect(parseHistory(await readFile(inDirectory('history.jsonl'), 'utf8'))).to.have.length(answered);
    expect(calls.get + calls.put + calls.append + calls.putHash).to.equal(answered);
    expect(await readdir(directory.path)).to.deep.equal(['history.jsonl']);
  });

  it('sends requests to every endpoint, and checks the responses so far after Ctrl-C', async () => {
    const terminal = new FakeTerminal();
    terminal.isInteractive = false;
    const running = checking(['--duration', '10m'], terminal);
    await untilEachEndpointHas(100);
    terminal.interrupt();
    const { exitCode, stdout, stderr } = await running;
    expect(exitCode).to.equal(0);
    expect(stdout)
      .to.match(/^linearizable: /)
      .and.match(/^duration +\S+, interrupted by Ctrl-C$/m);
    // A slow run reports its progress first.
    expect(stderr).to.match(
      /^(\S+ of 10m: .*\n)*interrupted, checking the responses so far \(Ctrl-C again exits\): reading/,
    );
  });

  it('does not report an unreachable store as linearizable', async () => {
    const [port] = await freePorts(1);
    const closedPort = ['--endpoints', `127.0.0.1:${port}`];
    const unreachable = await timingOut(2, () => runClient(['check', ...closedPort, '--duration', '1s']));
    expect(unreachable).to.deep.equal({
      exitCode: 2,
      stdout: '',
      stderr: `synod: check timed out after ${hangLimitText} (127.0.0.1:${port}: connection refused)\n`,
    });
    const terminal = new FakeTerminal();
    const waiting = runCommandLine(['check', ...closedPort], terminal);
    terminal.interrupt();
    expect(await waiting).to.deep.equal({
      exitCode: 5,
      stdout: '',
      stderr: 'synod: interrupted before the first request; nothing was checked\n',
    });
  });

  it('exits with code 2 if only the first request succeeds', async () => {
    store.answers = 1;
    const { exitCode, stdout, stderr } = await checking(['--duration', '500ms', '--timeout', '2s', '--json']);
    const { error } = JSON.parse(stdout) as { error: { kind: string; message: string } };
    expect([exitCode, stderr, error.kind]).to.deep.equal([2, '', 'unreachable']);
    expect(error.message).to.match(/^no request succeeded within 500ms \(last failure: .*\); nothing was/);
  });
});
