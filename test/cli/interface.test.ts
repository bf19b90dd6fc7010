import { expect } from 'chai';
import type { Command, Option } from 'commander';
import { tokenVariable } from '../../src/cli/credentials.js';
import { exitCodes, failureKinds } from '../../src/cli/errors.js';
import { logLevels } from '../../src/cli/flags.js';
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

const nameOf = (command: Command): string => pathOf(command).join(' ');
const commandNamed = (name: string): Command => commands.find((command) => nameOf(command) === name)!;
const sections = headings(3)
  .filter((heading) => heading.startsWith('`synod '))
  .map((heading) => `### ${heading}`);

function hasDefaultThatHelpOmits(command: Command, option: Option): boolean {
  const shown = option.defaultValueDescription;
  return shown !== undefined && !command.createHelp().optionDescription(option).includes(shown);
}

describe('The reference of the commands and their output', () => {
  it('lists the commands', () => {
    const documented = table('# Commands', 'Subject', 'Commands').flatMap(([, names]) => quoted(names!));
    expect(documented).to.deep.equal(commands.map(nameOf));
  });

  it('has sections only for existing commands, with their arguments', () => {
    expect(commands.map(headingOf)).to.include.members(sections);
  });

  it('agrees with the help about the client flags', () => {
    // This command has no flags of its own.
    expect(commandNamed('append').options.map(entryOf)).to.include.members(flagsIn('## Client flags'));
  });

  for (const command of commands) {
    it(`agrees with the help of ${nameOf(command)}, and has the defaults that it omits`, () => {
      const documented = sections.includes(headingOf(command)) ? flagsIn(headingOf(command)) : [];
      expect(command.options.map(entryOf)).to.include.members(documented);
      const omitted = command.options.filter((option) => hasDefaultThatHelpOmits(command, option));
      expect(documented).to.include.members(omitted.map(entryOf));
      for (const { long, description } of command.options) expect(description, long).not.to.be.empty;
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
