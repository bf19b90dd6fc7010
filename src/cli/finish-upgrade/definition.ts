import { clientOptions } from '../flags.js';
import type { CommandDefinition } from '../parser.js';

export const finishUpgradeDefinition = (): CommandDefinition => ({
  name: 'finish-upgrade',
  description: 'raise the state version now; this ends the way back',
  options: clientOptions(),
  notes: `
After an upgrade, a cluster keeps its state version for a day, so that you can return to the previous release.
This command raises it now in all groups, also if members run with --hold-state-version. It needs the role root.
It changes nothing while a member is down or runs an earlier release, and is safe to repeat.`,
  example: 'synod finish-upgrade',
  load: async () => (await import('./command.js')).finishUpgradeCommand,
});
