import { isUtf8 } from 'node:buffer';
import { unlimited } from '../mvcc/key-range.js';
import { presentLease, type StoreCounters, type VersionedStore } from '../mvcc/store.js';
import { appendBytes, hashBytes, valueOf, type HashedBytes, type Version } from '../mvcc/version.js';
import { chainHash } from './fnv.js';
import { copiedValueLimitBytes, valueLimitBytes } from '../limits.js';
import type { GetOperation, Result, WriteResult } from '../operation.js';
import type { StoreSnapshot } from '../chunks/format.js';
import { storeChunks } from '../chunks/store-chunks.js';
import type { StateStore } from './text-store.js';
import { utf8Of, type BytesWrite } from '../codec/write-decoder.js';

/** Returns undefined if the bytes are not valid UTF-8. ASCII text stays the same string. */
export function textOf(bytes: string): string | undefined {
  if (Buffer.byteLength(bytes) === bytes.length) return bytes;
  const buffer = Buffer.from(bytes, 'latin1');
  return isUtf8(buffer) ? buffer.toString() : undefined;
}

// The details of these refusals are recorded in sessions and covered by the digest. Only a new state version may reword them.

export const valueTooLarge = (bytes: number): WriteResult => ({
  kind: 'refused',
  refusal: 'value-limit',
  detail: `the value would grow to ${bytes} bytes; the limit is ${valueLimitBytes}`,
});

export const noSpace: WriteResult = {
  kind: 'refused',
  refusal: 'no-space',
  detail: 'database space exceeded: the alarm NOSPACE is active',
};

const notText = (key: string) =>
  ({ kind: 'refused', refusal: 'not-text', detail: `the value of "${key}" is not valid UTF-8` }) as const;

function readText(key: string, version: Version): Result {
  const value = textOf(version.value);
  return value === undefined ? notText(key) : { kind: 'get', value, found: true };
}

/** As `readText`, for a value that stays in the state file until the response is encoded. */
function storedText(key: string, version: Version): Result {
  const storedLength = textOf(version.value)?.length;
  if (storedLength === undefined) return notText(key);
  return {
    kind: 'get',
    found: true,
    storedLength,
    get value(): string {
      return textOf(version.value) ?? '';
    },
  };
}

/** Shorter values are decoded for each get. */
const longValueBytes = 4096;

const versionsOfResults = new WeakMap<object, Version>();

/** Returns the version whose long value a result shares with the store. */
export const versionOfResult = (result: object): Version | undefined => versionsOfResults.get(result);

const put: WriteResult = { kind: 'put' };
const appended: WriteResult = { kind: 'append' };

/** The operations of KVService on the versioned store, which holds keys and values as bytes. */
export class VersionedTexts implements StateStore {
  /**
   * Results of gets of long values, while a reply holds them. One read barrier can release thousands of gets at once, and a text
   * for each would block the event loop and fill the memory.
   */
  readonly #longResults = new WeakMap<Version, WeakRef<Result>>();

  constructor(readonly versions: VersionedStore) {}

  get size(): number {
    return this.versions.keyCount;
  }

  get counters(): StoreCounters {
    return this.versions;
  }

  get({ key }: GetOperation): Result {
    const version = this.versions.get(utf8Of(key).text);
    if (version === undefined) return { kind: 'get', value: '', found: false };
    if ((version.valueBytes ?? 0) > copiedValueLimitBytes) return storedText(key, version);
    if (version.value.length < longValueBytes) return readText(key, version);
    const result = this.#longResults.get(version)?.deref() ?? readText(key, version);
    this.#longResults.set(version, new WeakRef(result));
    if (version.valueBytes === undefined) versionsOfResults.set(result, version);
    return result;
  }

  *texts(): Generator<readonly [key: string, value: string]> {
    for (const version of this.versions.range({ key: '', end: unlimited })) {
      const [key, value] = [textOf(version.key), textOf(version.value)];
      if (key !== undefined && value !== undefined) yield [key, value];
    }
  }

  /** Applies a write in a revision of its own. */
  apply(write: BytesWrite, keepsLease: boolean): WriteResult {
    const { kind, key, value } = write;
    switch (kind) {
      case 'put':
        this.#put(key, value, keepsLease);
        return put;
      case 'append':
        return this.#append(key, value, keepsLease);
      case 'put-hash':
        return this.#putHash(key, value, keepsLease);
    }
  }

  snapshot(): StoreSnapshot {
    const view = this.versions.view();
    return { counters: view, versions: view, chunks: (limit) => storeChunks(view, limit) };
  }

  #append(key: HashedBytes, suffix: HashedBytes, keepsLease: boolean): WriteResult {
    const before = this.versions.get(key.text);
    const bytes = (before?.value.length ?? 0) + suffix.text.length;
    if (bytes > valueLimitBytes) return valueTooLarge(bytes);
    this.#put(key, before === undefined ? suffix : appendBytes(valueOf(before), suffix.text), keepsLease);
    return appended;
  }

  #putHash(key: HashedBytes, value: HashedBytes, keepsLease: boolean): WriteResult {
    const before = this.versions.get(key.text)?.value ?? '';
    const previousValue = textOf(before);
    if (previousValue === undefined) return notText(textOf(key.text) ?? '');
    this.#put(key, hashBytes(chainHash(before, value.text, 'latin1')), keepsLease);
    return { kind: 'put-hash', previousValue };
  }

  #put(key: HashedBytes, value: HashedBytes, keepsLease: boolean): void {
    this.versions.put(key, value, keepsLease ? presentLease : undefined);
    this.versions.commit();
  }
}
