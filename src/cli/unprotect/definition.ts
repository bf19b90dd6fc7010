import { clientOptions } from '../flags.js';
import type { CommandDefinition } from '../parser.js';

export const unprotectDefinition = (): CommandDefinition => ({
  name: 'unprotect',
  description: 'let replicas without an access file serve every client',
  options: clientOptions(),
  notes: `
Once a replica has run with --access, a replica without that flag serves no client, unless stored users are enabled.
To open the cluster, run this command as root at a replica with an access file, and restart all replicas without --access.
The next start of a replica with --access protects the cluster again.`,
  example: 'synod unprotect --token-file root.token',
  load: async () => (await import('./command.js')).unprotectCommand,
});
