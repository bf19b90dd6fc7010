import { incarnation, replicaId } from '../../replicated-log/ids.js';
import { mergeLogPosition, unknownLogPosition, type LogPosition } from '../../replicated-log/log-position.js';
import type { RecordedPeer, RecordedPeers, PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { TruncationWatermark } from '../../replicated-log/truncation-watermarks.js';
import { logRecord, type LogRecord } from '../../storage/wal/record.js';

const encodeText = (text: string): Uint8Array => Buffer.from(text, 'utf8');
const incarnationOf = (record: LogRecord) => incarnation(Buffer.from(record.payload).toString('utf8'));

/** Records the incarnation of a replica. */
export const pinRecord = ({ replica, incarnation }: Omit<RecordedPeer, 'log'>): LogRecord =>
  logRecord('pin', { replica, payload: encodeText(incarnation) });

const lsnRecord = (
  { replica, incarnation }: RecordedPeer,
  bootCounter: number,
  durableLsn: number,
): LogRecord =>
  logRecord('peer-lsn', { replica, slot: durableLsn, round: bootCounter, payload: encodeText(incarnation) });

const lsnRecords = (peer: RecordedPeer): LogRecord[] => {
  const { bootCounter, durableLsn, earlierDurableLsn } = peer.log;
  const latest = lsnRecord(peer, bootCounter, durableLsn);
  return earlierDurableLsn === 0 ? [latest] : [lsnRecord(peer, bootCounter - 1, earlierDurableLsn), latest];
};

const watermarkRecord = ({ replica, incarnation, through }: TruncationWatermark): LogRecord =>
  logRecord('done', {
    replica,
    slot: through === undefined ? 0 : through + 1,
    payload: encodeText(incarnation),
  });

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

  constructor(registry: PeerRegistry) {
    this.#registry = registry;
  }

  /** Records for the values that increased since the last call. */
  takeChanges(): LogRecord[] {
    const records: LogRecord[] = [];
    for (const watermark of this.#registry.watermarks.entries()) {
      if (this.#writtenWatermarks.get(watermark.replica) === watermark.through) continue;
      this.#writtenWatermarks.set(watermark.replica, watermark.through);
      records.push(watermarkRecord(watermark));
    }
    for (const peer of this.#registry.recordedPeers()) {
      if (this.#writtenLogs.get(peer.replica) === peer.log) continue;
      this.#writtenLogs.set(peer.replica, peer.log);
      records.push(...lsnRecords(peer));
    }
    return records;
  }

  /** Records for all values and incarnations, to be appended again before old segments are deleted (R5). */
  all(own: Omit<RecordedPeer, 'log'> | undefined): LogRecord[] {
    const peers = this.#registry.recordedPeers();
    return [
      ...[...(own === undefined ? [] : [own]), ...peers].map(pinRecord),
      ...peers.flatMap(lsnRecords),
      ...this.#registry.watermarks.entries().map(watermarkRecord),
    ];
  }
}
