import { stat } from 'node:fs/promises';
import { isDraft } from '../../backup/draft.js';
import { obstaclesIn, restoreInto, type Claim } from '../../backup/restore/target.js';
import { checkInterruption, Interruption, isDiskFull } from '../../runtime/errors.js';
import { peerAddressOf } from '../../server/addresses.js';
import { restoreSnapshot, type RestoredSnapshot } from '../../backup/restore/restore.js';
import { SnapshotError } from '../../backup/restore/errors.js';
import { savedGroups } from '../../backup/restore/selection.js';
import { foundersAdvice } from '../../server/founders.js';
import { OptionsError, type MemberOption } from '../../bootstrap/members.js';
import { replicaAddresses } from '../dev/command.js';
import { firstNames, listDirectory, replicaDirectory, writeClusterConfig } from '../dev/directory.js';
import { CommandFailure, directoryRefused, exitCodes, wrongUsage, type ExitCode } from '../errors.js';
import { formatSize } from '../format.js';
import { ownCommand } from '../own-command.js';
import { whenAborted, type Terminal } from '../terminal.js';
import {
  archivedFields,
  archivedRestore,
  restoreForEtcd,
  type ArchivedRestore,
  type RestoreFlags,
} from './archived.js';
import { exists, fileFailure, printFields, withProgress, type ShowProgress } from './commands.js';
import { refuseContinuedFile } from './continued-file.js';
import { completionNotes, memberCommands } from './other-members.js';

/** @throws CommandFailure */
export async function restoreCommand(
  file: string,
  flags: RestoreFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const { dataDir, engine } = flags;
  const target = flags.format === 'etcd' ? undefined : targetOf(flags);
  if (target === undefined && (flags.group ?? flags.id ?? flags.peers ?? flags.replicas) !== undefined)
    throw wrongUsage('--format etcd writes one file with all keys, so it takes no members and no group');
  const paths = [file, ...(flags.newer ?? [])];
  for (const path of paths) if (!(await exists(path))) throw wrongUsage(`${path}: no such file`);
  const found = await listDirectory(dataDir);
  const names = target === undefined ? found.filter((name) => !isDraft(name)) : obstaclesIn(found);
  if (names.length > 0) {
    throw directoryRefused(
      `${dataDir} is not empty (it contains ${firstNames(names)}); choose an empty or new directory`,
    );
  }
  // A file for etcd counts as the only member of its restore.
  const members = {
    group: flags.group ?? 0,
    peers: JSON.stringify([engine, target?.peers.map(({ id, address }) => `${id}=${address}`).sort()]),
    memberCount: target?.peers.length ?? 1,
    ids: target?.directories.map(({ id }) => id) ?? [0],
  };
  const readArchive = async (): Promise<ArchivedRestore | undefined> => {
    const archived = await archivedRestore(file, flags, members, terminal);
    if (archived === undefined && target !== undefined) await checkFile(file, flags);
    return archived;
  };
  // This only reads, so a signal need not wait for its end.
  const findMoment = (): Promise<ArchivedRestore | undefined> =>
    Promise.race([
      readArchive(),
      whenAborted(terminal.interrupted).then(() => Promise.reject(new Interruption())),
    ]);
  if (target === undefined) {
    const moment = await findMoment().catch((error: unknown) => {
      throw error instanceof SnapshotError ? fileFailure(error, file) : error;
    });
    if (moment === undefined)
      throw wrongUsage('--format etcd needs a backup directory, and --at or --at-revision');
    return restoreForEtcd(moment, flags, terminal);
  }
  const { archived, restored } = await restoreTarget(file, flags, target, findMoment, terminal);
  const { through, keys, revision, completeThrough, digest, clusterId } = restored;
  printFields(
    {
      file,
      through,
      keys,
      revision,
      completeThrough,
      digest,
      clusterId,
      ...(archived && archivedFields(archived)),
    },
    flags,
    terminal,
    archived && { warnings: archived.warnings, commands: memberCommands(file, flags, archived) },
  );
  if (flags.json) return exitCodes.done;
  if (archived) for (const note of completionNotes(file, flags, archived)) terminal.note(note);
  const founders = target.layout === undefined ? foundersAdvice(target.peers.length) : undefined;
  if (founders !== undefined) terminal.note(founders);
  terminal.note(target.next(restored));
  // A replica can have deleted the backup by now. The restore is complete without the advice.
  const groups = await savedGroups(archived ? [archived.moment.file.path] : paths).catch(() => []);
  const advice = groupAdvice(groups, flags.group);
  if (advice !== undefined) terminal.note(advice);
  return exitCodes.done;
}

/** @throws CommandFailure */
async function checkFile(file: string, { ignoreArchive, newer }: RestoreFlags): Promise<void> {
  if (ignoreArchive) return;
  const replaced = newer === undefined ? 'the file' : 'the file and --newer';
  await refuseContinuedFile(file, {
    latest: (directory, history) => `replace ${replaced} by ${directory} --at latest${history}`,
    fileOnly: '--ignore-archive',
  });
}

