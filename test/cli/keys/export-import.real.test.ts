import { expect } from 'chai';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { transactKeepingLeases } from '../../../src/cli/keys/present-leases.js';
import { PassThrough } from 'node:stream';
import { Clerk } from '../../../src/client/clerk.js';
import { killCommands, runCommand, RunningCommand } from '../../system/processes/command.js';
import { freePorts } from '../../support/free-ports.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { hangLimitFlags } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { savedForms, windows1252 } from '../../support/saved-text.js';
import { until } from '../../support/until.js';
import { FakeTerminal, runCommandLine } from '../fake-terminal.js';

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');
const jsonLines = (entries: readonly object[]): string =>
  entries.map((entry) => `${JSON.stringify(entry)}\n`).join('');
const numbered = (count: number): string =>
  jsonLines(Array.from({ length: count }, (_, index) => ({ key: `n/${index}`, value: 'v' })));

describe('Keys, files and text of the command', () => {
  let cluster: LocalCluster;
  let clerk: Clerk;
  let directory: string;
  let file: string;
  let flags: string[];
  const run = (commandLine: readonly string[], terminal?: FakeTerminal) =>
    runCommandLine([...commandLine, ...flags], terminal);
  const output = async (...commandLine: string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await run(commandLine);
    expect([exitCode, stderr]).to.deep.equal([0, '']);
    return stdout;
  };
  const importing = async (content: string | Buffer, ...rest: string[]) => {
    await writeFile(file, content);
    return run(['import', file, ...rest]);
  };
  const put = (key: string, value: string, leaseId = '0') =>
    clerk.transaction({ then: [{ put: key, binaryKey: bytes(key), value: bytes(value), leaseId }] });
  const clear = () => clerk.delete({ from: '', to: '\0' });
  const errorOf = (stdout: string) => (JSON.parse(stdout) as { error: { message: string } }).error;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'synod-import-'));
    file = join(directory, 'entries.jsonl');
    cluster = await startLocalCluster(1);
    clerk = new Clerk({ endpoints: cluster.endpoints, timeoutMs: hangLimitMs });
    flags = ['--endpoints', cluster.endpoints.join(','), ...hangLimitFlags];
  });
  beforeEach(clear);
  after(async () => {
    await killCommands();
    await clerk.close();
    await cluster.close();
    await rm(directory, { recursive: true });
  });

  describe('a key that is not UTF-8', () => {
    it('survives export and import', async () => {
      await Promise.all([put('k\xff', 'a'), put('k\xfe', '\xff'), put('k\xef\xbf\xbd', 'c')]);
      const exported = await output('export');
      expect(exported).to.equal(
        '{"key":"k\ufffd","value":"c"}\n{"keyBase64":"a/4=","base64":"/w=="}\n{"keyBase64":"a/8=","value":"a"}\n',
      );
      await clear();
      expect((await importing(exported)).stdout).to.equal('3\n');
      expect(await output('export')).to.equal(exported);
    });

    it('is distinct in list, txn, lease show and watch', async () => {
      const leaseId = await clerk.leases.grant(600);
      const { revision } = await put('k\xfe\\\xc3\xa9', '\xe9\n', leaseId);
      await put('k\xff', 'a');
      expect(await output('list', '--values')).to.equal('k\\xfe\\\\é\t\\xe9\\u000a\nk\\xff\ta\n');
      expect(await output('list', '--json')).to.include('{"keyBase64":"a/8=","revision":');
      await writeFile(file, '{"then": [{"get": {"prefix": "k"}}]}');
      expect(await output('txn', file)).to.include('{"keyBase64":"a/8=","revision":');
      const show = ['lease', 'show', BigInt(leaseId).toString(16)];
      expect(await output(...show)).to.include('\nk\\xfe\\\\é\n');
      expect(await output(...show, '--json')).to.include('"keys":[],"keysBase64":["a/5cw6k="]');
      await clear();
      for (const [format, last] of [
        [[], 'delete k\\xff\n'],
        [['--json'], '{"kind":"delete","keyBase64":"a/8=",'],
      ] as const) {
        const terminal = new FakeTerminal();
        const watching = run(
          ['watch', 'k', '--prefix', '--from-revision', `${revision}`, ...format],
          terminal,
        );
        await until('four changes', hangLimitMs, () => terminal.stdout.split('\n').length > 4 || undefined);
        terminal.interrupt();
        expect((await watching).stdout).to.include(last);
      }
    });

    it('is listed once at the end of a page', async () => {
      const keys = ['k\x80', 'k\x81', 'k\xfe', 'k\xff'];
      for (const key of keys) await put(key, key);
      const listed: string[] = [];
      for await (const entry of clerk.list({ prefix: 'k' }, { pageSize: 1 }))
        if (listed.push(Buffer.from(entry.bytes).toString('latin1')) > keys.length) break;
      expect(listed).to.deep.equal(keys);
    });
  });

  describe('a key with a lease', () => {
    const leaseOf = async (key: string) => (await clerk.entry(key))?.leaseId;

    it('is imported only if the command says how', async () => {
      await put('a', '1', await clerk.leases.grant(600));
      await put('b', '2');
      const { stdout: exported } = await runCommand(['export', ...flags]);
      await clear();
      await writeFile(file, exported);
      const refused = await runCommand(['import', file, ...flags]);
      expect([refused.exit, await output('list')]).to.deep.equal([3, '']);
      expect(refused.stderr).to.match(/line 1 .* --leased-keys skip.* nothing was written/);
      await output('import', file, '--leased-keys', 'skip');
      expect(await output('list')).to.equal('b\n');
      await output('import', file, '--leased-keys', 'permanent');
      expect(await output('export')).to.equal('{"key":"a","value":"1"}\n{"key":"b","value":"2"}\n');
    });

    it('is overwritten by an import only if the command says how', async () => {
      const leaseId = await clerk.leases.grant(600);
      await put('a', '1', leaseId);
      await writeFile(file, '{"key":"b","value":"2"}\n{"key":"a","value":"2"}\n');
      const refused = await runCommand(['import', file, ...flags]);
      expect([refused.exit, await output('list')]).to.deep.equal([3, 'a\n']);
      expect(refused.stderr).to.match(/lines 1 to 2 has a lease .* nothing was written/);
      expect(await output('import', file, '--leased-keys', 'skip')).to.equal('1\n');
      expect([await clerk.get('a'), await leaseOf('a'), await clerk.get('b')]).to.deep.equal([
        '1',
        leaseId,
        '2',
      ]);
      expect(await output('import', file, '--leased-keys', 'permanent')).to.equal('2\n');
      expect([await clerk.get('a'), await leaseOf('a')]).to.deep.equal(['2', undefined]);
    });

    it('does not pass it to the next writer in txn, if the key is deleted just before', async () => {
      await put('a', '1', await clerk.leases.grant(600));
      const racing = {
        entry: (key: string) => clerk.entry(key).finally(() => clerk.delete(key)),
        transaction: clerk.transaction.bind(clerk),
      };
      const claim = { if: [{ key: 'a', exists: false }], then: [{ put: 'a', value: '2' }] };
      expect((await transactKeepingLeases(claim, racing as Clerk, {})).succeeded).to.equal(true);
      expect([await clerk.get('a'), await leaseOf('a')]).to.deep.equal(['2', undefined]);
    });

    const rewrites = [
      ['txn', '{"then":[{"get":"a"},{"put":"b","value":"2"},{"put":"a","value":"2"}]}'],
      ['txn', '{"if":[{"key":"a","exists":false}],"then":[],"else":[{"put":"a","value":"2"}]}'],
    ] as const;
    for (const [command, input] of rewrites)
      it(`keeps it in ${command} ${JSON.stringify(input)}`, async () => {
        const leaseId = await clerk.leases.grant(600);
        await put('a', '1', leaseId);
        expect((await runCommand([command, '-', ...flags], { input })).exit).to.equal(0);
        expect([await clerk.get('a'), await leaseOf('a'), await leaseOf('b')]).to.deep.equal([
          '2',
          leaseId,
          undefined,
        ]);
      });
  });

  it('prints many small keys with few writes', async () => {
    await importing(numbered(1500));
    for (const words of [['export'], ['list'], ['list', '--json']]) {
      const terminal = new FakeTerminal();
      const writes: unknown[] = [];
      const out = terminal.out.bind(terminal);
      terminal.out = (text) => {
        writes.push(text);
        out(text);
      };
      const { stdout } = await run(words, terminal);
      expect(new Set(stdout.match(/n\/\d+/g)).size).to.equal(1500);
      // A write of an export has at most the size that a pipe takes whole.
      expect(writes.length, words.join(' ')).to.be.at.most(words[0] === 'export' ? stdout.length / 450 : 4);
    }
  });

  describe('export', () => {
    it('prints more large values than one response holds', async () => {
      const value = 'x'.repeat(1_000_000);
      const entries = Array.from({ length: 23 }, (_, index) => ({ key: `k${10 + index}`, value }));
      expect((await importing(jsonLines(entries))).stdout).to.equal('23\n');
      expect((await output('export')) === jsonLines(entries)).to.equal(true);
    });

    it('shows its progress', async () => {
      const terminal = new FakeTerminal();
      const endpoint = `127.0.0.1:${(await freePorts(1))[0]}`;
      const running = runCommandLine(['export', '--endpoints', endpoint, ...hangLimitFlags], terminal);
      await until('progress', hangLimitMs, () => terminal.shown.includes('exported 0 keys') || undefined);
      terminal.interrupt();
      await running;
    });
  });

  describe('import', () => {
    const entries = [
      { key: 'café', value: '\ufeffa\r\n\u2028😀' },
      { key: 'z', value: '' },
    ];
    const clean = jsonLines(entries);
    const layouts: [string, string][] = [
      ['a JSON array', JSON.stringify(entries)],
      ['an indented array', JSON.stringify(entries, undefined, 2)],
      ['indented objects', entries.map((entry) => JSON.stringify(entry, undefined, '\t')).join('\n')],
      ['joined files', `${entries.map((entry) => `\ufeff${JSON.stringify(entry)}`).join('')}\r\n\x1a`],
    ];
    for (const [form, content] of [...savedForms(clean), ...layouts]) {
      it(`reads ${form}`, async () => {
        expect(await importing(content)).to.deep.equal({ exitCode: 0, stdout: '2\n', stderr: '' });
        expect(await output('export')).to.equal(clean);
      });
    }

    const notUtf8 = 'the text is not valid Unicode; save the file as UTF-8';
    for (const [line, problem] of [
      ['{"key":"a","value":"café"}', `value: ${notUtf8}`],
      ['{"key":"\\ud800","value":""}', `key: ${notUtf8}`],
      ['{"key":"a","value":5}', 'value: expected string, received number'],
      ['{"key":"","value":""}', 'key: a key has at least 1 byte'],
      ['{"key":"a","base64":"?"}', 'base64: Invalid base64-encoded string'],
      ['{"key":"a"}', 'expected exactly one of "value" and "base64"'],
      ['{"key":"a","keyBase64":"YQ==","value":""}', 'expected exactly one of "key" and "keyBase64"'],
      [
        '{"key":"a","value":"","ttl":1}',
        'unknown field "ttl"; expected the unchanged output of `synod export`, `etcdctl get -w json` or `consul kv export`',
      ],
      ['{"key":"a","value":"1","value":"2"}', 'value: the field occurs twice'],
      ['{"key":"a","value":"1', 'value: the string has no closing quote'],
    ] as const) {
      it(`writes nothing of a file that ends with ${line}`, async () => {
        const { exitCode, stdout } = await importing(windows1252(`${numbered(250)}${line}\n`), '--json');
        expect(errorOf(stdout)).to.deep.equal({
          kind: 'invalid',
          message: `line 251 of ${file} is invalid: ${problem}; nothing was written`,
          outcome: 'not-executed',
          imported: 0,
        });
        expect([exitCode, await output('list')]).to.deep.equal([3, '']);
      });
    }

    it('refuses what a failed export has printed', async () => {
      const [port] = await freePorts(1);
      const failed = await runCommand(['export', '--endpoints', `127.0.0.1:${port}`, '--timeout', '100ms']);
      const { exit, stderr } = await runCommand(['import', '-', ...flags], { input: failed.stdout });
      expect([failed.exit, exit]).to.deep.equal([2, 3]);
      expect(stderr).to.include('the export has failed at this line');
    });

    it('reads standard input, and counts what it wrote before a wrong line', async () => {
      expect((await runCommand(['import', '-', ...flags], { input: clean })).stdout).to.equal('2\n');
      const { stdout } = await run(['import', '-', '--json'], new FakeTerminal(`${numbered(250)}5\n`));
      expect(errorOf(stdout)).to.deep.equal({
        kind: 'invalid',
        message:
          'line 251 of standard input is invalid: expected object, received number; imported 200 keys, up to line 200',
        outcome: 'unknown',
        imported: 200,
      });
      expect(await clerk.delete({ prefix: 'n/' })).to.equal(200);
    });

    it('counts what it wrote before the store refused an entry', async () => {
      const large = jsonLines([{ key: 'large', value: 'x'.repeat(1_700_000) }]);
      const error = errorOf(
        (await run(['import', '-', '--json'], new FakeTerminal(numbered(3) + large))).stdout,
      );
      expect(error).to.include({ kind: 'refused', outcome: 'unknown', imported: 3 });
      expect(error.message).to.match(/line 4 .* too large .*; imported 3 keys, up to line 3$/);
    });

    it('shows its progress, and the count after Ctrl-C', async () => {
      const input = new PassThrough();
      const terminal = Object.assign(new FakeTerminal(), { openInput: () => input });
      const running = run(['import', '-'], terminal);
      input.write(numbered(101));
      await until('progress', hangLimitMs, () => terminal.shown.includes('imported 100 keys') || undefined);
      terminal.interrupt();
      expect(await running).to.include({
        exitCode: 130,
        stderr: 'synod: interrupted; imported 100 keys, up to line 100\n',
      });
    });
  });

  describe('txn', () => {
    const text = '{"then": [\n{"put": "k", "value": "café"}\n]}\n';
    it('reads a file in each saved form', async () => {
      for (const [form, content] of savedForms(text)) {
        await clear();
        await writeFile(file, content);
        await output('txn', file);
        expect(await clerk.get('k'), form).to.equal('café');
      }
    });

    it('names the line, the field and the cause', async () => {
      for (const [content, problem] of [
        [windows1252(text), 'then[0].value: the text is not valid Unicode; save the file as UTF-8'],
        [text.replace('"café"', '5'), 'then[0].value: expected string, received number'],
        [text.replace('put', 'set'), 'then[0]: expected "put" with "value", or "delete", or "get"'],
      ] as const) {
        const { stderr } = await run(['txn', '-'], new FakeTerminal(content));
        expect(stderr).to.equal(`synod: the transaction is invalid: line 2: ${problem}\n`);
      }
    });
  });

  describe('a script of the shell', () => {
    it('may be UTF-16', async () => {
      const input = Buffer.from('\ufeffput k café\r\nget k\r\n', 'utf16le');
      expect((await runCommand(['shell', ...flags], { input })).stdout).to.equal('café\n');
    });

    it('runs no command that is not valid text', async () => {
      const input = windows1252('put k a # café\nput k café\nget k\n');
      expect(await runCommand(['shell', '--keep-going', ...flags], { input })).to.deep.equal({
        exit: 3,
        stdout: 'a\n',
        stderr: 'line 2: synod: the text is not valid Unicode; save the file as UTF-8\n',
      });
    });
  });

  describe('a value with escape sequences', () => {
    const value = 'a\u001b[2J\u009b\rb\tc\nd';
    const onTerminal = async (...commandLine: string[]) =>
      (await new RunningCommand([...commandLine, ...flags], {}, undefined, true).exited).stdout;

    it('is escaped on a terminal, and exact in a pipe', async () => {
      await clerk.put('k', value);
      const shown = 'a\\u001b[2J\\u009b\\u000db\tc\r\nd\r\n';
      expect(await onTerminal('get', 'k')).to.equal(shown);
      const json = await onTerminal('get', 'k', '--json');
      expect(json).not.to.include('\u009b');
      expect(JSON.parse(json))
        .to.have.all.keys('found', 'value', 'revision')
        .and.include({ found: true, value });
      expect((await runCommand(['get', 'k', '--raw', ...flags])).stdout).to.equal(value);
      expect(await onTerminal('puthash', 'k', 'x')).to.equal(shown);
    });
  });
});
