import {
  Phase,
  type Cursor,
  type LeaseName,
  type Move,
  type MovedVersion,
  type Piece,
  type Sharding,
} from '../../../gen/synod/shard/v1/state.js';
import { bufferOf, fromBinaryString } from '../../runtime/bytes.js';
import type { KeptRequestLimits } from '../limits.js';
import { hashText } from '../../runtime/hashed-text.js';
import type { VersionedStore } from '../mvcc/store.js';
import { hashBytes, live, revisionOf, valueBytesOf, type LeaseId, type Version } from '../mvcc/version.js';
import { noOwner } from '../auth/owner.js';
import type { RecentRequests, RequestFragment } from '../sessions/recent-requests.js';
import { idIn, startIn } from '../sessions/request-name.js';
import { resultText } from '../sessions/session-entry.js';
import { decodeChunk, encodeChunk } from '../snapshot/wire.js';
import { holdingOf, isLeaving } from './holdings.js';
import { nameOf } from './leases.js';
import { partAt } from './search.js';
import { includes, keyRangeOf } from '../mvcc/spans.js';

/** What moves with a range. */
export interface GroupData {
  readonly store: VersionedStore;
  readonly requests: RecentRequests;
}

export interface SourceData extends GroupData {
  readonly sharding: Sharding;
  readonly hasLongHistory: boolean;
}

export interface NextPiece {
  /** The cursor that the piece follows. */
  readonly from: Cursor;
  readonly piece: Piece & { readonly next: Cursor };
  /** Only later writes remain, so the range can be frozen. */
  readonly isCaughtUp: boolean;
}

/** A piece is applied in one turn. A single larger item travels alone. */
export const defaultPieceBytes = 512 * 1024;
/** The work for a key or change, as bytes. Changes are read in the order of the file, so those of other ranges count less. */
const cost = { item: 512, skippedChange: 64, skippedRequest: 16 } as const;

/**
 * Collects the keys before the base, then their changes, then their request ids (S9). Any replica of the source can do so.
 * Each slice continues from the cursor in the present state, as a further piece would. The private `read` methods return whether
 * they have reached the end.
 */
export class PieceReader {
  readonly #versions: Version[] = [];
  readonly #requests: RequestFragment[] = [];
  readonly #leases = new Map<LeaseId, LeaseName>();
  readonly #cursor: Cursor;
  #bytes = 0;
  #isFull = false;

  /** @param isSliceOver is asked before each key and change */
  constructor(
    private readonly move: Move,
    private readonly from: Cursor,
    private readonly isSliceOver: () => boolean,
    private readonly limitBytes = defaultPieceBytes,
  ) {
    this.#cursor = { ...from, pieces: from.pieces + 1 };
  }

