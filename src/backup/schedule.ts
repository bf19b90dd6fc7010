import { saveAsEtcd, type EtcdOutput } from '../etcd-data/save.js';
import { saveKeysAsEtcd } from '../etcd-data/save-keys.js';
import type { Replica } from '../replica/replica.js';
import type { AllGroups } from '../replica/service-backend.js';
import { isDiskFull } from '../runtime/errors.js';
import type { Logger } from '../runtime/logger.js';
import { WritePace } from '../runtime/write-pace.js';
import { rootGroup } from '../state/shards/map.js';
import { Archiver, type ArchiverOptions } from './archive/archiver.js';
import { FileNames, ownerOf, pathOf, stampLeadLimitMs, suffixes } from './archive/names.js';
import { BackupDirectory, type OwnBackup } from './retention.js';
import { BackupHealth, type RestorableMoment } from './health.js';
import { realHost } from './host.js';
import { failureFields, SpaceReserved } from './space.js';
import { BackupWatch } from './watch.js';
import { heldRevision } from './restore/reader.js';

export interface BackupOptions {
  /** Created if missing. It must be outside the data directory. */
  readonly directory: string;
  /** Default: an hour. */
  readonly intervalMs?: number;
  /** The number of backups that are kept; default 24. */
  readonly keep?: number;
  /** Also appends every revision to files in the directory. Default: false. */
  readonly archive?: boolean;
}

const pollMs = 250;
const checkIntervalMs = 3000;
const firstRetryMs = 1000;
const retryLimitMs = 60_000;
/** A backup waits this long for the archiver to begin, because revisions can continue only a later one. */
const chainWaitLimitMs = 10_000;

/** Saves the state in etcd's format at an interval, and whenever the directory cannot restore the latest moment. */
export class Backups {
  /** Unix time of the state in the newest backup; 0 if there is none. */
  lastMs = 0;
  failures = 0;
  readonly watch: BackupWatch;
  readonly #archiver: Archiver | undefined;
  readonly #names: FileNames;
  readonly #directory: BackupDirectory;
  readonly #health: BackupHealth;
  /** Why the directory needs attention. A new backup clears it. */
  #problem = '';
  /** Whether the last attempt has failed for lack of space. */
  #isFull = false;
  /** Whether the last check has found that the data needs the space of older backups. */
  #isCrowdingData = false;