function groupAdvice(groups: readonly number[], group: number | undefined): string | undefined {
  if (groups.length < 2) return undefined;
  const saved = `the saved cluster had the groups ${groups.join(', ')}`;
  if (group === undefined)
    return `${saved}. This is one group with all keys; to keep the groups, restore each with --group`;
  return group === 1
    ? `${saved}. Restore each of the others with --group, start it, and run \`synod group add ENDPOINT\``
    : `it serves no client before \`synod group add ENDPOINT\` at the restored group 1, or with \`--as ${group}\` at the old one`;
}

type Restored = RestoredSnapshot;

/** The directory stays marked from before the archive is read until the restore is recorded there. @throws CommandFailure */
async function restoreTarget(
  path: string,
  flags: RestoreFlags,
  target: Target,
  findMoment: () => Promise<ArchivedRestore | undefined>,
  terminal: Terminal,
): Promise<{ readonly archived: ArchivedRestore | undefined; readonly restored: Restored }> {
  const { dataDir, engine } = flags;
  const { layout } = target;
  let isWriting = false;
  const isRejection = (error: unknown): boolean =>
    error instanceof OptionsError || (error instanceof CommandFailure && !isWriting);
  try {
    return await restoreInto(dataDir, { isRejection }, async (claim) => {
      const archived = await findMoment();
      isWriting = true;
      const restored = await withProgress(flags, terminal, (show) =>
        restoreAll(path, flags, { ...target, claim }, archived, (text) => {
          checkInterruption(terminal.interrupted);
          show(text);
        }),
      );
      if (layout !== undefined)
        await writeClusterConfig(dataDir, { clusterId: restored.clusterId, engine, ...layout });
      await archived?.record();
      return { archived, restored };
    });
  } catch (error) {
    if (!(error instanceof Interruption)) throw fileFailure(error, isDiskFull(error) ? dataDir : path);
    const message = `interrupted; ${dataDir} is incomplete; run the same command again`;
    throw new CommandFailure({ kind: 'interrupted', message });
  }
}

async function restoreAll(
  path: string,
  { engine, bumpRevision, group, newer, withoutUsersAndLeases }: RestoreFlags,
  { peers, directories, claim }: Target & { readonly claim: Claim },
  archived: ArchivedRestore | undefined,
  show: ShowProgress,
): Promise<Restored> {
  const size = formatSize((await stat(path)).size);
  let restored: RestoredSnapshot | undefined;
  for (const { id, directory: dataDirectory } of directories) {
    restored = await restoreSnapshot({
      path,
      dataDirectory,
      id,
      peers,
      engine,
      bumpRevision,
      clusterToken: archived?.id,
      opened: archived?.moment.file,
      group,
      newerPaths: newer,
      withoutUsersAndLeases,
      claim,
      onProgress: (bytes, phase) => {
        const done = formatSize(bytes);
        const read = (group ?? newer ?? archived) === undefined ? `read ${done} of ${size}` : `took ${done}`;
        show(`replica ${id}: ${phase === 'reading' ? read : `wrote ${done}`}`);
      },
    });
  }
  if (restored === undefined) throw new Error('no replica to restore');
  return restored;
}

const accessFlag = (isNeeded: boolean): string => (isNeeded ? ' --access FILE' : '');

/** The directories to create. */
interface Target {
  readonly peers: readonly MemberOption[];
  readonly directories: readonly { readonly id: number; readonly directory: string }[];
  /** Set for a whole cluster for `dev`. */
  readonly layout: { readonly replicas: number; readonly port: number } | undefined;
  /** The command that starts the cluster. */
  readonly next: (restored: Restored) => string;
}

/** @throws CommandFailure unless the flags specify a single replica or a whole cluster */
function targetOf({ dataDir, id, peers, replicas, port, at, atRevision }: RestoreFlags): Target {
  if (replicas !== undefined) {
    const members = replicaAddresses({ port, replicas }).map((address, index) => ({
      id: index + 1,
      address: peerAddressOf(address),
    }));
    return {
      peers: members,
      directories: members.map((member) => ({
        id: member.id,
        directory: replicaDirectory(dataDir, member.id),
      })),
      layout: { replicas, port },
      next: ({ needsAccessFile }) =>
        `start the cluster with:\n  ${ownCommand()} dev --data-dir ${dataDir} --replicas ${replicas} --port ${port}${accessFlag(needsAccessFile)}`,
    };
  }
  if (id === undefined || peers === undefined) {
    throw wrongUsage('specify the replica with --id and --peers, or restore a whole cluster with --replicas');
  }
  const list = peers.map((peer) => `${peer.id}=${peer.address}`).join(',');
  return {
    peers,
    directories: [{ id, directory: dataDir }],
    layout: undefined,
    next: ({ clusterId, needsAccessFile }) =>
      `${(at ?? atRevision) === undefined ? 'restore the other replicas from the same file, and with the same --bump-revision if any; ' : ''}start this one without --join, and with the flags below in place of its old ones. ` +
      'They are not complete: keep all its other settings, such as those of TLS, client addresses and backups:\n' +
      `  ${ownCommand()} serve --id ${id} --peers ${list} --cluster-id ${clusterId} --data-dir ${dataDir}${accessFlag(needsAccessFile)}`,
  };
}
