import { expect } from 'chai';
import { variantsOfRun } from '../../../support/exhaustive.js';
import { inTurn } from '../../../support/in-turn.js';
import { rejection } from '../../../support/rejection.js';
import { isExhaustive } from '../../../support/run-settings.js';
import { itSideBySide } from '../side-by-side.js';
import { unknownNames } from './names.js';
import { commandsOf, pages } from './pages.js';
import { ruleFor, runSteps, stepsOf } from './rule.js';
import { continuations, rules } from './rules.js';

/** These pages run test suites and benchmarks, so they take turns, and the short form checks only the names in their commands. */
const developerPages = [
  'docs/internals/testing.md',
  'docs/reference/performance.md',
  'docs/internals/simulation.md',
];
const developerPagesOfRun = isExhaustive ? inTurn(developerPages) : [];
const firstSteps = ['README.md', 'docs/start/tutorial.md'];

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

  const withCommands = pages
    .filter((page) => !developerPages.includes(page) || developerPagesOfRun.includes(page))
    .filter((page) => !Object.values(continuations).flat().includes(page))
    .map((first) => [first, ...(isExhaustive ? (continuations[first] ?? []) : [])])
    .map((series) => ({ series, steps: series.flatMap((page) => stepsOf(commandsOf(page), rules[page])) }))
    .filter(({ steps }) => steps.length > 0);
  // The short form always runs what a new user begins with, and one other series.
  const forNewUsers = withCommands.filter(({ series }) => series.some((page) => firstSteps.includes(page)));
  const others = withCommands.filter((each) => !forNewUsers.includes(each));
  const allSeries = [...forNewUsers, ...variantsOfRun(others)].sort(
    (one, other) => other.steps.length - one.steps.length,
  );

  // Each series has namespaces of its own.
  itSideBySide(
    3,
    allSeries.map(({ series, steps }) => ({
      title: `run: ${steps.length} of ${series.join(' and ')}`,
      run: () => runSteps(steps),
    })),
  );
});
