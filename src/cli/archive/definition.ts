import { Argument, Option } from 'commander';
import type { Target } from '../../server/archive/archive.js';
import { clientOptions, integer, jsonOption, valueOption } from '../flags.js';
import type { CommandDefinition, CommandGroup } from '../parser.js';
import { parseTime } from './time.js';

export const parseRevision = integer(1, Number.MAX_SAFE_INTEGER);

export const historyOption = (): Option =>
  new Option('--history <id>', 'for an archive with several histories: one that `synod backup list` shows');

const parseTarget = (text: string): Target =>
  /^\d+$/.test(text) ? { revision: integer(0, Number.MAX_SAFE_INTEGER)(text) } : { timeMs: parseTime(text) };

export const backupDefinition = (): CommandGroup => ({
  name: 'backup',
  description: 'inspect the scheduled backups and the archive in a directory',
  commands: [
    {
      name: 'list',
      description: 'check the files, and list the spans of time that can be restored',
      arguments: [new Argument('<directory>')],
      options: [jsonOption()],
      example: 'synod backup list /var/backups/synod',
      load: async () => (await import('./list.js')).listCommand,
    },
  ],
});

export const undoDefinition = (): CommandDefinition => ({
  name: 'undo',
  description: 'bring back the keys with a prefix as they were, by new writes',
  arguments: [new Argument('<prefix>')],
  options: [
    ...clientOptions(),
    valueOption(
      '--to <time|revision>',
      'a revision, or a time such as "2026-12-30 14:05" or "10m ago"',
      parseTarget,
    ).makeOptionMandatory(),
    new Option(
      '--archive <directory>',
      'backup directory with the archive, for a time or a compacted revision',
    ),
    valueOption(
      '--seen <revision>',
      'leave keys that have changed after this revision; by default the present one',
      parseRevision,
    ),
    new Option('--delete-new', 'also delete the keys that were created since'),
    new Option('--yes', 'write the changes, instead of printing them'),
  ],
  example: 'synod undo config/ --to 14:05 --archive /var/backups/synod',
  load: async () => (await import('./undo.js')).undoCommand,
});
