/**
 * A long response is sent at the pace of its client. A frozen reader would keep the changes that were in memory at its start for that
 * long, so this one reads each page from the present store, at a fixed position. Only the state file holds what it still needs.
 */

import { ReadExpired } from '../../../runtime/table.js';
import { memoryBytesOf } from '../chunk.js';
import { batchValueBytes } from './read-ahead.js';
import type { StoredVersions } from './stored-versions.js';
import type { KeyRange } from '../key-range.js';
import type { VersionReader } from '../reader.js';
import type { Version } from '../version.js';

/** The rows of the first four scans of `pagesOf`, without the one at which the next page begins. */
const pageLimitRows = 4 + 16 + 64 + 256 - 1;
const pageLimitBytes = 256 * 1024;

export class LaterReader {
  readonly #horizon: number;
  readonly #adoptions: number;

  constructor(
    private readonly backend: { readonly reader: VersionReader },
    private readonly stored: StoredVersions,
    private readonly revision: number,
    horizon: number,
  ) {
    this.#horizon = horizon;
    this.#adoptions = stored.adoptions;
  }

  /** Rises with each commit of changes. */
  get storedRevision(): number {
    return this.stored.progress.revision;
  }

  /**
   * The versions of a range at the revision. A page can be empty.
   * @param needsValues loads those of the next page on another thread, while the file is outside the page cache
   * @throws ReadExpired
   */
  *pages(range: KeyRange, needsValues: boolean): Generator<readonly Version[]> {
    let ready: readonly Version[] = [];
    for (const page of this.#read(range)) {
      if (needsValues) void this.stored.loadValues(page, batchValueBytes);
      yield ready;
      ready = page;
    }
    yield ready;
  }

  *#read(range: KeyRange): Generator<readonly Version[]> {
    const { backend, stored, revision } = this;
    const at = { revision, horizon: this.#horizon };
    for (let next: string | undefined = range.key; next !== undefined;) {
      if (stored.adoptions !== this.#adoptions || !stored.hold(revision + 1, this.#horizon))
        throw new ReadExpired();
      const rest: KeyRange = { key: next, end: range.end };
      const page: Version[] = [];
      let [rowCount, bytes] = [0, 0];
      next = undefined;
      for (const [key, version] of backend.reader.newest(rest, at)) {
        if (rowCount >= pageLimitRows || bytes >= pageLimitBytes) {
          next = key;
          break;
        }
        if (version !== undefined) page.push(version);
        rowCount += 1;
        bytes += version === undefined ? key.length : memoryBytesOf(version);
      }
      yield page;
    }
  }
}
