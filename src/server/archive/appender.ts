import { Opening } from '../../../gen/synod/archive/v1/archive.js';
import { directoryMode } from '../../nodejs/directory.js';
import type { OpenFile } from '../../runtime/files.js';
import type { BackupHost } from '../backup-host.js';
import { pathOf, suffixes } from './names.js';
import { archiveFormat, encodeRecord } from './records.js';

/** A start reads the last file. */
const fileLimitBytes = 64 * 2 ** 20;

export interface ChainStart extends Omit<Opening, 'format'> {
  readonly host: BackupHost;
  readonly directory: string;
  readonly owner: string;
  /** In the name of the last file. The names must rise even if the clock is set back. */
  readonly lastMs: number;
}

/** Appends records to the files of one chain. A start begins a new file, so it need not repair one. Calls must not overlap. */
export class Appender {
  #handle: OpenFile | undefined;
  #fileBytes = 0;
  #through: number;
  lastMs: number;

  constructor(private readonly start: ChainStart) {
    this.#through = start.afterRevision;
    this.lastMs = start.lastMs;
  }

  /** After a failure, the same records must be appended again. @param through the last revision in the records */
  async append(records: Buffer, through: number): Promise<void> {
    if (this.#handle === undefined || this.#fileBytes >= fileLimitBytes) await this.beginFile();
    try {
      await this.#handle?.appendFile(records);
    } catch (error) {
      await this.#handle?.truncate(this.#fileBytes).catch(() => this.close());
      throw error;
    }
    await this.#handle?.datasync().catch(async (error: unknown) => {
      // A later sync could succeed without these bytes.
      await this.close();
      throw error;
    });
    this.#fileBytes += records.length;
    this.#through = through;
  }

  /** Returns the time in the name of the new file. */
  async beginFile(): Promise<number> {
    const { directory, owner, host } = this.start;
    const { files } = host;
    await this.close();
    await files.mkdir(directory, { recursive: true, mode: directoryMode });
    this.lastMs = Math.max(host.wallClockMs(), this.lastMs + 1);
    const path = pathOf(directory, owner, this.lastMs, suffixes.revisions);
    const opening = { ...this.start, format: archiveFormat, afterRevision: this.#through };
    const record = encodeRecord(Opening.encode(opening).finish());
    this.#handle = await files.open(path, 'ax', 0o600);
    try {
      await this.#handle.appendFile(record);
      await this.#handle.sync();
      const parent = await files.open(directory);
      await parent.sync().finally(() => parent.close());
    } catch (error) {
      await this.close();
      await files.rm(path, { force: true });
      throw error;
    }
    this.#fileBytes = record.length;
    return this.lastMs;
  }

  async close(): Promise<void> {
    const handle = this.#handle;
    this.#handle = undefined;
    await handle?.close().catch(() => undefined);
  }
}
