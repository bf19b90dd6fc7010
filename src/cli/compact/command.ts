import { randomUUID } from 'node:crypto';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { presentRevision } from '../archive/present.js';
import type { ClientFlags } from '../client.js';
import { CommandFailure, type ExitCode } from '../errors.js';
import { probeGroups, reportSilence } from '../shards/all-groups.js';
import { queryMap } from '../shards/calls.js';
import { printResult, type Terminal } from '../terminal.js';
import { call } from '../usage/call.js';

/** @throws CommandFailure */
export async function compactCommand(
  target: number | 'current',
  flags: ClientFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const revision = target === 'current' ? await currentRevision(flags, terminal) : target;
  const compacted = await compact(revision, flags, terminal);
  const text = compacted
    ? `compacted the history before revision ${revision}\n`
    : `the history before revision ${revision} is already compacted\n`;
  printResult(terminal, flags, { revision, compacted }, text);
  return reportSilence(
    await probeGroups(flags, terminal),
    'some history is not compacted yet',
    flags,
    terminal,
  );
}

/** Returns false if there was nothing to do. That is no error, because a scheduled job meets it whenever the cluster is idle. */
async function compact(revision: number, flags: ClientFlags, terminal: Terminal): Promise<boolean> {
  try {
    await call(
      KVService.compact,
      { revision: BigInt(revision), physical: false },
      flags,
      terminal,
      randomUUID(),
    );
    return true;
  } catch (error) {
    if (error instanceof CommandFailure && error.details.reason === 'REVISION_COMPACTED') return false;
    throw error;
  }
}

async function currentRevision(flags: ClientFlags, terminal: Terminal): Promise<number> {
  // An empty transaction is linearizable, and needs no permission for any key.
  const { header } = await call(
    KVService.txn,
    { compare: [], success: [], failure: [] },
    flags,
    terminal,
    randomUUID(),
  );
  const ofOneGroup = Number(header?.revision);
  try {
    const { groups } = await queryMap(flags, terminal);
    return groups.length > 1 ? await presentRevision([{ prefix: '' }], flags, terminal) : ofOneGroup;
  } catch (error) {
    if (!(error instanceof CommandFailure) || terminal.interrupted.aborted) throw error;
    // A group that is down must not keep the others from freeing space.
    if (!flags.json)
      terminal.note(
        `warning: cannot read the revisions of all groups, so their latest history may stay: ${error.message}`,
      );
    return ofOneGroup;
  }
}
