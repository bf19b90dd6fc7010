import type { Slot } from '../../replicated-log/ids.js';
import { logMemoryBytes } from '../../replicated-log/limits.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import type { Snapshotable, StateSnapshot } from '../../replicated-log/state-machine.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { Listeners } from '../../runtime/events.js';
import type { Logger } from '../../runtime/logger.js';
import { ampleMemory } from '../../runtime/memory-plan.js';
import { WritePace } from '../../runtime/write-pace.js';
import { NoSpaceError } from '../../storage/disk.js';
import type { CompactorStorage } from '../directory/membership-store.js';
import type { StateKeeper } from '../state-file/keeper.js';
import type { Backlog } from './backlog.js';

/** A log larger than either limit is truncated even if a peer is down. That peer then needs the backlog or a snapshot. */
export interface LogLimits {
  readonly slots: number;
  readonly bytes: number;
}

export const defaultLogLimits: LogLimits = { slots: 16_384, bytes: ampleMemory.bytesFor('log') };

const checkIntervalMs = 100;
/** After this long without a new slot, checks are this far apart, until the next slot is applied. */
const idleIntervalMs = 2000;
/** Delay after a snapshot that did not fit on the disk. */
const retryIntervalMs = 5000;
/** Pause after each part of a snapshot, relative to the time that the part took. Otherwise requests would get little of the processor. */
const pausePerWork = 2;
/** Slow but reachable peers hold back truncation until the log is this many times its limit. */
export const maxOverrun = 4;
/** A reader of a state file can pause for at least this long, even if its revision is compacted meanwhile. */
const holdMs = 30_000;
/** Between commits that only delete compacted records, or convert the file. */
const sweepIntervalMs = 1000;
/** Large commits save CPU time, and small ones memory. Writes that fill no large one within this time leave CPU time to spare. */
const earlyCommitMs = 4000;

/** Writes a snapshot or a commit, in steps as long as `hasTime` returns true. */
type StateWrite = (hasTime: () => boolean) => Promise<void>;

export interface LogCompactorOptions {
  readonly state: Snapshotable & {
    readonly changed: Listeners<[]>;
    readonly versions: { readonly liveBytes: number };
  };
  readonly log: Pick<ReplicatedLog<unknown>, 'applied' | 'truncate' | 'status'>;
  /** Undefined if the replica runs in memory: then the state itself serves as the snapshot. */
  readonly storage: CompactorStorage | undefined;
  /** Writes a large state instead of snapshots. */
  readonly keeper?: StateKeeper | undefined;
  readonly limits: LogLimits;
  /** See `Trail.sync`. Returns undefined without a trail. */
  readonly syncTrail?: () => Promise<void> | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The latest checkpoint that a majority agrees on; the log is truncated no further (R13). */
  readonly agreedThrough: () => Slot | undefined;
  /** For each reachable peer, the slot through which it has all decisions. */
  readonly livePeerProgress: () => readonly (Slot | undefined)[];
  /** The slots of the snapshots that are being transferred to peers. */
  readonly activeTransferSlots: () => readonly Slot[];
  readonly backlog?: Pick<Backlog, 'isEnabled' | 'keep' | 'trim' | 'drop'> | undefined;
  /** Whether the state has slots from the backlog of a peer, which the log does not know as decided (R24). */
  readonly isAheadOfLog?: () => boolean;
  readonly onFailure: (error: unknown) => void;
}

/**
 * Bounds the size of the log. Writes a snapshot when the log written since the last one exceeds the limit, that snapshot
 * and what the state retains of it, truncates a log that exceeds its limit, and deletes segments that are no longer needed (R5).
 */
export class LogCompactor {
  readonly #options: LogCompactorOptions;
  #timer: Timer | undefined;
  #loggedBytes: number;
  #closed = false;
  #lacksSpace = false;
  #holdsExpireMs = 0;
  #committedMs = -Infinity;
  #checkedSlot: Slot | undefined;
  #idleChecks = 0;
  #work: Promise<void> = Promise.resolve();
  #wanted: { readonly through: Slot; readonly resolve: (isCovered: boolean) => void } | undefined;

  constructor(options: LogCompactorOptions) {
    this.#options = options;
    this.#loggedBytes = -(options.storage?.recoveredBytes ?? 0);
  }

