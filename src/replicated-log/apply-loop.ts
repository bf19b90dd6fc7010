import type { Clock, Timer } from '../runtime/clock.js';
import type { Trace } from '../runtime/events.js';
import { defaultSliceLimits, SliceBudget, type Sliced, type SliceLimits } from '../runtime/time-slices.js';
import type { Batch } from './batch.js';
import type { Slot } from './ids.js';
import type { PeerRegistry } from './peer-registry.js';
import type { InflightBatches } from './proposals.js';
import type { StateMachine } from './state-machine.js';
import { decodeBatch } from './wire.js';

interface Waiter {
  readonly slot: Slot;
  readonly resolve: () => void;
}

/** Callers that wait until a slot is applied. */
class ApplyWaiters {
  #waiters: Waiter[] = [];
  #applied: Slot | undefined;
  #closed = false;

  whenApplied(slot: Slot): Promise<void> {
    if (this.#closed || slot <= (this.#applied ?? -1)) return Promise.resolve();
    return new Promise((resolve) => this.#waiters.push({ slot, resolve }));
  }

  advance(applied: Slot): void {
    this.#applied = applied;
    if (this.#waiters.length > 0) this.#release(({ slot }) => slot <= applied);
  }

  /** Resolves all waiters. */
  close(): void {
    this.#closed = true;
    this.#release(() => true);
  }

  #release(isDone: (waiter: Waiter) => boolean): void {
    const done = this.#waiters.filter(isDone);
    if (done.length === 0) return;
    this.#waiters = this.#waiters.filter((waiter) => !isDone(waiter));
    for (const { resolve } of done) resolve();
  }
}

export interface ApplyLoopOptions<Result> {
  readonly registry: Pick<PeerRegistry, 'me' | 'incarnation'>;
  readonly stateMachine: StateMachine<Result>;
  readonly clock: Clock;
  /** Batches of this process whose callers wait for results. */
  readonly inflight: InflightBatches<Result>;
  /** The last slot that a loaded snapshot covers; undefined without a snapshot. */
  readonly recoveredThrough: Slot | undefined;
  /** Defers all applies until `replay`. True after a restart with recovered state. */
  readonly awaitsReplay: boolean;
  /** Returns the decided batch of a slot, or undefined if none is known. It need not return a batch twice. */
  readonly decidedValue: (slot: Slot) => Uint8Array | undefined;
  /** Called when `replay` begins, and once after each run of consecutive applies, in the same turn. */
  readonly onProgress: () => void;
  /** Called once, when a state change throws. The loop applies nothing afterwards; the owner must close the replica. */
  readonly onFailure: (error: unknown) => void;
  readonly trace: Trace;
  /** For tests: smaller slices. */
  readonly sliceLimits?: SliceLimits | undefined;
}

/** Longest time that `replay` blocks the event loop. */
const replaySliceMs = 5;
const congestionPauseMs = 5;
/** A prefetch only saves time, so a slot does not wait for it forever. */
const prefetchLimitMs = 5000;

/** A command is decoded, recorded in its session and answered, so it costs more than the key that it writes. */
const itemsPerCommand = 3;

interface SizedBatch {
  readonly batch: Batch;
  readonly bytes: number;
}

const spendOn = ({ batch, bytes }: SizedBatch, budget: SliceBudget): void =>
  budget.spend(1 + itemsPerCommand * batch.commands.length, bytes);

/** A slot whose commands take several slices. */
interface LongSlot<Result> {
  readonly batch: Batch;
  readonly work: Sliced<Result[]>;
  hasBegun: boolean;
}

/**
 * Applies decided slots in order to the state machine, and settles the proposals of this process with their results. Each
 * engine has one apply loop, which is the only writer of the state. It works in slices, so that votes and heartbeats continue, and
 * can therefore be behind the decisions.
 */
export class ApplyLoop<Result> {
  readonly #options: ApplyLoopOptions<Result>;
  readonly #waiters = new ApplyWaiters();
  /** Renewed only after a pause, because one turn can bring any number of decisions, each with a call of `advance`. */
  readonly #budget: SliceBudget;
  #pause: Timer | undefined;
  #longSlot: LongSlot<Result> | undefined;
  #applied: Slot | undefined;
  /** The batches from `nextSlot` on whose keys are loaded, or being loaded. */
  readonly #prefetched = new Map<Slot, SizedBatch>();
  /** Decided values that the engine does not have. */
  readonly #fetched = new Map<Slot, Uint8Array>();
  #awaitsReplay: boolean;
  #closed = false;

  constructor(options: ApplyLoopOptions<Result>) {
    this.#options = options;
    this.#budget = new SliceBudget(options.sliceLimits ?? defaultSliceLimits);
    this.#applied = options.recoveredThrough;
    this.#awaitsReplay = options.awaitsReplay;
    if (this.#applied !== undefined) this.#waiters.advance(this.#applied);
  }

  /** The highest applied slot. */
  get applied(): Slot | undefined {
    return this.#applied;
  }

  /** The next slot to apply. */
  get nextSlot(): Slot {
    return (this.#applied ?? -1) + 1;
  }

  /** @throws RangeError unless every slot up to `through` is applied */
  checkApplied(through: Slot): void {
    if (through < this.nextSlot) return;
    throw new RangeError(
      `cannot truncate through slot ${through}: only slots through ${this.#applied ?? 'none'} are applied`,
    );
  }

  /** Resolves when every slot up to `slot` is applied, or on `close`. */
  whenApplied(slot: Slot): Promise<void> {
    return this.#waiters.whenApplied(slot);
  }

  /** Applies consecutive decided slots: one slice in this turn, and the rest in later ones. Does nothing before `replay`. */
  advance(): void {
    if (this.#awaitsReplay || this.#closed || this.#pause !== undefined) return;
    this.#guarded(this.#applySlice);
  }

  /** Applies recovered slots and yields to the event loop every 5 ms, but not within a slot. Afterwards `advance` applies. */
  async replay(): Promise<void> {
    const { clock, onProgress, stateMachine } = this.#options;
    this.#guarded(onProgress);
    while (!this.#closed) {
      const endMs = clock.now() + replaySliceMs;
      if (!this.#guarded(() => this.#replayUntil(endMs))) break;
      await (stateMachine.makeRoom?.() ?? clock.sleep(0));
    }
    this.#awaitsReplay = false;
  }

  /**
   * Replaces the state by calling `install` and settles inflight batches up to `through`, both in this turn (R12). Then applies
   * the slots that follow. A slot that is partly applied is given up with the state that it has changed. Does nothing if `through` is already applied.
   */
  installSnapshot(through: Slot, install: () => void): void {
    this.#guarded(() => this.#install(through, install));
  }

  /** See `ReplicatedLog.applyFetched`. */
  async applyFetched(firstSlot: Slot, values: readonly Uint8Array[]): Promise<void> {
    if (firstSlot > this.nextSlot) throw new RangeError(`slot ${firstSlot} cannot follow ${this.#applied}`);
    for (const [position, value] of values.entries()) this.#fetched.set(firstSlot + position, value);
    this.advance();
    await this.whenApplied(firstSlot + values.length - 1);
    this.#fetched.clear();
  }

  /** To be called when the engine has moved past fetched slots. */
  resume(): void {
    if (!this.#closed) this.#guarded(this.#options.onProgress);
    this.advance();
  }

  /** Stops applying and resolves all waiters. */
  close(): void {
    this.#closed = true;
    this.#pause?.cancel();
    this.#waiters.close();
  }

  /** Runs a state change. The first error closes the loop, because a partial change would make replicas diverge. */
  #guarded<Answer>(change: () => Answer): Answer | undefined {
    try {
      return change();
    } catch (error) {
      if (this.#closed) return undefined;
      this.#closed = true;
      this.#options.onFailure(error);
      return undefined;
    }
  }

  /** Applies consecutive decided slots until a time, or until the memory is full. Returns false if no decided slot is left. */
  #replayUntil(endMs: number): boolean {
    const { decidedValue, stateMachine, clock, onProgress } = this.#options;
    const before = this.#applied;
    let value: Uint8Array | undefined;
    while ((value = decidedValue(this.nextSlot)) !== undefined) {
      const batch = decodeBatch(value);
      this.#complete(batch, stateMachine.apply(this.nextSlot, batch.commands, batch));
      if (clock.now() >= endMs || stateMachine.isCongested?.(true) === true) break;
    }
    if (this.#applied !== before) onProgress();
    return value !== undefined;
  }

  readonly #applySlice = (): void => {
    const budget = this.#budget;
    const before = this.#applied;
    while (!this.#closed && this.#pause === undefined) {
      if (this.#isCongested()) this.#pauseFor(congestionPauseMs);
      else if (budget.isSpent) this.#pauseFor(budget.limits.pauseMs);
      else if (!this.#step()) break;
    }
    if (this.#applied !== before) this.#options.onProgress();
  };

  /** @param until ends the pause early */
  #pauseFor(ms: number, until?: Promise<unknown>): void {
    const resume = (): void => {
      if (this.#pause !== timer) return;
      timer.cancel();
      this.#pause = undefined;
      this.#budget.renew();
      this.advance();
    };
    const timer = (this.#pause = this.#options.clock.timer(ms, resume));
    void until?.then(resume);
  }

  #isCongested(): boolean {
    const longSlot = this.#longSlot;
    return (
      longSlot?.hasBegun !== true && this.#options.stateMachine.isCongested?.(longSlot !== undefined) === true
    );
  }

  /** Applies the next slot or a part of it. Returns false if it is not decided, or waits for its keys. */
  #step(): boolean {
    if (this.#longSlot !== undefined) {
      const { batch, work } = this.#longSlot;
      this.#longSlot.hasBegun = true;
      const step = work.next();
      if (step.done === true) this.#complete(batch, step.value);
      return true;
    }
    const { stateMachine } = this.#options;
    const slot = this.nextSlot;
    const next = this.#prefetched.get(slot) ?? this.#decided(slot);
    if (next === undefined) return false;
    if (!this.#prefetched.delete(slot) && this.#prefetchFrom(next)) return false;
    const { batch } = next;
    const { commands } = batch;
    spendOn(next, this.#budget);
    const work =
      stateMachine.applyInSlices?.(slot, commands, this.#budget, batch) ??
      stateMachine.apply(slot, commands, batch);
    if (Array.isArray(work)) this.#complete(batch, work);
    else this.#longSlot = { batch, work, hasBegun: false };
    return true;
  }

  #decided(slot: Slot): SizedBatch | undefined {
    const value = this.#options.decidedValue(slot) ?? this.#fetched.get(slot);
    return value && { batch: decodeBatch(value), bytes: value.length };
  }

  /** Loads the keys of a whole slice, so that short slots share one wait. Returns false if the first batch needs none. */
  #prefetchFrom(first: SizedBatch): boolean {
    const { stateMachine } = this.#options;
    const loading = stateMachine.prefetch?.(first.batch.commands);
    if (loading === undefined) return false;
    const [loads, budget] = [[loading], new SliceBudget(this.#budget.limits)];
    this.#prefetched.set(this.nextSlot, first);
    spendOn(first, budget);
    for (let slot = this.nextSlot + 1; !budget.isSpent; slot += 1) {
      const next = this.#decided(slot);
      if (next === undefined) break;
      this.#prefetched.set(slot, next);
      spendOn(next, budget);
      loads.push(stateMachine.prefetch?.(next.batch.commands) ?? loading);
    }
    this.#pauseFor(prefetchLimitMs, Promise.all(loads));
    return true;
  }

  #complete(batch: Batch, results: Result[]): void {
    const { registry, inflight, trace } = this.#options;
    const { origin, incarnation, number, commands } = batch;
    const slot = this.nextSlot;
    this.#applied = slot;
    this.#longSlot = undefined;
    trace('applied', { slot, origin, number, commands: commands.length });
    this.#waiters.advance(slot);
    if (origin === registry.me && incarnation === registry.incarnation) inflight.settle(batch, results);
  }

  #install(through: Slot, install: () => void): void {
    const { stateMachine, inflight, trace, onProgress } = this.#options;
    if (this.#closed || through < this.nextSlot) return;
    this.#longSlot = undefined;
    for (const slot of this.#prefetched.keys()) if (slot <= through) this.#prefetched.delete(slot);
    install();
    this.#applied = through;
    trace('installed', { through });
    inflight.settleFromSnapshot(through, (command) => stateMachine.recordedResult(command));
    this.#waiters.advance(through);
    onProgress();
    this.advance();
  }
}
