import { expect } from 'chai';
import type { Command, Option } from 'commander';
import { tokenVariable } from '../../src/cli/credentials.js';
import { exitCodes, failureKinds } from '../../src/cli/errors.js';
import { logLevels } from '../../src/cli/logger.js';
import { synodProgram } from '../../src/cli/program.js';
import { readyLine, replicaLine, serverLine, viewServiceLine } from '../../src/cli/serve/startup-lines.js';
import { allowFuseVariable } from '../../src/nodejs/directory-lock.js';
import { leafCommands, pathOf } from './command-tree.js';
import { FakeTerminal } from './fake-terminal.js';
import {
  codeLines,
  documentedFields,
  documentedTypes,
  headings,
  quoted,
  section,
  table,
} from './interface-page.js';

const commands = leafCommands(synodProgram(new FakeTerminal(), () => undefined));
const options = commands.flatMap((command) => command.options);

const headingOf = (command: Command): string => {
  const words = command.registeredArguments.map((argument) => ` <${argument.name()}>`).join('');
  return `### \`synod ${pathOf(command).join(' ')}${words}\``;
};

/** Returns a flag as the page must show it, with its default. */
function entryOf(option: Option): string {
  const value: unknown = option.defaultValue;
  const shown = option.defaultValueDescription ?? (value === undefined ? undefined : JSON.stringify(value));
  const flag = `\`${option.flags}\``;
  if (shown !== undefined) return `${flag} (default \`${shown.replaceAll('"', '')}\`)`;
  return option.mandatory ? `${flag} (required)` : flag;
}

/** Returns the flags in the lists of a section. An item has one or more flags, a colon and their meaning. */
const flagsIn = (heading: string): string[] =>
  section(heading)
    .replaceAll('\n  ', ' ')
    .split('\n')
    .filter((line) => line.startsWith('- `--'))
    .flatMap((item) => {
      const [flags = '', meaning = ''] = item.slice(2).split(': ');
      expect(meaning, flags).not.to.be.empty;
      return flags.split(', ');
    });

const nameOf = (entry: string): string => /--[\w-]+/.exec(entry)?.[0] ?? entry;

/** Returns a command's own flags, and the client flags that its section neither overrides nor excludes. */
function documentedFlags(command: Command): string[] {
  const own = flagsIn(headingOf(command));
  if (!command.options.some(({ long }) => long === '--endpoints')) return own;
  const excluded = /client flags\S* except `(\S+)`(?: and `(\S+)`)?/.exec(section(headingOf(command))) ?? [];
  const notInherited = new Set([...own.map(nameOf), ...excluded]);
  return [...flagsIn('## Client flags').filter((entry) => !notInherited.has(nameOf(entry))), ...own];
}

describe('The reference of the commands and their output', () => {
  it('lists the commands and their arguments', () => {
    const documented = headings(3).filter((heading) => heading.startsWith('`synod '));
    expect(documented.map((heading) => `### ${heading}`)).to.deep.equal(commands.map(headingOf));
  });

  for (const command of commands) {
    it(`lists the flags of ${pathOf(command).join(' ')}, with their defaults and meanings`, () => {
      expect(documentedFlags(command)).to.have.members(command.options.map(entryOf));
    });
  }

  it('gives a type for each JSON field', () => {
    const untyped = table('## JSON', 'Object', 'Fields').flatMap(([object]) =>
      documentedFields(object!).filter((field) => !documentedTypes(object!).has(field)),
    );
    expect(untyped).to.deep.equal([]);
  });

  it('lists the exit codes', () => {
    const documented = table('## Exit codes', 'Code', 'Meaning').map(([code]) => Number(code));
    expect(documented).to.deep.equal(Object.values(exitCodes));
  });

  it('lists the error kinds and their exit codes', () => {
    const documented = table('## JSON', 'Error kind', 'Exit code').map(([kind, code]) => [
      quoted(kind!)[0],
      Number(code),
    ]);
    expect(Object.fromEntries(documented)).to.deep.equal(failureKinds);
  });

  it('lists the environment variables', () => {
    const documented = table('## Environment', 'Variable', 'Default for').map((row) =>
      row.flatMap(quoted).join(),
    );
    const actual = options.flatMap(({ envVar, long }) => (envVar === undefined ? [] : `${envVar},${long}`));
    expect(documented).to.have.members([
      ...new Set(actual),
      `${tokenVariable},--token-file`,
      'SYNOD_TO_PASSWORD,--to-password-file',
      'SYNOD_PASSWORD,--password-file',
      'SYNOD_FROM_PASSWORD,--from-password-file',
      allowFuseVariable,
    ]);
    for (const { long } of options.filter((option) => option.envVar === undefined))
      expect(
        actual.some((pair) => pair.endsWith(`,${long}`)),
        long,
      ).to.equal(false);
  });

  it('lists the log levels', () => {
    const levels = new Set<string>(logLevels);
    const documented = quoted(section('## Logs')).filter((text) => levels.has(text));
    expect([...new Set(documented)]).to.deep.equal(logLevels);
    const chosen = options.filter(({ long }) => long === '--log-level').map(({ argChoices }) => argChoices);
    for (const choices of chosen) expect(choices).to.deep.equal(logLevels);
  });

  it('lists the startup lines', () => {
    const actual = [
      viewServiceLine(2, 'a:1'),
      replicaLine(1, 2, 'a:1'),
      serverLine(2, 'a:1'),
      readyLine(['a:1', 'b:2', 'c:3']),
    ];
    const documented = codeLines('## Lines on standard output').map((line) =>
      line
        .replace(' ID ', ' 1 ')
        .replace(' PID ', ' 2 ')
        .replace('ADDRESS,ADDRESS,ADDRESS', 'a:1,b:2,c:3')
        .replace('ADDRESS', 'a:1'),
    );
    expect(documented.map((line) => `${line}\n`)).to.deep.equal(actual);
  });
});
