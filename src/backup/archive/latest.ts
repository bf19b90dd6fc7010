/** Finds the latest state of a history in a backup directory: the end of its archive, or a backup that no archive continues. */

import { historyAliasOf, historyIdOf } from '../../state/history-id.js';
import type { SnapshotHeader } from '../../state/chunks/format.js';
import { revisionOfQuotas } from '../../state/quotas/table.js';
import type { SavedFile } from '../restore/reader.js';
import { openSavedFile, savedOpening } from '../restore/saved-file.js';
import type { Archive, Moment, Target } from './archive.js';
import type { ArchivedHistory } from './histories.js';
import type { NamedFile } from './names.js';
import { usersVersionOf } from './users-at.js';

interface LastMoment extends Moment {
  /** Finds this moment again, also in a copy of the archive that has grown. */
  readonly target: Target;
}

export interface LatestState {
  readonly file: SavedFile;
  readonly timeMs: number | undefined;
  /** Undefined for a backup by itself. */
  readonly moment: LastMoment | undefined;
}

interface Backup extends NamedFile {
  readonly history: ArchivedHistory;
}

/** Rises with each change of the users or the quotas, which creates no revision. */
export const settingsVersionOf = ({ auth, quotas }: SavedFile): number =>
  usersVersionOf(auth) + revisionOfQuotas(quotas);

/** The id of the history of a backup, and the aliases of its members. */
function namesIn(header: SnapshotHeader): string[] {
  const aliases = header.membership.replicas.flatMap(({ directory }) => directory ?? []).map(historyAliasOf);
  return [historyIdOf(header), ...aliases].filter((name) => name !== '');
}

async function endOfArchive(archive: Archive): Promise<LastMoment | undefined> {
  const ends = archive.stretches.flatMap(
    (stretch) => stretch.flatMap(({ frames }) => frames.at(-1) ?? []).at(-1) ?? [],
  );
  for (const { through, timeMs } of ends.sort((one, other) => one.through - other.through).reverse()) {
    // A time also includes the changes of users since the last write.
    const byTime = await archive.find({ timeMs });
    if (byTime?.revision === through) return { ...byTime, target: { timeMs } };
    const target = { revision: through };
    const byRevision = await archive.find(target);
    if (byRevision !== undefined) return { ...byRevision, target };
  }
  return undefined;
}

export class LatestStates {
  /** Includes those that have only backups. */
  readonly histories: ArchivedHistory[];
  readonly directory: string;
  readonly #backups: Backup[] = [];
  readonly #savedRevisions = new Map<ArchivedHistory, number>();

  private constructor(private readonly archive: Archive) {
    this.directory = archive.directory;
    this.histories = [...archive.histories];
  }

  static async in(archive: Archive): Promise<LatestStates> {
    const states = new LatestStates(archive);
    for (const backup of archive.backups) await states.#add(backup);
    if (states.histories.length > 1) for (const history of states.histories) await states.#measure(history);
    return states;
  }

  /** Shows which of several histories have any writes. */
  of(history: ArchivedHistory): { readonly highestRevision: number } {
    return { highestRevision: this.#savedRevisions.get(history) ?? this.archive.of(history).highestRevision };
  }

  /** Verifies the newest backup of each replica. Passes over damaged files, which the archive records as its problems. */
  async find(history: ArchivedHistory): Promise<LatestState | undefined> {
    const moment = await endOfArchive(this.archive.of(history));
    const intact = new Map<string, LatestState & { readonly timeMs: number }>();
    for (const { owner, path, timeMs } of this.#backupsOf(history).toReversed()) {
      const file = intact.has(owner) ? undefined : await this.archive.verified(path);
      if (file !== undefined) intact.set(owner, { file, timeMs, moment: undefined });
    }
    const saved = [...intact.values()]
      .sort((one, other) => one.file.revision - other.file.revision || one.timeMs - other.timeMs)
      .at(-1);
    if (moment === undefined || (saved !== undefined && saved.file.revision > moment.revision)) return saved;
    return { file: moment.file, timeMs: moment.timeMs, moment };
  }

  /** Also recognizes a file that was renamed, or saved by hand. */
  async historyOfFile(path: string): Promise<ArchivedHistory | undefined> {
    const { header } = await savedOpening(path, this.archive.files);
    return this.#known(path, header === undefined ? [] : namesIn(header));
  }

  #known(path: string, names: readonly string[]): ArchivedHistory | undefined {
    return (
      this.archive.historyOfBackup(path) ??
      this.histories.find((each) => names.some((name) => each.id === name || each.names.has(name)))
    );
  }

  /** Those of each replica are in the order in which it saved them. */
  #backupsOf(history: ArchivedHistory): Backup[] {
    return this.#backups.filter((backup) => backup.history === history);
  }

  /** The header of a file in etcd's format describes an empty store, so only the keys show the revision. */
  async #measure(history: ArchivedHistory): Promise<void> {
    const newest = new Map(this.#backupsOf(history).map((backup) => [backup.owner, backup]));
    for (const { path, files } of newest.values()) {
      if (this.of(history).highestRevision > 1) return;
      const file = await openSavedFile(path, files).catch(() => this.archive.verified(path));
      if (file !== undefined) this.#savedRevisions.set(history, file.revision);
    }
  }

  async #add(backup: NamedFile): Promise<void> {
    const opening = await savedOpening(backup.path, backup.files).catch(() => undefined);
    if (opening?.header === undefined) {
      // This records what is wrong with the file.
      await this.archive.verified(backup.path);
      return;
    }
    const { header, administration } = opening;
    const names = namesIn(header);
    const [id = historyAliasOf(backup.owner)] = names;
    const known = this.#known(backup.path, [id, ...names]);
    const history = known ?? {
      id,
      parentId: administration.parentHistoryId ?? '',
      clusterId: header.clusterId ?? '',
      names: new Set(names),
      stretches: [],
    };
    if (known === undefined) this.histories.push(history);
    this.#backups.push({ ...backup, history });
  }
}
