import type { Command } from 'commander';
import { printable } from '../../runtime/printable.js';
import { call, type ClientFlags } from '../client.js';
import type { Terminal } from '../terminal.js';
import { splitWords } from './words.js';

const keyLimit = 100;
/** The terminal takes no input meanwhile. */
const timeoutMs = 500;

/** Returns what the last word of a line can become, and this word: commands, flags, or keys of the store. */
export async function completions(
  line: string,
  program: Command,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<[string[], string]> {
  const last = /(?:\\.|[^\s\\])*$/.exec(line)?.[0] ?? '';
  const words = splitWords(line.slice(0, line.length - last.length));
  let command = program;
  for (const word of words) command = command.commands.find((each) => each.name() === word) ?? command;
  const argument = command.registeredArguments[0]?.name() ?? '';
  const candidates =
    command.commands.length > 0
      ? command.commands.map((each) => each.name())
      : last.startsWith('-')
        ? command.options.map(({ long }) => long ?? '')
        : ['key', 'prefix'].includes(argument) && words.at(-1) === command.name()
          ? await keysWith(splitWords(last)[0] ?? '', flags, terminal)
          : [];
  return [candidates.filter((text) => text.startsWith(last)).map((text) => `${text} `), last];
}

async function keysWith(prefix: string, flags: ClientFlags, terminal: Terminal): Promise<string[]> {
  const keys: string[] = [];
  await call('list', { ...flags, timeout: timeoutMs }, terminal, async (clerk, limits) => {
    for await (const { key } of clerk.list({ prefix }, { ...limits, keysOnly: true, pageSize: keyLimit })) {
      // Others could not be typed.
      if (printable(key) === key) keys.push(key.replaceAll(/[\s'"\\#]/g, '\\$&'));
      if (keys.length === keyLimit) return;
    }
  });
  return keys;
}
