import { Argument } from 'commander';
import { clientOptions, parseRevision, withUsageError } from '../flags.js';
import type { CommandDefinition } from '../parser.js';

/** @throws RangeError */
function parseTarget(text: string): number | 'current' {
  if (text === 'current') return text;
  if (/^[1-9]/.test(text)) return parseRevision(text);
  throw new RangeError('Expected a revision from 1, or "current"');
}

export const compactDefinition = (): CommandDefinition => ({
  name: 'compact',
  description: 'discard the history before a revision',
  arguments: [
    new Argument('<revision>', 'the oldest revision to keep, or "current"').argParser(
      withUsageError(parseTarget),
    ),
  ],
  options: clientOptions(),
  notes: `
Current values stay. Reads, watches and undo can no longer go back beyond the revision.
After its first compaction, a cluster lets its history grow until the store has four fifths of its quota, and then discards
the oldest. With --keep-history, a retention or synod etcd, only a compaction discards history.`,
  example: 'synod compact current',
  load: async () => (await import('./command.js')).compactCommand,
});