  /**
   * After the last slice, returns a function that reads the values and builds the piece; it can throw `ReadExpired`.
   * Returns undefined unless the range is leaving.
   */
  readSlice(data: SourceData): (() => NextPiece) | 'paused' | undefined {
    const holding = holdingOf(data.sharding, this.move);
    if (holding === undefined || !isLeaving(holding)) return undefined;
    const { base, phase } = holding;
    const isCaughtUp =
      this.#readKeys(data, base) && this.#readChanges(data, base) && this.#readRequests(data);
    if (!isCaughtUp && !this.#isFull) return 'paused';
    const isLast = isCaughtUp && phase === Phase.FROZEN;
    const forgotten = isLast ? [...data.requests.kept.forgotten] : [];
    return () => ({
      from: this.from,
      piece: {
        next: this.#cursor,
        base,
        versions: this.#versions.map((version) => movedVersion(version)),
        leases: [...this.#leases.values()],
        requests: bufferOf(encodeChunk({ kind: 'requests', requests: this.#requests })),
        forgotten,
        isLast,
        hasLongHistory: data.hasLongHistory,
      },
      isCaughtUp,
    });
  }

  /** Loads the long values of the piece on another thread. A failure is left to the read that follows. */
  loadValues({ backend }: VersionedStore): Promise<void> {
    return backend.loadValues(this.#versions);
  }

  #readKeys({ store }: SourceData, base: number): boolean {
    const [cursor, { end }] = [this.#cursor, this.move];
    // A watch can start at the base, so its changes move too.
    const at = { revision: Math.max(0, base - 1) };
    if (cursor.key >= end) return true;
    for (const [key, newest, isOtherWork] of store.backend.reader.newest(
      keyRangeOf({ start: cursor.key, end }),
    )) {
      cursor.key = key;
      if (this.isSliceOver()) return false;
      if (isOtherWork) continue;
      const found = newest ? live(store.backend.reader.visibleAt(at, newest)) : store.get(key, at);
      if (!(found ? this.#take(store, found) : this.#fits(cost.item))) return false;
    }
    [cursor.key, cursor.revision] = [end, at.revision + 1];
    return true;
  }

  #readChanges({ store, sharding: { holdings } }: SourceData, base: number): boolean {
    const [cursor, { move }] = [this.#cursor, this];
    for (const { change } of store.backend.reader.changes(cursor.revision, cursor.index, Infinity)) {
      if (this.isSliceOver()) return false;
      const { key, modRevision, index } = change;
      const isMoved =
        includes(move, key) && revisionOf(change) >= base && modRevision > partAt(holdings, key).expectedAt;
      if (!(isMoved ? this.#take(store, change) : this.#fits(cost.skippedChange))) return false;
      [cursor.revision, cursor.index] = [modRevision, index + 1];
    }
    return true;
  }

  #readRequests({ requests }: SourceData): boolean {
    for (const request of requests.after(this.#cursor.request)) {
      if (this.isSliceOver()) return false;
      const { key, reply } = request;
      const isMoved = key === '' || (key !== undefined && includes(this.move, key));
      const bytes = isMoved ? cost.item + Buffer.byteLength(resultText(reply.result)) : cost.skippedRequest;
      if (!this.#fits(bytes)) return false;
      if (isMoved) this.#requests.push(request);
      this.#cursor.request = reply.sequence;
    }
    return true;
  }

  #take({ leases }: VersionedStore, found: Version): boolean {
    if (!this.#fits(cost.item + found.key.length + valueBytesOf(found))) return false;
    this.#versions.push(found);
    const lease = found.lease === undefined ? undefined : leases.get(found.lease);
    if (lease !== undefined) this.#leases.set(lease.id, nameOf(lease));
    return true;
  }

  #fits(bytes: number): boolean {
    this.#isFull = this.#bytes > 0 && this.#bytes + bytes > this.limitBytes;
    this.#bytes += bytes;
    return !this.#isFull;
  }
}

function valueBufferOf(version: Version): Buffer {
  if (version.copyValue === undefined || version.valueBytes === 0) return fromBinaryString(version.value);
  const value = Buffer.allocUnsafe(valueBytesOf(version));
  version.copyValue(value, 0);
  return value;
}

export const movedVersion = (found: Version, hasValue = true): MovedVersion => ({
  key: fromBinaryString(found.key),
  value: hasValue ? valueBufferOf(found) : Buffer.alloc(0),
  createRevision: found.createRevision,
  modRevision: revisionOf(found),
  version: found.version,
  lease: found.lease,
});

/** @throws Error if the bytes are invalid */
export function requestsIn({ requests }: Piece): readonly RequestFragment[] {
  const chunk = decodeChunk(requests);
  if (chunk.kind !== 'requests') throw new Error(`a piece has ${chunk.kind} in place of requests`);
  return chunk.requests;
}

export const pieceBytes = ({ versions }: Piece): number =>
  versions.reduce((sum, { key, value }) => sum + key.length + value.length, 0);

/** @param limits undefined before state version 18 */
export function importPiece(
  { store, requests }: GroupData,
  piece: Piece,
  hasOwners: boolean,
  limits?: KeptRequestLimits,
): void {
  for (const { modRevision } of piece.versions) store.advance(modRevision);
  for (const moved of piece.versions)
    store.carry(hashBytes(moved.key), hashBytes(moved.value), moved, moved.lease);
  store.commit();
  for (const { id: name, key, reply, owner = noOwner } of requestsIn(piece)) {
    const { result, writeHash } = reply;
    const id = idIn(name);
    if (limits === undefined)
      requests.import(
        name,
        key,
        { ...reply, text: hashText(resultText(result)) },
        hasOwners ? owner : noOwner,
      );
    else if (writeHash !== undefined && requests.kept.find(id) === undefined)
      requests.keep({ id, startMs: startIn(name), key, owner, result, writeHash }, limits, true);
  }
  if (limits !== undefined) requests.kept.addForgotten(piece.forgotten);
}
