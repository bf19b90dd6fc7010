import type { KeyValueStateMachine } from '../../state/machine.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import type { Clock } from '../../runtime/clock.js';
import type { Logger } from '../../runtime/logger.js';
import { TableDamage } from '../../runtime/table.js';
import type { DataDirectory } from '../directory/data-directory.js';
import { stateFileDamage } from '../directory/recovery.js';
import type { DivergenceDetector } from '../health/divergence.js';
import type { Hello } from '../membership/handshake.js';
import { defaultStateMemoryBytes } from '../state-file/incoming.js';
import { StateKeeper, type CommitObserver } from '../state-file/keeper.js';
import { scrubRegularly } from '../state-file/scrub.js';
import { Backlog } from './backlog.js';
import type { CompactorStorage } from '../directory/membership-store.js';
import { LogCompactor, type LogLimits } from './compactor.js';
import { SnapshotFetcher } from './fetcher.js';
import { LogReceiver } from './log-receiver.js';
import { SnapshotProvider } from './provider.js';
import { RowChunks } from './row-chunks.js';
import type { SnapshotLink } from './transfer.js';

export interface SnapshotManagerOptions {
  readonly registry: PeerRegistry;
  readonly links: ReadonlyMap<ReplicaId, SnapshotLink>;
  readonly state: KeyValueStateMachine;
  readonly log: ReplicatedLog<unknown>;
  readonly divergenceDetector: DivergenceDetector;
  readonly directory: DataDirectory | undefined;
  readonly storage: CompactorStorage | undefined;
  readonly limits: LogLimits;
  /** See `Trail.sync`. Returns undefined without a trail. */
  readonly syncTrail?: () => Promise<void> | undefined;
  readonly stateMemoryBytes?: number | undefined;
  readonly commitObserver?: CommitObserver | undefined;
  /** The state through this slot is not on disk and must be fetched from a peer. */
  readonly missingThrough: Slot | undefined;
  /** A peer without contact for longer than this counts as unreachable. */
  readonly peerTimeoutMs: number;
  readonly diskHealth: { readonly isHanging: boolean; readonly isWithdrawn: boolean };
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onFailure: (error: unknown) => void;
}

/** This is no `StorageDamage`, whose exit code keeps a supervisor from restarting the replica. */
const repairableDamage = (name: string, { message }: Error): TableDamage =>
  new TableDamage(
    `${name}: ${message}. At its next start, the replica keeps its votes, and fetches its state from a peer`,
  );

/** Writes snapshots to disk, serves them to lagging peers, fetches them from peers, and truncates the log they cover. */
export class SnapshotManager {
  readonly provider: SnapshotProvider;
  readonly keeper: StateKeeper | undefined;
  readonly #closing = new AbortController();
  readonly #options: SnapshotManagerOptions;
  readonly #fetcher: SnapshotFetcher;
  readonly #compactor: LogCompactor;
  #isStarted = false;

