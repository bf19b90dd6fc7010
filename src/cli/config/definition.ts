import { Argument } from 'commander';
import { jsonOption } from '../flags.js';
import type { CommandGroup } from '../parser.js';
import type { Terminal } from '../terminal.js';

export const configDefinition = (): CommandGroup => ({
  name: 'config',
  description: 'validate a configuration file, or print its schema',
  commands: [
    {
      name: 'check',
      description: 'validate a configuration file and the files it refers to, without starting a replica',
      arguments: [new Argument('<file>'), new Argument('[flags...]', 'after --: additional flags for serve')],
      options: [jsonOption()],
      example: 'synod config check /etc/synod/synod.yaml',
      load: async () => (await import('./commands.js')).checkConfigCommand,
    },
    {
      name: 'schema',
      description: 'print the JSON Schema of the configuration file',
      options: [],
      example: 'synod config schema',
      load: async () => {
        const { schemaCommand } = await import('./commands.js');
        return (_flags: object, terminal: Terminal) => schemaCommand(terminal);
      },
    },
  ],
});
