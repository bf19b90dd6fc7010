/**
 * Appends every revision to files beside the backups. It reads the history as a watch does, so it holds back nothing: while the disk is
 * slow or full it falls behind, and if the history is compacted meanwhile, it begins a new chain with a new backup.
 */

import { ExternalSort } from '../../nodejs/external-sort.js';
import type { ChangeFollower, FollowChanges } from '../../replica/change-follower.js';
import type { Replica } from '../../replica/replica.js';
import type { Logger } from '../../runtime/logger.js';
import { ampleMemory } from '../../runtime/memory-plan.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import type { StoreEvent } from '../../state/mvcc/chunk.js';
import { rootGroup } from '../../state/shards/map.js';
import type { BackupHealth } from '../health.js';
import type { BackupHost } from '../host.js';
import { failureFields } from '../space.js';
import type { BackupWatch } from '../watch.js';
import { Appender } from './appender.js';
import { continuityOf, type Continuity } from './continuity.js';
import { Journal, type JournalSource } from './journal.js';
import { suffixes, type FileNames, type Stamp } from './names.js';
import { PendingFrame } from './pending.js';
import { chainBytesThrough, readSegment, type Segment } from './segment.js';

const frameIntervalMs = 200;
const confirmationIntervalMs = 1000;
/** A frame has the time of the cluster for this long after a confirmation began. */
const currentForMs = 3000;
const retryMs = 1000;
const warningIntervalMs = 60_000;
/** No changes are taken while this much waits for the disk. */
const waitingLimitBytes = ampleMemory.bytesFor('archiveQueue');
/** A frame is closed at this size. */
const frameLimitBytes = waitingLimitBytes / 4;
/** A frame has whole revisions. After a larger one, a new chain begins. */
const revisionLimitBytes = 64 * 2 ** 20;

const gapCauses = {
  compacted: 'revisions were compacted before they were archived, or one was too large',
  different: 'the archive differs from the cluster, whose data must be an older copy',
  baseless: 'the archive has no intact backup, so it cannot be compared with the cluster',
};

export interface ArchiverOptions {
  readonly host: BackupHost;
  readonly names: FileNames;
  readonly health: BackupHealth;
  readonly replica: JournalSource & Pick<Replica, 'identity' | 'registry' | 'history' | 'frontend'>;
  readonly followChanges: FollowChanges | undefined;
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

  resume(follower: ChangeFollower): void {
    if (!this.isPaused) return;
    this.isPaused = false;
    // What follows is of the past.
    this.confirmedMs = -Infinity;
    follower.resume();
  }

  add(events: readonly StoreEvent[], through: number): void {
    this.pending.add(events, through);
    if (this.pending.bytes >= frameLimitBytes) this.closeFrame();
  }

