import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { ReadExpired } from '../../runtime/table.js';
import { TimeSlices, type Sliced, type Steps } from '../../runtime/time-slices.js';
import type { KeySet } from '../auth/key-set.js';
import { LeaseCoverage } from '../auth/lease-coverage.js';
import type { RunningRead } from '../mvcc/disk/backend.js';
import { leasedKeys } from '../mvcc/leased-keys.js';
import type { VersionedStore } from '../mvcc/store.js';
import type { LeaseId } from '../mvcc/version.js';
import type { RequestMemory } from './request-memory.js';

const listItemBytes = 12;

/** Work of up to this many steps waits for nothing. */
const shortSteps = 1024;

/** Settles when the last long read of a store has ended. */
const queueEnds = new WeakMap<VersionedStore, Promise<unknown>>();

/** The reads whose work grows with the number of leases, or with the keys of one. */
export class LeaseReads {
  constructor(
    private readonly store: VersionedStore,
    private readonly clock: Clock,
    private readonly runningRead: () => RunningRead,
  ) {}

  /** See `leasedKeys`, which begins with a list of the keys in memory. @throws as `RequestMemory.count` */
  keys(id: LeaseId, memory?: RequestMemory): Steps<string> {
    memory?.countBytes(listItemBytes * this.store.leases.recentCount(id));
    return leasedKeys(this.store, id);
  }

  /** See `LeaseCoverage`. */
  keyOutside(id: LeaseId, permitted: KeySet): Sliced<string | undefined> {
    return LeaseCoverage.of(this.store).keyOutside(id, permitted);
  }

  /**
   * Completes short work at once. Long work is dropped, and begins again after that of earlier calls, so that any number of requests
   * takes the memory and the time slices of one.
   */
  run<Result>(begin: () => Sliced<Result>, signal?: CancelSignal): Result | Promise<Result> {
    const work = begin();
    for (let steps = 0; steps < shortSteps; steps += 1) {
      const step = work.next();
      if (step.done === true) return step.value;
    }
    const result = this.#runAfter(queueEnds.get(this.store), begin, signal);
    const ignore = (): void => undefined;
    queueEnds.set(this.store, result.then(ignore, ignore));
    return result;
  }

  async #runAfter<Result>(
    earlier: Promise<unknown> | undefined,
    begin: () => Sliced<Result>,
    signal: CancelSignal | undefined,
  ): Promise<Result> {
    await earlier;
    if (signal?.aborted === true) throw new ReadExpired('the read was cancelled');
    await this.clock.sleep(0);
    return this.runningRead().through(new TimeSlices(this.clock, signal).complete(begin()));
  }
}
