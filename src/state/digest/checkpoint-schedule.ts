import type { Slot } from '../../replicated-log/ids.js';

/** Interval at which the replicas compare their digests (R13). */
const defaultCheckpointIntervalSlots = 1024;
/** A checkpoint is also due after a window of this many slots */
const windowSlots = 64;
/** if its commands have at least this many bytes. */
const windowBytes = 4 * 1024 * 1024;

/**
 * Decides after which slots a checkpoint is due: at multiples of the interval (R13), and earlier if the log grows fast,
 * because truncation happens at checkpoints and must bound the log in bytes. Depends only on the log, so all replicas
 * agree. A replica that starts within a window can miss the checkpoint at the end of that window.
 */
export class CheckpointSchedule {
  readonly #intervalSlots: number;
  #bytes = 0;

  constructor(intervalSlots = defaultCheckpointIntervalSlots) {
    this.#intervalSlots = intervalSlots;
  }

  /** Must be called for every slot in order. */
  isDueAfter(slot: Slot, commands: readonly Uint8Array[]): boolean {
    this.#bytes += commands.reduce((sum, { length }) => sum + length, 0);
    const isFull = this.#bytes >= windowBytes;
    if (slot % windowSlots === 0) this.#bytes = 0;
    return slot > 0 && (slot % this.#intervalSlots === 0 || (slot % windowSlots === 0 && isFull));
  }

  /** Called after the installation of a snapshot. */
  reset(): void {
    this.#bytes = 0;
  }
}
