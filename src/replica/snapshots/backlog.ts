/**
 * The log stays in memory, so it is truncated while a member is away. A snapshot would cost that member the whole store, however little it
 * has missed. A replica with a state file therefore copies the slots that it truncates to its *backlog* on disk, as long as a member needs
 * them and they are smaller than a snapshot. The backlog also holds the slots that are decided while a snapshot is transferred.
 *
 * Nothing depends on it for safety: it has only applied slots, and after any failure it is dropped, and the member fetches a snapshot.
 */

import type { Slot } from '../../replicated-log/ids.js';
import { limits } from '../../replicated-log/limits.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logger.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { entryBytes } from '../../state/quotas/quota.js';
import type { BacklogFiles, LogPart } from '../../storage/backlog-files.js';
import { packPart } from './log-part.js';

/** The backlog leaves this much of the disk free, and as much again as it takes itself. */
const leastFreeBytes = 256 * 2 ** 20;
/** A transfer needs a smaller margin, because its slots would otherwise take the same space in the log. */
const leastFreeInTransferBytes = 64 * 2 ** 20;

export interface BacklogOptions {
  readonly files: BacklogFiles;
  readonly registry: Pick<PeerRegistry, 'peers' | 'peer' | 'watermarks'>;
  readonly state: Pick<KeyValueStateMachine, 'versions' | 'version'>;
  readonly log: Pick<ReplicatedLog<unknown>, 'appliedValue' | 'status'>;
  /** Running transfers need the slots after these, however many they are. */
  readonly activeTransferSlots: () => readonly Slot[];
  readonly logger: Logger;
}

export class Backlog {
  #isDamaged = false;

  constructor(private readonly options: BacklogOptions) {}

  /**
   * Copies the needed slots before the log is truncated through a slot. Calls of this and of `trim` must not overlap.
   * @returns false if the backlog lacks them
   */
  async keep(through: Slot): Promise<boolean> {
    const { files } = this.options;
    if (!this.isEnabled) return false;
    try {
      const needed = await this.#dropUnneeded(through);
      if (needed === undefined) return false;
      for (let next = Math.max(needed, (files.lastSlot ?? -1) + 1); next <= through;) {
        const part = this.#partInMemory(next, through);
        // All members have reported the slot as done meanwhile, or a snapshot has replaced the log.
        if (part === undefined) return false;
        await files.append(part);
        next = part.through + 1;
      }
      return true;
    } catch (error) {
      await this.drop(errorMessage(error));
      return false;
    }
  }

  /** Frees what is no longer needed. */
  async trim(): Promise<void> {
    if (!this.options.files.hasFiles) return;
    await this.#dropUnneeded(-1).catch((error: unknown) => this.drop(errorMessage(error)));
  }

  async drop(why: string): Promise<void> {
    const { files, logger } = this.options;
    if (!files.hasFiles) return;
    logger.warn('backlog-dropped', 'dropped the backlog: an absent member will need a snapshot', { why });
    // The next start removes what remains.
    await files.dropBelow(Infinity).catch(() => undefined);
  }

  /** Returns applied slots that include this one, from the backlog or from the log; undefined if neither has it. */
  async read(slot: Slot): Promise<LogPart | undefined> {
    const { files } = this.options;
    if (!this.isEnabled) return undefined;
    try {
      return this.#partInMemory(slot, Infinity) ?? (await files.read(slot));
    } catch {
      this.#isDamaged ||= slot >= (files.firstSlot ?? Infinity);
      return undefined;
    }
  }

  /** A small state is sent as fast as its log. */
  get isEnabled(): boolean {
    const { versions, version } = this.options.state;
    return version.hasBacklog && versions.backend.table !== undefined;
  }

  /** Returns the first slot that is needed if the log is truncated through one, or undefined if the disk has no room for a backlog. */
  async #dropUnneeded(through: Slot): Promise<Slot | undefined> {
    const { files, log } = this.options;
    if (this.#isDamaged) await this.drop('it cannot be read');
    this.#isDamaged = false;
    // The log can be truncated without a copy, which leaves a gap.
    const hasGap = (files.lastSlot ?? Infinity) + 1 < log.status().floor;
    if (hasGap) await files.dropBelow(Infinity);
    const needed = this.#firstNeeded(Math.max(through, files.lastSlot ?? -1));
    await files.dropBelow(needed);
    if (needed === Infinity) return needed;
    const freeBytes = (await files.disk.freeBytes?.()) ?? 0;
    if (freeBytes >= leastFreeBytes + files.bytesFrom(0)) return needed;
    const transferred = this.#firstNeededByTransfers();
    if (transferred < Infinity && freeBytes >= leastFreeInTransferBytes) {
      await files.dropBelow(transferred);
      return transferred;
    }
    await this.drop('the disk is nearly full');
    return undefined;
  }

  #firstNeededByTransfers(): Slot {
    const { files, log, activeTransferSlots } = this.options;
    const available = files.firstSlot ?? log.status().floor;
    const needed = activeTransferSlots().map((slot) => slot + 1);
    return Math.min(...needed.filter((slot) => slot >= available));
  }

  #firstNeeded(through: Slot): Slot {
    const { files, registry, state, log } = this.options;
    const { liveBytes, historyBytes, keyCount } = state.versions;
    const snapshotBytes = liveBytes + historyBytes + entryBytes * keyCount;
    const available = files.firstSlot ?? log.status().floor;
    const needed = [this.#firstNeededByTransfers()];
    for (const peer of registry.peers) {
      const doneEnd = (registry.watermarks.throughOf(peer) ?? -1) + 1;
      const decidedEnd = Math.max(doneEnd, (registry.peer(peer).decidedThrough ?? -1) + 1);
      if (decidedEnd < available || decidedEnd > through || files.bytesFrom(decidedEnd) > snapshotBytes)
        continue;
      // A crash can cost the member its last decisions, but none that it has reported as done (R10).
      needed.push(Math.max(available, doneEnd));
    }
    return Math.min(...needed);
  }

  #partInMemory(firstSlot: Slot, through: Slot): LogPart | undefined {
    const values: Uint8Array[] = [];
    for (let slot = firstSlot, bytes = 0; slot <= through; slot += 1) {
      const value = this.options.log.appliedValue(slot);
      if (value === undefined) break;
      bytes += value.length;
      if (values.length > 0 && bytes > limits.decidedPageBytes) break;
      values.push(value);
    }
    return values.length === 0 ? undefined : packPart(firstSlot, values);
  }
}
