import type { Command } from 'commander';
import { notUnicode } from '../../runtime/text.js';
import type { ClientFlags } from '../client.js';
import { exitCodes, toCommandFailure, type ExitCode } from '../errors.js';
import { invalidInput } from '../keys/input.js';
import { hasJsonFlag, newProgram, report, runProgram, type Definition } from '../parser.js';
import type { Terminal } from '../terminal.js';
import { splitWords } from './words.js';

/** The commands of a shell: those of the command line that use a cluster, and `exit`. */
export class ShellCommands {
  readonly program: Command;
  /** Whether `exit` has run. */
  hasExited = false;
  #exitCode: ExitCode = exitCodes.done;

  /** @param shell its flags are the defaults of the commands */
  constructor(
    definitions: readonly Definition[],
    private readonly flags: ClientFlags,
    shell: Command,
    private readonly terminal: Terminal,
  ) {
    this.program = newProgram(definitions, terminal, (exitCode) => (this.#exitCode = exitCode));
    const commands = this.program.commands.flatMap((each) => [each, ...each.commands]);
    for (const name of Object.keys(flags)) {
      const source = shell.getOptionValueSource(name);
      // Each command reads its connections file, which can be another than that of the shell.
      if (source === 'config') continue;
      for (const command of commands)
        command.setOptionValueWithSource(
          name,
          shell.getOptionValue(name),
          source === 'cli' ? 'shell' : source,
        );
    }
    this.program
      .command('exit')
      .alias('quit')
      .description('exit the shell')
      .action(() => {
        this.hasExited = true;
      });
  }

  /** Runs a line and returns its exit code. Never rejects. */
  async run(line: string): Promise<ExitCode> {
    this.#exitCode = exitCodes.done;
    const isJson = this.flags.json ?? false;
    try {
      const [first, ...rest] = splitWords(line);
      if (first === undefined) return exitCodes.done;
      // The examples in the help begin with it.
      const words = first === 'synod' ? rest : [first, ...rest];
      if (!words.every((word) => word.isWellFormed())) throw invalidInput(notUnicode);
      const failure = await runProgram(this.program, words, this.terminal, isJson || hasJsonFlag(words));
      return failure || this.#exitCode;
    } catch (error) {
      return report(toCommandFailure(error), isJson, this.terminal);
    }
  }
}
