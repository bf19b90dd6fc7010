import { Option } from 'commander';
import { clientOptions } from '../flags.js';
import { emptyInputOption } from '../keys/definition.js';
import type { CommandDefinition, Definition } from '../parser.js';

/** @param commands returns the commands that the shell offers */
export const shellDefinition = (commands: () => readonly Definition[]): CommandDefinition => ({
  name: 'shell',
  description: 'run client commands interactively, or from a pipe or file',
  options: [
    ...clientOptions(),
    new Option('--keep-going', 'continue a pipe or file after a command has failed'),
    emptyInputOption(),
  ],
  notes: `
Input:
  Each line is a command: put greeting 'hello, world'
  Words are quoted as in a POSIX shell. Flags given to the shell are the defaults for its commands.`,
  example: 'synod shell --timeout 1m',
  load: async () => (await import('./command.js')).shellCommand.bind(undefined, commands()),
});
