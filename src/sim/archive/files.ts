import type { Files, OpenFile } from '../../runtime/files.js';
import type { Random } from '../../runtime/random.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';

export const backupDirectory = '/backups';
const operationLimitMs = 20;

const systemError = (code: string, path: string): Error =>
  Object.assign(new Error(`${code}: ${path}`), { code, errno: -1, syscall: 'simulated' });

/** Open handles keep it after its name is gone. Each write replaces the buffer, so copies can share one. */
interface Inode {
  content: Buffer;
  syncedBytes: number;
  readonly writer: SimulatedProcess | undefined;
}

/** One backup directory that all machines share. */
export class SimulatedFiles {
  capacityBytes = Infinity;
  /** Its operations take no simulated time. */
  readonly reader = this.mount(undefined, () => undefined);
  #inodes = new Map<string, Inode>();
  readonly #random: Random;

  constructor(private readonly simulation: Simulation) {
    this.#random = simulation.randomFor('backup directory');
  }

  /** In the order of their creation. */
  get paths(): string[] {
    return [...this.#inodes.keys()];
  }

  get usedBytes(): number {
    return [...this.#inodes.values()].reduce((sum, { content }) => sum + content.length, 0);
  }

  writerOf(path: string): SimulatedProcess | undefined {
    return this.#inodes.get(path)?.writer;
  }

  lose(path: string): void {
    this.#inodes.delete(path);
  }

  /** Open handles continue to write to the originals. */
  replaceByCopy(): void {
    this.#inodes = new Map([...this.#inodes].map(([path, inode]) => [path, { ...inode }]));
  }

  /** What the process has not synced is cut short, or reads as zeros. */
  cutPower(process: SimulatedProcess): void {
    for (const inode of this.#inodes.values()) {
      const { content, syncedBytes, writer } = inode;
      if (writer !== process || syncedBytes >= content.length) continue;
      const kept = content.subarray(0, syncedBytes + this.#random.below(content.length - syncedBytes));
      inode.content = this.#random.below(2) === 0 ? kept : Buffer.concat([kept], content.length);
      this.simulation.counters.add('archive: torn files');
    }
  }

  isSyncing(process: SimulatedProcess): boolean {
    return [...this.#inodes.values()].some(
      ({ content, syncedBytes, writer }) => writer === process && syncedBytes < content.length,
    );
  }

  /** @param onRemove is called before the process deletes a file */
  mount(process: SimulatedProcess | undefined, onRemove: (path: string) => void): Files {
    return {
      mkdir: () => Promise.resolve(),
      readdir: () => Promise.resolve(this.paths.map((path) => path.slice(backupDirectory.length + 1))),
      stat: (path) => Promise.resolve().then(() => ({ size: this.#inodeAt(path).content.length })),
      open: async (path, flags) => {
        await this.#wait(process, `opens ${path}`);
        const empty = { content: Buffer.alloc(0), syncedBytes: 0, writer: process };
        if (flags !== undefined && this.#inodes.has(path)) throw systemError('EEXIST', path);
        if (flags !== undefined) this.#inodes.set(path, empty);
        return this.#handle(process, path, path === backupDirectory ? empty : this.#inodeAt(path));
      },
      rename: async (from, to) => {
        await this.#wait(process, `renames ${from}`);
        this.#inodes.set(to, this.#inodeAt(from));
        this.#inodes.delete(from);
      },
      rm: async (path) => {
        if (!this.#inodes.has(path)) return;
        onRemove(path);
        this.#inodes.delete(path);
        await this.#wait(process, `removes ${path}`);
      },
    };
  }

  #handle(process: SimulatedProcess | undefined, path: string, inode: Inode): OpenFile {
    const write = (bytes: Uint8Array, offset: number): Promise<void> => {
      const freeBytes = Math.max(0, this.capacityBytes - this.usedBytes);
      const fitting = bytes.subarray(0, inode.content.length + freeBytes - offset);
      inode.content = Buffer.concat([inode.content], Math.max(inode.content.length, offset + fitting.length));
      inode.content.set(fitting, offset);
      return fitting.length < bytes.length ? Promise.reject(systemError('ENOSPC', path)) : Promise.resolve();
    };
    const sync = async (): Promise<void> => {
      await this.#wait(process, `syncs ${inode.content.length} bytes of ${path}`);
      inode.syncedBytes = inode.content.length;
    };
    return {
      read: (into, start, length, offset) =>
        Promise.resolve({ bytesRead: inode.content.subarray(offset, offset + length).copy(into, start) }),
      write: (bytes, start, length, offset) =>
        write(bytes.subarray(start, start + length), offset).then(() => ({ bytesWritten: length })),
      appendFile: (bytes) => write(bytes, inode.content.length),
      stat: () => Promise.resolve({ size: inode.content.length }),
      truncate: (length) => {
        inode.content = inode.content.subarray(0, length);
        return Promise.resolve();
      },
      sync,
      datasync: sync,
      close: () => Promise.resolve(),
    };
  }

  #inodeAt(path: string): Inode {
    const inode = this.#inodes.get(path);
    if (inode === undefined) throw systemError('ENOENT', path);
    return inode;
  }

  async #wait(process: SimulatedProcess | undefined, action: string): Promise<void> {
    if (process === undefined) return;
    const { trace, time } = this.simulation;
    trace?.add(`${time.nowMs.toFixed(3)} ${process.name} ${action}`);
    await process.clock.sleep(this.#random.between(0, operationLimitMs));
  }
}
