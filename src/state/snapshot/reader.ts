import type { Administration } from '../administration.js';
import { decodeAdministration } from '../codec/administration-wire.js';
import type { Lease } from '../mvcc/leases.js';
import { appendBytes, hashBytes, versionOf, withOrigin, type Version } from '../mvcc/version.js';
import { appendText, hashText, type HashedText } from '../../runtime/hashed-text.js';
import { highestRequestLimits, keyLimitBytes, valueLimitBytes } from '../limits.js';
import type { WriteResult } from '../operation.js';
import type { KeptView } from '../sessions/kept-requests.js';
import { ownerField } from '../auth/owner.js';
import { recordedReply, resultText, type ReplyFragment } from '../sessions/session-entry.js';
import type { RecordedRequest, RequestFragment } from '../sessions/recent-requests.js';
import type { RestoredSession } from '../sessions/sessions.js';
import { stateVersionOf } from '../versions.js';
import {
  InvalidSnapshot,
  type EntryFragment,
  type SnapshotHeader,
  type ChunkContent,
  type SessionFragment,
  type VersionFragment,
  type VersionsContent,
} from '../chunks/format.js';

/** Receives the content of a snapshot in order, with fragments joined. */
export interface SnapshotSink {
  header(header: SnapshotHeader): void;
  session(session: RestoredSession): void;
  request(request: RecordedRequest): void;
  keptRequests(part: KeptView): void;
  /** Only in format 1. */
  entry(entry: EntryFragment): void;
  borders?(revisions: readonly number[]): void;
  lease(lease: Lease): void;
  version(kind: VersionsContent['kind'], version: Version): void;
}

/** Content between header and footer, in order. */
const sections = [
  'administration',
  'sessions',
  'requests',
  'kept-requests',
  'entries',
  'borders',
  'leases',
  'newest',
  'superseded',
] as const;
type Section = (typeof sections)[number];

interface PartialReply extends ReplyFragment {
  readonly text: HashedText;
}

interface PartialRequest extends RequestFragment {
  readonly reply: PartialReply;
}

interface PartialSession extends Omit<SessionFragment, 'replies'> {
  readonly replies: PartialReply[];
}

type Phase =
  | { readonly kind: 'before' }
  | { readonly kind: Section; readonly header: SnapshotHeader }
  | { readonly kind: 'completed'; readonly header: SnapshotHeader; readonly checksum: Uint8Array };

function check(holds: boolean, problem: () => string): void {
  if (!holds) throw new InvalidSnapshot(problem());
}

/**
 * Joins the fragments of a snapshot and checks order, counts and limits. Does not verify the digest; the caller
 * compares `completed.checksum`.
 */
export class SnapshotReader {
  #phase: Phase = { kind: 'before' };
  readonly #administration: Uint8Array[] = [];
  #session: PartialSession | undefined;
  #request: PartialRequest | undefined;
  #entry: EntryFragment | undefined;
  #version: VersionFragment | undefined;
  /** Leading bytes of the key of `#version`, or of the next version if there is none. */
  #keyStart = '';
  /** Sequence of the last request. */
  #lastRequest = 0;
  #sessionCount = 0;
  #entryCount = 0;

  constructor(private readonly sink: SnapshotSink) {}

  /** Header and checksum after the footer was read. */
  get completed(): { readonly header: SnapshotHeader; readonly checksum: Uint8Array } | undefined {
    return this.#phase.kind === 'completed' ? this.#phase : undefined;
  }

