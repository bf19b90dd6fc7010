import { fileURLToPath } from 'node:url';
import { runningProcesses, TestProcess, type ExitedProcess } from '../../support/process.js';

/** Compiled entry point of the command. */
export const commandPath = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url));

/** A process of `synod`. */
export class RunningCommand extends TestProcess {
  /**
   * @param directory working directory. Default: that of the tests.
   * @param onTerminal connects the command to a terminal, whose screen is the standard output
   */
  constructor(
    commandLine: readonly string[],
    environment: Readonly<Record<string, string>> = {},
    directory?: string,
    onTerminal = false,
  ) {
    const words = [process.execPath, commandPath, ...commandLine];
    const onScreen = ['script', '-qefc', `exec ${words.join(' ')}`, '/dev/null'];
    super(onTerminal ? onScreen : words, environment, { directory, ownGroup: true });
  }

  pressCtrlC(): void {
    this.killGroup('SIGINT');
  }
}

/** Runs a command until it exits. */
export async function runCommand(
  commandLine: readonly string[],
  {
    input = '',
    environment = {},
  }: { input?: string | Buffer; environment?: Readonly<Record<string, string>> } = {},
): Promise<ExitedProcess> {
  const command = new RunningCommand(commandLine, environment);
  command.input(input);
  return command.exited;
}

/** Kills all running commands, for `afterEach`. The replicas of a killed `dev` exit on their own. */
export async function killCommands(): Promise<void> {
  const commands = runningProcesses().filter((child) => child instanceof RunningCommand);
  await Promise.all(commands.map((command) => command.stop()));
}
