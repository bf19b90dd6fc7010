import { defaultEngine } from '../../bootstrap/defaults.js';
import { formatTime } from '../archive/time.js';
import { shellWord } from '../format.js';
import type { ArchivedRestore, RestoreFlags } from './archived.js';

/** The command without its group and member. A relative time would name another moment on each machine. */
function sharedCommand(
  directory: string,
  flags: RestoreFlags,
  { id, target, moment }: ArchivedRestore,
): string {
  const values = {
    at: 'timeMs' in target ? formatTime(target.timeMs) : undefined,
    'at-revision': 'revision' in target ? target.revision : undefined,
    history: moment.history.id,
    users: moment.uncertainty.users?.taken,
    'restore-id': id,
    'bump-revision': flags.bumpRevision,
    engine: flags.engine === defaultEngine ? undefined : flags.engine,
    'data-dir': flags.dataDir,
  };
  const options = Object.entries(values).flatMap(([name, value]) =>
    value === undefined ? [] : [`--${name}`, `${value}`],
  );
  const path = directory.startsWith('-') ? `./${directory}` : directory;
  return ['synod', 'snapshot', 'restore', path, ...options].map(shellWord).join(' ');
}

/** The commands that restore the other members of this cluster or group. */
export function memberCommands(directory: string, flags: RestoreFlags, restore: ArchivedRestore): string[] {
  const { peers = [] } = flags;
  const shared = sharedCommand(directory, flags, restore);
  const group = flags.group === undefined ? '' : ` --group ${flags.group}`;
  const list = shellWord(peers.map(({ id, address }) => `${id}=${address}`).join(','));
  return peers
    .filter(({ id }) => id !== flags.id)
    .map(({ id }) => `${shared}${group} --id ${id} --peers ${list}`);
}

/** Explains how to complete the restore. */
export function completionNotes(directory: string, flags: RestoreFlags, restore: ArchivedRestore): string[] {
  const notes: string[] = [];
  const commands = memberCommands(directory, flags, restore);
  if (commands.length > 0)
    notes.push(
      [
        'restore the other replicas from this directory or a copy of it, each on its machine:',
        ...commands,
      ].join('\n  '),
    );
  if (flags.group !== undefined)
    notes.push(
      `restore a replica of another group with:\n  ${sharedCommand(directory, flags, restore)} --group GROUP --id ID --peers PEERS`,
    );
  if (notes.length > 0)
    notes.push(
      'warning: this --restore-id serves one cluster only. A second cluster with it would repeat the cluster id; begin that with --restore-id new',
    );
  return notes;
}