  /** To be called after the footer was read. */
  administration(): Administration {
    return decodeAdministration(Buffer.concat(this.#administration));
  }

  /** @throws InvalidSnapshot if the chunk is invalid at this position */
  take(chunk: ChunkContent): void {
    const phase = this.#phase;
    switch (phase.kind) {
      case 'before':
        check(chunk.kind === 'header', () => `it begins with ${chunk.kind}, not with its header`);
        if (chunk.kind === 'header') this.#takeHeader(chunk.header);
        return;
      case 'completed':
        throw new InvalidSnapshot(`${chunk.kind} after its footer`);
      default:
        this.#takeContent(phase.header, phase.kind, chunk);
    }
  }

  #takeHeader(header: SnapshotHeader): void {
    this.sink.header(header);
    this.#phase = { kind: 'administration', header };
  }

  #takeContent(header: SnapshotHeader, section: Section, chunk: ChunkContent): void {
    const awaitsVersion = this.#keyStart !== '' && this.#version === undefined;
    check(
      !awaitsVersion || chunk.kind === 'key-start' || 'versions' in chunk,
      () => `${chunk.kind} after the start of a key`,
    );
    switch (chunk.kind) {
      case 'header':
        throw new InvalidSnapshot('it has a second header');
      case 'key-start':
        check(
          chunk.text !== '' && header.revisions !== undefined,
          () => 'a chunk is empty or of another format',
        );
        this.#endSection(section);
        this.#keyStart += chunk.text;
        checkText('key', this.#keyStart.length, highestRequestLimits.bytes);
        return;
      case 'footer':
        this.#endSection(section);
        this.#checkCounts(header);
        this.#phase = { kind: 'completed', header, checksum: chunk.checksum };
        return;
      default:
        check(
          sections.indexOf(chunk.kind) >= sections.indexOf(section),
          () => `${chunk.kind} come after ${section}`,
        );
        if (chunk.kind !== section) this.#endSection(section);
        this.#phase = { kind: chunk.kind, header };
        this.#takeSection(header, chunk);
    }
  }

  #takeSection(header: SnapshotHeader, chunk: Extract<ChunkContent, { readonly kind: Section }>): void {
    const isVersioned = header.revisions !== undefined;
    switch (chunk.kind) {
      case 'administration':
        check(
          chunk.bytes.length > 0 && stateVersionOf(header.stateVersion).hasAdministration,
          () => 'a chunk is empty or of another format',
        );
        this.#administration.push(chunk.bytes);
        return;
      case 'sessions':
        check(chunk.sessions.length > 0, () => 'a chunk is empty');
        for (const [index, session] of chunk.sessions.entries())
          this.#takeSession(header, session, index === 0);
        return;
      case 'requests':
        check(chunk.requests.length > 0 && isVersioned, () => 'a chunk is empty or of another format');
        this.#takeRequests(chunk.requests);
        return;
      case 'kept-requests':
        check(
          chunk.blocks.length + chunk.forgotten.length > 0 &&
            stateVersionOf(header.stateVersion).keepsRequests,
          () => 'a chunk is empty or of another format',
        );
        this.sink.keptRequests(chunk);
        return;
      case 'entries':
        check(chunk.entries.length > 0 && !isVersioned, () => 'a chunk is empty or of another format');
        this.#takeEntries(chunk.entries);
        return;
      case 'borders':
        check(
          chunk.revisions.length > 0 && stateVersionOf(header.stateVersion).erasesMovedKeys,
          () => 'a chunk is empty or of another format',
        );
        this.sink.borders?.(chunk.revisions);
        return;
      case 'leases':
        check(chunk.leases.length > 0 && isVersioned, () => 'a chunk is empty or of another format');
        for (const lease of chunk.leases) this.sink.lease(lease);
        return;
      case 'newest':
      case 'superseded':
        check(chunk.versions.length > 0 && isVersioned, () => 'a chunk is empty or of another format');
        this.#takeVersions(chunk);
    }
  }

