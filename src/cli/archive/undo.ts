import { isUtf8 } from 'node:buffer';
import { KVService, RangeRequest } from '../../../gen/etcdserverpb/rpc.js';
import { clusterNumber } from '../../api/etcd/header.js';
import type { Clerk } from '../../client/clerk.js';
import type { CallLimits } from '../../client/retry-loop.js';
import { CallError } from '../../rpc/call-error.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import { printable } from '../../runtime/printable.js';
import type { Moment, Target } from '../../server/archive/archive.js';
import { call, type ClientFlags } from '../client.js';
import { CommandFailure, wrongUsage, type ExitCode } from '../errors.js';
import { counted, shellWord } from '../format.js';
import { callAnyReplica, refusedByCluster } from '../member/calls.js';
import { keyText, refused } from '../shards/calls.js';
import { fileFailure } from '../snapshot/commands.js';
import { printResult, type Terminal } from '../terminal.js';
import { findMoment, momentText, openArchive } from './moment.js';
import { statesOf, undoSteps, type KeyState, type States, type UndoStep } from './undo-plan.js';
import { hasReason, perform, type Outcome } from './undo-write.js';
import { TextMap } from '../../runtime/text-map.js';

interface UndoFlags extends ClientFlags {
  readonly to: Target;
  readonly archive?: string;
  readonly seen?: number;
  readonly deleteNew?: boolean;
  readonly yes?: boolean;
}

const labels: Record<Outcome, readonly [line: string, summary: string]> = {
  restore: ['restore', 'restored'],
  revert: ['revert', 'reverted'],
  delete: ['delete', 'deleted'],
  changed: ['skip (changed since the preview)', 'skipped because of a later change'],
  'lease-ended': ['skip (its lease has ended)', 'skipped because of an ended lease'],
  new: ['keep (created since)', 'created since and kept'],
};

const concurrentWrites = 32;
const pageSize = 100;

/** Returns the revision of all groups with keys of the prefix, and the id of the cluster in etcd's API. @throws CommandFailure */
async function presentOf(
  prefix: string,
  flags: UndoFlags,
  terminal: Terminal,
): Promise<{ readonly present: number; readonly cluster: bigint | undefined }> {
  const key = Buffer.from(prefix || '\0');
  // UTF-8 has no byte 0xff, so the last one can rise.
  const rangeEnd = prefix === '' ? key : Buffer.from(key.with(-1, (key.at(-1) ?? 0) + 1));
  const request = { ...RangeRequest.decode(Buffer.alloc(0)), key, rangeEnd, countOnly: true };
  const response = await callAnyReplica(KVService.range, request, flags, terminal);
  if (response instanceof CallError) throw refusedByCluster(response);
  if (response !== undefined)
    return { present: Number(response.header?.revision), cluster: response.header?.clusterId };
  throw new CommandFailure({
    kind: 'timed-out',
    message: `no response from ${flags.endpoints.join(', ')}; see \`synod status\``,
  });
}

/** Holds the keys of the prefix in memory, because the files are not in their order. */
async function archivedKeys({ file }: Moment, prefix: string): Promise<KeyState[]> {
  const [start, found] = [toBinaryString(Buffer.from(prefix)), new TextMap<KeyState>()];
  const read = file.readChanges(async (changes) => {
    for await (const { key, value, version, lease, modRevision } of changes)
      if (key.startsWith(start) && version > 0)
        found.set(key, {
          key: fromBinaryString(key),
          value: fromBinaryString(value),
          leaseId: lease,
          revision: modRevision,
        });
      else found.delete(key);
  });
  await read.catch((error: unknown) => {
    throw fileFailure(error, file.path);
  });
  return [...found.values()].sort((one, other) => one.key.compare(other.key));
}

async function isInHistory(
  clerk: Clerk,
  prefix: string,
  revision: number,
  limits: CallLimits,
): Promise<boolean> {
  try {
    await clerk.list({ prefix }, { ...limits, revision, keysOnly: true, pageSize: 1 }).next();
    return true;
  } catch (error) {
    if (hasReason(error, 'REVISION_COMPACTED')) return false;
    throw error;
  }
}

