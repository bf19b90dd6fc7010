import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logger.js';
import { ReadExpired } from '../../runtime/table.js';

const retryMs = 200;

/** Background work that its owner starts again until it is done. */
export class Tasks {
  readonly #running = new Set<string>();

  constructor(
    private readonly settings: { readonly clock: Clock; readonly logger: Logger },
    private readonly closing: CancelSignal,
  ) {}

  /** Does nothing while a task with this name runs. @param pauseMs after a success */
  start(task: string, run: () => Promise<unknown>, pauseMs = 0): void {
    if (this.#running.has(task)) return;
    this.#running.add(task);
    void this.attempt(task, run).then(async (hasSucceeded) => {
      const waitMs = hasSucceeded ? pauseMs : retryMs;
      if (waitMs > 0) await this.settings.clock.sleep(waitMs, this.closing);
      this.#running.delete(task);
    });
  }

  /** Logs a failure, and returns whether the task has succeeded. */
  async attempt(task: string, run: () => Promise<unknown>): Promise<boolean> {
    try {
      await run();
      return true;
    } catch (error) {
      const [{ logger }, details] = [this.settings, { task, error: errorMessage(error) }];
      if (error instanceof CallError || error instanceof ReadExpired || this.closing.aborted)
        logger.debug('shard-task-delayed', 'a task for shards will be retried', details);
      else logger.error('shard-task-failed', 'a task for shards failed', details);
      return false;
    }
  }
}