  #endSection(section: Section): void {
    this.#endSession();
    this.#endRequest();
    this.#endEntry();
    if (section === 'newest' || section === 'superseded') this.#endVersion(section);
  }

  #takeVersions({ kind, versions }: VersionsContent): void {
    // Only the first fragment of a chunk can continue a version.
    let mayContinue = true;
    for (const fragment of versions) {
      const before = this.#version;
      if (mayContinue && before !== undefined && isSameVersion(before, fragment)) {
        check(fragment.value.text !== '', () => 'a version continues with nothing');
        this.#version = { ...before, value: appendBytes(before.value, fragment.value.text) };
      } else {
        this.#endVersion(kind);
        this.#version = fragment;
        this.#entryCount += 1;
      }
      mayContinue = false;
    }
  }

  #endVersion(kind: VersionsContent['kind']): void {
    if (this.#version === undefined) return;
    const { value, modRevision, index, version, age, lease, origin } = this.#version;
    const key =
      this.#keyStart === '' ? this.#version.key : hashBytes(this.#keyStart + this.#version.key.text);
    checkText('key', key.text.length, highestRequestLimits.bytes);
    checkText('value', value.text.length, highestRequestLimits.bytes);
    const createRevision = version === 0 ? 0 : modRevision - age;
    this.#version = undefined;
    this.#keyStart = '';
    this.sink.version(
      kind,
      withOrigin(versionOf(key.text, key, value, createRevision, modRevision, index, version, lease), origin),
    );
  }

  #checkCounts({ sessionCount, entryCount }: SnapshotHeader): void {
    const problem = (name: string, found: number, expected: number) => () =>
      `it has ${found} ${name}; its header counts ${expected}`;
    check(this.#sessionCount === sessionCount, problem('sessions', this.#sessionCount, sessionCount));
    check(this.#entryCount === entryCount, problem('entries', this.#entryCount, entryCount));
  }

  #takeEntries(fragments: readonly EntryFragment[]): void {
    // Only the first fragment of a chunk can continue an entry.
    let mayContinue = true;
    for (const fragment of fragments) {
      const { key, value } = fragment;
      const before = this.#entry;
      if (mayContinue && before?.key.text === key.text) {
        check(value.text !== '', () => `the value of "${key.text}" continues with nothing`);
        this.#entry = { key, value: appendText(before.value, value.text, value.bytes) };
      } else {
        check(before === undefined || key.text > before.key.text, () => `key "${key.text}" is out of order`);
        this.#endEntry();
        this.#entry = fragment;
        this.#entryCount += 1;
      }
      mayContinue = false;
    }
  }

  /** Keeps `#entry`, because the next key is compared with it. */
  #endEntry(): void {
    if (this.#entry === undefined) return;
    const { key, value } = this.#entry;
    checkText('key', key.bytes, keyLimitBytes);
    checkText('value', value.bytes, valueLimitBytes);
    check(key.text !== '', () => 'it has an empty key');
    this.sink.entry(this.#entry);
  }

  #takeSession(header: SnapshotHeader, fragment: SessionFragment, mayContinue: boolean): void {
    const before = this.#session;
    if (mayContinue && before?.id === fragment.id) {
      this.#continueSession(header, before, fragment);
      return;
    }
    const { id, acknowledgedThrough, usedAt } = fragment;
    check(
      usedAt > (before?.usedAt ?? 0) && usedAt <= header.sessionUses,
      () => `session ${id} is out of the order of use`,
    );
    check(
      id < header.nextClientId,
      () => `session ${id} is not below ${header.nextClientId}, the next to be issued`,
    );
    this.#endSession();
    const session: PartialSession = {
      id,
      acknowledgedThrough,
      usedAt,
      replies: [],
      ...ownerField(fragment.owner),
    };
    this.#session = session;
    this.#sessionCount += 1;
    for (const reply of fragment.replies) takeReply(header, session, reply);
  }

  #continueSession(header: SnapshotHeader, session: PartialSession, fragment: SessionFragment): void {
    const { id, acknowledgedThrough, usedAt } = session;
    check(
      fragment.acknowledgedThrough === acknowledgedThrough &&
        fragment.usedAt === usedAt &&
        fragment.owner === session.owner,
      () => `the fragments of session ${id} differ`,
    );
    const [first, ...rest] = fragment.replies;
    check(first !== undefined, () => `session ${id} continues with nothing`);
    if (first === undefined) return;
    const last = session.replies.at(-1);
    if (last?.sequence === first.sequence) session.replies.splice(-1, 1, continueReply(last, first));
    else takeReply(header, session, first);
    for (const reply of rest) takeReply(header, session, reply);
  }

  #takeRequests(fragments: readonly RequestFragment[]): void {
    for (const [index, { id, reply, key, isImported, owner }] of fragments.entries()) {
      const before = this.#request;
      // Only the first fragment of a chunk can continue a request.
      if (index === 0 && before?.id === id) {
        this.#request = { ...before, reply: continueReply(before.reply, reply) };
        continue;
      }
      this.#endRequest();
      check(reply.sequence > this.#lastRequest, () => `request "${id}" is out of order`);
      this.#lastRequest = reply.sequence;
      this.#request = {
        id,
        key,
        isImported,
        ...ownerField(owner),
        reply: { ...reply, text: hashText(resultText(reply.result)) },
      };
    }
  }

  #endRequest(): void {
    if (this.#request === undefined) return;
    const request = this.#request;
    this.#request = undefined;
    this.sink.request({ ...request, reply: recordedReply(request.reply) });
  }

  #endSession(): void {
    if (this.#session === undefined) return;
    const { replies, ...counters } = this.#session;
    this.#session = undefined;
    this.sink.session({
      ...counters,
      replies: replies.map(recordedReply),
    });
  }
}

