import type { Incarnation, ReplicaId } from '../../replicated-log/ids.js';
import type { PeerRegistry, RecordedPeers } from '../../replicated-log/peer-registry.js';
import { memoryJournal, type Journal } from '../../storage/journal.js';
import type { SnapshotFiles } from '../../storage/snapshots/files.js';
import type { LogRecord } from '../../storage/wal/record.js';
import type { WriteAheadLog } from '../../storage/wal/write-ahead-log.js';
import type { DataDirectory } from './data-directory.js';
import { PeerRecords, pinRecord, recordedPeers } from './peer-records.js';

export interface CompactorStorage {
  readonly log: WriteAheadLog;
  readonly snapshots: SnapshotFiles;
  /** Size of the values in the recovered log. */
  readonly recoveredBytes: number;
  /** Records to append again before segments are deleted (R5); undefined if no segment may be deleted yet. */
  readonly liveRecords: () => readonly LogRecord[] | undefined;
}

/** The journal of the engine: the directory's log, or one in memory. */
export const engineJournal = (directory: DataDirectory | undefined): Journal<LogRecord> =>
  directory?.log ?? memoryJournal();

/** Adds changed peer records to each frame that the log writes anyway. */
export function piggybackPeerRecords({ log }: DataDirectory, registry: PeerRegistry): PeerRecords {
  const records = new PeerRecords(registry);
  log.piggybackedRecords = () => records.takeChanges();
  return records;
}

/**
 * Persists the membership facts of a replica: the peers' incarnations, their log positions and truncation watermarks, and
 * whether a majority of the peers has recorded this replica's own incarnation.
 */
export class MembershipStore {
  readonly #directory: DataDirectory;
  readonly #registry: PeerRegistry;
  readonly #peerRecords: PeerRecords;
  #isConfirmed: boolean;

  constructor(directory: DataDirectory, registry: PeerRegistry) {
    this.#directory = directory;
    this.#registry = registry;
    this.#peerRecords = piggybackPeerRecords(directory, registry);
    this.#isConfirmed = MembershipStore.recordedPeers(directory).peers.some(
      ({ replica }) => replica === registry.me,
    );
  }

  /** Whether a majority of the peers has recorded this incarnation, and this fact is durable. */
  get isConfirmed(): boolean {
    return this.#isConfirmed;
  }

  static recordedPeers(directory: DataDirectory): RecordedPeers {
    return recordedPeers(directory.recovered.records);
  }

  /** Resolves when the peer's incarnation is durable. */
  recordPeer(replica: ReplicaId, incarnation: Incarnation): Promise<void> {
    return this.#persist(pinRecord({ replica, incarnation }));
  }

  /** Resolves when the confirmation is durable. Later starts need no majority of the peers to vote. */
  async recordConfirmation(): Promise<void> {
    if (this.#isConfirmed) return;
    await this.#persist(pinRecord(this.#ownRecord));
    this.#isConfirmed = true;
  }

  /** @param liveRecords the engine's records to append again before segments are deleted; see `Engine.liveRecords` */
  compactorStorage(liveRecords: () => readonly LogRecord[] | undefined): CompactorStorage {
    const { log, snapshots, recovered } = this.#directory;
    return {
      log,
      snapshots,
      recoveredBytes: recovered.records.reduce((sum, { payload }) => sum + payload.length, 0),
      liveRecords: () => {
        const engineRecords = liveRecords();
        if (engineRecords === undefined) return undefined;
        return [...this.#peerRecords.all(this.#isConfirmed ? this.#ownRecord : undefined), ...engineRecords];
      },
    };
  }

  /**
   * Syncs a record at once, because a new cluster writes nothing else until its members may vote. A full disk would reject such an append,
   * so the record then waits for space.
   */
  #persist(record: LogRecord): Promise<void> {
    const { log } = this.#directory;
    return log.hasSpace ? log.append([record]) : log.appendLazily([record]);
  }

  get #ownRecord() {
    return { replica: this.#registry.me, incarnation: this.#registry.incarnation };
  }
}