  /** @throws Error after `onTooLarge`, so that the follower does not pass the revision */
  async addLarge(
    pages: AsyncIterable<readonly StoreEvent[]>,
    revision: number,
    onTooLarge: () => void,
  ): Promise<void> {
    if (!(await this.pending.addPages(pages, revision, revisionLimitBytes))) {
      onTooLarge();
      throw new RangeError(`revision ${revision} is too large for the archive`);
    }
    this.closeFrame();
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
  /** Whether the first attempt to continue a chain is running. A backup that did not wait for it would have to be saved again. */
  isComparing = false;
  /** Whether the last attempt to append revisions has failed, or an error of the file system keeps a chain from continuing. */
  isFailing = false;
  #writing: { readonly appender: Appender; readonly run: Run } | undefined;
  #queue: Promise<unknown> = Promise.resolve();
  /** The next chain must record that the cluster lacks revisions of the last one. */
  #isRolledBack = false;
  #warnedMs = -Infinity;
  readonly #journal: Journal;

  constructor(private readonly options: ArchiverOptions) {
    this.#journal = new Journal(options.replica);
  }

  /** Undefined while no chain is being written. */
  get chain(): string | undefined {
    return this.#writing?.appender.chain;
  }

  /**
   * Must precede a backup, which takes the returned stamp for its name. The file of that name then has every later revision.
   * @returns undefined while no chain is being written
   */
  beginFile(): Promise<{ readonly stamp: Stamp; readonly chain: string } | undefined> {
    return this.#exclusively(async () => {
      if (this.#writing === undefined) return undefined;
      const { appender, run } = this.#writing;
      const stamp = await appender.beginFile();
      // A restore needs a frame after its backup, and the earlier files can be deleted soon.
      if (!run.isFull) run.closeFrame(true);
      return { stamp, chain: appender.chain };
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

  /** Returns true if the chain cannot be continued. */
  async #follow(hasGap: boolean, signal: AbortSignal): Promise<boolean> {
    const { replica, logger, host, names, health } = this.options;
    await this.#nameHistory(signal);
    const last = await this.#lastSegment();
    const continued = this.#isRolledBack || hasGap ? undefined : last;
    const gap = new AbortController();
    let run: Run | undefined = undefined;
    /** Returns undefined if no changes can be taken now. */
    const takingRun = (): Run | undefined => {
      if (run === undefined) return undefined;
      run.isPaused = run.isFull || gap.signal.aborted;
      return run.isPaused ? undefined : run;
    };
    const follower = await this.options.followChanges?.(
      continued?.through,
      {
        receive(events, through): boolean {
          const taking = takingRun();
          taking?.add(events, through);
          return taking !== undefined;
        },
        receiveLarge: (pages, revision) => takingRun()?.addLarge(pages, revision, () => gap.abort()),
        onCompacted: () => gap.abort(),
      },
      signal,
    );
    if (follower === undefined) return false;
    const { afterRevision } = follower;
    this.#journal.beginReading();
    const current = (run = new Run(afterRevision, replica, host, this.#journal));
    const appender = new Appender({
      host,
      names,
      afterRevision,
      afterBytes: continued ? chainBytesThrough(continued) : 0,
      chain: continued?.opening?.chain ?? host.random.hex(32),
      clusterId: replica.identity.clusterId,
      incarnation: replica.registry.incarnation,
      historyId: replica.history.id,
      parentHistoryId: replica.history.parentId,
      followsRollback: this.#isRolledBack || continued?.opening?.followsRollback,
      onWritten: (file) => {
        this.#isRolledBack = false;
        health.onWritten(file);
      },
    });
    const isOver = (): boolean => gap.signal.aborted || current.hasJoined || signal.aborted;
    // Frames are collected during the comparison, so that their revisions get times.
    const confirming = this.#keepConfirming(current, follower, isOver, signal);
    let continuity: Continuity | undefined = 'equal';
    try {
      if (continued) continuity = await this.#continue(continued, current, follower, appender, signal);
      if (continuity !== 'equal') gap.abort();
      if (!gap.signal.aborted) this.#writing = { appender, run };
      this.isFailing = false;
      if (continuity === 'equal') await this.#keepWriting(current, follower, appender, isOver, signal);
      await confirming;
    } catch (error) {
      gap.abort();
      throw error;
    } finally {
      follower.close();
      this.#writing = undefined;
      await this.#exclusively(() => appender.close());
    }
    if (continuity === undefined || !gap.signal.aborted) return false;
    const cause = continuity === 'equal' ? 'compacted' : continuity;
    this.#isRolledBack ||= cause === 'different';
    logger.warn('archive-gap', `${gapCauses[cause]}; beginning a new chain`, {
      cause,
      afterRevision: continuity === 'equal' ? current.pending.through : afterRevision,
    });
    return true;
  }

  /**
   * A comparison can take minutes, and a watch that paused for so long would lose revisions to the next compaction. So frames that exceed
   * the memory wait in a temporary file, and are appended if the chain continues.
   */
  async #continue(
    last: Segment,
    run: Run,
    follower: ChangeFollower,
    appender: Appender,
    signal: AbortSignal,
  ): Promise<Continuity | undefined> {
    const { host, names } = this.options;
    const early = new ExternalSort<Run['waiting'][number]>({
      bytesOf: ({ record }) => record.length,
      directory: names.directory,
      files: host.files,
    });
    const compared = new AbortController();
    const comparing = this.#compare(last, follower, signal).finally(() => compared.abort());
    try {
      while (!compared.signal.aborted) {
        if (run.isFull) {
          for (const frame of run.waiting.splice(0)) await early.add(frame);
          run.resume(follower);
        }
        await host.clock.sleep(frameIntervalMs / 2, compared.signal);
      }
      const continuity = await comparing;
      if (continuity === 'equal')
        for await (const { record, through } of early.sorted())
          await this.#exclusively(() => appender.append(record, through));
      return continuity;
    } finally {
      this.isComparing = false;
      await early.close();
      await comparing;
    }
  }

  /** Waits for groups that are down, and for room in the directory. Returns undefined if the replica stops, or joins another cluster. */
  async #compare(
    last: Segment,
    follower: ChangeFollower,
    signal: AbortSignal,
  ): Promise<Continuity | undefined> {
    const { clock } = this.options.host;
    this.isComparing = true;
    while (!signal.aborted && this.options.replica.group.number === rootGroup) {
      const startMs = clock.now();
      try {
        return await continuityOf(last, { ...this.options, follower, signal });
      } catch (error) {
        this.isComparing = false;
        this.#warn(error, signal);
      }
      // An attempt can read the whole store, so the pause grows with it.
      await clock.sleep(retryMs + clock.now() - startMs, signal);
    }
    return undefined;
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
        this.isFailing = true;
        this.#warn(error, signal);
        await this.options.host.clock.sleep(retryMs, signal);
        continue;
      }
      if (frames.length > 0) this.isFailing = false;
      run.waiting.splice(0, frames.length);
      const current = frames.findLast(({ currentMs }) => currentMs > 0);
      if (current)
        this.options.health.onArchived({
          chain: appender.chain,
          file: appender.stamp,
          moment: { revision: current.through, timeMs: current.currentMs },
        });
      if (!isOver()) run.resume(follower);
      if (!isLast && run.waiting.length === 0)
        await this.options.host.clock.sleep(frameIntervalMs / 2, signal);
    }
  }

  /** Finds where the chain of this data directory ends. */
  async #lastSegment(): Promise<Segment | undefined> {
    const { names, replica } = this.options;
    const files = await names.list(suffixes.revisions).catch(() => []);
    let last: Segment | undefined;
    // A crash can leave a file without its opening.
    for (const file of files.toReversed())
      if ((last = await readSegment(file)).opening ?? last.problem) break;
    return last?.opening?.incarnation === replica.registry.incarnation ? last : undefined;
  }

  #exclusively<Value>(work: () => Promise<Value>): Promise<Value> {
    const result = this.#queue.then(() => this.options.watch.track(work));
    this.#queue = result.catch(() => undefined);
    return result;
  }

  #warn(error: unknown, signal: AbortSignal): void {
    if (error instanceof Error && 'syscall' in error) this.isFailing = true;
    if (signal.aborted || this.options.host.clock.now() - this.#warnedMs < warningIntervalMs) return;
    this.#warnedMs = this.options.host.clock.now();
    this.options.logger.error('archive-failed', 'cannot write the archive', failureFields(error));
  }
}
