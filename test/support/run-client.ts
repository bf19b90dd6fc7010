import { formatDuration } from '../../src/cli/format.js';
import { runCommandLine, type CommandResult, type FakeTerminal } from '../cli/fake-terminal.js';
import { hangLimitMs } from './run-settings.js';

export const hangLimitText = formatDuration(hangLimitMs);

/** Replaces the default timeout of a client command, which a busy machine could exceed. */
export const hangLimitFlags = ['--timeout', hangLimitText] as const;

/** Runs a client command in this process, which is far cheaper than a new one. Its timeout only guards against a hang. */
export function runClient(commandLine: readonly string[], terminal?: FakeTerminal): Promise<CommandResult> {
  if (commandLine.includes('--timeout')) return runCommandLine(commandLine, terminal);
  const end = commandLine.includes('--') ? commandLine.indexOf('--') : commandLine.length;
  return runCommandLine(commandLine.toSpliced(end, 0, ...hangLimitFlags), terminal);
}