/** The command that does what a preview has shown. It has no password. */
function commandFor(prefix: string, to: number, seen: number, flags: UndoFlags): string {
  const { endpoints, archive, ca, cert, key, tokenFile, user } = flags;
  const values = {
    to,
    seen,
    archive,
    endpoints: endpoints.join(),
    ca,
    cert,
    key,
    'token-file': tokenFile,
    user,
  };
  const options = Object.entries(values).flatMap(([name, value]) =>
    value === undefined ? [] : [`--${name}`, `${value}`],
  );
  const words = [...options, ...(flags.deleteNew ? ['--delete-new'] : []), '--yes'];
  return ['synod', 'undo', ...(prefix.startsWith('-') ? [...words, '--', prefix] : [prefix, ...words])]
    .map(shellWord)
    .join(' ');
}

/** @throws CommandFailure */
export async function undoCommand(prefix: string, flags: UndoFlags, terminal: Terminal): Promise<ExitCode> {
  const { to, archive, yes = false, json = false } = flags;
  if (flags.viewService !== undefined) throw refused('primary-backup keeps no history');
  const inArchive = async (): Promise<Moment> => {
    if (archive !== undefined) return findMoment(await openArchive(archive), to);
    if ('timeMs' in to)
      throw wrongUsage(
        'a time needs the archive; add --archive with the backup directory, or name a revision',
      );
    throw refused(`revision ${to.revision} is compacted; add --archive with the backup directory`);
  };
  const moment = 'timeMs' in to ? await inArchive() : undefined;
  const revision = 'revision' in to ? to.revision : (moment?.revision ?? 0);
  if (moment !== undefined && !json) terminal.note(`that time is ${momentText(moment)}`);
  const { present, cluster } = await presentOf(prefix, flags, terminal);
  const { seen = present } = flags;
  const counts = new Map<Outcome, number>();
  const keys: object[] = [];
  const report = ({ key }: UndoStep, outcome: Outcome): void => {
    counts.set(outcome, 1 + (counts.get(outcome) ?? 0));
    if (json)
      keys.push({
        key: key.toString(),
        ...(!isUtf8(key) && { keyBase64: key.toString('base64') }),
        action: outcome,
      });
    else terminal.out(`${labels[outcome][0]} ${keyText(key)}\n`);
  };
  await call(yes ? 'undo' : 'list', flags, terminal, async (clerk, limits) => {
    const listAt = (at: number, keysOnly = false): States =>
      // In a request, 0 would mean the present revision, and not that of an empty store.
      at === 0 ? [] : statesOf(clerk.list({ prefix }, { ...limits, revision: at, keysOnly, pageSize }));
    if (seen < present && !(await isInHistory(clerk, prefix, seen, limits)))
      throw refused(
        `revision ${seen} is compacted, so the changes since the preview are unknown; run the command without --seen and --yes`,
      );
    const isKept = await isInHistory(clerk, prefix, revision, limits);
    const archived = moment ?? (isKept ? undefined : await inArchive());
    if (archived !== undefined && clusterNumber(archived.file.clusterId) !== cluster) {
      // A cluster that was restored from the archive has another id, but none of its revisions.
      const other = `the archive is of another cluster, ${printable(archived.file.clusterId)}`;
      if (isKept) throw refused(`${other}; check --archive and --endpoints`);
      terminal.note(`warning: ${other}`);
    }
    const target = archived === undefined || isKept ? listAt(revision) : await archivedKeys(archived, prefix);
    const lists = { target, present: listAt(present), seenKeys: seen < present ? listAt(seen, true) : [] };
    let batch: UndoStep[] = [];
    const flush = async (): Promise<void> => {
      const outcomes = await Promise.all(batch.map((step) => perform(clerk, step, yes, limits)));
      for (const [index, step] of batch.entries()) report(step, outcomes[index] ?? step.action);
      batch = [];
    };
    for await (const step of undoSteps(lists, { seenRevision: seen, deletesNew: flags.deleteNew === true }))
      if (batch.push(step) === concurrentWrites) await flush();
    await flush();
  });
  const writes = (['restore', 'revert', 'delete'] as const).some((action) => counts.has(action));
  const command = yes || !writes ? undefined : commandFor(prefix, revision, seen, flags);
  const summary = [...counts]
    .map(([outcome, count]) => `${counted(count, 'key')} ${labels[outcome][1]}`)
    .join(', ');
  const text =
    counts.size === 0 ? `the keys are as at revision ${revision}` : yes ? summary : `would leave ${summary}`;
  const result = { to: revision, seen, isWritten: yes, keys, command };
  return printResult(
    terminal,
    flags,
    result,
    `${text}\n${command ? `nothing was written; to write it, run:\n  ${command}\n` : ''}`,
  );
}
