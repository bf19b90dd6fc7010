import { incarnation, replicaId, type Incarnation } from '../../replicated-log/ids.js';
import { mergeLogPosition, unknownLogPosition, type LogPosition } from '../../replicated-log/log-position.js';
import type { RecordedPeer, RecordedPeers, PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { TruncationWatermark } from '../../replicated-log/truncation-watermarks.js';
import { logRecord, type LogRecord } from '../../storage/wal/record.js';

const encodeText = (text: string): Uint8Array => Buffer.from(text, 'utf8');
const incarnationOf = (record: LogRecord) => incarnation(Buffer.from(record.payload).toString('utf8'));

/** Records the incarnation of a replica. */
export const pinRecord = ({ replica, incarnation }: Omit<RecordedPeer, 'log'>): LogRecord =>
  logRecord('pin', { replica, payload: encodeText(incarnation) });

const watermarkFrom = (record: LogRecord): TruncationWatermark => ({
  replica: replicaId(record.replica),
  incarnation: incarnationOf(record),
  through: record.slot === 0 ? undefined : record.slot - 1,
});

/**
 * Reads the peer records of a log. A record of the replica's own incarnation means that a majority of the peers has
 * recorded it.
 */
export function recordedPeers(records: readonly LogRecord[]): RecordedPeers {
  const peers = new Map<number, RecordedPeer>();
  const watermarks = new Map<number, TruncationWatermark>();
  for (const record of records) {
    switch (record.kind) {
      case 'pin': {
        const before = peers.get(record.replica);
        const incarnation = incarnationOf(record);
        // Two concurrent Hellos or a segment deletion repeat this record. The log position must survive that.
        const log = before?.incarnation === incarnation ? before.log : unknownLogPosition;
        peers.set(record.replica, { replica: replicaId(record.replica), incarnation, log });
        break;
      }
      case 'peer-lsn': {
        const peer = peers.get(record.replica);
        if (peer?.incarnation === incarnationOf(record)) {
          peers.set(record.replica, { ...peer, log: mergeLogPosition(peer.log, record.round, record.slot) });
        }
        break;
      }
      case 'done': {
        const watermark = watermarkFrom(record);
        const before = watermarks.get(record.replica);
        const isOlder =
          before?.incarnation === watermark.incarnation && (before.through ?? -1) > (watermark.through ?? -1);
        if (!isOlder) watermarks.set(record.replica, watermark);
        break;
      }
      default:
    }
  }
  return { peers: [...peers.values()], watermarks: [...watermarks.values()] };
}

/**
 * Encodes truncation watermarks and peers' log positions as log records (R6, R10). Both only increase, so losing the
 * latest ones is safe. They are piggybacked on frames that are written anyway.
 */
export class PeerRecords {
  readonly #registry: PeerRegistry;
  readonly #writtenWatermarks = new Map<number, number | undefined>();
  readonly #writtenLogs = new Map<number, LogPosition>();
  readonly #payloads = new Map<number, { readonly incarnation: Incarnation; readonly payload: Uint8Array }>();
  #seenWatermarks: readonly TruncationWatermark[] = [];

  constructor(registry: PeerRegistry) {
    this.#registry = registry;
  }

  /** Records for the values that increased since the last call. */
  takeChanges(): LogRecord[] {
    const records: LogRecord[] = [];
    const watermarks = this.#registry.watermarks.entries();
    if (watermarks !== this.#seenWatermarks) {
      this.#seenWatermarks = watermarks;
      for (const watermark of watermarks) {
        if (this.#writtenWatermarks.get(watermark.replica) === watermark.through) continue;
        this.#writtenWatermarks.set(watermark.replica, watermark.through);
        records.push(this.#record('done', watermark, (watermark.through ?? -1) + 1, 0));
      }
    }
    for (const peer of this.#registry.recordedPeers()) {
      if (this.#writtenLogs.get(peer.replica) === peer.log) continue;
      this.#writtenLogs.set(peer.replica, peer.log);
      this.#addLogPosition(records, peer);
    }
    return records;
  }

  /** Records for all values and incarnations, to be appended again before old segments are deleted (R5). */
  all(own: Omit<RecordedPeer, 'log'> | undefined): LogRecord[] {
    const peers = this.#registry.recordedPeers();
    const records = (own === undefined ? peers : [own, ...peers]).map(pinRecord);
    for (const peer of peers) this.#addLogPosition(records, peer);
    for (const watermark of this.#registry.watermarks.entries())
      records.push(this.#record('done', watermark, (watermark.through ?? -1) + 1, 0));
    return records;
  }

  #addLogPosition(records: LogRecord[], peer: RecordedPeer): void {
    const { bootCounter, durableLsn, earlierDurableLsn } = peer.log;
    if (earlierDurableLsn > 0)
      records.push(this.#record('peer-lsn', peer, earlierDurableLsn, bootCounter - 1));
    records.push(this.#record('peer-lsn', peer, durableLsn, bootCounter));
  }

  #record(
    kind: 'done' | 'peer-lsn',
    { replica, incarnation }: Omit<RecordedPeer, 'log'>,
    slot: number,
    round: number,
  ): LogRecord {
    let known = this.#payloads.get(replica);
    if (known?.incarnation !== incarnation) {
      known = { incarnation, payload: encodeText(incarnation) };
      this.#payloads.set(replica, known);
    }
    return { kind, group: 0, slot, round, replica, payload: known.payload };
  }
}
