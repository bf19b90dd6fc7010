/** Reads one key as it was at a revision or a time, from the cluster or from the archive. */

import type { Target } from '../../backup/archive/archive.js';
import { binaryOf, savedStates, type KeyState, type States } from '../../backup/key-states.js';
import { Selection } from '../../backup/undo/selection.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import { call } from '../client.js';
import { checkArgument, invalidInput } from '../keys/input.js';
import { refused } from '../shards/calls.js';
import { fileFailure } from '../snapshot/commands.js';
import type { Terminal } from '../terminal.js';
import { checkArchiveClock } from './archive-clock.js';
import { spanOfKeyAt } from './key-at-time.js';
import { findMoment, openArchive } from './moment.js';
import { readPast, type PastFlags } from './undo-source.js';

async function firstOf(states: States): Promise<KeyState | undefined> {
  for await (const state of states) return state;
  return undefined;
}

/** @throws CommandFailure */
async function pastState(key: string, flags: PastFlags, terminal: Terminal): Promise<KeyState | undefined> {
  const { to, archive, history } = flags;
  // A named history needs no cluster, which may be down.
  if (archive !== undefined && history !== undefined) {
    const moment = await findMoment(await openArchive(archive), to, { history });
    if ('timeMs' in to) await checkArchiveClock(archive, moment, terminal.interrupted);
    const binaryKey = binaryOf(key);
    const selected = (change: KeyState): KeyState | undefined =>
      change.key === binaryKey ? change : undefined;
    return firstOf(savedStates(moment.file, selected, terminal.interrupted));
  }
  const span =
    'timeMs' in to && archive === undefined ? await spanOfKeyAt(key, to.timeMs, flags, terminal) : undefined;
  const target: Target = span === undefined ? to : { revision: span.lastRevision };
  const state = await call('get', flags, terminal, async (clerk, limits) => {
    const context = { clerk, limits, flags: { ...flags, to: target }, terminal };
    return firstOf((await readPast(new Selection([], [key], []), context)).states);
  });
  span?.check(state?.modRevision);
  return state;
}

/** Returns undefined if the key did not exist. @throws CommandFailure */
export async function pastValue(
  key: string,
  flags: PastFlags,
  terminal: Terminal,
): Promise<{ readonly bytes: Uint8Array; readonly revision: number } | undefined> {
  if (flags.viewService !== undefined) throw refused('primary-backup keeps no history');
  checkArgument(key);
  if (key === '') throw invalidInput('the key is empty');
  const state = await pastState(key, flags, terminal).catch((error: unknown) => {
    throw fileFailure(error, flags.archive ?? '');
  });
  return state && { bytes: fromBinaryString(state.value), revision: state.modRevision };
}
