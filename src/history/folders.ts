/** The folders of keys. All names are binary strings. */

export function commonPrefix(one: string, other: string): string {
  let length = 0;
  while (length < one.length && one[length] === other[length]) length += 1;
  return one.slice(0, length);
}

/** Returns a key up to its last slash, or without one up to its last colon. The folder of any other key is empty. */
export function folderOf(key: string): string {
  const separator = key.includes('/') ? '/' : ':';
  return key.slice(0, key.lastIndexOf(separator) + 1);
}

/** Returns the deepest folder that contains both. */
export const commonFolder = (one: string, other: string): string => folderOf(commonPrefix(one, other));

export interface FolderCount {
  readonly folder: string;
  readonly keyCount: number;
  /** Whether the count includes the keys of all folders below it. */
  readonly hasSubfolders: boolean;
}

const foldersLimit = 50;

/** Counts each key in exactly one row. If there are too many rows, the deepest folder with several of them takes their place. */
export class FolderCounts {
  /** In the order of their folders. */
  #rows: FolderCount[] = [];

  get rows(): readonly FolderCount[] {
    return this.#rows;
  }

  add(key: string): void {
    const folder = folderOf(key);
    const index = this.#rows.findIndex((row) =>
      row.hasSubfolders ? folder.startsWith(row.folder) : folder === row.folder,
    );
    const row = this.#rows[index];
    if (row !== undefined) {
      this.#rows[index] = { ...row, keyCount: row.keyCount + 1 };
      return;
    }
    this.#insert({ folder, keyCount: 1, hasSubfolders: false });
    if (this.#rows.length > foldersLimit) this.#joinDeepest();
  }

  #insert(row: FolderCount): void {
    const index = this.#rows.findLastIndex(({ folder }) => folder < row.folder);
    this.#rows.splice(index + 1, 0, row);
  }

  #joinDeepest(): void {
    let parent = '';
    let previous = '';
    for (const { folder } of this.#rows) {
      const common = commonFolder(previous, folder);
      if (common.length > parent.length) parent = common;
      previous = folder;
    }
    const inside = this.#rows.filter(({ folder }) => folder.startsWith(parent));
    const keyCount = inside.reduce((sum, row) => sum + row.keyCount, 0);
    this.#rows = this.#rows.filter((row) => !inside.includes(row));
    this.#insert({ folder: parent, keyCount, hasSubfolders: true });
  }
}