  start(): void {
    this.#schedule(checkIntervalMs);
  }

  /**
   * On a full disk, the next commit may not fit, or may follow a truncation that waits for space. Waiting for it would block reads, and the
   * deletions that make room. The full disk bounds the log then.
   */
  isCongested(isLong = false): boolean {
    const { keeper, storage } = this.#options;
    const mustWait = keeper !== undefined && (keeper.isCongested || (isLong && keeper.isMemoryFull));
    const isCongested = mustWait && !this.#lacksSpace && storage?.log.hasSpace === true;
    if (isCongested) this.#hurry();
    return isCongested;
  }

  /** See `StateMachine.makeRoom`. Must not be called after `start`. */
  makeRoom(): Promise<void> | undefined {
    const { keeper } = this.#options;
    if (keeper === undefined || !this.isCongested(true)) return undefined;
    return this.#commitIfDue(keeper).then((isCovered) => void (this.#lacksSpace = !isCovered));
  }

  /** Writes the state unless a slot is covered already. Resolves with false if `close` comes first. Calls must not overlap. */
  cover(through: Slot): Promise<boolean> {
    if (this.#closed || this.#options.storage === undefined) return Promise.resolve(!this.#closed);
    if (!this.#lacksSpace) this.#hurry();
    return new Promise((resolve) => (this.#wanted = { through, resolve }));
  }

  /** Resolves when no write is in progress. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#timer?.cancel();
    this.#wanted?.resolve(false);
    await this.#work;
  }

  #schedule(ms: number): void {
    if (this.#closed) return;
    const { state, clock } = this.#options;
    const sleeps = ms === checkIntervalMs && this.#countIdleCheck() * checkIntervalMs > idleIntervalMs;
    if (sleeps) state.changed.add(this.#wake);
    this.#timer = clock.timer(sleeps ? idleIntervalMs : ms, () => {
      this.#timer = undefined;
      state.changed.remove(this.#wake);
      this.#work = this.#compact().then(
        (waitMs) => this.#schedule(waitMs),
        (error: unknown) => {
          if (!this.#closed) this.#options.onFailure(error);
        },
      );
    });
  }

  /** Returns the number of consecutive checks that found no new slot and no unfinished work. */
  #countIdleCheck(): number {
    const { log, keeper, storage } = this.#options;
    const isIdle =
      log.applied === this.#checkedSlot &&
      keeper?.needsUpkeep !== true &&
      storage?.log.hasSpace !== false &&
      !this.#isOverLimit();
    this.#checkedSlot = log.applied;
    return (this.#idleChecks = isIdle ? this.#idleChecks + 1 : 0);
  }

  /** Starts the next run now, unless one is in progress. */
  #hurry(): void {
    if (this.#timer === undefined) return;
    this.#options.state.changed.remove(this.#wake);
    this.#timer.cancel();
    this.#schedule(0);
  }

  get #isWanted(): boolean {
    return this.#wanted !== undefined && this.#wanted.through > (this.#covered ?? -1);
  }

  readonly #wake = (): void => {
    this.#options.state.changed.remove(this.#wake);
    this.#timer?.cancel();
    this.#idleChecks = 0;
    this.#schedule(checkIntervalMs);
  };

  /** Returns the delay until the next run. */
  async #compact(): Promise<number> {
    const { keeper, backlog } = this.#options;
    const isCovered =
      keeper?.isInCharge === true
        ? await this.#commitIfDue(keeper)
        : !this.#snapshotIsDue() || (await this.#writeSnapshot());
    this.#lacksSpace = !isCovered;
    if (!this.#isWanted) {
      this.#wanted?.resolve(true);
      this.#wanted = undefined;
    }
    await backlog?.trim();
    // Also after a snapshot that did not fit on the disk: deleted segments free space.
    await this.#truncate();
    await this.#deleteSegments();
    if (!isCovered) return retryIntervalMs;
    return keeper?.isDue === true || this.#wanted !== undefined ? 0 : checkIntervalMs;
  }

  /** The last slot of the durable state. */
  get #covered(): Slot | undefined {
    const { storage, keeper } = this.#options;
    const slot = Math.max(
      storage?.snapshots.list()[0]?.through ?? -1,
      keeper?.options.files.current?.through ?? -1,
    );
    return slot < 0 ? undefined : slot;
  }

