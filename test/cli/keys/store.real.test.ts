import { expect } from 'chai';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { killCommands, runCommand, RunningCommand } from '../../system/processes/command.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { hangLimitFlags } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { FakeTerminal, runCommandLine } from '../fake-terminal.js';
import { documentedFields } from '../interface-page.js';

describe('The commands of the versioned store', () => {
  let cluster: LocalCluster;
  let directory: string;
  const run = (commandLine: readonly string[], terminal?: FakeTerminal) => {
    const [command = '', ...rest] = commandLine;
    return runCommandLine(
      [command, '--endpoints', cluster.endpoints.join(','), ...hangLimitFlags, ...rest],
      terminal,
    );
  };
  const prints = async (commandLine: readonly string[], stdout: string): Promise<void> => {
    expect(await run(commandLine)).to.deep.equal({ exitCode: 0, stdout, stderr: '' });
  };

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'synod-store-'));
    cluster = await startLocalCluster(1);
  });
  after(async () => {
    await killCommands();
    await cluster.close();
    await rm(directory, { recursive: true });
  });

  it('list and delete keys', async () => {
    await prints(['put', 'a/1', 'one'], '');
    await prints(['put', 'a/2', 'two\tand\nmore'], '');
    await prints(['list', 'a/'], 'a/1\na/2\n');
    await prints(['list', 'a/', '--values'], 'a/1\tone\na/2\ttwo\\u0009and\\u000amore\n');
    const { stdout } = await run(['list', '--json', '--values']);
    const { entries } = JSON.parse(stdout) as { entries: object[] };
    expect(entries[0]).to.include({ key: 'a/1', value: 'one' });
    await prints(['del', 'a/1'], '1\n');
    await prints(['del', 'a/', '--prefix', '--json'], '{"deleted":1}\n');
    await prints(['del', 'a/1'], '0\n');
    expect(documentedFields('`del`')).to.deep.equal(['deleted']);
    expect(documentedFields('`list`')).to.deep.equal(['entries']);
  });

  it('run transactions', async () => {
    const input = JSON.stringify({
      if: [{ key: 't', exists: false }],
      then: [{ put: 't', value: 'v' }, { get: 't' }, { delete: { prefix: 't/' } }],
    });
    const { stdout } = await run(['txn', '-'], new FakeTerminal(input));
    const result = JSON.parse(stdout) as { results: unknown[] };
    expect(Object.keys(result)).to.have.members(documentedFields('`txn`'));
    const [put, [got], deleted] = result.results as [null, [object], number];
    expect([put, deleted]).to.deep.equal([null, 0]);
    expect(got).to.include({ key: 't', value: 'v' });
    const { exitCode, stderr } = await run(['txn', '-'], new FakeTerminal('{"then": [{"put": 1}]}'));
    expect(exitCode).to.equal(3);
    expect(stderr).to.match(/^synod: the transaction is invalid: .*then\[0\].*\n$/);
  });

  const transact = (transaction: object) => run(['txn', '-'], new FakeTerminal(JSON.stringify(transaction)));

  it('run transactions with all conditions and ranges of the Clerk', async () => {
    await prints(['put', 'c/1', 'm'], '');
    for (const [condition, succeeded] of [
      [{ version: 1 }, true],
      [{ operator: '>', version: 1 }, false],
      [{ operator: '>', createRevision: 0 }, true],
      [{ operator: '!=', value: 'm' }, false],
      [{ exists: true, value: 'm' }, true],
    ] as const) {
      const { stdout, stderr } = await transact({ if: [{ key: 'c/1', ...condition }], then: [] });
      expect(stderr).to.equal('');
      expect(JSON.parse(stdout)).to.include({ succeeded });
    }
    const { stdout } = await transact({ then: [{ delete: { prefix: 'c/', from: 'c/2' } }] });
    expect(JSON.parse(stdout)).to.deep.include({ results: [0] });
  });

  it('reject a transaction with a wrong or misspelled field', async () => {
    for (const [transaction, problem] of [
      [{ if: [{ key: 'c', version: 1, operater: '<' }], then: [] }, 'if[0]: unknown field "operater"'],
      [{ if: [{ key: 'c', version: 1, operator: '<=' }], then: [] }, 'operator must be one of = != < >'],
      [{ if: [{ key: 'c', exists: false, value: 'v' }], then: [] }, 'value contradicts exists'],
      [{ if: [{ key: 'c' }], then: [] }, 'one of exists, value'],
      [{ then: [{ delete: { prefix: 'c/', form: 'c/2' } }] }, 'then[0].delete: unknown field "form"'],
    ] as const) {
      const { exitCode, stderr } = await transact(transaction);
      expect(exitCode).to.equal(3);
      expect(stderr).to.include('the transaction is invalid: line 1').and.to.include(problem);
    }
  });

  it('accept URLs as endpoints', async () => {
    const urls = cluster.endpoints.map((endpoint) => `http://${endpoint}/`).join();
    for (const command of [['put', 'url', 'v'], ['status'], ['member', 'list']]) {
      const { exitCode, stderr } = await runCommandLine([...command, '--endpoints', urls, ...hangLimitFlags]);
      expect(exitCode, stderr).to.equal(0);
    }
  });

  it('export and import entries', async () => {
    const binary = { key: 'x/bytes', base64: '/w==' };
    const lines = [binary, { key: 'x/text', value: 'a\nb' }].map((entry) => `${JSON.stringify(entry)}\n`);
    const file = join(directory, 'entries.jsonl');
    await writeFile(file, lines.join(''));
    await prints(['import', file], '2\n');
    await prints(['export', 'x/'], lines.join(''));
    await writeFile(file, '\n{"key": "x"}\n');
    const { exitCode, stderr } = await run(['import', file]);
    expect([exitCode, stderr.startsWith(`synod: line 2 of ${file} is invalid`)]).to.deep.equal([3, true]);
    expect((await run(['import', join(directory, 'nothing')])).exitCode).to.equal(3);
  });

  it('watch a key until they are interrupted', async () => {
    const terminal = new FakeTerminal();
    const watching = run(['watch', 'w', '--json'], terminal);
    await until('a change is seen', hangLimitMs, async () => {
      await run(['put', 'w', 'x']);
      return terminal.stdout === '' ? undefined : true;
    });
    await run(['del', 'w']);
    await until('the deletion is seen', hangLimitMs, () => terminal.stdout.includes('"delete"') || undefined);
    terminal.interrupt();
    expect((await watching).exitCode).to.equal(0);
    const changes = terminal.stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as object);
    expect(changes[0]).to.include({ kind: 'put', key: 'w', value: 'x' });
    expect(changes.at(-1)).to.include({ kind: 'delete', key: 'w' });
  });

  it('run a program under a lock, and return its exit code', async () => {
    const endpoints = ['--endpoints', cluster.endpoints.join(',')];
    const program = ['--', 'sh', '-c', 'echo $SYNOD_FENCE; exit 7'];
    const first = await runCommand(['lock', ...endpoints, 'l', ...program]);
    const second = await runCommand(['elect', ...endpoints, 'l', 'me', ...program]);
    expect([first.exit, second.exit]).to.deep.equal([7, 7]);
    expect(Number(second.stdout)).to.be.above(Number(first.stdout));
    const missing = await runCommand(['lock', ...endpoints, 'l', '--', 'no-such-program']);
    expect([missing.exit, missing.stderr]).to.deep.equal([
      64,
      'synod: cannot run no-such-program: spawn no-such-program ENOENT\n',
    ]);
    await prints(['list', 'l/'], '');
  });

  it('pass SIGTERM and SIGINT on to the program, wait for its end, and release the lock', async () => {
    const endpoints = ['--endpoints', cluster.endpoints.join(',')];
    const program = `
      trap 'echo one' INT
      trap 'sleep 0.2; echo two; exit 9' TERM
      echo ready
      for _ in $(seq 200); do sleep 0.05; done 2> /dev/null`;
    const running = new RunningCommand(['lock', ...endpoints, 's', '--', 'sh', '-c', program]);
    await running.printed('stdout', /ready/);
    for (const count of [1, 2]) {
      running.kill('SIGINT');
      await running.printed('stdout', new RegExp(`(one\\s+){${count}}`));
    }
    running.kill('SIGTERM');
    expect(await running.exited).to.deep.equal({ exit: 9, stdout: 'ready\none\none\ntwo\n', stderr: '' });
    await prints(['list', 's/'], '');
    const killed = await runCommand(['lock', ...endpoints, 's', '--', 'sh', '-c', 'kill -TERM $$']);
    expect(killed.exit).to.equal(143);
  });
});
