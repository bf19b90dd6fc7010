import { existsSync, readFileSync } from 'node:fs';
import { isKnown } from '../../../../src/cli/etcd/flag-table.js';
import { synodProgram } from '../../../../src/cli/program.js';
import { splitWords } from '../../../../src/cli/shell/words.js';
import { FakeTerminal } from '../../../cli/fake-terminal.js';

const makefile = [
  'Makefile',
  'release/release.mk',
  'clients/go/go.mk',
  'clients/python/python.mk',
  'scripts/test-tools.mk',
]
  .map((path) => readFileSync(path, 'utf8'))
  .join('\n');
const synod = synodProgram(new FakeTerminal(), () => undefined);

/** The words of a command that name no subcommand or flag of synod, no target or variable of make, or no file of the clone. */
export function unknownNames(line: string): string[] {
  const words = splitWords(
    line.replace(/^([A-Z_]+=("[^"]*"|'[^']*'|[^\s"']+) )+/, '').replace(/ (\||&&|;) .*/, ''),
  );
  const [program = '', ...rest] = words;
  return [
    ...(/^(\.\/)?synod$/.test(program) ? unknownToSynod(rest) : []),
    ...(program === 'make' ? rest.filter((word) => !isKnownToMake(word)) : []),
    ...words.filter((word) => /^(deploy|examples|build\/(test|bench))\//.test(word) && !existsSync(word)),
  ];
}

function unknownToSynod(words: readonly string[]): string[] {
  if (words[0] === 'etcd')
    return words.filter((word) => word.startsWith('--') && !isKnown(word.slice(2).split('=')[0]!));
  let command = synod;
  for (const word of words) {
    if (word === '--') break;
    if (word.startsWith('--')) {
      if (word !== '--help' && !command.options.some(({ long }) => long === word.split('=')[0]))
        return [word];
    } else if (command.commands.length > 0 && /^[a-z]/.test(word)) {
      const subcommand = command.commands.find((each) => each.name() === word);
      if (subcommand === undefined) return [word];
      command = subcommand;
    }
  }
  return [];
}

function isKnownToMake(word: string): boolean {
  const [name, value] = word.split('=');
  if (value === undefined) return makefile.includes(`\n${name}:`);
  if (name === 'SUITE') return existsSync(`test/correctness/scenarios/${value}`);
  if (name === 'TEST')
    return existsSync(`test/${value.includes('*') ? value.split('*')[0] : `${value}.test.ts`}`);
  return makefile.includes(`$(${name})`);
}
