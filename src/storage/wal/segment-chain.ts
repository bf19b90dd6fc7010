import { checksumSeed, isZero, isZeroUpToOneBit, sectorBytes } from '../bytes.js';
import type { Disk } from '../disk.js';
import { StorageDamage } from '../errors.js';
import { withFile } from '../file-operations.js';
import type { LogSettings } from './options.js';
import { logFormatVersion, readSegmentHeader, type SegmentHeader } from './segment-header.js';
import { segmentName, segmentNumber } from './segment-names.js';
import { scanSegment, type SegmentScan } from './segment-scan.js';

/** A segment that belongs to the log. */
export interface ChainSegment {
  readonly header: SegmentHeader;
  readonly scan: SegmentScan;
}

/** The segments of a log. Each continues at the valid end of its predecessor. */
export interface SegmentChain {
  readonly segments: ChainSegment[];
  readonly last: ChainSegment;
  /** Content of the last segment. */
  readonly lastBytes: Uint8Array;
  readonly firstSegment: number;
  /** Name of the preallocated segment, if there is one. */
  readonly preallocated: string | undefined;
  /** Segments below `firstSegment` whose removal was interrupted by a crash. */
  readonly truncated: readonly number[];
  /** Segments copied completely into a later one, whose removal was interrupted by a crash. */
  readonly superseded: readonly number[];
}

interface SegmentFile {
  readonly number: number;
  readonly name: string;
  /** Size of the file. */
  readonly bytes: number;
  readonly firstSector: Uint8Array;
}

async function segmentFiles(disk: Disk): Promise<SegmentFile[]> {
  const files: SegmentFile[] = [];
  for (const name of await disk.list()) {
    const number = segmentNumber(name);
    if (number === undefined) continue;
    const [bytes, firstSector] = await withFile(disk, name, async (file) => [
      await file.size(),
      await file.read(0, sectorBytes),
    ]);
    files.push({ number, name, bytes, firstSector });
  }
  return files;
}

const isUnused = ({ firstSector }: SegmentFile): boolean => readSegmentHeader(firstSector).kind === 'unused';

const readAll = (disk: Disk, { name, bytes }: SegmentFile): Promise<Uint8Array> =>
  withFile(disk, name, (file) => file.read(0, bytes));

/** @throws StorageDamage unless the file begins with a valid header and has the size stored there */
function headerOf({ name, number, bytes, firstSector }: SegmentFile): SegmentHeader {
  const found = readSegmentHeader(firstSector);
  switch (found.kind) {
    case 'unused':
      throw new StorageDamage(name, 'its header is all zero, but later segments are in use');
    case 'invalid':
      throw new StorageDamage(name, 'at offset 0 there is neither a valid header nor zeros');
    case 'other-version':
      throw new StorageDamage(
        name,
        `its format version is ${found.version}; this version reads ${logFormatVersion}`,
        'Start it with the version of Synod that wrote it',
      );
    case 'valid':
      break;
  }
  const { header } = found;
  if (header.number !== number)
    throw new StorageDamage(name, `its header has segment number ${header.number}`);
  if (header.segmentBytes !== bytes) {
    throw new StorageDamage(
      name,
      `it is ${bytes} bytes long instead of ${header.segmentBytes}, the size in its header`,
    );
  }
  return header;
}

class ChainReader {
  readonly #settings: LogSettings;
  readonly #files: readonly SegmentFile[];
  readonly #byNumber: ReadonlyMap<number, SegmentFile>;

  constructor(settings: LogSettings, files: readonly SegmentFile[]) {
    this.#settings = settings;
    this.#files = files;
    this.#byNumber = new Map(files.map((file) => [file.number, file]));
  }

  async read(): Promise<SegmentChain> {
    const lastFile = this.#files.findLast((file) => !isUnused(file));
    if (lastFile === undefined) throw new StorageDamage(segmentName(1), 'there is no segment in use');
    const { header, bytes, scan } = await this.#segment(lastFile, undefined);
    const preallocated = await this.#preallocated(lastFile);
    const last = { header, scan };
    const firstSegment = scan.frames.at(-1)?.header.firstSegment ?? header.firstSegment;
    const segments = [last];
    for (let [first] = segments; first !== undefined;) {
      const earlier = await this.#predecessor(first, firstSegment);
      if (earlier === undefined) break;
      segments.unshift(earlier);
      first = earlier;
    }
    const others = this.#obsolete(segments, firstSegment);
    const truncated = others.filter((number) => number < firstSegment);
    const superseded = others.filter((number) => number >= firstSegment);
    return { segments, last, lastBytes: bytes, firstSegment, preallocated, truncated, superseded };
  }

