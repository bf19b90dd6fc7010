import { join } from 'node:path';
import { EtcdDatabase } from '../etcd-data/database.js';
import { partialSuffix, withFile } from '../etcd-data/file.js';
import { saveAsEtcd, type EtcdOutput } from '../etcd-data/save.js';
import { saveKeysAsEtcd } from '../etcd-data/save-keys.js';
import { directoryMode } from '../nodejs/directory.js';
import type { Replica } from '../replica/replica.js';
import { errorMessage } from '../runtime/errors.js';
import type { Logger } from '../runtime/logger.js';
import { rootGroup } from '../state/shards/map.js';
import { Archiver, type ArchiverOptions } from './archive/archiver.js';
import { listFiles, ownerOf, pathOf, suffixes, type NamedFile } from './archive/names.js';
import { readSegment } from './archive/segment.js';
import { realHost } from './backup-host.js';
import { BackupWatch } from './backup-watch.js';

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
const retryLimitMs = 60_000;

/** Saves the state in etcd's format at an interval, and deletes old backups only after a new one is verified. */
export class Backups {
  /** Unix time of the state in the newest backup; 0 if there is none. */
  lastMs = 0;
  failures = 0;
  readonly watch: BackupWatch;
  readonly archiver: Archiver | undefined;
  /** Each replica deletes only its own files. */
  readonly #owner: string;