  constructor(options: SnapshotManagerOptions) {
    this.#options = options;
    const {
      directory,
      divergenceDetector,
      stateMemoryBytes: memoryBytes = defaultStateMemoryBytes,
    } = options;
    const keeper = (this.keeper =
      directory &&
      new StateKeeper({
        ...options,
        files: directory.stateFiles,
        memoryBytes,
        logSyncs: directory.log.syncs,
      }));
    directory?.stateFiles.damaged.add((name, error) =>
      options.onFailure(
        options.registry.peers.length > 0 ? repairableDamage(name, error) : stateFileDamage(name, error),
      ),
    );
    directory?.stateFiles.failed.add(options.onFailure);
    const activeTransferSlots = (): Slot[] => this.provider.activeTransferSlots();
    const backlog = directory && new Backlog({ ...options, files: directory.backlog, activeTransferSlots });
    const logReceiver = new LogReceiver({ ...options, cover: (through) => this.#compactor.cover(through) });
    const newRowChunks = (peerMemoryBytes: number): RowChunks | undefined =>
      keeper?.isWorthCopying(peerMemoryBytes) === true ? new RowChunks(keeper, options.onFailure) : undefined;
    this.provider = new SnapshotProvider({
      ...options,
      backlog,
      newRowChunks,
      refusalReason: () => this.#refusalReason(),
    });
    this.#fetcher = new SnapshotFetcher({
      ...options,
      keeper,
      logReceiver,
      snapshots: directory?.snapshots,
      releaseReserve: async () => directory?.log.releaseReserve(),
      onInstalled: async () => directory?.quarantine.clear(),
    });
    this.#compactor = new LogCompactor({
      ...options,
      keeper,
      agreedThrough: () => divergenceDetector.agreed?.slot,
      livePeerProgress: () => this.#livePeerProgress(),
      activeTransferSlots,
      backlog,
      isAheadOfLog: () => logReceiver.isAhead,
    });
    // Fetched slots bypass the log, and so the limit of what waits for the disk.
    const mustPauseFetch = (): boolean => logReceiver.isAhead && options.diskHealth.isHanging;
    options.state.isCongested = (isLong) => {
      const waitsForCommit = this.#compactor.isCongested(isLong);
      // The replay before the start delays no client.
      if (this.#isStarted) options.commitObserver?.onPace(waitsForCommit);
      return waitsForCommit || mustPauseFetch();
    };
    options.state.makeRoom = () => this.#compactor.makeRoom();
  }

  start(): void {
    const { missingThrough, state, clock, logger, onFailure } = this.#options;
    if (this.keeper !== undefined)
      scrubRegularly(state, clock, logger, this.#closing.signal).catch(onFailure);
    this.#isStarted = true;
    this.#compactor.start();
    if (missingThrough !== undefined) this.#fetcher.fetchThrough(missingThrough);
  }

  /** Resolves when no write is in progress. */
  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.all([this.#compactor.close(), this.keeper?.close(), this.#fetcher.close()]);
  }

  get isFetching(): boolean {
    return this.#fetcher.isFetching;
  }

  /** Called when this replica needs slots that `peer` has compacted; the log of `peer` starts at `firstSlot`. */
  onSnapshotRequired(peer: ReplicaId, firstSlot: Slot): void {
    this.#fetcher.fetchThrough(firstSlot - 1, peer);
  }

  onHello(peer: ReplicaId, { checkpoint }: Hello): void {
    const { divergenceDetector, registry } = this.#options;
    if (checkpoint !== undefined) divergenceDetector.recordPeer(peer, checkpoint);
    const { decidedThrough } = registry.peer(peer);
    if (decidedThrough !== undefined) this.provider.onPeerProgress(peer, decidedThrough);
  }

  /**
   * Refuses to serve a state whose latest checkpoint is disputed (R13). A state is served before a majority has reported
   * on its checkpoint, because the missing reports may be from peers that need this snapshot.
   */
  #refusalReason(): string | undefined {
    const { missingThrough, log, registry, divergenceDetector } = this.#options;
    if (missingThrough !== undefined && (log.applied ?? -1) < missingThrough) {
      return `replica ${registry.me} has no state yet`;
    }
    if (this.#options.diskHealth.isWithdrawn) return `the disk of replica ${registry.me} hangs`;
    if (divergenceDetector.hasDiverged) return `the state of replica ${registry.me} has diverged`;
    const { disputed } = divergenceDetector;
    if (disputed === undefined) return undefined;
    return `the replicas differ at slot ${disputed}, and no majority shares the state of replica ${registry.me}`;
  }

  #livePeerProgress(): (Slot | undefined)[] {
    const { registry, peerTimeoutMs } = this.#options;
    return registry.peers
      .map((peer) => registry.peer(peer))
      .filter(
        ({ lastContactMsAgo }) => (lastContactMsAgo ?? Infinity) <= registry.patience.extend(peerTimeoutMs),
      )
      .map(({ decidedThrough }) => decidedThrough);
  }
}
