/**
 * The lines of a trail; docs/reference/trail.md describes their fields. Each is a JSON object that begins with `time` and `type`. A quote
 * within a name or a key is escaped, so a search for `"key":"` finds only that field, and no line has a zero byte.
 */

import { isUtf8 } from 'node:buffer';
import type { Change, ChangedKey, KeyRange } from '../../gen/synod/trail/v1/trail.js';
import type { Caller } from '../replicated-log/authors-wire.js';
import type { Slot } from '../replicated-log/ids.js';
import { fromBinaryString } from '../runtime/bytes.js';
import { printable } from '../runtime/printable.js';

export const newline = 0x0a;

/** Fields that are undefined are left out. */
export type Fields = Readonly<Record<string, unknown>>;

export const gapReasons = [
  'start',
  'restore',
  'migration',
  'state-version',
  'snapshot',
  'overflow',
  'crash',
  'altered',
] as const;
export type GapReason = (typeof gapReasons)[number];

export const timeText = (timeMs: number): string => new Date(timeMs).toISOString();
export const parseTime = (text: string): number => Date.parse(text);

const json = (value: unknown): string => printable(JSON.stringify(value));

export const lineOf = (timeMs: number, type: string, fields: Fields): string =>
  `${json({ time: timeText(timeMs), type, ...fields })}\n`;

/** The fields without braces, each after a comma. */
export function fieldsText(fields: Fields): string {
  const text = json(fields).slice(1, -1);
  return text === '' ? '' : `,${text}`;
}

export const callerFields = (caller: Caller | undefined): Fields => ({
  user: caller?.user === '' ? undefined : caller?.user,
  address: caller?.address,
});

/** Invalid UTF-8 is replaced in the text, so a second field then has the bytes. */
export function bytesFields(name: string, binary: string | undefined): Fields {
  if (binary === undefined) return {};
  const bytes = fromBinaryString(binary);
  return {
    [name]: bytes.toString(),
    [`${name}Base64`]: isUtf8(bytes) ? undefined : bytes.toString('base64'),
  };
}

/** A line can have four such fields. */
const nameLimitBytes = 512;

/** As `bytesFields`, but a long name is cut, and a further field then has its length. */
export function nameFields(name: string, binary: string | undefined): Fields {
  if (binary === undefined || binary.length <= nameLimitBytes) return bytesFields(name, binary);
  return { ...bytesFields(name, binary.slice(0, nameLimitBytes)), [`${name}Bytes`]: binary.length };
}

/** A key that is too long for a line is divided into parts of this size. The field `key` has the first one. */
export const keyPartBytes = 1024;

