/**
 * A disk that hangs fails no operation, and the other voters decide without it, so its replica would collect their writes in memory.
 * The replica therefore limits what it accepts while it waits for its disk, gives up the lead, and finally reports a hang.
 *
 * No timeout separates a slow disk from one that hangs, so replicas compare their waits in their Hellos. A replica leaves its work to
 * the others only if a majority of the voters has much faster disks. Safety depends on none of this: the replica only ignores messages.
 */
import type { ReplicaId } from '../../replicated-log/ids.js';
import { includesMajority } from '../../replicated-log/membership.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Logger } from '../../runtime/logger.js';
import type { RunningOperation } from '../../storage/watched-disk.js';
import type { DataDirectory } from '../directory/data-directory.js';
import type { DiskAllowance } from '../engine/engine.js';
import type { DiskReport, HelloProtocol } from '../membership/handshake.js';

/** If all disks are slow, the leader must pause before its followers drop its entries. */
const followerQueueFactor = 1.5;
/** After this wait, an operation hangs if a majority has faster disks. */
const hangMs = { ofLog: 5000, other: 15_000 } as const;
/** After this many times as long, it hangs even if the other disks are slow too. */
const certainHangFactor = 3;
/** After this wait, a leader gives way to a majority with faster disks. */
const resignMs = { usual: 5000, withFullQueue: 1000 } as const;
/** Another disk counts as faster if its recent waits were this many times shorter. */
const fasterFactor = 4;
/** Slow disks are not slow at the same moment, so a replica reports a long wait for this time. */
const recentMs = 60_000;

interface Settings {
  readonly directory: DataDirectory | undefined;
  readonly helloIntervalMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

type Hellos = Pick<HelloProtocol, 'nextRound' | 'lastHello' | 'contactLimitMs'>;

export class DiskHealth implements DiskAllowance {
  /** How long the oldest running operation has taken. */
  waitMs = 0;
  #waitsMs = new Map<RunningOperation, number>();
  #recent = { waitMs: 0, untilMs: 0 };
  #hanging: RunningOperation | undefined;
  #hasFasterMajority = false;
  #hadSpace = true;

  constructor(
    private readonly settings: Settings,
    private readonly registry: PeerRegistry,
    private readonly queueLimitBytes: number,
  ) {}

  get isHanging(): boolean {
    return this.#hanging !== undefined;
  }

  /** Whether the disk hangs, and the other voters can do without this replica. */
  get isWithdrawn(): boolean {
    return this.isHanging && this.#hasFasterMajority;
  }

  get mayPropose(): boolean {
    return this.#queuedBytes() <= this.queueLimitBytes;
  }

  get mayAccept(): boolean {
    return !this.isWithdrawn && this.#queuedBytes() <= followerQueueFactor * this.queueLimitBytes;
  }

  get mayLead(): boolean {
    const limitMs = this.mayPropose ? resignMs.usual : resignMs.withFullQueue;
    return !this.#hasFasterMajority || this.waitMs < limitMs;
  }

  /** Empty unless the disk hangs. */
  get trouble(): string {
    const hanging = this.#hanging;
    if (hanging === undefined) return '';
    const seconds = Math.round((this.#waitsMs.get(hanging) ?? 0) / 1000);
    return `the disk hangs: ${hanging.action} ${hanging.file} has not completed in ${seconds} s`;
  }

  /** Undefined if there was no recent wait. */
  get report(): DiskReport | undefined {
    const waitMs = Math.ceil(Math.max(this.waitMs, this.#recent.waitMs));
    return waitMs === 0 ? undefined : { waitMs, isHanging: this.isHanging };
  }

  /** Checks the disk with each round of Hellos, so that an idle replica needs no further timer. */
  async watch(hellos: Hellos, closing: CancelSignal): Promise<void> {
    const { directory, clock, helloIntervalMs } = this.settings;
    if (directory === undefined) return;
    let checkedMs = clock.now();
    while (!closing.aborted) {
      // The time in which this process did not run says nothing about the disk.
      this.#measure(directory.disk.running, Math.min(clock.now() - checkedMs, helloIntervalMs));
      checkedMs = clock.now();
      this.#hasFasterMajority = this.waitMs > 0 && this.#findFasterMajority(hellos);
      this.#updateHanging();
      this.#logSpace(directory.log.hasSpace);
      await hellos.nextRound();
    }
  }

  /** The records that are not synced, or all since the start of the oldest operation, which can keep the log from being truncated. */
  #queuedBytes(): number {
    const { directory } = this.settings;
    if (directory === undefined) return 0;
    const { totalBytes, unsyncedBytes } = directory.log.load;
    return Math.max(unsyncedBytes, totalBytes - (directory.disk.running[0]?.loadBytes ?? totalBytes));
  }

  #measure(running: readonly RunningOperation[], elapsedMs: number): void {
    const waitsMs = new Map<RunningOperation, number>();
    for (const operation of running) {
      const beforeMs = this.#waitsMs.get(operation);
      waitsMs.set(operation, beforeMs === undefined ? 0 : beforeMs + elapsedMs);
    }
    this.#waitsMs = waitsMs;
    this.waitMs = Math.max(0, ...waitsMs.values());
    const nowMs = this.settings.clock.now();
    // A disk that has returned from a hang does not count as slow.
    if (this.isHanging || this.waitMs >= this.#recent.waitMs || nowMs > this.#recent.untilMs)
      this.#recent = { waitMs: this.waitMs, untilMs: nowMs + recentMs };
  }

  /** Whether one of the voters with faster disks reaches enough others of them to lead. */
  #findFasterMajority(hellos: Hellos): boolean {
    const epoch = this.registry.epochs.current;
    const isFaster = (id: ReplicaId): boolean => {
      const hello = hellos.lastHello(id);
      if (hello === undefined || hello.isDiskFull || hello.disk?.isHanging === true) return false;
      return epoch.voters.includes(id) && fasterFactor * (hello.disk?.waitMs ?? 0) < this.waitMs;
    };
    const faster = this.registry.activeReplicas(hellos.contactLimitMs).filter(isFaster);
    return faster.some((candidate) => {
      const reached = hellos.lastHello(candidate)?.reachedMembers ?? [];
      const supporters = faster.filter((voter) => reached.some(({ id }) => id === voter));
      return includesMajority(epoch, supporters);
    });
  }

  #logSpace(hasSpace: boolean): void {
    if (hasSpace === this.#hadSpace) return;
    this.#hadSpace = hasSpace;
    const { logger } = this.settings;
    if (hasSpace) logger.warn('disk-has-space', 'the disk has space again');
    else logger.warn('disk-full', 'the disk is full: writes are rejected until space is freed');
  }

  #updateHanging(): void {
    const { logger } = this.settings;
    const wasHanging = this.isHanging;
    const factor = wasHanging || this.#hasFasterMajority ? 1 : certainHangFactor;
    const [hanging] =
      [...this.#waitsMs].find(
        ([{ isOfLog }, ms]) => ms >= factor * (isOfLog ? hangMs.ofLog : hangMs.other),
      ) ?? [];
    this.#hanging = hanging;
    if (hanging !== undefined && !wasHanging)
      logger.error('disk-hangs', this.trouble, { file: hanging.file });
    if (hanging === undefined && wasHanging) logger.warn('disk-responds', 'the disk responds again');
  }
}
