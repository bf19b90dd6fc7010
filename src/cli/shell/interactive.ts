import type { Command } from 'commander';
import { createInterface } from 'node:readline';
import { exitCodes, type ExitCode } from '../errors.js';
import type { ClientFlags } from '../client.js';
import type { Terminal } from '../terminal.js';
import { ShellCommands } from './commands.js';
import { completions } from './completion.js';
import { loadHistory, saveHistory } from './history.js';

const historySize = 1000;

/** Runs the commands that a user types. Ctrl-C interrupts a command, SIGTERM also ends the shell. */
export async function interact(flags: ClientFlags, shell: Command, terminal: Terminal): Promise<ExitCode> {
  const { stdin, stderr: output } = process;
  let running = new AbortController();
  let lastText = '\n';
  const commandTerminal: Terminal = {
    ...terminal,
    out: (text) => {
      terminal.out(text);
      lastText = text;
    },
    get interrupted() {
      return running.signal;
    },
  };
  const commands = new ShellCommands(flags, shell, commandTerminal);
  const completer = (line: string, done: (error: null, result: [string[], string]) => void) =>
    void completions(line, commands.program, flags, commandTerminal).then(
      (result) => done(null, result),
      () => done(null, [[], line]),
    );
  const history = loadHistory();
  const lines = createInterface({ input: stdin, output, prompt: 'synod> ', completer, history, historySize });
  lines.on('history', saveHistory);
  // Ctrl-C while no command runs drops the line.
  lines.on('SIGINT', () => {
    lines.write(null, { ctrl: true, name: 'e' });
    lines.write(null, { ctrl: true, name: 'u' });
  });
  process.on('SIGINT', () => running.abort());
  process.on('SIGTERM', () => {
    running.abort();
    lines.close();
  });
  let isClosed = false;
  lines.once('close', () => (isClosed = true));
  /** Takes the keys of the terminal, or leaves them to a command and its program. Ctrl-C is a signal then. */
  const takeKeys = (isTaking: boolean) => {
    running = new AbortController();
    if (isClosed) return;
    stdin.setRawMode(isTaking);
    if (isTaking) lines.prompt();
    else lines.pause();
  };

  terminal.note('help lists the commands, Ctrl-D leaves.');
  takeKeys(true);
  for await (const line of lines) {
    takeKeys(false);
    await commands.run(line);
    if (commands.hasExited) return exitCodes.done;
    // The prompt would erase an unfinished line.
    if (!lastText.endsWith('\n')) commandTerminal.out('\n');
    takeKeys(true);
  }
  terminal.note('');
  return exitCodes.done;
}