const needsEscape = /[^ !#-[\]-~]/;

export const keyField = (key: string): string =>
  needsEscape.test(key) ? fieldsText(bytesFields('key', key)).slice(1) : `"key":"${key}"`;

/** A text as it stands between the quotes of a line. */
export const escaped = (text: string): string => json(text).slice(1, -1);

/** Returns bytes that each line with such a key has. */
export function keyNeedle(key: Buffer, isPrefix: boolean): Buffer {
  if (key.length > keyPartBytes) return keyNeedle(key.subarray(0, keyPartBytes), true);
  if (!isPrefix) return Buffer.from(`"key":"${escaped(key.toString())}"`);
  // A prefix can end within a character.
  const certain = isUtf8(key)
    ? key
    : key.subarray(
        0,
        key.findIndex((byte) => byte >= 0x80),
      );
  return Buffer.from(`"key":"${escaped(certain.toString())}`);
}

/** Of a large change. It begins with a rare letter, for which a search is fast. */
export const rangeNeedle = Buffer.from('Range":{');

/** The first line of a file. A gap always begins a file, so a search finds all gaps without reading further. */
export interface Head {
  /** By the clock of the member. */
  readonly timeMs: number;
  /** The id of the data directory. */
  readonly directory: string;
  /** The file has what follows this slot and revision. */
  readonly slot: Slot;
  readonly revision: number;
  /** See `Mark`. */
  readonly logFrame: number;
  /** The size of the previous file. */
  readonly previousBytes: number;
  /** The CRC-32 of the previous file. Release 0.7.0 has written none. */
  readonly previousCrc: number | undefined;
  /** Present if a gap ends here. It also overrides the earlier records of these revisions. */
  readonly fromRevision: number | undefined;
}

/** Says that the trail is complete through a slot, which a slot without records could not show. */
export interface Mark {
  readonly slot: Slot;
  readonly revision: number;
  /** The write-ahead log had this frame on disk. A data directory without it has returned to an older copy. */
  readonly logFrame: number;
}

const isFields = (value: unknown): value is Fields => typeof value === 'object' && value !== null;

function fieldsAt(content: Buffer, start: number): Fields | undefined {
  try {
    const value: unknown = JSON.parse(content.toString('utf8', start, content.indexOf(newline, start)));
    return isFields(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Returns undefined for a damaged line. A long key is completed from the lines before. */
export function parseLine(content: Buffer, start: number): Fields | undefined {
  const line = fieldsAt(content, start);
  const { keys, keyParts } = line ?? {};
  if (keyParts === undefined || !Array.isArray(keys)) return line;
  const first: unknown = keys[0];
  const parts = keyPartsBefore(content, start, countIn(keyParts));
  if (parts === undefined || !isFields(first)) return undefined;
  const keyBase64 = Buffer.concat([bytesIn(first, 'key'), ...parts]).toString('base64');
  return { ...line, keys: [{ ...first, keyBase64 }] };
}

/** Returns undefined if a part is missing. */
function keyPartsBefore(content: Buffer, start: number, count: number): Buffer[] | undefined {
  const parts: Buffer[] = [];
  for (let position = start; parts.length < count;) {
    if (position === 0) return undefined;
    position = lineStart(content, position - 1);
    const line = fieldsAt(content, position);
    if (typeof line?.['keyPart'] !== 'string') return undefined;
    parts.push(bytesIn(line, 'keyPart'));
  }
  return parts.reverse();
}

/** The start of the line that has a position. */
export const lineStart = (content: Buffer, position: number): number =>
  position === 0 ? 0 : content.lastIndexOf(newline, position - 1) + 1;

const textIn = (value: unknown): string => (typeof value === 'string' ? value : '');
const isInteger = (value: unknown): value is number => Number.isSafeInteger(value);
const countIn = (value: unknown): number => (isInteger(value) && value > 0 ? value : 0);

/** Also reads the position of a head or a change. Returns undefined for other lines. */
export function markOf(line: Fields | undefined): Mark | undefined {
  const { slot, revision, logFrame } = line ?? {};
  return isInteger(slot) && isInteger(revision) ? { slot, revision, logFrame: countIn(logFrame) } : undefined;
}

export function headOf(line: Fields | undefined): Head | undefined {
  const mark = markOf(line);
  const { type, time, directory, previousBytes, previousCrc, fromRevision } = line ?? {};
  if (mark === undefined || (type !== 'start' && type !== 'gap')) return undefined;
  return {
    ...mark,
    timeMs: Date.parse(textIn(time)),
    directory: textIn(directory),
    previousBytes: countIn(previousBytes),
    previousCrc: isInteger(previousCrc) ? previousCrc : undefined,
    fromRevision: type === 'gap' ? countIn(fromRevision) : undefined,
  };
}

function bytesIn(fields: Fields, name: string): Buffer {
  const base64 = fields[`${name}Base64`];
  return typeof base64 === 'string' ? Buffer.from(base64, 'base64') : Buffer.from(textIn(fields[name]));
}

const keyOf = (fields: Fields): ChangedKey => ({
  key: bytesIn(fields, 'key'),
  kind: textIn(fields['kind']),
  size: countIn(fields['size']),
});

const rangeOf = (fields: Fields): KeyRange => ({
  first: bytesIn(fields, 'first'),
  last: bytesIn(fields, 'last'),
  count: countIn(fields['count']),
  deleted: countIn(fields['deleted']),
});

/** Returns undefined unless the line is a valid change. */
export function changeOf(line: Fields | undefined): Change | undefined {
  const { time, type, revision, member, user, address, operation, lease, keys, keyRange } = line ?? {};
  const timeMs = Date.parse(textIn(time));
  if (type !== 'change' || !isInteger(revision) || !(timeMs >= 0)) return undefined;
  const caller = address === undefined ? undefined : { user: textIn(user), address: textIn(address) };
  return {
    revision,
    timeMs,
    author: { caller, member: countIn(member), operation: textIn(operation), lease: textIn(lease) },
    keys: Array.isArray(keys) ? keys.filter(isFields).map(keyOf) : [],
    range: isFields(keyRange) ? rangeOf(keyRange) : undefined,
  };
}