  constructor(
    readonly options: Required<BackupOptions>,
    private readonly replica: ArchiverOptions['replica'] &
      Pick<Replica, 'keysToSave' | 'stateToSave' | 'serving' | 'stateFile'>,
    private readonly allGroups: AllGroups | undefined,
    private readonly logger: Logger,
    private readonly host = realHost,
  ) {
    const { clusterId, replica: id } = replica.identity;
    this.watch = new BackupWatch(host.clock, logger);
    this.#names = new FileNames(options.directory, ownerOf(clusterId, id), host);
    this.#directory = new BackupDirectory(
      this.#names,
      host.files,
      replica.registry,
      this.watch,
      options.keep * options.intervalMs,
    );
    this.#health = new BackupHealth(host.files);
    this.#archiver = options.archive
      ? new Archiver({
          host,
          replica,
          followChanges: allGroups?.followChanges,
          logger,
          names: this.#names,
          health: this.#health,
          watch: this.watch,
          isActive: this.#isActive,
        })
      : undefined;
  }

  /** Group 1 saves the keys of all groups. */
  get isResponsible(): boolean {
    return this.replica.group.number === rootGroup;
  }

  /** For the status; empty if all is well. */
  get trouble(): string {
    if (this.watch.isHanging) return 'the backup directory hangs, so nothing is saved there';
    if (!this.isResponsible) return '';
    if (this.#problem !== '' || this.#archiver?.isFailing !== true) return this.#problem;
    return 'the backup directory lacks the latest revisions; see archive-failed in the log';
  }

  /** Undefined while no backup is known to be intact. */
  get restorable(): RestorableMoment | undefined {
    return this.isResponsible ? this.#health.restorable : undefined;
  }

  /** Resolves after the signal has aborted. */
  async run(signal: AbortSignal): Promise<void> {
    void this.watch.run(signal);
    // The first attempt reports an unusable directory.
    const found = await this.#directory.list().catch(() => undefined);
    const newest = found?.backups.at(-1);
    const archiving = this.#archiver?.run(signal);
    if (newest !== undefined) await this.#resumeFrom(newest, signal);
    await Promise.all([archiving, this.#keepChecking(signal), this.#keepSaving(signal)]);
  }

  readonly #isActive = (): boolean =>
    this.isResponsible && this.replica.serving && !this.replica.view().administration.isImporting;

  #isInFuture(timeMs: number): boolean {
    return timeMs > this.host.wallClockMs() + stampLeadLimitMs;
  }

  /** A replica that restarts often must not replace all of its backups. */
  async #resumeFrom(backup: OwnBackup, signal: AbortSignal): Promise<void> {
    const { path, timeMs, era } = backup;
    this.lastMs = timeMs;
    const verified = await this.#directory.verify(backup, signal);
    if (signal.aborted) return;
    if (verified === undefined) {
      this.#reportLoss(path);
      return;
    }
    const { bytes, revision, segments } = verified;
    this.#health.onFound({ path, timeMs, era, bytes, revision }, segments);
    // A lower --backup-keep must make room for the archive before the next backup is due.
    await this.#prune(this.options.keep, signal, path);
  }

  async #keepChecking(signal: AbortSignal): Promise<void> {
    // A replica is in group 1 until its cluster joins another.
    let wasResponsible = true;
    while (!signal.aborted) {
      if (wasResponsible && !this.isResponsible)
        this.logger.warn(
          'backup-not-responsible',
          'this replica saves no backups; group 1 saves all groups',
          {
            advice: 'set --backup-dir on two replicas of group 1',
          },
        );
      wasResponsible = this.isResponsible;
      await this.#check();
      if (this.host.isCrowdingData) this.#isCrowdingData = await this.watch.track(this.host.isCrowdingData);
      await this.host.clock.sleep(checkIntervalMs, signal);
    }
  }

  async #check(): Promise<void> {
    if (!this.isResponsible) return;
    const path = await this.watch.track(() => this.#health.detectLoss());
    if (path !== undefined) this.#reportLoss(path);
  }

  #reportLoss(path: string): void {
    this.lastMs = 0;
    this.#problem = 'the backup directory has lost files, and no new backup is saved yet';
    this.logger.error(
      'backup-lost',
      'the newest backup or its revisions are missing or damaged; saving a new backup',
      { path },
    );
  }

  async #keepSaving(signal: AbortSignal): Promise<void> {
    const { clock } = this.host;
    const { intervalMs, archive } = this.options;
    let dueMs = clock.now() + intervalMs - Math.max(0, this.host.wallClockMs() - this.lastMs);
    let retryMs = 0;
    let retryDelayMs = 0;
    let chainlessSinceMs = clock.now();
    let yieldMs = 0;
    while (!signal.aborted) {
      if (this.#isCrowdingData && clock.now() >= yieldMs) {
        await this.#yieldSpace(signal);
        // If the newest backup is damaged, each attempt reads it in vain.
        yieldMs = clock.now() + retryLimitMs;
      }
      const startMs = clock.now();
      const lacksChain = archive && this.#archiver?.chain === undefined;
      if (!lacksChain || !this.#isActive() || this.#archiver?.isComparing) chainlessSinceMs = startMs;
      const mustWait = startMs < retryMs || (lacksChain && startMs < chainlessSinceMs + chainWaitLimitMs);
      if (this.#isActive() && !mustWait && (startMs >= dueMs || this.#needsBackup)) {
        const hasSucceeded = await this.#attempt(signal);
        // A failed backup stays due even if its cause has passed, because only a success ends the warning.
        dueMs = startMs + (hasSucceeded ? intervalMs : 0);
        retryDelayMs = hasSucceeded
          ? 0
          : Math.min(2 * retryDelayMs || firstRetryMs, intervalMs, retryLimitMs);
        retryMs = startMs + retryDelayMs;
      }
      await clock.sleep(pollMs, signal);
    }
  }

  /** Halves the number of backups until the data has room. Each round verifies the newest whole one, which stays. */
  async #yieldSpace(signal: AbortSignal): Promise<void> {
    const found = await this.#directory.list().catch(() => undefined);
    for (let keep = found?.backups.length ?? 0; keep > 1 && (await this.host.isCrowdingData?.());) {
      keep = Math.floor(keep / 2);
      this.#problem = 'old backups were deleted to leave space for the data';
      this.logger.warn('backup-pruned', 'deleting old backups to leave space for the data', { keep });
      await this.#prune(keep, signal);
    }
  }

  /** A backup that a step of the clock has misdated needs a successor too, because its age is monitored. */
  get #needsBackup(): boolean {
    const { base } = this.#health;
    if (base === undefined || this.#isInFuture(base.timeMs)) return true;
    if (this.host.wallClockMs() - base.timeMs > 2 * this.options.intervalMs) return true;
    const chain = this.#archiver?.chain;
    return chain !== undefined && chain !== base.chain;
  }

  async #attempt(signal: AbortSignal): Promise<boolean> {
    if (this.#isInFuture(this.lastMs)) this.lastMs = 0;
    try {
      await this.#save(signal);
      this.#isFull = false;
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      this.failures += 1;
      this.#isFull = isDiskFull(error);
      this.#problem = this.#isFull
        ? 'the backup directory is full'
        : 'the backup directory lacks a backup that is due; see backup-failed in the log';
      if (error instanceof SpaceReserved) this.#problem = 'backups are paused to leave space for the data';
      this.logger.error('backup-failed', 'cannot save a backup', failureFields(error));
      return false;
    }
  }

  async #save(signal: AbortSignal): Promise<void> {
    const { directory, keep } = this.options;
    await this.#check();
    await this.#directory.prepare();
    // On a full disk, the backup that the new one would displace goes first.
    await this.#prune(this.#isFull ? Math.max(1, keep - 1) : keep, signal);
    const begun = await this.#archiver?.beginFile();
    const stamp = begun?.stamp ?? (await this.watch.track(() => this.#names.next()));
    const path = pathOf(directory, this.#names.owner, stamp, suffixes.backup);
    const saved = await this.#write({ path, signal, files: this.host.files });
    this.#health.onSaved({ ...stamp, ...saved, path, chain: begun?.chain });
    this.lastMs = stamp.timeMs;
    this.#problem = '';
    await this.#prune(keep, signal, path);
    this.logger.info('backup-saved', 'saved and verified a backup', { path, ...saved });
  }

  /** A file that cannot be deleted must not prevent a backup, nor cause further ones. */
  async #prune(keep: number, signal: AbortSignal, verifiedPath?: string): Promise<void> {
    try {
      await this.#directory.prune(keep, signal, verifiedPath);
    } catch (error) {
      this.failures += 1;
      this.logger.error('backup-failed', 'cannot delete old backups', failureFields(error));
    }
  }

  async #write(output: EtcdOutput): Promise<{ readonly bytes: number; readonly revision: number }> {
    const { replica } = this;
    const keys = replica.group.hasLanes
      ? await replica.keysToSave(output.signal, this.allGroups?.readAll)
      : undefined;
    const state = keys?.rest() ?? (await replica.stateToSave(output.signal));
    const { clock } = this.host;
    // In the smallest steps, a large store would take hours.
    const hurryAtMs = clock.now() + this.options.intervalMs / 4;
    const pace = new WritePace(replica.stateFile?.options.logSyncs, () => clock.now() < hurryAtMs);
    const bytes = await this.watch.track((onActivity) =>
      keys
        ? saveKeysAsEtcd(keys, { ...output, onActivity }, clock)
        : saveAsEtcd(state, { ...output, onActivity, pace }, clock),
    );
    const { revision } = state.store.counters;
    return { bytes, revision: heldRevision({ revision, layout: state.administration.layout }) };
  }
}
