/** Reads the files of a trail from the newest to the oldest. A missing or damaged part counts as a gap. */

import type { TrailQuery } from '../../gen/synod/group/v1/group.js';
import type {
  Change,
  ListChangesRequest,
  ListChangesResponse,
  Revisions,
} from '../../gen/synod/trail/v1/trail.js';
import { callerNamed } from '../replicated-log/authors-wire.js';
import { toBinaryString } from '../runtime/bytes.js';
import type { Clock } from '../runtime/clock.js';
import { crc32 } from '../runtime/crc32.js';
import { TimeSlices } from '../runtime/time-slices.js';
import { includes, type Span } from '../state/mvcc/spans.js';
import type { Disk } from '../storage/disk.js';
import { rangeLimitBytes } from './changed-keys.js';
import { readStart, type TrailFile } from './files.js';
import { changeOf, escaped, keyNeedle, lineStart, newline, parseLine, rangeNeedle } from './lines.js';
import { beforeFirstSlot } from './recorder.js';

export interface Source {
  readonly disk: Disk;
  readonly files: readonly TrailFile[];
  /** The files reach through this revision. */
  readonly revision: number;
  /** Of the store. It has no changes after this revision. */
  readonly presentRevision: number;
  readonly clock: Clock;
}

/** Revisions whose records are all in one file, or a gap. */
interface Section extends Revisions {
  readonly file: TrailFile | undefined;
}

export const firstRevision = beforeFirstSlot.revision + 1;
const pageLimits = { keys: 1000, keyBytes: 512 * 1024, ms: 2000 } as const;

/** Divides the revisions through the present one, newest first. */
export function* sectionsOf({ files, revision, presentRevision }: Source): Generator<Section> {
  let toRevision = presentRevision;
  function* from(fromRevision: number, file?: TrailFile): Generator<Section> {
    if (fromRevision <= toRevision) yield { fromRevision, toRevision, file };
    toRevision = Math.min(toRevision, fromRevision - 1);
  }
  yield* from(Math.max(firstRevision, revision + 1));
  let next: TrailFile | undefined;
  for (const file of files.toReversed()) {
    const { head, number, bytes } = file;
    if (head === undefined) break;
    const isWhole = next === undefined || (next.number === number + 1 && next.head?.previousBytes === bytes);
    // A missing file may have begun with a gap that overrides all earlier ones.
    if (next !== undefined && next.number !== number + 1) break;
    yield* from(head.revision + 1, isWhole ? file : undefined);
    if (head.fromRevision !== undefined) yield* from(Math.max(firstRevision, head.fromRevision));
    next = file;
  }
  yield* from(firstRevision);
}

/** Returns undefined if the file is missing or damaged. Its checksum can be compared only if all of it is read. */
export async function contentOf(
  disk: Disk,
  { name, bytes, crc }: TrailFile,
  limitBytes = bytes,
): Promise<Buffer | undefined> {
  const length = Math.min(bytes, limitBytes);
  const content = await readStart(disk, name, length).catch(() => undefined);
  if (content?.length !== length || content.includes(0)) return undefined;
  return length < bytes || crc === undefined || crc32(content) === crc ? content : undefined;
}

function* linesWith(content: Buffer, needle: Buffer): Generator<number> {
  for (let found = content.indexOf(needle); found >= 0;) {
    yield lineStart(content, found);
    const end = content.indexOf(newline, found);
    found = end < 0 ? -1 : content.indexOf(needle, end);
  }
}

function isBy({ author }: Change, name: string): boolean {
  if (author?.caller === undefined) return false;
  const { user, address } = author.caller;
  const suffix = `@${address}`;
  const isUser = (whole: string): boolean => callerNamed(whole, address).user === user;
  return name === address || isUser(name) || (name.endsWith(suffix) && isUser(name.slice(0, -suffix.length)));
}

