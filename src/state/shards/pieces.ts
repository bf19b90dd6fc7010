import {
  Phase,
  type Cursor,
  type Holding,
  type Move,
  type MovedVersion,
  type Piece,
  type Sharding,
} from '../../../gen/synod/shard/v1/state.js';
import { bufferOf, fromBinaryString } from '../../runtime/bytes.js';
import { hashText } from '../hashed-text.js';
import { StoredVersion } from '../mvcc/disk/record.js';
import type { VersionedStore } from '../mvcc/store.js';
import { hashBytes, live, revisionOf, valueBytesOf, type Version } from '../mvcc/version.js';
import type { RecentRequests, RecordedRequest } from '../recent-requests.js';
import { resultText } from '../session-entry.js';
import type { RequestFragment } from '../snapshot/format.js';
import { decodeChunk, encodeChunk } from '../snapshot/wire.js';
import { holdingOf, isLeaving } from './holdings.js';
import { nameOf } from './leases.js';
import { partAt } from './search.js';
import { includes, keyRangeOf } from './spans.js';

/** What moves with a range. */
export interface GroupData {
  readonly store: VersionedStore;
  readonly requests: RecentRequests;
}

/** A piece is read and applied in one turn. A single larger item travels alone. */
export const defaultPieceBytes = 512 * 1024;
/** The work for an item, and for skipping one, as bytes. Reads from a cold disk count more. */
const cost = { item: 512, skipped: 64, cold: 4096 } as const;

/** Collects the keys before the base, then their changes, then their request ids (S9). Each method returns whether it has reached the end. */
class PieceReader {
  readonly versions: Version[] = [];
  readonly requests: RecordedRequest[] = [];
  #bytes = 0;

  constructor(
    private readonly data: GroupData,
    private readonly move: Move,
    readonly cursor: Cursor,
    private readonly limitBytes: number,
  ) {}

  readKeys(base: number): boolean {
    const {
      cursor,
      move,
      data: { store },
    } = this;
    // A watch can start at the base, so its changes move too.
    const at = { revision: Math.max(0, base - 1) };
    if (cursor.key >= move.end) return true;
    for (const [key, newest] of store.reader.newest(keyRangeOf({ start: cursor.key, end: move.end }))) {
      cursor.key = key;
      if (!this.#take(newest ? live(store.reader.visibleAt(at, newest)) : store.get(key, at))) return false;
    }
    [cursor.key, cursor.revision] = [move.end, at.revision + 1];
    return true;
  }

  readChanges(base: number, holdings: readonly Holding[]): boolean {
    const { cursor, move } = this;
    for (const { change } of this.data.store.reader.changes(cursor.revision, cursor.index, Infinity)) {
      const { key, modRevision, index } = change;
      const isMoved =
        includes(move, key) && revisionOf(change) >= base && modRevision > partAt(holdings, key).expectedAt;
      if (!this.#take(isMoved ? change : undefined)) return false;
      [cursor.revision, cursor.index] = [modRevision, index + 1];
    }
    return true;
  }

  readRequests(): boolean {
    for (const request of this.data.requests.after(this.cursor.request, (key) => includes(this.move, key))) {
      if (!this.#fits(cost.item + request.reply.text.bytes)) return false;
      this.requests.push(request);
      this.cursor.request = request.reply.sequence;
    }
    return true;
  }

  #take(found: Version | undefined): boolean {
    const bytes = found === undefined ? cost.skipped : cost.item + found.key.length + valueBytesOf(found);
    if (!this.#fits(this.data.store.reader.isCold ? Math.max(bytes, cost.cold) : bytes)) return false;
    if (found !== undefined) this.versions.push(found);
    return true;
  }

  #fits(bytes: number): boolean {
    this.#bytes += bytes;
    return this.#bytes === bytes || this.#bytes <= this.limitBytes;
  }
}

export const movedVersion = (found: Version, hasValue = true): MovedVersion => ({
  key: fromBinaryString(found.key),
  value: fromBinaryString(hasValue ? found.value : ''),
  createRevision: found.createRevision,
  modRevision: revisionOf(found),
  version: found.version,
  lease: found.lease,
});

/** Loads the long values of a piece on another thread. A failure is left to the read that follows. */
async function prefetch(
  reader: PieceReader,
  { stored }: VersionedStore,
  base: number,
  holdings: readonly Holding[],
): Promise<void> {
  if (stored?.table.isCold !== true) return;
  if (reader.readKeys(base)) reader.readChanges(base, holdings);
  const places = reader.versions.filter((version) => version instanceof StoredVersion);
  await stored.readAhead(places, Infinity).catch(() => undefined);
}

export interface NextPiece {
  readonly piece: Piece;
  /** Only later writes remain, so the range can be frozen. */
  readonly isCaughtUp: boolean;
  /** Prepares the read of the following piece. It must be called in the same turn. */
  readonly prefetchNext: () => Promise<void>;
}

/** Any replica of the source can read the piece that follows a cursor. Returns undefined unless the range is leaving. */
export function readPiece(
  data: GroupData & { readonly sharding: Sharding; readonly hasLongHistory: boolean },
  move: Move,
  cursor: Cursor,
  limitBytes = defaultPieceBytes,
): NextPiece | undefined {
  const { sharding, hasLongHistory } = data;
  const holding = holdingOf(sharding, move);
  if (holding === undefined || !isLeaving(holding)) return undefined;
  const { base, phase } = holding;
  const reader = new PieceReader(data, move, { ...cursor, pieces: cursor.pieces + 1 }, limitBytes);
  const isCaughtUp =
    reader.readKeys(base) && reader.readChanges(base, sharding.holdings) && reader.readRequests();
  const requests = bufferOf(encodeChunk({ kind: 'requests', requests: reader.requests }));
  const ids = new Set(reader.versions.flatMap(({ lease }) => lease ?? []));
  const isLast = isCaughtUp && phase === Phase.FROZEN;
  return {
    piece: {
      next: reader.cursor,
      base,
      versions: reader.versions.map((version) => movedVersion(version)),
      leases: [...ids].flatMap((id) => data.store.leases.get(id) ?? []).map(nameOf),
      requests,
      isLast,
      hasLongHistory,
    },
    isCaughtUp,
    prefetchNext: () =>
      prefetch(
        new PieceReader(data, move, { ...reader.cursor }, limitBytes),
        data.store,
        base,
        sharding.holdings,
      ),
  };
}

/** @throws Error if the bytes are invalid */
export function requestsIn({ requests }: Piece): readonly RequestFragment[] {
  const chunk = decodeChunk(requests);
  if (chunk.kind !== 'requests') throw new Error(`a piece has ${chunk.kind} in place of requests`);
  return chunk.requests;
}

export const pieceBytes = ({ versions }: Piece): number =>
  versions.reduce((sum, { key, value }) => sum + key.length + value.length, 0);

export function importPiece({ store, requests }: GroupData, piece: Piece): void {
  for (const { modRevision } of piece.versions) store.advance(modRevision);
  for (const moved of piece.versions)
    store.carry(hashBytes(moved.key), hashBytes(moved.value), moved, moved.lease);
  store.commit();
  for (const { id, key, reply } of requestsIn(piece))
    requests.import(id, key, { ...reply, text: hashText(resultText(reply.result)) });
}
