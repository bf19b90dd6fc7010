import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { EtcdDatabase } from '../etcd-data/database.js';
import { partialSuffix, withFile } from '../etcd-data/file.js';
import { saveAsEtcd, type EtcdOutput } from '../etcd-data/save.js';
import { saveKeysAsEtcd } from '../etcd-data/save-keys.js';
import { realClock } from '../nodejs/clock.js';
import { directoryMode } from '../nodejs/directory.js';
import type { Replica } from '../replica/replica.js';
import { errorMessage } from '../runtime/errors.js';
import type { Logger } from '../runtime/logger.js';
import { rootGroup } from '../state/shards/map.js';

export interface BackupOptions {
  /** Created if missing. It must be outside the data directory. */
  readonly directory: string;
  /** Default: an hour. */
  readonly intervalMs?: number;
  /** The number of backups that are kept; default 24. */
  readonly keep?: number;
}

const pollMs = 250;
const retryLimitMs = 60_000;

/** A time in UTC, without the colons that some file systems reject. */
const stampOf = (timeMs: number): string => new Date(timeMs).toISOString().replaceAll(':', '');
const timeOf = (stamp: string): number => Date.parse(stamp.replace(/T(\d\d)(\d\d)/, 'T$1:$2:'));

/** Saves the state in etcd's format at an interval, and deletes old backups only after a new one is verified. */
export class Backups {
  /** Unix time of the state in the newest backup; 0 if there is none. */
  lastMs = 0;
  failures = 0;
  /** Replicas and clusters can share a directory, because each deletes only its own files. */
  readonly #prefix: string;

  constructor(
    readonly options: Required<BackupOptions>,
    private readonly replica: Pick<
      Replica,
      'keysToSave' | 'stateToSave' | 'group' | 'identity' | 'registry' | 'serving' | 'view'
    >,
    private readonly logger: Logger,
  ) {
    const { clusterId, replica: id } = replica.identity;
    this.#prefix = `synod-${encodeURIComponent(clusterId)}-${id}-`;
  }

  /** Group 1 saves the keys of all groups. */
  get isResponsible(): boolean {
    return this.replica.group.number === rootGroup;
  }

  /** Resolves after the signal has aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { replica, options } = this;
    // A replica that restarts often must not replace all of its backups. The first attempt reports an unusable directory.
    const times = (await this.#list('.db').catch(() => [])).map(({ timeMs }) => timeMs);
    this.lastMs = times.findLast((timeMs) => timeMs <= Date.now()) ?? 0;
    let dueMs = realClock.now() + this.lastMs + options.intervalMs - Date.now();
    while (!signal.aborted) {
      const startMs = realClock.now();
      if (
        startMs >= dueMs &&
        this.isResponsible &&
        replica.serving &&
        !replica.view().administration.isImporting
      )
        dueMs =
          startMs + Math.min(options.intervalMs, (await this.#attempt(signal)) ? Infinity : retryLimitMs);
      await realClock.sleep(Math.min(retryLimitMs, Math.max(pollMs, dueMs - realClock.now())), signal);
    }
  }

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

  async #save(signal: AbortSignal): Promise<void> {
    const { directory, keep } = this.options;
    await mkdir(directory, { recursive: true, mode: directoryMode });
    for (const { path } of await this.#list(`.db${partialSuffix}`)) await rm(path, { force: true });
    // A killed replica of an earlier release can have left the keys of all groups here.
    await rm(join(directory, `.${this.#prefix}scratch`), { recursive: true, force: true });
    const timeMs = Date.now();
    const earlier = await this.#list('.db');
    const path = join(directory, `${this.#prefix}${stampOf(timeMs)}.db`);
    const saved = await this.#write({ path, signal });
    this.lastMs = timeMs;
    for (const old of earlier.reverse().slice(keep - 1))
      if (!(await this.#isOfPredecessor(old.path))) await rm(old.path, { force: true });
    this.logger.info('backup-saved', 'saved and verified a backup', { path, ...saved });
  }

  async #write(output: EtcdOutput): Promise<{ readonly bytes: number; readonly revision: number }> {
    const { replica } = this;
    const keys = replica.group.hasLanes ? await replica.keysToSave(output.signal) : undefined;
    const state = keys?.rest() ?? (await replica.stateToSave(output.signal));
    const bytes = await (keys
      ? saveKeysAsEtcd(keys, output, realClock)
      : saveAsEtcd(state, output, realClock));
    return { bytes, revision: state.store.counters.revision };
  }

  /**
   * A cluster that has lost all of its data starts again with the same ids, and so with the same names of files. Its backups must not
   * displace those that have the lost data. A file that cannot be read is of no use to anyone.
   */
  async #isOfPredecessor(path: string): Promise<boolean> {
    const { me, incarnation } = this.replica.registry;
    const header = await withFile(path, async (file) =>
      (await EtcdDatabase.open(file, false)).ownHeader(),
    ).catch((error: unknown) => {
      if (error instanceof Error && 'errno' in error) throw error;
      return undefined;
    });
    const saver = header?.membership.replicas.find(({ id }) => id === me);
    return saver?.directory !== undefined && saver.directory !== incarnation;
  }

  /** The files of this replica, oldest first. */
  async #list(suffix: string): Promise<{ readonly path: string; readonly timeMs: number }[]> {
    const { directory } = this.options;
    return (await readdir(directory)).sort().flatMap((name) => {
      const timeMs = timeOf(name.slice(this.#prefix.length, -suffix.length));
      return !Number.isNaN(timeMs) && name === this.#prefix + stampOf(timeMs) + suffix
        ? { path: join(directory, name), timeMs }
        : [];
    });
  }
}
