/**
 * With V8's defaults, most of the memory of a server is garbage. Room for garbage saves CPU time, which matters only while that is short.
 * A server is therefore tight by default, and relaxes while its event loop is saturated:
 *
 * | | Tight | Relaxed |
 * | --- | --- | --- |
 * | A full collection begins | when heap and buffers have grown by a quarter | when the heap has grown fourfold |
 * | The young generation | stays at about 8 MiB | grows to V8's limit |
 * | Freed memory | returns to the system after each full collection | is kept for new buffers |
 */
import { getHeapSpaceStatistics, getHeapStatistics, type HeapSpaceInfo } from 'node:v8';
import { keepFreedMemory, returnFreedMemory } from './allocator.js';
import { beginCollection } from './collector.js';
import { LoadClassifier, loadSampler } from './load.js';
import { memoryLimitBytes, usableHeapBytes } from './memory.js';
import { freeMemoryAbove } from './memory-pressure.js';
import { hasNodeFlag } from './process-defaults.js';
import { checkPeriodically } from './process-sleep.js';
import { isTestedLine, setV8Flag } from './v8-flags.js';
import { freeYoungBuffers } from './young-buffers.js';

const mebibyte = 2 ** 20;

const defaultCheckIntervalMs = 250;
/** A collection without requests in progress makes V8 discard their optimized code, so a short pause in the load must not cause one. */
const relaxedChecks = 200;
/** A start is followed by elections and by the replay of the log. */
const startingChecks = 20;
/** Enough for a collection of a usual heap, and for freeing its buffers. */
const collectionChecks = 6;

const garbageShare = 0.25;
const leastGarbageBytes = 12 * mebibyte;
/** A smaller young generation would move the objects of running requests to the old one. */
const youngBytes = 6 * mebibyte;
/** V8 shrinks the young generation in each pause of the load. Doubling it would take most of the next burst. */
const relaxedGrowthFactor = 16;

/** Below this limit, a heap that grows fourfold would always reach it, and leave a container no page cache. */
const smallHeapBytes = 512 * mebibyte;
/** Of the usable heap. This makes 70 % of the memory of a container. */
const pressureFactor = 1.4;
/** The program and its fixed buffers can take this much, however small the heap is. */
const leastPressureBytes = 192 * mebibyte;

const youngGeneration = (): HeapSpaceInfo | undefined =>
  getHeapSpaceStatistics().find((space) => space.space_name === 'new_space');

const youngGenerationBytes = (): number => youngGeneration()?.space_size ?? 0;

/** The old generation, and all buffers. */
function usedBytes(): number {
  const statistics = getHeapStatistics();
  return statistics.used_heap_size - (youngGeneration()?.space_used_size ?? 0) + statistics.external_memory;
}

class MemoryPolicy {
  readonly #managesOld = !hasNodeFlag(/--heap.growing.percent/);
  readonly #managesYoung = isTestedLine && !hasNodeFlag(/--(m(ax|in).)?semi.space|--optimize.for.size/);
  readonly #sampleLoad = loadSampler();
  readonly #load = new LoadClassifier();
  #checksUntilTight = startingChecks;
  /** Since the last collection. */
  #hasBeenRelaxed = true;
  #youngGrowthFactor = 2;
  /** What was in use after the last collection. */
  #liveBytes = 0;
  #checksUntilCollected = 0;

  constructor(hasSmallHeap: boolean) {
    if (this.#managesOld) setV8Flag(`--heap-growing-percent=${hasSmallHeap ? 100 : 300}`);
  }

  get isCollecting(): boolean {
    return this.#checksUntilCollected > 0;
  }

  /** @param intervals since the last check */
  check(intervals: number): void {
    const load = this.#load.add(this.#sampleLoad(), this.isCollecting);
    this.#checksUntilTight = load === 'heavy' ? relaxedChecks : this.#checksUntilTight - intervals;
    const isRelaxed = this.#checksUntilTight > 0;
    this.#limitYoungGeneration(this.#checksUntilTight > startingChecks);
    if (this.isCollecting) this.#awaitCollection();
    else if (isRelaxed) this.#hasBeenRelaxed = true;
    else if (load === 'light') this.#collectIfDue();
  }

  #limitYoungGeneration(mayGrow: boolean): void {
    const tightFactor = youngGenerationBytes() < youngBytes ? 2 : 1;
    const factor = mayGrow ? relaxedGrowthFactor : tightFactor;
    if (!this.#managesYoung || factor === this.#youngGrowthFactor) return;
    this.#youngGrowthFactor = factor;
    setV8Flag(`--semi-space-growth-factor=${factor}`);
  }

  #collectIfDue(): void {
    const bytes = usedBytes();
    this.#liveBytes = Math.min(this.#liveBytes, bytes);
    const hasGrown = bytes - this.#liveBytes > Math.max(leastGarbageBytes, garbageShare * this.#liveBytes);
    const shrinks = this.#managesYoung && youngGenerationBytes() > 3 * youngBytes;
    if (!this.#hasBeenRelaxed && !shrinks && !(hasGrown && this.#managesOld)) return;
    this.#hasBeenRelaxed = false;
    this.#checksUntilCollected = collectionChecks;
    beginCollection(shrinks);
  }

  #awaitCollection(): void {
    this.#checksUntilCollected -= 1;
    if (this.isCollecting) return;
    this.#liveBytes = usedBytes();
    returnFreedMemory();
  }
}

let isManaged = false;

/** Adapts the garbage collection of this process to its load, from now on. Each setting yields to a flag of the user. */
export function manageMemory(checkIntervalMs = defaultCheckIntervalMs): void {
  // A server starts again in the same process after damage to its state file.
  if (isManaged) return;
  isManaged = true;
  const hasSmallHeap = usableHeapBytes() < smallHeapBytes;
  const pressureBytes = Math.max(leastPressureBytes, pressureFactor * usableHeapBytes());
  if (hasSmallHeap) freeMemoryAbove(Math.min(pressureBytes, (pressureFactor * memoryLimitBytes()) / 2));
  const policy = new MemoryPolicy(hasSmallHeap);
  freeYoungBuffers(() => {
    if (!hasSmallHeap && !policy.isCollecting) keepFreedMemory();
  });
  checkPeriodically(checkIntervalMs, (sleptMs) => policy.check(1 + Math.round(sleptMs / checkIntervalMs)));
}