  constructor(
    readonly options: Required<BackupOptions>,
    private readonly replica: ArchiverOptions['replica'] &
      Pick<Replica, 'keysToSave' | 'stateToSave' | 'serving'>,
    private readonly logger: Logger,
    private readonly host = realHost,
  ) {
    const { clusterId, replica: id } = replica.identity;
    const owner = (this.#owner = ownerOf(clusterId, id));
    const { directory, archive } = options;
    this.watch = new BackupWatch(this.host.clock, logger);
    this.archiver = archive
      ? new Archiver({ host, directory, owner, replica, logger, watch: this.watch, isActive: this.#isActive })
      : undefined;
  }

  /** Group 1 saves the keys of all groups. */
  get isResponsible(): boolean {
    return this.replica.group.number === rootGroup;
  }

  /** For the status; empty if all is well. */
  get trouble(): string {
    return this.watch.isHanging ? 'the backup directory hangs, so nothing is saved there' : '';
  }

  /** Resolves after the signal has aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { archiver, options } = this;
    void this.watch.run(signal);
    // A replica that restarts often must not replace all of its backups. The first attempt reports an unusable directory.
    const times = (await this.#list(suffixes.backup).catch(() => [])).map(({ timeMs }) => timeMs);
    this.lastMs = times.findLast((timeMs) => timeMs <= this.host.wallClockMs()) ?? 0;
    // The archiver asks for the first backup when its chain has begun.
    const lastMs = archiver && this.lastMs === 0 ? this.host.wallClockMs() : this.lastMs;
    let dueMs = this.host.clock.now() + lastMs + options.intervalMs - this.host.wallClockMs();
    const archiving = archiver?.run(signal);
    for (let retryMs = 0; !signal.aborted;) {
      const startMs = this.host.clock.now();
      if (this.#isActive() && (startMs >= dueMs || (archiver?.needsBackup === true && startMs >= retryMs))) {
        const hasSucceeded = await this.#attempt(signal);
        dueMs = startMs + Math.min(options.intervalMs, hasSucceeded ? Infinity : retryLimitMs);
        retryMs = hasSucceeded ? 0 : dueMs;
      }
      const waitMs = archiver ? pollMs : Math.max(pollMs, dueMs - this.host.clock.now());
      await this.host.clock.sleep(Math.min(retryLimitMs, waitMs), signal);
    }
    await archiving;
  }

  readonly #isActive = (): boolean =>
    this.isResponsible && this.replica.serving && !this.replica.view().administration.isImporting;

  async #attempt(signal: AbortSignal): Promise<boolean> {
    try {
      await this.#save(signal);
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      this.failures += 1;
      this.logger.error('backup-failed', 'cannot save a backup', { error: errorMessage(error) });
      return false;
    }
  }

  async #prepareDirectory(): Promise<void> {
    const { directory } = this.options;
    await this.host.files.mkdir(directory, { recursive: true, mode: directoryMode });
    for (const { path } of await this.#list(suffixes.backup + partialSuffix))
      await this.host.files.rm(path, { force: true });
    // A killed replica of an earlier release can have left the keys of all groups here.
    await this.host.files.rm(join(directory, `.${this.#owner}scratch`), { recursive: true, force: true });
  }

  async #save(signal: AbortSignal): Promise<void> {
    const { directory } = this.options;
    await this.watch.track(() => this.#prepareDirectory());
    const archived = await this.archiver?.beginFile();
    const timeMs = archived?.timeMs ?? this.host.wallClockMs();
    const earlier = await this.#list(suffixes.backup);
    const path = pathOf(directory, this.#owner, timeMs, suffixes.backup);
    const saved = await this.#write({ path, signal, files: this.host.files });
    this.lastMs = timeMs;
    archived?.onSaved();
    await this.watch.track(() => this.#removeOld(earlier, timeMs));
    this.logger.info('backup-saved', 'saved and verified a backup', { path, ...saved });
  }

  /** @param timeMs of the new backup */
  async #removeOld(earlier: NamedFile[], timeMs: number): Promise<void> {
    const { keep } = this.options;
    for (const old of earlier.reverse().slice(keep - 1))
      if (!(await this.#isOfPredecessor(old.path))) await this.host.files.rm(old.path, { force: true });
    await this.#removeRevisionsBefore(earlier[keep - 2]?.timeMs ?? (keep === 1 ? timeMs : 0));
  }

  /** The revisions before the oldest backup continue none. Those of an earlier data directory stay, as its backups do. */
  async #removeRevisionsBefore(timeMs: number): Promise<void> {
    for (const file of await this.#list(suffixes.revisions)) {
      if (file.timeMs >= timeMs) return;
      const { incarnation = this.replica.registry.incarnation } = (await readSegment(file, 0)).opening ?? {};
      if (incarnation === this.replica.registry.incarnation)
        await this.host.files.rm(file.path, { force: true });
    }
  }

  async #write(output: EtcdOutput): Promise<{ readonly bytes: number; readonly revision: number }> {
    const { replica } = this;
    const keys = replica.group.hasLanes ? await replica.keysToSave(output.signal) : undefined;
    const state = keys?.rest() ?? (await replica.stateToSave(output.signal));
    const bytes = await this.watch.track((onActivity) =>
      keys
        ? saveKeysAsEtcd(keys, { ...output, onActivity }, this.host.clock)
        : saveAsEtcd(state, { ...output, onActivity }, this.host.clock),
    );
    return { bytes, revision: state.store.counters.revision };
  }

  /**
   * A cluster that has lost all of its data starts again with the same ids, and so with the same names of files. Its backups must not
   * displace those that have the lost data. A file that cannot be read is of no use to anyone.
   */
  async #isOfPredecessor(path: string): Promise<boolean> {
    const { me, incarnation } = this.replica.registry;
    const header = await withFile(
      path,
      async (file) => (await EtcdDatabase.open(file, false)).ownHeader(),
      this.host.files,
    ).catch((error: unknown) => {
      if (error instanceof Error && 'errno' in error) throw error;
      return undefined;
    });
    const saver = header?.membership.replicas.find(({ id }) => id === me);
    return saver?.directory !== undefined && saver.directory !== incarnation;
  }

  /** The files of this replica, oldest first. */
  async #list(suffix: string): Promise<NamedFile[]> {
    const files = await this.watch.track(() => listFiles(this.options.directory, suffix, this.host.files));
    return files.filter(({ owner }) => owner === this.#owner);
  }
}
