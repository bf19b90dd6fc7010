import type { CancelSignal } from '../runtime/cancellation.js';
import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logger.js';

const checkIntervalMs = 5000;
/** Checks are counted instead of time, so that a pause of the process does not look like a hang. */
const hangChecks = 6;

/** Notices when work in the backup directory makes no progress. The replica keeps serving, because all members may share that disk. */
export class BackupWatch {
  isHanging = false;
  readonly #running = new Set<{ idleChecks: number }>();

  constructor(
    private readonly clock: Clock,
    private readonly logger: Logger,
  ) {}

  /** @param work must wait for nothing but the directory */
  async track<Result>(work: (onProgress: () => void) => Promise<Result>): Promise<Result> {
    const task = { idleChecks: 0 };
    this.#running.add(task);
    try {
      return await work(() => void (task.idleChecks = 0));
    } finally {
      this.#running.delete(task);
    }
  }

  async run(signal: CancelSignal): Promise<void> {
    while (!signal.aborted) {
      for (const task of this.#running) task.idleChecks += 1;
      const isHanging = [...this.#running].some(({ idleChecks }) => idleChecks > hangChecks);
      if (isHanging && !this.isHanging) this.logger.error('backup-hangs', 'the backup directory hangs');
      if (!isHanging && this.isHanging)
        this.logger.warn('backup-responds', 'the backup directory responds again');
      this.isHanging = isHanging;
      await this.clock.sleep(checkIntervalMs, signal);
    }
  }
}
