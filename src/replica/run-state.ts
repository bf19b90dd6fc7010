import { Listeners } from '../runtime/events.js';
import type { Logger } from '../runtime/logger.js';
import { RemovedFromCluster } from './membership/admission.js';

/**
 * Whether a replica may go on. It exists before the other parts, so that each can stop the replica without knowing them.
 * `LifeCycle` listens to it, and closes the parts.
 */
export class RunState {
  /** Emits when agreement and storage must end. The hello protocol goes on. */
  readonly suspended = new Listeners<[]>();
  /** Emits after a fatal error, before the owner of the replica learns of it. */
  readonly failed = new Listeners<[]>();
  readonly #closing = new AbortController();
  readonly closing: AbortSignal = this.#closing.signal;
  #isSuspended = false;
  #isRemoved = false;

  constructor(
    private readonly logger: Logger,
    private readonly onFailure: (error: unknown) => void,
  ) {}

  get isSuspended(): boolean {
    return this.#isSuspended;
  }

  /** Whether the replica has stopped because the cluster has removed it. */
  get isRemoved(): boolean {
    return this.#isRemoved;
  }

  /** Called when a peer says that votes were lost. The replica asks again whether that is true. */
  readonly suspend = (error: Error): void => {
    this.#isSuspended = true;
    this.logger.error('replica-suspended', 'not participating: votes may have been lost', {
      error: String(error),
    });
    this.suspended.emit();
  };

  /** Stops the replica after a fatal error. */
  readonly fail = (error: unknown): void => {
    if (this.closing.aborted) return;
    this.#isRemoved = error instanceof RemovedFromCluster;
    this.logger.error('replica-stopped', 'stopping: continuing could corrupt state', {
      error: String(error),
    });
    this.beginClosing();
    this.failed.emit();
    this.onFailure(error);
  };

  beginClosing(): void {
    this.#closing.abort();
  }
}