/** Revision and index do not identify a version: they are equal for all keys that were converted to state version 4. */
const isSameVersion = (one: VersionFragment, other: VersionFragment): boolean =>
  one.modRevision === other.modRevision && one.index === other.index && one.key.text === other.key.text;

const checkText = (name: string, bytes: number, limitBytes: number): void =>
  check(bytes <= limitBytes, () => `it has a ${name} of ${bytes} bytes; the limit is ${limitBytes}`);

function takeReply(header: SnapshotHeader, session: PartialSession, reply: ReplyFragment): void {
  const { sequence, result } = reply;
  const lowest = session.replies.at(-1)?.sequence ?? session.acknowledgedThrough;
  const highest = session.acknowledgedThrough + header.sessionParameters.sequenceWindow;
  check(
    sequence > lowest && sequence <= highest,
    () => `sequence ${sequence} of session ${session.id} is outside ${lowest + 1} to ${highest}`,
  );
  session.replies.push({ ...reply, text: hashText(resultText(result)) });
}

/** Appends to a reply whose text began in the preceding chunk. */
function continueReply(reply: PartialReply, { result }: ReplyFragment): PartialReply {
  const joined = joinResults(reply.result, result);
  if (joined === undefined)
    throw new InvalidSnapshot(`the reply to sequence ${reply.sequence} continues with no text`);
  const text = appendText(reply.text, resultText(joined).slice(reply.text.text.length));
  // PutHash also returns values that were written through the etcd API.
  checkText('reply', text.bytes, highestRequestLimits.bytes);
  return { ...reply, result: joined, text };
}

/** Returns undefined unless `rest` adds something to `start`. */
function joinResults(start: WriteResult, rest: WriteResult): WriteResult | undefined {
  if (start.kind === 'put-hash' && rest.kind === 'put-hash' && rest.previousValue !== '')
    return { kind: 'put-hash', previousValue: start.previousValue + rest.previousValue };
  if (start.kind !== 'stored' || rest.kind !== 'stored') return undefined;
  const [first, second] = [start.outcome, rest.outcome];
  if (typeof first === 'string' || typeof second === 'string' || second.succeeded.length === 0)
    return undefined;
  return { kind: 'stored', outcome: { ...first, succeeded: first.succeeded.concat(second.succeeded) } };
}
