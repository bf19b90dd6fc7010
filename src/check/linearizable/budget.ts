import type { Clock } from '../../runtime/clock.js';

/** Limits of a check. */
export interface CheckLimits {
  /** Maximum number of attempts to linearize an operation next; default 10,000,000. */
  readonly stepLimit?: number;
  /**
   * Maximum memory for visited states; default 512 MiB. Checked every 1,024 steps, so it may be exceeded slightly.
   */
  readonly memoryLimitBytes?: number;
  /** Default unlimited. Checked every 1,024 steps. */
  readonly time?: { readonly clock: Pick<Clock, 'now'>; readonly limitMs: number };
}

/** The limit that ended a check. */
export type ExhaustedLimit = 'steps' | 'memory' | 'time';

const defaultStepLimit = 10_000_000;
const defaultMemoryLimitBytes = 512 * 1024 * 1024;
const stepsBetweenChecks = 1024;

/** Tracks the steps, memory and time used by a check. */
export class Budget {
  readonly #limits: CheckLimits;
  readonly #deadlineMs: number;
  readonly #parent: Budget | undefined;
  readonly #stepLimit: number;
  #steps = 0;
  #exhausted: ExhaustedLimit | undefined;

  /** @throws RangeError if a limit is negative or not a number */
  constructor(limits: CheckLimits, parent?: Budget) {
    const { stepLimit = defaultStepLimit, memoryLimitBytes = defaultMemoryLimitBytes, time } = limits;
    for (const [name, limit] of Object.entries({
      stepLimit,
      memoryLimitBytes,
      limitMs: time?.limitMs ?? 0,
    })) {
      if (!(limit >= 0)) throw new RangeError(`${name} is ${limit}; it must be a non-negative number`);
    }
    this.#limits = limits;
    this.#stepLimit = stepLimit;
    this.#parent = parent;
    this.#deadlineMs =
      parent?.deadlineMs ?? (time === undefined ? Infinity : time.clock.now() + time.limitMs);
  }

  get steps(): number {
    return this.#steps;
  }

  get deadlineMs(): number {
    return this.#deadlineMs;
  }

  get exhausted(): ExhaustedLimit | undefined {
    return this.#exhausted;
  }

  countStep(used: { readonly bytes: number }): void {
    this.#steps += 1;
    if (this.#parent !== undefined) this.#parent.#steps += 1;
    if (this.#steps > this.#stepLimit) this.#exhausted = 'steps';
    else if (this.#steps % stepsBetweenChecks === 1) this.#checkLimits(used.bytes);
  }

  /** Creates a budget of at most `stepLimit` steps, which also count against this budget. */
  subBudget(stepLimit: number): Budget {
    return new Budget(
      { ...this.#limits, stepLimit: Math.min(stepLimit, Math.max(0, this.#stepLimit - this.#steps)) },
      this,
    );
  }

  /** Each search frees its memory. Steps and time stay spent. */
  afterSearch(): void {
    if (this.#exhausted === 'memory') this.#exhausted = undefined;
  }

  #checkLimits(bytes: number): void {
    const { memoryLimitBytes = defaultMemoryLimitBytes, time } = this.#limits;
    if (bytes > memoryLimitBytes) this.#exhausted = 'memory';
    else if (time !== undefined && time.clock.now() >= this.#deadlineMs) this.#exhausted = 'time';
  }
}
