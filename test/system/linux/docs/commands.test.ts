import { expect } from 'chai';
import { variantsOfRun } from '../../../support/exhaustive.js';
import { rejection } from '../../../support/rejection.js';
import { isExhaustive } from '../../../support/run-settings.js';
import { unknownNames } from './names.js';
import { commandsOf, pages } from './pages.js';
import { ruleFor, runSteps, stepsOf } from './rule.js';
import { continuations, rules } from './rules.js';

/** These pages run test suites and benchmarks, so the short form checks only the names in their commands. */
const developerPages = [
  'docs/internals/testing.md',
  'docs/reference/performance.md',
  'docs/internals/simulation.md',
];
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
    .filter((page) => isExhaustive || !developerPages.includes(page))
    .filter((page) => !Object.values(continuations).flat().includes(page))
    .map((first) => [first, continuations[first] ?? []].flat())
    .map((series) => ({ series, steps: series.flatMap((page) => stepsOf(commandsOf(page), rules[page])) }))
    .filter(({ steps }) => steps.length > 0);
  // The short form always runs what a new user begins with, and one other series.
  const forNewUsers = withCommands.filter(({ series }) => series.some((page) => firstSteps.includes(page)));
  const others = withCommands.filter((each) => !forNewUsers.includes(each));
  const allSeries = [...forNewUsers, ...variantsOfRun(others)].sort(
    (one, other) => other.steps.length - one.steps.length,
  );

  // Each series has namespaces of its own, and mostly waits. The first test starts all of them in two queues.
  let runs: Promise<void>[] | undefined;
  const startAll = (): Promise<void>[] => {
    const free = [Promise.resolve(), Promise.resolve()];
    let last: Promise<unknown> = Promise.resolve();
    return allSeries.map(({ steps }) => {
      const turn = last.then(() => Promise.race(free.map((done, queue) => done.then(() => queue))));
      const run = turn.then(() => runSteps(steps));
      last = turn.then((queue) => void (free[queue] = run.catch(() => undefined)));
      return run;
    });
  };

  for (const [index, { series, steps }] of allSeries.entries())
    it(`run: ${steps.length} of ${series.join(' and ')}`, () => (runs ??= startAll())[index]).timeout(
      900_000,
    );
});
