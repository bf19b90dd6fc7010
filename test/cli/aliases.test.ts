import { expect } from 'chai';
import { resolve } from 'node:path';
import {
  normalizeAddress,
  pbcAlias,
  pbdAlias,
  runAlias,
  viewdAlias,
  type CommandAlias,
} from '../../src/cli/aliases.js';
import { FakeTerminal, type CommandResult } from './fake-terminal.js';
import { quoted, table } from './interface-page.js';

const forms = [viewdAlias, pbdAlias, pbcAlias];

async function ranForm(form: CommandAlias, ...commandLine: readonly string[]): Promise<CommandResult> {
  const terminal = new FakeTerminal();
  const exitCode = await runAlias(form, commandLine, terminal);
  return { exitCode, stdout: terminal.stdout, stderr: terminal.stderr };
}

describe('The aliases viewd, pbd and pbc', () => {
  it('expand to the command lines in docs/reference/commands.md', () => {
    for (const [short, long] of table('## Aliases', 'Program', 'Equivalent command')) {
      const [program, ...parameters] = quoted(short!)[0]!.split(' ');
      const form = forms.find(({ usage }) => usage.startsWith(`${program} `));
      // The page uses the parameter names on both sides.
      const translated = form?.expand(parameters.map((word) => `unix:/${word}`));
      const words = translated?.map((word) => word.replace('unix:/', ''));
      expect(words?.join(' ')).to.equal(quoted(long!)[0]!.replace('synod ', ''));
    }
  });

  it('accept an address or the path of a socket', () => {
    for (const address of [
      '127.0.0.1:7100',
      'host.example:1',
      '[::1]:7100',
      'unix:/run/x',
      'host:99999',
      '',
    ]) {
      expect(normalizeAddress(address), address).to.equal(address);
    }
    for (const path of ['/tmp/x', './x', 'x.sock', 'a/b:1', 'host', 'host:', 'x:y']) {
      expect(normalizeAddress(path), path).to.equal(`unix:${resolve(path)}`);
    }
    expect(normalizeAddress('/tmp/../x')).to.equal('unix:/x');
  });

  it('store a value that looks like a flag', () => {
    expect(pbcAlias.expand(['a:1', '-k', '--json'])?.slice(-3)).to.deep.equal(['--', '-k', '--json']);
  });

  it('print their usage and exit with code 64 if arguments are missing, superfluous or flags', async () => {
    const wrong: readonly (readonly [CommandAlias, readonly string[]])[] = [
      [viewdAlias, []],
      [viewdAlias, ['a', 'b']],
      [viewdAlias, ['--listen']],
      [pbdAlias, ['a']],
      [pbdAlias, ['a', 'b', 'c']],
      [pbdAlias, ['a', '--id']],
      [pbcAlias, ['a']],
      [pbcAlias, ['a', 'b', 'c', 'd']],
      [pbcAlias, ['--json', 'a', 'b']],
    ];
    for (const [form, commandLine] of wrong) {
      expect(await ranForm(form, ...commandLine), commandLine.join(' ')).to.deep.equal({
        exitCode: 64,
        stdout: '',
        stderr: `usage: ${form.usage}\n`,
      });
    }
  });

  it('report an invalid address', async () => {
    const port = await ranForm(viewdAlias, '127.0.0.1:71000');
    expect([port.exitCode, port.stderr]).to.deep.equal([
      64,
      "synod: option '--listen <address>' argument '127.0.0.1:71000' is invalid. \"127.0.0.1:71000\" is not an " +
        'address: expected HOST:PORT, [V6]:PORT or unix:/PATH, with a port up to 65535\n',
    ]);
    expect((await ranForm(pbdAlias, '', 'a:1')).stderr).to.match(/^synod: .*"" is not an address: .*\n$/);
    expect((await ranForm(pbdAlias, 'a:1', 'a:1')).stderr).to.match(
      /^synod: the server and the view service cannot both use a:1; .*\n$/,
    );
  });

  it('print help with a valid example', async () => {
    for (const form of forms) {
      for (const flag of ['--help', '-h']) {
        const { exitCode, stdout, stderr } = await ranForm(form, flag);
        expect([exitCode, stderr]).to.deep.equal([0, '']);
        expect(stdout.split('\n')[0]).to.equal(`Usage: ${form.usage}`);
        const [, words] = /\nExample:\n {2}\$ (.*)\n$/.exec(stdout)!;
        expect(form.expand(words!.split(' ').slice(1))).not.to.equal(undefined);
      }
    }
  });
});
