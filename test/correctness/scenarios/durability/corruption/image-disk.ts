import { seededRandom } from '../../../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../../../src/sim/disk/disk.js';
import type { Disk, DiskFile } from '../../../../../src/storage/disk.js';

/** The files of a directory. Their bytes are immutable, so images can share them. */
export type Image = ReadonlyMap<string, Uint8Array>;

type OnRead = (file: string, offset: number, length: number) => void;

const missing = (name: string): Error =>
  Object.assign(new Error(`ENOENT: no such file or directory, '${name}'`), { code: 'ENOENT' });

interface Content {
  /** Name in the image. */
  readonly name: string;
  bytes: Uint8Array;
  /** Whether the bytes are a private copy of this disk. */
  isPrivate: boolean;
}

/** A copy-on-write disk over an image, to open many similar directories fast. All writes are durable. */
export class ImageDisk implements Disk {
  readonly #files: Map<string, Content>;

  /** @param onRead called for every read of unchanged content, with the file's name in the image */
  constructor(
    image: Image,
    private readonly onRead: OnRead = () => undefined,
  ) {
    this.#files = new Map([...image].map(([name, bytes]) => [name, { name, bytes, isPrivate: false }]));
  }

  open(name: string, options?: { readonly create?: boolean }): Promise<DiskFile> {
    const content = this.#files.get(name) ?? { name, bytes: new Uint8Array(0), isPrivate: true };
    if (!this.#files.has(name)) {
      if (options?.create !== true) return Promise.reject(missing(name));
      this.#files.set(name, content);
    }
    return Promise.resolve(openFile(content, this.onRead));
  }

  rename(from: string, to: string): Promise<void> {
    const content = this.#files.get(from);
    if (content === undefined) return Promise.reject(missing(from));
    this.#files.delete(from);
    this.#files.set(to, content);
    return Promise.resolve();
  }

  remove(name: string): Promise<void> {
    return this.#files.delete(name) ? Promise.resolve() : Promise.reject(missing(name));
  }

  list(): Promise<string[]> {
    return Promise.resolve([...this.#files.keys()].sort());
  }

  syncDirectory(): Promise<void> {
    return Promise.resolve();
  }
}

function openFile(content: Content, onRead: OnRead): DiskFile {
  const resize = (length: number) => {
    const bytes = new Uint8Array(length);
    bytes.set(content.bytes.subarray(0, length));
    [content.bytes, content.isPrivate] = [bytes, true];
  };
  return {
    read: (offset, length) => {
      if (!content.isPrivate) onRead(content.name, offset, length);
      return Promise.resolve(content.bytes.slice(offset, offset + length));
    },
    write: (offset, bytes) => {
      const end = offset + bytes.length;
      if (!content.isPrivate || end > content.bytes.length) resize(Math.max(end, content.bytes.length));
      content.bytes.set(bytes, offset);
      return Promise.resolve();
    },
    datasync: () => Promise.resolve(),
    size: () => Promise.resolve(content.bytes.length),
    truncate: (length) => {
      resize(length);
      return Promise.resolve();
    },
    close: () => Promise.resolve(),
  };
}

export async function imageOf(disk: SimulatedDisk): Promise<Image> {
  return new Map((await disk.list()).map((name) => [name, disk.fileContent(name)]));
}

/** Creates a simulated disk with the synced content of an image. */
export async function simulatedDiskOf(image: Image): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk(seededRandom(1));
  for (const [name, bytes] of image) {
    await (await disk.open(name, { create: true })).close();
    disk.overwrite(name, 0, bytes);
  }
  await disk.syncDirectory();
  return disk;
}
