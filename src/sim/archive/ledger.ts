/**
 * Records what the replicas have reported as restorable, from their logs and their status. A restore may refuse only what is not recorded
 * here: a revision before the oldest retained backup, after the last report, within a logged gap, or behind a lost file.
 */

import type { HistoryModel } from './model.js';

/** One replica during one history. */
export interface Saver {
  readonly host: string;
  readonly model: HistoryModel;
}

export interface LedgerEntry {
  readonly saver: Saver;
  /** Of the backup. */
  readonly path: string;
  readonly revision: number;
  /** The archive continues the backup through this revision. */
  through: number;
  isGrowing: boolean;
}

export const revisionsPathOf = (backupPath: string): string => backupPath.replace(/db$/, 'revisions');

export class Ledger {
  entries: LedgerEntry[] = [];

  onSaved(saver: Saver, path: string, revision: number, isGrowing: boolean): void {
    this.entries.push({ saver, path, revision, through: -1, isGrowing });
  }

  onReported(saver: Saver, revision: number): void {
    const growing = this.entries.filter((entry) => entry.saver === saver && entry.isGrowing);
    for (const entry of growing) entry.through = Math.max(entry.through, revision);
  }

  /** The backups so far are continued no further. */
  endChain(saver: Saver): void {
    for (const entry of this.entries) if (entry.saver === saver) entry.isGrowing = false;
  }

  forget(isGone: (entry: LedgerEntry) => boolean): void {
    this.entries = this.entries.filter((entry) => !isGone(entry));
  }

  covers(model: HistoryModel, revision: number): boolean {
    return this.entries.some(
      (entry) => entry.saver.model === model && entry.revision <= revision && revision <= entry.through,
    );
  }
}
