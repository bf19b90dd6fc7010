import { beginningOf } from '../runtime/bytes.js';
import { isTombstone, valueBytesOf, type Version } from '../state/mvcc/version.js';
import { bytesFields, fieldsText, keyField } from './lines.js';

/** Log collectors split or drop long lines. */
const lineLimitCharacters = 8 * 1024;
/** A larger change names only its range and its count. */
const changeLimits = { keys: 10_000, keyBytes: 1024 * 1024 } as const;
export const rangeLimitBytes = 1024;

/** Collects the keys of one revision, as the ends of its lines. */
export class ChangedKeys {
  /** The complete lists of keys, one for each line. */
  #lists: string[] = [];
  #list = '';
  #count = 0;
  #deleted = 0;
  #keyBytes = 0;
  #first: string;
  #last: string;
  readonly revision: number;

  constructor({ key, modRevision }: Version) {
    this.revision = modRevision;
    this.#first = key;
    this.#last = key;
  }

  add(change: Version): void {
    const { key } = change;
    this.#count += 1;
    this.#deleted += Number(isTombstone(change));
    this.#keyBytes += key.length;
    if (key < this.#first) this.#first = key;
    if (key > this.#last) this.#last = key;
    if (this.#isLarge) return;
    if (this.#list.length >= lineLimitCharacters) {
      this.#lists.push(this.#list);
      this.#list = '';
    }
    const effect = isTombstone(change)
      ? '"kind":"delete"'
      : `"kind":"${change.version === 1 ? 'create' : 'update'}","size":${valueBytesOf(change)}`;
    this.#list += `${this.#list === '' ? '' : ','}{${keyField(key)},${effect}}`;
  }

  /** Adds a line for each list. @param start the fields that all lines of the change have */
  addLines(lines: string[], start: string): void {
    if (this.#isLarge) {
      const keyRange = {
        ...bytesFields('first', beginningOf(this.#first, rangeLimitBytes)),
        ...bytesFields('last', beginningOf(this.#last, rangeLimitBytes)),
        count: this.#count,
        deleted: this.#deleted,
      };
      lines.push(`${start}${fieldsText({ keyRange })}}\n`);
      return;
    }
    for (const list of this.#lists) lines.push(`${start},"keys":[${list}],"continues":true}\n`);
    lines.push(`${start},"keys":[${this.#list}]}\n`);
  }

  get #isLarge(): boolean {
    return this.#count > changeLimits.keys || this.#keyBytes > changeLimits.keyBytes;
  }
}
