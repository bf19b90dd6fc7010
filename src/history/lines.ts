import type { Change } from '../../gen/synod/trail/v1/trail.js';
import type { KeyChange } from '../backup/archive/changes.js';
import { toBinaryString } from '../runtime/bytes.js';
import { commonFolder, commonPrefix, folderOf } from './folders.js';

/** A put, or the deletion of one or more keys. */
export interface HistoryLine {
  readonly kind: 'create' | 'update' | 'delete';
  /** A binary string; of several keys, their common prefix. */
  readonly key: string;
  readonly keyCount: number;
  readonly valueBytes: number;
  /** Of its first change. */
  readonly revision: number;
  readonly lastRevision: number;
}

/** So many revisions in one folder are one mass deletion, and so are the deletions in so many folders. */
const massDeletionCount = 10;
const pauseMs = 10_000;

export function lineOf({ key, revision, version, valueBytes }: KeyChange): HistoryLine {
  const kind = version === 0 ? 'delete' : version === 1 ? 'create' : 'update';
  return { kind, key, keyCount: 1, valueBytes, revision, lastRevision: revision };
}

const versions = new Map([
  ['delete', 0],
  ['create', 1],
]);

export function* linesOf({ revision, keys, range }: Change): Generator<HistoryLine> {
  for (const { key, kind, size } of keys)
    yield lineOf({ key: toBinaryString(key), revision, version: versions.get(kind) ?? 2, valueBytes: size });
  if (range === undefined) return;
  yield {
    kind: range.deleted === range.count ? 'delete' : 'update',
    key: commonPrefix(toBinaryString(range.first), toBinaryString(range.last)),
    keyCount: range.count,
    valueBytes: 0,
    revision,
    lastRevision: revision,
  };
}

const joined = (earlier: HistoryLine, later: HistoryLine): HistoryLine => ({
  ...earlier,
  key: commonPrefix(earlier.key, later.key),
  keyCount: earlier.keyCount + later.keyCount,
  lastRevision: later.lastRevision,
});

/** Consecutive deletions in one folder. */
interface FolderDeletions {
  readonly folder: string;
  /** One for each revision, or one for all once they are a mass deletion. */
  lines: HistoryLine[];
  revisionCount: number;
}

/** Returns the folder around all of them, unless most have a deeper one in common, so that the others are likely another change. */
function treeOf(folders: readonly string[]): string | undefined {
  const tree = folders.reduce(commonFolder);
  const hasCluster = folders.some((one) => {
    const near = folders.filter((other) => commonFolder(one, other).length > tree.length);
    return near.length > folders.length / 2;
  });
  return hasCluster ? undefined : tree;
}

/**
 * Tools such as kubectl delete key by key, so consecutive deletions can be one change. The undo of that change brings back all of its
 * keys, so a mass deletion takes in no deletion outside its folder, however soon that follows.
 */
class DeletionRun {
  /** The mass deletion of many folders, which precedes `#recent`. */
  #tree: { readonly folder: string; line: HistoryLine } | undefined;
  /** The deletions that can still become part of a line. */
  #recent: FolderDeletions[] = [];

  constructor(private readonly emit: (line: HistoryLine) => void) {}

  add(deletion: HistoryLine): void {
    const folder = folderOf(deletion.key);
    if (this.#tree !== undefined && folder.startsWith(this.#tree.folder)) {
      this.#tree.line = joined(this.#tree.line, deletion);
      return;
    }
    if (this.#tree !== undefined) this.end();
    const last = this.#recent.at(-1);
    if (last?.folder === folder) {
      last.lines.push(deletion);
      last.revisionCount += 1;
      if (last.revisionCount >= massDeletionCount) last.lines = [last.lines.reduce(joined)];
      return;
    }
    this.#recent.push({ folder, lines: [deletion], revisionCount: 1 });
    if (this.#recent.length === massDeletionCount) this.#joinFolders();
  }

  end(): void {
    if (this.#tree !== undefined) this.emit(this.#tree.line);
    this.#tree = undefined;
    this.#emitOldest(this.#recent.length);
  }

  #joinFolders(): void {
    const folder = treeOf(this.#recent.map((deletions) => deletions.folder));
    if (folder === undefined) {
      this.#emitOldest(1);
      return;
    }
    this.#tree = { folder, line: this.#recent.flatMap(({ lines }) => lines).reduce(joined) };
    this.#recent = [];
  }

  #emitOldest(count: number): void {
    for (const { lines } of this.#recent.splice(0, count)) for (const line of lines) this.emit(line);
  }
}

/** Turns changes in the order of their revisions into lines, and keeps the newest of those. */
export class HistoryLines {
  #lines: HistoryLine[] = [];
  /** The deletions of the latest revision, which is not complete yet. */
  #deletion: HistoryLine | undefined;
  /** The revisions in a row, after the lines, that have only deleted. */
  readonly #run = new DeletionRun((line) => this.#push(line));
  #lastPutRevision = 0;
  #lastDeletionRevision = 0;

  constructor(
    private readonly limit: number,
    private readonly timeOf: (revision: number) => number | undefined,
    /** Deletions of different authors stay in different lines. */
    private readonly authorOf: (revision: number) => string = () => '',
  ) {}

  add(line: HistoryLine): void {
    const { kind, revision } = line;
    if (this.#deletion?.revision !== revision) this.#endRevision();
    if (kind === 'delete') this.#deletion = this.#deletion ? joined(this.#deletion, line) : line;
    else {
      this.#run.end();
      this.#lastPutRevision = revision;
      this.#push(line);
    }
  }

  /** Forgets the changes that were added. */
  clear(): void {
    this.#run.end();
    this.#lines = [];
    this.#deletion = undefined;
  }

  /** Returns the newest first. */
  finish(): { readonly lines: HistoryLine[]; readonly hasMore: boolean } {
    this.#endRevision();
    this.#run.end();
    return { lines: this.#lines.slice(-this.limit).reverse(), hasMore: this.#lines.length > this.limit };
  }

  #push(line: HistoryLine): void {
    this.#lines.push(line);
    // One line beyond the limit shows that there are more.
    const kept = this.limit + 1;
    if (this.#lines.length > 2 * kept) this.#lines = this.#lines.slice(-kept);
  }

  #endRevision(): void {
    const deletion = this.#deletion;
    if (deletion === undefined) return;
    this.#deletion = undefined;
    const { revision } = deletion;
    const previous = this.#lastDeletionRevision;
    this.#lastDeletionRevision = revision;
    const isAfterPause = (this.timeOf(revision) ?? 0) - (this.timeOf(previous) ?? Infinity) > pauseMs;
    if (isAfterPause || this.authorOf(previous) !== this.authorOf(revision)) this.#run.end();
    if (revision === this.#lastPutRevision) this.#push(deletion);
    else this.#run.add(deletion);
  }
}
