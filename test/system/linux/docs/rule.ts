import { setTimeout as sleep } from 'node:timers/promises';
import { hangLimitMs } from '../../../support/run-settings.js';
import type { PageCommand } from './pages.js';
import { quoted, Sandbox, type Outcome } from './sandbox.js';

/** What a command of a page needs. Shell code can use the functions of sandbox.sh. */
export interface Rule {
  /** A part of the command. The first rule of the page that matches applies. */
  readonly command: string | RegExp;
  /** Restricts the rule to the commands below a heading. */
  readonly section?: string;
  /** The rule is for a command within a sentence, which runs only with such a rule. */
  readonly mention?: true;
  /** Why the command does not run here. Its names are checked all the same. */
  readonly notRun?: string;
  /** Shell code for what the text asks of the reader, or for the failure that it describes. */
  readonly before?: string;
  /** Shell code that checks the effect. */
  readonly after?: string;
  /** Values for placeholders, and smaller numbers. */
  readonly replace?: Readonly<Record<string, string>>;
  readonly append?: string;
  /** The machines that run the command. */
  readonly on?: readonly number[];
  /** The command keeps running, and the next one starts after this output. */
  readonly ready?: RegExp;
  /** Default 0. */
  readonly exitCode?: number;
  readonly prints?: RegExp;
  /** Repeats the command until it prints the lines that the page shows below it. There, … is any text. */
  readonly untilShown?: true;
}

export const ruleFor = ({ kind, section, text }: PageCommand, rules: readonly Rule[]): Rule | undefined =>
  rules.find(
    ({ command, mention = false, section: only = section }) =>
      only === section &&
      mention === (kind === 'mention') &&
      (typeof command === 'string' ? text.includes(command) : command.test(text)),
  );

export interface Step {
  readonly command: PageCommand;
  readonly rule: Partial<Rule>;
}

/** The commands that run, with their rules. */
export const stepsOf = (commands: readonly PageCommand[], rules: readonly Rule[] = []): Step[] =>
  commands
    .map((command): Step => ({ command, rule: ruleFor(command, rules) ?? {} }))
    .filter(({ command, rule }) => rule.notRun === undefined && (command.kind !== 'mention' || rule.mention));

/** Runs commands in order, in a new sandbox. @throws Error at the first one that fails */
export async function runSteps(steps: readonly Step[]): Promise<void> {
  const sandbox = new Sandbox();
  try {
    await runStepsIn(sandbox, steps);
  } finally {
    await sandbox.close();
  }
}

export async function runStepsIn(sandbox: Sandbox, steps: readonly Step[]): Promise<void> {
  for (const { command, rule } of steps) {
    const line = shellLine(command, rule);
    if (rule.before !== undefined) await runLine(sandbox, command, rule.before, {});
    for (const each of rule.on?.map((machine) => `on ${machine} ${quoted(line)}`) ?? [line])
      await runLine(sandbox, command, each, rule);
    if (rule.after !== undefined) await runLine(sandbox, command, rule.after, {});
  }
}

function shellLine({ kind, text }: PageCommand, { replace = {}, append = '' }: Partial<Rule>): string {
  const code = Object.entries(replace).reduce((line, [from, to]) => line.replace(from, () => to), text);
  return kind === 'script' ? `echo ${quoted(code)} > script.mjs && node script.mjs` : `${code} ${append}`;
}

async function runLine(
  sandbox: Sandbox,
  command: PageCommand,
  line: string,
  rule: Partial<Rule>,
): Promise<void> {
  const deadlineMs = performance.now() + (rule.untilShown ? hangLimitMs : 0);
  for (;;) {
    const outcome = await sandbox.run(line, rule.ready);
    const problem = problemOf(outcome, command, rule);
    if (problem === undefined) return;
    if (performance.now() >= deadlineMs)
      throw new Error(
        `"${command.section}": ${line}\n${problem}; correct the page, or its rule in test/system/linux/docs/rules.ts or test/system/deploy\n${outcome.output}`,
      );
    await sleep(500);
  }
}

function problemOf(
  { exitCode, output }: Outcome,
  command: PageCommand,
  rule: Partial<Rule>,
): string | undefined {
  if (exitCode !== (rule.ready === undefined ? (rule.exitCode ?? 0) : undefined))
    return `exit code ${exitCode}`;
  if (rule.prints?.test(output) === false) return `the output lacks ${rule.prints}`;
  if (!rule.untilShown) return undefined;
  if (command.output === undefined) return 'the page shows no output';
  const plain = (text: string) => text.replaceAll(/\s+/g, ' ').trim();
  const missing = command.output.split(/[\n…]/).find((part) => !plain(output).includes(plain(part)));
  return missing === undefined ? undefined : `the output lacks "${missing}"`;
}
