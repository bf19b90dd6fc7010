import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { synodProgram } from '../../src/cli/program.js';
import { leafCommands, pathOf } from './command-tree.js';
import { FakeTerminal, runCommandLine } from './fake-terminal.js';

const commands = leafCommands(synodProgram(new FakeTerminal(), () => undefined));

/** What bash offers at the end of each line. For a path, that is the option which leaves it to readline. */
async function offers(lines: readonly string[]): Promise<string[]> {
  const input = `${(await runCommandLine(['completion', 'bash'])).stdout}
    compopt() { COMPREPLY=("$2"); }
    for COMP_LINE; do COMP_POINT=\${#COMP_LINE}; _synod synod "\${COMP_LINE##*[ =]}"; echo "\${COMPREPLY[*]}"; done`;
  return execFileSync('bash', ['-us', ...lines], { input, encoding: 'utf8' })
    .split('\n')
    .slice(0, -1);
}

describe('synod completion', () => {
  it('completes commands, values and paths in bash', async () => {
    const expected = {
      'synod comp': 'compact completion',
      './synod member re': 'reserve replace remove',
      'synod serve --engine p': 'paxos primary-backup',
      'synod serve --engine=o': 'omnipaxos',
      'synod serve --data-dir ': 'dirnames',
      'synod etcd --peer-key': '--peer-key-file',
      'synod etcdutl -w json snapshot st': 'status',
      'synod etcdutl hashkv -w t': 'table',
      'synod import --endpoints a:1,b:2 --user "a b" --json ': 'default',
      'synod import file ': '',
      'synod put -- --j': '',
      'synod completion ': 'bash zsh',
    };
    expect(await offers(Object.keys(expected))).to.deep.equal(Object.values(expected));
  });

  it('has every flag of every command, for both shells', async () => {
    const inBash = await offers(commands.map((command) => `synod ${pathOf(command).join(' ')} --`));
    const inZsh = (await runCommandLine(['completion', 'zsh'])).stdout.split('\n\n');
    for (const [index, command] of commands.entries()) {
      const flags = ['--help', ...command.options.map(({ long }) => long)];
      expect(inBash[index]!.split(' ')).to.include.members(flags);
      const definition = inZsh.find((text) => text.startsWith(`_synod_${pathOf(command).join('_')}()`));
      expect(definition?.match(/(?<=^ +'\*?)--[\w-]+/gm)).to.include.members(flags);
    }
  });
});
