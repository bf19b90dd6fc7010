/** Finds the latest state of a history in a backup directory: the end of its archive, or a backup that no archive continues. */

import { historyAliasOf, historyIdOf } from '../../state/history-id.js';
import type { SavedFile } from '../restore/reader.js';
import { savedOpening } from '../restore/saved-file.js';
import type { Archive, Moment } from './archive.js';
import type { ArchivedHistory } from './histories.js';
import type { NamedFile } from './names.js';

export interface LatestState {
  readonly file: SavedFile;
  readonly timeMs: number | undefined;
  /** Undefined for a backup by itself. */
  readonly moment: Moment | undefined;
}

interface Backup extends NamedFile {
  readonly history: ArchivedHistory;
  readonly revision: number;
}

async function endOfArchive(archive: Archive): Promise<Moment | undefined> {
  const ends = archive.stretches.flatMap(
    (stretch) => stretch.flatMap(({ frames }) => frames.at(-1) ?? []).at(-1) ?? [],
  );
  for (const { through, timeMs } of ends.sort((one, other) => one.through - other.through).reverse()) {
    // A time also includes the changes of users since the last write.
    const byTime = await archive.find({ timeMs });
    const moment = byTime?.revision === through ? byTime : await archive.find({ revision: through });
    if (moment !== undefined) return moment;
  }
  return undefined;
}

export class LatestStates {
  /** Includes those that have only backups. */
  readonly histories: ArchivedHistory[];
  readonly directory: string;
  readonly #backups: Backup[] = [];

  private constructor(private readonly archive: Archive) {
    this.directory = archive.directory;
    this.histories = [...archive.histories];
  }

  /** Reads only the start of each backup. */
  static async in(archive: Archive): Promise<LatestStates> {
    const states = new LatestStates(archive);
    for (const backup of archive.backups) await states.#add(backup);
    states.#backups.sort((one, other) => one.revision - other.revision).reverse();
    return states;
  }

  of(history: ArchivedHistory): { readonly highestRevision: number } {
    const saved = this.#backups.find((backup) => backup.history === history)?.revision ?? 0;
    return { highestRevision: Math.max(saved, this.archive.of(history).highestRevision) };
  }

  /** Passes over damaged files, which the archive records as its problems. */
  async find(history: ArchivedHistory): Promise<LatestState | undefined> {
    const moment = await endOfArchive(this.archive.of(history));
    const archivedRevision = moment?.revision ?? -1;
    for (const backup of this.#backups) {
      if (backup.history !== history || backup.revision <= archivedRevision) continue;
      const file = await this.archive.verified(backup.path);
      if (file !== undefined && file.revision > archivedRevision)
        return { file, timeMs: backup.timeMs, moment: undefined };
    }
    return moment && { file: moment.file, timeMs: moment.timeMs, moment };
  }

  async #add(backup: NamedFile): Promise<void> {
    const opening = await savedOpening(backup.path, backup.files).catch(() => undefined);
    if (opening?.header === undefined) {
      // This records what is wrong with the file.
      await this.archive.verified(backup.path);
      return;
    }
    const { header, administration } = opening;
    const aliases = header.membership.replicas
      .flatMap(({ directory }) => directory ?? [])
      .map(historyAliasOf);
    const names = [historyIdOf(header), ...aliases].filter((name) => name !== '');
    const [id = historyAliasOf(backup.owner)] = names;
    const known =
      this.archive.historyOfBackup(backup.path) ??
      this.histories.find((each) => each.id === id || names.some((name) => each.names.has(name)));
    const history = known ?? {
      id,
      parentId: administration.parentHistoryId ?? '',
      clusterId: header.clusterId ?? '',
      names: new Set(names),
      stretches: [],
    };
    if (known === undefined) this.histories.push(history);
    this.#backups.push({ ...backup, history, revision: header.revisions?.revision ?? 0 });
  }
}
