import { jsonOption } from '../flags.js';
import type { CommandDefinition } from '../parser.js';

export const versionDefinition = (): CommandDefinition => ({
  name: 'version',
  description: 'print the version, commit and highest state version',
  options: [jsonOption()],
  example: 'synod version',
  load: async () => (await import('./command.js')).versionCommand,
});