  /** Verifies that at most one segment follows the last one, and that it is all zero. */
  async #preallocated(last: SegmentFile): Promise<string | undefined> {
    const [next, second] = this.#files.filter(({ number }) => number > last.number);
    if (next === undefined) return undefined;
    if (next.number !== last.number + 1 || second !== undefined) {
      throw new StorageDamage(
        next.name,
        `it is unused, but does not directly follow ${last.name}, the last segment in use`,
      );
    }
    if (next.bytes !== last.bytes) {
      throw new StorageDamage(next.name, `it is ${next.bytes} bytes long instead of ${last.bytes}`);
    }
    const content = await readAll(this.#settings.disk, next);
    if (!isZeroUpToOneBit(content)) {
      throw new StorageDamage(next.name, 'its header is all zero, but what follows is not');
    }
    // The new segment replaces a file with a flipped bit.
    return isZero(content) ? next.name : undefined;
  }

  async #segment(
    file: SegmentFile,
    end: number | undefined,
  ): Promise<ChainSegment & { readonly bytes: Uint8Array }> {
    const header = headerOf(file);
    this.#checkIdentity(file.name, header);
    const bytes = await readAll(this.#settings.disk, file);
    const { firstLsn, previousChecksum } = header;
    const seed = checksumSeed(this.#settings.directoryId);
    return {
      header,
      bytes,
      scan: scanSegment({ file: file.name, bytes, seed, firstLsn, previousChecksum, end }),
    };
  }

  #checkIdentity(name: string, header: SegmentHeader): void {
    const { clusterId, directoryId } = this.#settings;
    if (header.clusterId === clusterId && header.directoryId === directoryId) return;
    throw new StorageDamage(
      name,
      `it belongs to directory ${header.directoryId} of cluster ${header.clusterId}, ` +
        `not to directory ${directoryId} of cluster ${clusterId}`,
      'Move each file back to its original directory',
    );
  }

  /** Returns undefined for the first segment of the log. */
  async #predecessor({ header }: ChainSegment, firstSegment: number): Promise<ChainSegment | undefined> {
    const { predecessor } = header;
    if (predecessor === undefined || predecessor.number < firstSegment) return undefined;
    const file = this.#byNumber.get(predecessor.number);
    if (file === undefined) {
      const missing = segmentName(predecessor.number);
      throw new StorageDamage(missing, `it is missing, and ${segmentName(header.number)} continues it`);
    }
    const { scan, header: earlier } = await this.#segment(file, predecessor.end);
    const last = scan.frames.at(-1)?.header;
    const lastLsn = last?.lsn ?? earlier.firstLsn - 1;
    const checksum = last?.checksum ?? earlier.previousChecksum;
    if (lastLsn !== header.firstLsn - 1 || checksum !== header.previousChecksum) {
      throw new StorageDamage(
        file.name,
        `it ends with frame ${lastLsn}, and ${segmentName(header.number)} does not continue there`,
      );
    }
    return { header: earlier, scan };
  }

  /** Returns the segments that no longer belong to the log: truncated or superseded ones. */
  #obsolete(segments: readonly ChainSegment[], firstSegment: number): number[] {
    const inChain = new Set(segments.map(({ header }) => header.number));
    const last = segments.at(-1)?.header.number ?? 0;
    const others = this.#files.filter(({ number }) => number < last && !inChain.has(number));
    for (const file of others) {
      if (file.number >= firstSegment && !this.#isSuperseded(file, segments)) {
        throw new StorageDamage(file.name, 'no later segment continues or supersedes it');
      }
    }
    return others.map(({ number }) => number);
  }

  #isSuperseded(file: SegmentFile, segments: readonly ChainSegment[]): boolean {
    // A recovery can copy a segment whose header is not synced. A power cut then loses the header of the original.
    if (isUnused(file)) return true;
    const { firstLsn, previousChecksum, predecessor } = headerOf(file);
    return segments.some(
      ({ header }) =>
        header.number > file.number &&
        header.firstLsn === firstLsn &&
        header.previousChecksum === previousChecksum &&
        header.predecessor?.number === predecessor?.number &&
        header.predecessor?.end === predecessor?.end,
    );
  }
}

/**
 * Reads the segments of the log and their frames.
 * @throws StorageDamage if a segment is missing, damaged, of another directory, or does not continue its predecessor
 */
export async function readSegmentChain(settings: LogSettings): Promise<SegmentChain> {
  return new ChainReader(settings, await segmentFiles(settings.disk)).read();
}
