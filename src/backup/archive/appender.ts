import { Opening } from '../../../gen/synod/archive/v1/archive.js';
import { directoryMode } from '../../nodejs/directory.js';
import type { OpenFile } from '../../runtime/files.js';
import type { WrittenFile } from '../health.js';
import type { BackupHost } from '../host.js';
import { pathOf, suffixes, type FileNames, type Stamp } from './names.js';
import { archiveFormat, encodeRecord } from './records.js';

/** A start reads the last file. */
const fileLimitBytes = 64 * 2 ** 20;

export interface ChainStart extends Omit<Opening, 'format'> {
  readonly host: BackupHost;
  readonly names: FileNames;
  /** Called whenever more of a file is durable. */
  readonly onWritten: (file: WrittenFile) => void;
}

/** Appends records to the files of one chain. A start begins a new file, so it need not repair one. Calls must not overlap. */
export class Appender {
  #handle: OpenFile | undefined;
  #fileBytes = 0;
  #through: number;
  /** Of all files of the chain. */
  #chainBytes: number;
  #file = { path: '', timeMs: 0, era: 0 };

  constructor(private readonly start: ChainStart) {
    this.#through = start.afterRevision;
    this.#chainBytes = start.afterBytes;
  }

  get chain(): string {
    return this.start.chain;
  }

  /** Of the file that was begun last. */
  get stamp(): Stamp {
    return this.#file;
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
    await this.#sync(this.#fileBytes + records.length).catch(async (error: unknown) => {
      // A later sync could succeed without these bytes, and a reader would not get past foreign ones.
      await this.close();
      throw error;
    });
    this.#countDurable(records);
    this.#through = through;
  }

  /** Returns the stamp of the new file. */
  async beginFile(): Promise<Stamp> {
    const { names, host } = this.start;
    const { directory, owner } = names;
    const { files } = host;
    await this.close();
    await files.mkdir(directory, { recursive: true, mode: directoryMode });
    const stamp = await names.next();
    const path = pathOf(directory, owner, stamp, suffixes.revisions);
    const opening = {
      ...this.start,
      format: archiveFormat,
      afterRevision: this.#through,
      afterBytes: this.#chainBytes,
    };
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
    this.#file = { ...stamp, path };
    this.#fileBytes = 0;
    this.#countDurable(record);
    return stamp;
  }

  async #sync(expectedBytes: number): Promise<void> {
    await this.#handle?.datasync();
    if ((await this.#handle?.stat())?.size === expectedBytes) return;
    // The new records would otherwise hide a cut from the check for lost files.
    this.start.onWritten({ ...this.#file, bytes: expectedBytes });
    throw new Error(`another program has changed the length of ${this.#file.path}`);
  }

  #countDurable({ length }: Buffer): void {
    this.#fileBytes += length;
    this.#chainBytes += length;
    this.start.onWritten({ ...this.#file, bytes: this.#fileBytes });
  }

  async close(): Promise<void> {
    const handle = this.#handle;
    this.#handle = undefined;
    await handle?.close().catch(() => undefined);
  }
}
