import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { partialSuffix } from '../etcd-data/file.js';
import { saveAsEtcd } from '../etcd-data/save.js';
import { realClock } from '../nodejs/clock.js';
import { directoryMode } from '../nodejs/directory.js';
import type { Replica } from '../replica/replica.js';
import { errorMessage } from '../runtime/errors.js';
import type { Logger } from '../runtime/logger.js';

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
    private readonly replica: Pick<Replica, 'stateToSave' | 'identity' | 'serving' | 'view'>,
    private readonly logger: Logger,
  ) {
    const { clusterId, replica: id } = replica.identity;
    this.#prefix = `synod-${encodeURIComponent(clusterId)}-${id}-`;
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
      if (startMs >= dueMs && replica.serving && !replica.view().administration.isImporting)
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
    const timeMs = Date.now();
    const state = await this.replica.stateToSave(signal);
    const earlier = await this.#list('.db');
    const path = join(directory, `${this.#prefix}${stampOf(timeMs)}.db`);
    const bytes = await saveAsEtcd(state, { path, signal }, realClock);
    this.lastMs = timeMs;
    for (const old of earlier.reverse().slice(keep - 1)) await rm(old.path, { force: true });
    this.logger.info('backup-saved', 'saved and verified a backup', {
      path,
      bytes,
      revision: state.store.counters.revision,
    });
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
