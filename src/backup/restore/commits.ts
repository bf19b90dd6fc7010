import type { StateKeeper } from '../../replica/state-file/keeper.js';

/** Commits a state while it is loaded. The load goes on while another thread writes a commit, until it has the changes for the next one. */
export class BackgroundCommits {
  #running: Promise<void> | undefined;
  /** What the running commit takes out of memory. */
  #committedBytes = 0;

  constructor(readonly keeper: StateKeeper) {}

  /** Must follow each step of the load. @throws the failure of any earlier commit */
  async afterStep(): Promise<void> {
    const { keeper } = this;
    const isNextFull = this.#unstoredBytes - this.#committedBytes >= keeper.options.memoryBytes / 2;
    if (isNextFull || keeper.isCongested || this.#isInMemory) await this.#running;
    if (this.#running !== undefined || !keeper.isDue) return;
    this.#committedBytes = this.#unstoredBytes;
    this.#running = this.#commit();
    // A failed commit stays in the field, so that a later step or `finish` throws its error.
    this.#running.catch(() => undefined);
  }

  /** Waits for the running commit. It must also be called after a failed load, before the file is closed. */
  async finish(): Promise<void> {
    await this.#running;
  }

  async #commit(): Promise<void> {
    await this.keeper.commit();
    this.#running = undefined;
  }

  /** The move to the first file holds twice as much memory as a commit, so the load waits for it. */
  get #isInMemory(): boolean {
    return this.keeper.options.state.versions.backend.table === undefined;
  }

  get #unstoredBytes(): number {
    return this.keeper.options.state.versions.backend.unstored?.bytes ?? 0;
  }
}
