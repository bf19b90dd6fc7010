import type { Command } from 'commander';
import { exitCodes, type ExitCode } from '../errors.js';
import type { Terminal } from '../terminal.js';
import { bashScript } from './bash.js';
import { syntaxOf } from './syntax.js';
import { zshScript } from './zsh.js';

/** The script contains the syntax of all commands, so that pressing Tab starts no process of Node.js. */
export function completionCommand(
  shell: 'bash' | 'zsh',
  _flags: object,
  terminal: Terminal,
  command: Command,
): ExitCode {
  const commands = syntaxOf(command.parent ?? command);
  terminal.out(shell === 'bash' ? bashScript(commands) : zshScript(commands));
  return exitCodes.done;
}
