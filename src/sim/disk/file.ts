import type { Random } from '../../runtime/random.js';

export const sectorBytes = 512;

/** Which unsynced changes survive a crash: a random subset, none, or all. */
export type Survival = 'random' | 'nothing' | 'everything';

/** Whether the next unsynced change survives. */
export const survives = (survival: Survival, random: Random): boolean =>
  // Not below(2), whose first results are nearly equal for small seeds.
  survival === 'random' ? random.below(1_000) < 500 : survival === 'everything';

/** Maps a sector to the sector where its data ends up on disk; undefined if the data is lost. */
export type SectorMapping = (sector: number) => number | undefined;

const unchanged: SectorMapping = (sector) => sector;

const zeroSector = new Uint8Array(sectorBytes);

/** Copy-on-write file content in sectors. Missing sectors are zero. */
class SectorBytes {
  constructor(
    public length = 0,
    private readonly sectors = new Map<number, Uint8Array>(),
  ) {}

  copy(): SectorBytes {
    return new SectorBytes(this.length, new Map(this.sectors));
  }

  sector(index: number): Uint8Array {
    return this.sectors.get(index) ?? zeroSector;
  }

  put(index: number, sector: Uint8Array): void {
    if (Buffer.compare(sector, zeroSector) === 0) this.sectors.delete(index);
    else this.sectors.set(index, sector);
  }

  read(offset: number, length: number): Uint8Array {
    const end = Math.max(offset, Math.min(this.length, offset + length));
    const bytes = new Uint8Array(end - offset);
    for (let at = offset; at < end; at += sectorBytes - (at % sectorBytes)) {
      const from = at % sectorBytes;
      const chunk = this.sector(Math.floor(at / sectorBytes)).subarray(from, from + end - at);
      bytes.set(chunk, at - offset);
    }
    return bytes;
  }

  /** Overwrites bytes without extending the file. Returns the changed sectors. */
  write(offset: number, bytes: Uint8Array): number[] {
    const changed: number[] = [];
    for (let done = 0; done < bytes.length;) {
      const index = Math.floor((offset + done) / sectorBytes);
      const from = (offset + done) % sectorBytes;
      const chunk = bytes.subarray(done, done + sectorBytes - from);
      const sector = Buffer.from(this.sector(index));
      sector.set(chunk, from);
      this.put(index, sector);
      changed.push(index);
      done += chunk.length;
    }
    return changed;
  }

  lengthen(length: number): void {
    this.length = Math.max(this.length, length);
  }

  resize(length: number): void {
    for (const index of [...this.sectors.keys()]) {
      const kept = length - index * sectorBytes;
      if (kept <= 0) this.sectors.delete(index);
      else if (kept < sectorBytes) this.put(index, Buffer.from(this.sector(index)).fill(0, kept));
    }
    this.length = length;
  }
}

interface Change {
  readonly number: number;
  /** Number of the write that made this change, which identifies torn writes. */
  readonly write: number;
  applyTo(durable: SectorBytes): void;
}

/** Unsynced writes that a power failure affected. */
export interface WriteLosses {
  /** Writes lost completely. */
  lost: number;
  /** Writes that survived in part. */
  torn: number;
}

/**
 * A simulated file: the content that processes see, the content on disk, and the unsynced changes between the two.
 * Each sector of a write is a separate change, and so is the new length.
 */
export class SimulatedFile {
  private changes: Change[] = [];
  private lastChange = 0;
  private writes = 0;
  /** The length that the last failed sync has left on disk, if that was shorter than the visible one. */
  private lostLength = Infinity;

  constructor(
    public name: string,
    private visible = new SectorBytes(),
    private durable = visible.copy(),
  ) {}

  get length(): number {
    return this.visible.length;
  }

  read(offset: number, length: number): Uint8Array {
    return this.visible.read(offset, length);
  }

  write(offset: number, bytes: Uint8Array, mapping: SectorMapping = unchanged): void {
    if (bytes.length === 0) return;
    this.writes += 1;
    for (const index of this.visible.write(offset, bytes)) {
      const target = mapping(index);
      if (target === undefined) continue;
      const sector = this.visible.sector(index);
      this.change((durable) => durable.put(target, sector));
    }
    const end = offset + bytes.length;
    // A sync makes the bytes of a write readable, so it also covers the length that they need.
    if (end > Math.min(this.visible.length, this.lostLength)) this.change((durable) => durable.lengthen(end));
    this.visible.lengthen(end);
  }

  truncate(length: number): void {
    this.writes += 1;
    this.visible.resize(length);
    this.change((durable) => durable.resize(length));
  }

  /** The last change that a sync started now covers. */
  mark(): number {
    return this.lastChange;
  }

  syncThrough(mark: number): void {
    this.settle(mark, () => true);
  }

  /**
   * After a failed sync, each change is either on disk or permanently lost. A later sync does not write it again, as
   * on Linux.
   */
  failSync(mark: number, survival: Survival, random: Random): void {
    this.settle(mark, () => survives(survival, random));
    if (this.durable.length < this.visible.length) this.lostLength = this.durable.length;
  }

  /** The file after a power failure. */
  afterCrash(survival: Survival, random: Random, losses?: WriteLosses): SimulatedFile {
    const durable = this.durable.copy();
    const kept = this.changes.filter(() => survives(survival, random));
    for (const change of kept) change.applyTo(durable);
    durable.resize(durable.length);
    if (losses !== undefined) this.countLosses(losses, new Set(kept));
    return new SimulatedFile(this.name, durable);
  }

  /** Copies what processes see, all of it synced. */
  copy(): SimulatedFile {
    return new SimulatedFile(this.name, this.visible.copy());
  }

  /** Modifies the content without a file operation. The result counts as synced. */
  damage(act: (bytes: SectorBytes) => void): void {
    act(this.visible);
    this.durable = this.visible.copy();
    this.changes = [];
  }

  /** Counts the writes that were lost or torn. */
  private countLosses(losses: WriteLosses, kept: ReadonlySet<Change>): void {
    const outcomes = new Map<number, Set<boolean>>();
    for (const change of this.changes) {
      outcomes.set(change.write, (outcomes.get(change.write) ?? new Set<boolean>()).add(kept.has(change)));
    }
    for (const outcome of outcomes.values()) {
      if (outcome.size > 1) losses.torn += 1;
      else if (outcome.has(false)) losses.lost += 1;
    }
  }

  private change(applyTo: (durable: SectorBytes) => void): void {
    this.lastChange += 1;
    this.changes.push({ number: this.lastChange, write: this.writes, applyTo });
  }

  private settle(mark: number, kept: () => boolean): void {
    for (const change of this.changes) if (change.number <= mark && kept()) change.applyTo(this.durable);
    this.changes = this.changes.filter((change) => change.number > mark);
  }
}
