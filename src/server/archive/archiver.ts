/**
 * Appends every revision to files beside the backups. It reads the history as a watch does, so it holds back nothing: while the disk is
 * slow or full it falls behind, and if the history is compacted meanwhile, it begins a new chain with a new backup.
 */

import type { ChangeFollower } from '../../replica/change-follower.js';
import type { Replica } from '../../replica/replica.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logger.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import { rootGroup } from '../../state/shards/map.js';
import type { BackupHost } from '../backup-host.js';
import type { BackupWatch } from '../backup-watch.js';
import { Appender } from './appender.js';
import { Journal, type JournalSource } from './journal.js';
import { listFiles, suffixes } from './names.js';
import { PendingFrame } from './pending.js';
import { readSegment, type Segment } from './segment.js';

const frameIntervalMs = 200;
const confirmationIntervalMs = 1000;
/** A frame has the time of the cluster for this long after a confirmation began. */
const currentForMs = 3000;
const retryMs = 1000;
const warningIntervalMs = 60_000;
/** A frame is closed at this size, and no changes are taken while four of them wait for the disk. */
const frameLimitBytes = 4 * 2 ** 20;
const waitingLimitBytes = 4 * frameLimitBytes;

export interface ArchiverOptions {
  readonly host: BackupHost;
  readonly directory: string;
  readonly owner: string;
  readonly replica: JournalSource & Pick<Replica, 'identity' | 'registry' | 'history' | 'frontend'>;
  readonly logger: Logger;
  readonly watch: BackupWatch;
  /** Whether this replica saves the backups of the cluster now. */
  readonly isActive: () => boolean;
}

/** One uninterrupted watch of the changes. */
class Run {
  readonly pending: PendingFrame;
  /** Frames that are closed and not durable yet. */
  readonly waiting: { readonly record: Buffer; readonly through: number; readonly currentMs: number }[] = [];
  confirmedMs = -Infinity;
  isPaused = false;

  constructor(
    afterRevision: number,
    private readonly replica: ArchiverOptions['replica'],
    private readonly host: BackupHost,
    journal: Journal,
  ) {
    this.pending = new PendingFrame(afterRevision, journal);
  }

  get isFull(): boolean {
    return this.waiting.reduce((sum, { record }) => sum + record.length, 0) >= waitingLimitBytes;
  }

  /** A cluster that has joined another as a group has the revisions of that one, which its group 1 archives. */
  get hasJoined(): boolean {
    return this.replica.group.number !== rootGroup;
  }

  closeFrame(isForced = false): void {
    if (this.hasJoined) return;
    const [timeMs, isCurrent] = [
      this.host.wallClockMs(),
      !this.isPaused && this.host.clock.now() - this.confirmedMs <= currentForMs,
    ];
    const record = this.pending.take(timeMs, isCurrent, isForced);
    if (record)
      this.waiting.push({ record, through: this.pending.through, currentMs: isCurrent ? timeMs : 0 });
  }
}

export class Archiver {
  /** Unix time to which the archive can restore; that of the start until it has written a frame. */
  lastMs: number;
  /** Whether the present chain lacks its first backup. */
  needsBackup = false;
  #appender: Appender | undefined;
  #queue: Promise<unknown> = Promise.resolve();
  #warnedMs = -Infinity;
  readonly #journal: Journal;

  constructor(private readonly options: ArchiverOptions) {
    this.#journal = new Journal(options.replica);
    this.lastMs = options.host.wallClockMs();
  }

