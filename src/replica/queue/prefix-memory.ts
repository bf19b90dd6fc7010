import { ampleMemory } from '../../runtime/memory-plan.js';
import { MemoryShares, type Holder } from './memory-shares.js';

/** Of all prefixes. */
const totalLimitBytes = ampleMemory.bytesFor('throttledWrites');
/** Keeps the number of waiting writes below the limit of a `Pipeline` stream. */
const leastWriteBytes = 2560;

/** The memory of the writes that wait for one rate. A prefix gets half of what the others leave, so it cannot crowd them out. */
export class PrefixMemory extends MemoryShares {
  /** @param total is shared by all prefixes */
  constructor(private readonly total: { usedBytes: number }) {
    super(totalLimitBytes / 2);
  }

  override tryTake(holder: Holder, bytes: number): boolean {
    const freeBytes = totalLimitBytes - this.total.usedBytes;
    if (freeBytes <= 0) return false;
    this.limitBytes = (freeBytes + this.usedBytes) / 2;
    const countedBytes = Math.max(leastWriteBytes, bytes);
    if (!super.tryTake(holder, countedBytes)) return false;
    this.total.usedBytes += countedBytes;
    return true;
  }

  override release(holder: Holder, bytes: number): void {
    const countedBytes = Math.max(leastWriteBytes, bytes);
    super.release(holder, countedBytes);
    this.total.usedBytes -= countedBytes;
  }
}
