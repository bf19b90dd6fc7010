import { expect } from 'chai';
import { rejection } from '../../support/rejection.js';
import { unknownNames } from './names.js';
import { commandsOf, pages } from './pages.js';
import { ruleFor, runSteps, stepsOf } from './rule.js';
import { continuations, rules } from './rules.js';

describe('the commands in the documentation', () => {
  it('name only subcommands, flags, targets and files that exist', () => {
    const unknown = pages.flatMap((page) =>
      commandsOf(page)
        .filter(({ kind }) => kind !== 'script')
        .flatMap(({ text }) => unknownNames(text).map((name) => `${page}: ${name} in ${text}`)),
    );
    expect(unknown).to.deep.equal([]);
  });

  it('use every rule', () => {
    const unused = Object.entries(rules).flatMap(([page, ofPage]) => {
      const used = commandsOf(page).map((command) => ruleFor(command, ofPage));
      return ofPage.filter((rule) => !used.includes(rule)).map(({ command }) => `${page}: ${command}`);
    });
    expect(unused).to.deep.equal([]);
  });

  it('fail this test when they are wrong', async () => {
    const commands = commandsOf('', '`synod member lst`, `make tst`\n\n    true\n    synod get a --fast\n');
    expect(commands.flatMap(({ text }) => unknownNames(text))).to.deep.equal(['lst', 'tst', '--fast']);
    expect((await rejection(runSteps(stepsOf(commands)), Error)).message).to.include('exit code 64');
  });

  for (const first of pages.filter((page) => !Object.values(continuations).flat().includes(page))) {
    const series = [first, continuations[first] ?? []].flat();
    const steps = series.flatMap((page) => stepsOf(commandsOf(page), rules[page]));
    if (steps.length > 0)
      it(`run: ${steps.length} of ${series.join(' and ')}`, () => runSteps(steps)).timeout(900_000);
  }
});