/** Returns the part of a change that a query selects. */
function selected(
  change: Change,
  { author }: ListChangesRequest,
  spans: readonly Span[],
): Change | undefined {
  if (author !== undefined && !isBy(change, author)) return undefined;
  const { range } = change;
  if (range !== undefined) {
    const first = toBinaryString(range.first);
    const last = toBinaryString(range.last);
    return spans.some(({ start, end }) => start.slice(0, rangeLimitBytes) <= last && end > first)
      ? change
      : undefined;
  }
  const keys = change.keys.filter(({ key }) => {
    const binary = toBinaryString(key);
    return spans.some((span) => includes(span, binary));
  });
  return keys.length === 0 ? undefined : { ...change, keys };
}

/** Collects changes, newest first, until a response is full. */
export class Page {
  readonly changes: Change[] = [];
  #keyCount = 0;
  #keyBytes = 0;

  constructor(private readonly limit: number) {}

  /** Returns false if the change must wait for the next page. A page has whole revisions. */
  add(change: Change): boolean {
    const last = this.changes.at(-1);
    if (last?.revision === change.revision) last.keys = [...change.keys, ...last.keys];
    else if (this.isFull) return false;
    else this.changes.push(change);
    this.#keyCount += Math.max(1, change.keys.length);
    for (const { key } of change.keys) this.#keyBytes += key.length;
    this.#keyBytes += (change.range?.first.length ?? 0) + (change.range?.last.length ?? 0);
    return true;
  }

  get isFull(): boolean {
    const limit = Math.min(this.limit || pageLimits.keys, pageLimits.keys);
    return this.#keyCount >= limit || this.#keyBytes >= pageLimits.keyBytes;
  }
}

/** Returns the selected changes of a file, newest first; undefined if it is damaged. It stops one change after a full page. */
async function changesIn(
  content: Buffer,
  { fromRevision, toRevision }: Revisions,
  request: ListChangesRequest,
  spans: readonly Span[],
  slices: TimeSlices,
): Promise<Change[] | undefined> {
  const [authorStart] =
    request.author === undefined ? [] : callerNamed(request.author, '').user.split(/[@…]/);
  if (authorStart !== undefined && !content.includes(escaped(authorStart))) return [];
  const starts: number[] = [];
  for (const needle of [keyNeedle(request.key, request.isPrefix), rangeNeedle])
    await slices.forEach(linesWith(content, needle), (start) => starts.push(start));
  const page = new Page(request.limit);
  for (const start of starts.sort((one, other) => other - one)) {
    const change = changeOf(parseLine(content, start));
    if (change === undefined) return undefined;
    if (change.revision < fromRevision) break;
    const part = change.revision <= toRevision ? selected(change, request, spans) : undefined;
    if (part !== undefined && !page.add(part)) break;
    if (slices.isOver(change.keys.length * 256)) await slices.pause();
  }
  return page.changes;
}

export async function listChanges(
  source: Source,
  { request, spans }: TrailQuery,
): Promise<ListChangesResponse> {
  const { disk, clock } = source;
  const wanted = request?.revisions;
  const gaps: Revisions[] = [];
  const page = new Page(request?.limit ?? 0);
  const responseFrom = (fromRevision: number): ListChangesResponse => ({
    changes: page.changes,
    gaps,
    fromRevision,
    hasTrail: true,
    hasShards: false,
  });
  if (request === undefined || wanted === undefined) return responseFrom(0);
  const endMs = clock.now() + pageLimits.ms;
  const slices = new TimeSlices(clock);
  for (const { file, ...section } of sectionsOf(source)) {
    const fromRevision = Math.max(section.fromRevision, wanted.fromRevision);
    const revisions = { fromRevision, toRevision: Math.min(section.toRevision, wanted.toRevision) };
    if (fromRevision > revisions.toRevision) continue;
    const content = file && (await contentOf(disk, file));
    const changes = content && (await changesIn(content, revisions, request, spans, slices));
    if (changes === undefined) gaps.push(revisions);
    for (const change of changes ?? []) if (!page.add(change)) break;
    if (page.isFull) return responseFrom(page.changes.at(-1)?.revision ?? fromRevision);
    if (clock.now() >= endMs) return responseFrom(fromRevision);
  }
  return responseFrom(wanted.fromRevision);
}