  /** Returns false if the disk is full. */
  async #commitIfDue(keeper: StateKeeper): Promise<boolean> {
    const { storage, limits, log, clock, logger, activeTransferSlots } = this.#options;
    const { state, files } = keeper.options;
    if (storage === undefined || log.applied === undefined) return true;
    const { backend } = state.versions;
    const isInMemory = backend.table === undefined;
    if (clock.now() >= this.#holdsExpireMs) {
      this.#holdsExpireMs = clock.now() + holdMs;
      // This renews the holds of interrupted transfers.
      activeTransferSlots();
      backend.expireHolds();
    }
    const grownSlots = log.applied - (this.#covered ?? -1);
    const isLogLong =
      grownSlots > limits.slots ||
      (grownSlots > 0 &&
        storage.log.bytesAppended - this.#loggedBytes > Math.max(limits.bytes, keeper.restBytes));
    const pausedMs = clock.now() - this.#committedMs;
    const isUpkeepDue = keeper.needsUpkeep && pausedMs >= sweepIntervalMs;
    const isEarlyDue = keeper.isWorthCommitting && pausedMs >= earlyCommitMs;
    if (!keeper.isDue && !isLogLong && !isUpkeepDue && !isEarlyDue && !this.#isWanted) return true;
    if (!(await this.#save(storage, log.applied, (hasTime) => keeper.commit(hasTime)))) return false;
    this.#committedMs = clock.now();
    if (isInMemory)
      logger.info('state-file-created', 'moved the state from memory to a file', { through: this.#covered });
    await keeper.exclusively(async () => {
      for (const { through } of storage.snapshots.list())
        if ((through ?? -1) <= (files.current?.through ?? -Infinity)) await storage.snapshots.remove(through);
    });
    return true;
  }

  #snapshotIsDue(): boolean {
    const { storage, limits, log, state } = this.#options;
    if (storage === undefined || log.applied === undefined) return false;
    const [newest] = storage.snapshots.list();
    if (newest?.through === log.applied) return false;
    if (this.#isWanted) return true;
    const grownBytes = storage.log.bytesAppended - this.#loggedBytes;
    const grownSlots = log.applied - (newest?.through ?? -1);
    // While the state holds all changes of the log, a snapshot would only copy them. Current values count only up to the limit, because
    // they grow as fast as the log of a store that only gets new keys.
    const keptBytes = (state.historyBytes ?? 0) + Math.min(state.versions.liveBytes, limits.bytes);
    const isUseful = () => grownBytes > keptBytes || this.#isOverLimit() || !storage.log.hasSpace;
    return (
      (grownBytes > Math.max(limits.bytes, newest?.bytes ?? 0) && isUseful()) ||
      (grownSlots > limits.slots && this.#isOverLimit() && grownBytes > (newest?.bytes ?? 0) / 4)
    );
  }

  #isOverLimit(): boolean {
    const { limits, log } = this.#options;
    const { held, heldBytes } = log.status();
    return held > limits.slots || heldBytes > limits.bytes;
  }

  /** Returns false if the disk is full. */
  async #writeSnapshot(): Promise<boolean> {
    const { storage, state, logger } = this.#options;
    const snapshot = state.snapshot();
    if (storage === undefined || snapshot.through === undefined) return false;
    const write: StateWrite = (hasTime) => this.#write(storage, snapshot, hasTime);
    if (!(await this.#save(storage, snapshot.through, write))) return false;
    await storage.snapshots.removeOlder(snapshot.through);
    logger.info('snapshot-written', 'wrote a snapshot', { through: snapshot.through });
    return true;
  }

  /** Writes the state, if necessary into the reserved space. Returns false if the disk is full. */
  async #save({ log }: CompactorStorage, through: Slot, write: StateWrite): Promise<boolean> {
    const loggedBytes = log.bytesAppended;
    // The log cannot be truncated before the write ends.
    const hurryAtBytes = loggedBytes + this.#options.limits.bytes / 4;
    try {
      await write(() => log.bytesAppended < hurryAtBytes && !this.#isWanted);
    } catch (error) {
      if (!(error instanceof NoSpaceError)) throw error;
      this.#options.logger.warn(
        'snapshot-uses-reserve',
        'disk is full: using the reserved space for a snapshot',
        { through },
      );
      await this.#options.backlog?.drop('the disk is full');
      await log.releaseReserve();
      try {
        await write(() => false);
      } catch (second) {
        if (!(second instanceof NoSpaceError)) throw second;
        return false;
      }
    }
    this.#loggedBytes = loggedBytes;
    return true;
  }

  async #write(
    { snapshots, log }: CompactorStorage,
    snapshot: StateSnapshot,
    hasTime: () => boolean,
  ): Promise<void> {
    const { clock } = this.#options;
    const pace = new WritePace(log.syncs, hasTime);
    const trailSynced = this.#options.syncTrail?.();
    const writer = await snapshots.begin(snapshot.through);
    try {
      let beganMs = clock.now();
      for (const chunk of snapshot.chunks()) {
        if (this.#closed) throw new Error('closed while writing a snapshot');
        await writer.write(chunk);
        await clock.sleep(pausePerWork * (clock.now() - beganMs));
        await pace.wrote(chunk.length, () => writer.sync());
        beganMs = clock.now();
      }
      if (trailSynced !== undefined) await trailSynced;
      await writer.commit();
    } catch (error) {
      await writer.cancel();
      throw error;
    }
  }

  /** Truncates a log that exceeds its limit, as far as the last snapshot and the agreed checkpoint allow. */
  async #truncate(): Promise<void> {
    const { log, storage, agreedThrough, limits, backlog, isAheadOfLog } = this.#options;
    if (!this.#isOverLimit() || storage?.log.hasSpace === false || isAheadOfLog?.() === true) return;
    const covered = storage === undefined ? log.applied : this.#covered;
    const agreed = agreedThrough();
    if (covered === undefined || agreed === undefined) return;
    const { held, heldBytes, floor } = log.status();
    const waitsForPeers = held <= maxOverrun * limits.slots && heldBytes <= maxOverrun * limits.bytes;
    const progress = waitsForPeers ? this.#options.livePeerProgress().map((through) => through ?? -1) : [];
    // A peer that is behind the log gets the slots that follow its transfer from the backlog.
    const needed = progress.filter((through) => through + 1 >= floor || backlog?.isEnabled !== true);
    const wanted = Math.min(covered, agreed, ...needed);
    // Without a backlog, the slots that a transfer needs stay in memory.
    const isKept = wanted >= log.status().floor && (await backlog?.keep(wanted)) === true;
    const through = isKept ? wanted : Math.min(wanted, ...this.#transfersInMemory());
    if (through >= log.status().floor && !this.#closed) await log.truncate(through);
  }

  /**
   * The slots after which the log stays in memory for a transfer. The oldest transfer loses its log when that is too large, and its
   * receiver then needs another snapshot. For a state in memory, that is by then less to send than the log.
   */
  #transfersInMemory(): Slot[] {
    const { log, limits, state, keeper, logger, activeTransferSlots } = this.#options;
    const { held, heldBytes, floor } = log.status();
    const slots = activeTransferSlots().filter((slot) => slot + 1 >= floor);
    const stateBytes = state.versions.liveBytes + (state.historyBytes ?? 0);
    const limitBytes = Math.max(
      maxOverrun * Math.max(limits.bytes, defaultLogLimits.bytes),
      keeper?.isInCharge === true ? 0 : stateBytes,
    );
    if (logMemoryBytes(held, heldBytes) <= limitBytes || !slots.includes(floor - 1)) return slots;
    logger.warn(
      'backlog-dropped',
      'dropped the writes during a transfer: its receiver may need another snapshot',
      {
        why: 'they do not fit into memory; write less, or raise --log-limit-bytes',
      },
    );
    return slots.filter((slot) => slot >= floor);
  }

  /** Deletes segments that are truncated and covered by a durable snapshot. Retried later if the disk is full. */
  async #deleteSegments(): Promise<void> {
    const { storage, log, logger } = this.#options;
    const covered = this.#covered;
    if (storage === undefined || covered === undefined) return;
    const below = Math.min(log.status().floor, covered + 1);
    if (!storage.log.canTruncateBelow(below)) return;
    const live = storage.liveRecords();
    if (live === undefined) return;
    try {
      await storage.log.truncateBelow(below, live);
    } catch (error) {
      if (!(error instanceof NoSpaceError)) throw error;
      logger.warn('log-truncation-no-space', 'disk is full: cannot truncate the log', { below });
    }
  }
}
