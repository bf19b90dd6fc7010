/**
 * Verifies and deletes the files that one data directory has saved. A cluster that has lost all of its data starts again with the same
 * ids, and so with the same names of files. Its backups must not displace those that have the lost data, so the content of a file decides
 * whose it is. Nothing is deleted unless a later backup is known to be restorable.
 */

import { join } from 'node:path';
import { EtcdDatabase } from '../etcd-data/database.js';
import { partialSuffix, withFile } from '../etcd-data/file.js';
import { readBack } from '../etcd-data/save.js';
import { directoryMode } from '../nodejs/directory.js';
import type { Replica } from '../replica/replica.js';
import { hasCode } from '../runtime/errors.js';
import type { Files } from '../runtime/files.js';
import { backupPathOf, compareStamps, suffixes, type FileNames, type NamedFile } from './archive/names.js';
import { continues, readSegment, type Segment } from './archive/segment.js';
import type { BackupWatch } from './watch.js';
import { heldRevision } from './restore/reader.js';
import { savedOpening } from './restore/saved-file.js';

export interface OwnBackup extends NamedFile {
  /** Whether its header can be read. Only such a backup counts towards the retention. */
  readonly isReadable: boolean;
  /**
   * The first file of its chain, if this is the first backup. No restore needs that file, but it is kept as long as the backup: a copy
   * of the directory that had only a part of it would have a gap.
   */
  readonly preceding: NamedFile[];
  /** The files that continue it, up to the next backup of their chain. */
  readonly revisions: NamedFile[];
}

export interface OwnFiles {
  /** In the order in which they were begun. */
  readonly backups: readonly OwnBackup[];
  /** Files of revisions that continue no backup. */
  readonly baseless: readonly NamedFile[];
  /** Files of revisions that a crash has left without content. */
  readonly empty: readonly NamedFile[];
}

export interface VerifiedBackup {
  readonly bytes: number;
  readonly revision: number;
  readonly segments: readonly Segment[];
}

export class BackupDirectory {
  constructor(
    private readonly names: FileNames,
    private readonly files: Files,
    private readonly registry: Pick<Replica['registry'], 'me' | 'incarnation'>,
    private readonly watch: BackupWatch,
    /** How long the schedule keeps a backup. */
    private readonly lifetimeMs: number,
  ) {}

  /** Creates the directory, and deletes what an interrupted backup has left. */
  prepare(): Promise<void> {
    const { names, files } = this;
    return this.watch.track(async () => {
      await files.mkdir(names.directory, { recursive: true, mode: directoryMode });
      for (const { path } of await names.list(suffixes.backup + partialSuffix))
        await files.rm(path, { force: true });
      // A killed replica of an earlier release can have left the keys of all groups here.
      await files.rm(join(names.directory, `.${names.owner}scratch`), { recursive: true, force: true });
    });
  }

  /** Reads only the start of each file, except for the short one with which a chain begins. */
  list(): Promise<OwnFiles> {
    const { incarnation } = this.registry;
    return this.watch.track(async (onProgress) => {
      const backups = new Map<string, OwnBackup>();
      for (const file of await this.names.list(suffixes.backup)) {
        const saver = await this.#saverOf(file).finally(onProgress);
        if ((saver ?? incarnation) === incarnation)
          backups.set(file.path, { ...file, isReadable: saver !== undefined, preceding: [], revisions: [] });
      }
      const baseless: NamedFile[] = [];
      const empty: NamedFile[] = [];
      const lastOfChain = new Map<string, OwnBackup>();
      // A chain's first file begins before its first backup, so it counts as baseless until the next file shows that backup.
      let firstOfChain: NamedFile | undefined;
      for (const file of await this.names.list(suffixes.revisions)) {
        const segment = await readSegment(file, 0).finally(onProgress);
        const { opening, problem } = segment;
        const backup = backups.get(backupPathOf(file));
        if (opening === undefined) {
          // A file that a crash has left empty is of no use. An unreadable one can be of an earlier history.
          if (backup !== undefined) backup.revisions.push(file);
          else if (problem === undefined) empty.push(file);
        } else if (opening.incarnation === incarnation) {
          if (backup !== undefined) {
            lastOfChain.set(opening.chain, backup);
            if (firstOfChain && continues(segment, await readSegment(firstOfChain).finally(onProgress)))
              backup.preceding.push(...baseless.splice(baseless.indexOf(firstOfChain), 1));
          }
          firstOfChain = opening.afterBytes === 0 && !lastOfChain.has(opening.chain) ? file : undefined;
          (lastOfChain.get(opening.chain)?.revisions ?? baseless).push(file);
        } else backups.delete(backupPathOf(file));
      }
      return { backups: [...backups.values()], baseless, empty };
    });
  }

  /** Reads all of a backup and of its revisions. Returns undefined if anything is damaged or missing, or if the signal aborts. */
  verify(backup: OwnBackup, signal: AbortSignal): Promise<VerifiedBackup | undefined> {
    return this.watch.track(async (onProgress) => {
      const segments: Segment[] = [];
      for (const file of backup.revisions) {
        const segment = await readSegment(file).finally(onProgress);
        const last = segments.at(-1);
        if (signal.aborted || segment.problem !== undefined) return undefined;
        if (last !== undefined && !continues(segment, last)) return undefined;
        segments.push(segment);
      }
      try {
        const { bytes, revision } = await withFile(
          backup.path,
          (file) => readBack(file, signal, onProgress),
          this.files,
        );
        const { layout } = (await savedOpening(backup.path, this.files)).administration;
        return { bytes, segments, revision: heldRevision({ revision, layout }) };
      } catch {
        return undefined;
      }
    });
  }

  /**
   * Deletes the backups before the newest `keep` with their revisions. It retains more backups if none of those is intact. Revisions
   * without a backup stay for as long as that backup would have, because it may only have been moved away.
   * @param verifiedPath of a backup that was read just now
   */
  async prune(keep: number, signal: AbortSignal, verifiedPath?: string): Promise<void> {
    const { backups, baseless, empty } = await this.list();
    const readable = backups.filter(({ isReadable }) => isReadable);
    const oldestKept = readable.at(-keep);
    const excess = oldestKept ? backups.slice(0, backups.indexOf(oldestKept)) : [];
    const newestMs = readable.at(-1)?.timeMs ?? 0;
    const expired = baseless.filter(({ timeMs }) => Math.abs(newestMs - timeMs) >= this.lifetimeMs);
    // A reader would report revisions whose backup went first.
    const unneeded = [
      ...empty,
      ...expired,
      ...excess.flatMap((backup) => [...backup.preceding, ...backup.revisions, backup]),
    ];
    for (const retained of readable.toReversed()) {
      const earlier = unneeded.filter((file) => compareStamps(file, retained) < 0);
      if (earlier.length === 0) return;
      if (retained.path !== verifiedPath && (await this.verify(retained, signal)) === undefined) continue;
      for (const { path } of earlier) await this.watch.track(() => this.files.rm(path, { force: true }));
      return;
    }
  }

  /** Returns the incarnation of the data directory that saved a backup; undefined if the file is damaged or gone. */
  async #saverOf({ path }: NamedFile): Promise<string | undefined> {
    const { me, incarnation } = this.registry;
    try {
      const header = await withFile(
        path,
        async (file) => (await EtcdDatabase.open(file, false)).ownHeader(),
        this.files,
      );
      return header?.membership.replicas.find(({ id }) => id === me)?.directory ?? incarnation;
    } catch (error) {
      if (error instanceof Error && 'errno' in error && !hasCode(error, 'ENOENT')) throw error;
      return undefined;
    }
  }
}