  /**
   * Must precede a backup, which takes the returned time for its name. The file of that name then has every later revision.
   * @returns with a function to call when the backup is saved; undefined while no chain is being written
   */
  beginFile(): Promise<{ readonly timeMs: number; readonly onSaved: () => void } | undefined> {
    return this.#exclusively(async () => {
      const appender = this.#appender;
      const onSaved = (): void => void (this.needsBackup &&= appender !== this.#appender);
      return appender && { timeMs: await appender.beginFile(), onSaved };
    });
  }

  /** Resolves after the signal has aborted. */
  async run(signal: AbortSignal): Promise<void> {
    this.#journal.start();
    for (let hasGap = false; !signal.aborted;) {
      try {
        if (this.options.isActive() && (hasGap = await this.#follow(hasGap, signal))) continue;
      } catch (error) {
        this.#warn(error, signal);
      }
      await this.options.host.clock.sleep(retryMs, signal);
    }
  }

  /** Returns true if the history has lost a change before it was archived. */
  async #follow(hasGap: boolean, signal: AbortSignal): Promise<boolean> {
    const { replica, logger, host } = this.options;
    await this.#nameHistory(signal);
    const { last, lastMs, hasBackup } = await this.#lastSegment();
    const continued = hasGap ? undefined : last;
    const gap = new AbortController();
    let run: Run | undefined = undefined;
    const follower = await replica.group.followChanges?.(
      continued?.through,
      {
        receive(events, through): boolean {
          if (run === undefined || (run.isPaused = run.isFull)) return false;
          run.pending.add(events, through);
          if (run.pending.bytes >= frameLimitBytes) run.closeFrame();
          return true;
        },
        onCompacted: () => gap.abort(),
      },
      signal,
    );
    if (follower === undefined) return false;
    const { afterRevision } = follower;
    this.#journal.beginReading();
    const current = (run = new Run(afterRevision, replica, host, this.#journal));
    const appender = new Appender({
      ...{ ...this.options, lastMs, afterRevision, chain: continued?.opening?.chain ?? host.random.hex(32) },
      ...{ clusterId: replica.identity.clusterId, incarnation: replica.registry.incarnation },
      historyId: replica.history.id,
      parentHistoryId: replica.history.parentId,
    });
    const isOver = (): boolean => gap.signal.aborted || current.hasJoined || signal.aborted;
    if (!gap.signal.aborted)
      [this.#appender, this.needsBackup] = [appender, continued === undefined || !hasBackup];
    try {
      await Promise.all([
        this.#keepConfirming(current, follower, isOver, signal),
        this.#keepWriting(current, follower, appender, isOver, signal),
      ]);
    } finally {
      follower.close();
      this.#appender = undefined;
      await this.#exclusively(() => appender.close());
    }
    if (gap.signal.aborted)
      logger.warn(
        'archive-gap',
        'revisions were compacted before they were archived; beginning a new chain',
        {
          afterRevision: current.pending.through,
        },
      );
    return gap.signal.aborted;
  }

  /** The first session gives a history its id. @throws CallError */
  async #nameHistory(signal: AbortSignal): Promise<void> {
    const { history, frontend } = this.options.replica;
    if (history.id !== '') return;
    const result = await frontend.propose({ kind: 'open-session' }, { signal });
    if (result.kind === 'session-opened')
      await frontend.propose({ kind: 'close-session', clientId: result.clientId }, { signal });
  }

  /** Frames are closed here, so that their times do not depend on the disk. */
  async #keepConfirming(
    run: Run,
    follower: ChangeFollower,
    isOver: () => boolean,
    signal: AbortSignal,
  ): Promise<void> {
    let isConfirming = false;
    const confirm = async (): Promise<void> => {
      const startMs = this.options.host.clock.now();
      const onConfirmed = await run.pending.compareLeases(new TimeSlices(this.options.host.clock));
      await follower.confirm((revision) => {
        onConfirmed(revision);
        run.confirmedMs = startMs;
        if (!run.isFull) run.closeFrame(true);
      });
    };
    for (let nextMs = 0; !isOver();) {
      run.closeFrame();
      if (!isConfirming && this.options.host.clock.now() >= nextMs) {
        [isConfirming, nextMs] = [
          true,
          this.options.host.clock.now() + confirmationIntervalMs - frameIntervalMs / 2,
        ];
        // Without a majority, the frames only cease to be current.
        void confirm()
          .catch(() => undefined)
          .then(() => (isConfirming = false));
      }
      await this.options.host.clock.sleep(frameIntervalMs, signal);
    }
  }

  async #keepWriting(
    run: Run,
    follower: ChangeFollower,
    appender: Appender,
    isOver: () => boolean,
    signal: AbortSignal,
  ): Promise<void> {
    for (let isLast = false; !isLast;) {
      isLast = isOver();
      if (isLast) run.closeFrame();
      const frames = [...run.waiting];
      const { through } = frames.at(-1) ?? {};
      try {
        if (through !== undefined)
          await this.#exclusively(() =>
            appender.append(Buffer.concat(frames.map(({ record }) => record)), through),
          );
      } catch (error) {
        this.#warn(error, signal);
        await this.options.host.clock.sleep(retryMs, signal);
        continue;
      }
      run.waiting.splice(0, frames.length);
      if (!this.needsBackup) for (const { currentMs } of frames) this.lastMs = currentMs || this.lastMs;
      if (run.isPaused && !isOver()) {
        // What follows is of the past.
        [run.isPaused, run.confirmedMs] = [false, -Infinity];
        follower.resume();
      }
      if (!isLast && run.waiting.length === 0)
        await this.options.host.clock.sleep(frameIntervalMs / 2, signal);
    }
  }

  /** Finds where the chain of this data directory ends, and whether it has a backup. */
  async #lastSegment(): Promise<{
    readonly last: Segment | undefined;
    readonly lastMs: number;
    readonly hasBackup: boolean;
  }> {
    const { directory, owner, replica, host } = this.options;
    const own = async (suffix: string): ReturnType<typeof listFiles> =>
      (await listFiles(directory, suffix, host.files).catch(() => [])).filter((file) => file.owner === owner);
    const [files, backups] = [await own(suffixes.revisions), await own(suffixes.backup)];
    const lastMs = Math.max(files.at(-1)?.timeMs ?? 0, backups.at(-1)?.timeMs ?? 0);
    let last: Segment | undefined;
    // A crash can leave a file without its opening.
    for (const file of files.toReversed())
      if ((last = await readSegment(file)).opening ?? last.problem) break;
    if (last?.opening?.incarnation !== replica.registry.incarnation)
      return { last: undefined, lastMs, hasBackup: false };
    const based = files.findLast(({ timeMs }) => backups.some((backup) => backup.timeMs === timeMs));
    const hasBackup =
      based !== undefined && (await readSegment(based, 0)).opening?.chain === last.opening.chain;
    return { last, lastMs, hasBackup };
  }

  #exclusively<Value>(work: () => Promise<Value>): Promise<Value> {
    const result = this.#queue.then(() => this.options.watch.track(work));
    this.#queue = result.catch(() => undefined);
    return result;
  }

  #warn(error: unknown, signal: AbortSignal): void {
    if (signal.aborted || this.options.host.clock.now() - this.#warnedMs < warningIntervalMs) return;
    this.#warnedMs = this.options.host.clock.now();
    this.options.logger.error('archive-failed', 'cannot write the archive', { error: errorMessage(error) });
  }
}
