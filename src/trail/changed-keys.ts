import { beginningOf } from '../runtime/bytes.js';
import { isTombstone, valueBytesOf, type Version } from '../state/mvcc/version.js';
import { bytesFields, fieldsText, keyField, keyPartBytes } from './lines.js';

/** Log collectors split or drop long lines. */
const lineLimitCharacters = 8 * 1024;
/** With the other fields, no line reaches 16 KiB. */
const listLimitBytes = 14 * 1024;
/** A larger change names only its range and its count. */
const changeLimits = { keys: 10_000, keyBytes: 1024 * 1024 } as const;
export const rangeLimitBytes = 1024;

/** Collects the keys of one revision, as the ends of its lines. */
export class ChangedKeys {
  /** The fields of each line that is complete. */
  readonly #complete: string[] = [];
  /** The keys of the next line. */
  #list = '';
  #listBytes = 0;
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
    const effect = isTombstone(change)
      ? '"kind":"delete"'
      : `"kind":"${change.version === 1 ? 'create' : 'update'}","size":${valueBytesOf(change)}`;
    const entry = `{${keyField(key)},${effect}}`;
    const bytes = Buffer.byteLength(entry) + 1;
    if (this.#list.length >= lineLimitCharacters || this.#listBytes + bytes > listLimitBytes) this.#endList();
    if (bytes > listLimitBytes) {
      this.#addInParts(key, effect);
      return;
    }
    this.#list += `${this.#list === '' ? '' : ','}${entry}`;
    this.#listBytes += bytes;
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
    this.#endList();
    const last = this.#complete.length - 1;
    for (const [index, fields] of this.#complete.entries())
      lines.push(`${start}${fields}${index < last ? ',"continues":true' : ''}}\n`);
  }

  #endList(): void {
    if (this.#list !== '') this.#complete.push(`,"keys":[${this.#list}]`);
    this.#list = '';
    this.#listBytes = 0;
  }

  /** The line with the beginning of the key comes last, so that a change always ends with a line that has `keys`. */
  #addInParts(key: string, effect: string): void {
    const laterParts = Math.ceil(key.length / keyPartBytes) - 1;
    for (let start = keyPartBytes; start < key.length; start += keyPartBytes)
      this.#complete.push(fieldsText(bytesFields('keyPart', key.slice(start, start + keyPartBytes))));
    this.#complete.push(
      `,"keys":[{${keyField(key.slice(0, keyPartBytes))},${effect}}],"keyParts":${laterParts}`,
    );
  }

  get #isLarge(): boolean {
    return this.#count > changeLimits.keys || this.#keyBytes > changeLimits.keyBytes;
  }
}
