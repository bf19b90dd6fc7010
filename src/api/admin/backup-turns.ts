import { CallError } from '../../rpc/call-error.js';
import type { Clock } from '../../runtime/clock.js';
import { ampleMemory } from '../../runtime/memory-plan.js';
import { WaitingPool } from '../../runtime/waiting-pool.js';
import type { Call } from '../call/call.js';
import { CopyShare } from '../call/copy-memory.js';

/** What a backup counts for: its unsent parts, and its order of a million keys. */
const backupBytes = 16 * 2 ** 20;

/** Runs a few backups at a time, and lets the others wait. A backup that its client has not read for 30 s gives way to them. */
export class BackupTurns {
  readonly #pool: WaitingPool;

  constructor(clock: Clock, plan = ampleMemory) {
    this.#pool = new WaitingPool(plan.bytesFor('backups'), clock);
  }

  /** @param backup must do nothing before its first part is requested */
  async *run<Part>(
    backup: AsyncIterable<Part>,
    { connection, signal }: Pick<Call, 'connection' | 'signal'>,
  ): AsyncGenerator<Part> {
    const share = new CopyShare(() => this.#pool, connection, signal);
    const parts = backup[Symbol.asyncIterator]();
    // A stalled client never resumes this generator, so the backup is freed from outside.
    share.ended.addEventListener('abort', () => void parts.return?.().catch(() => undefined));
    try {
      await share.waitFor(backupBytes);
      while (!share.ended.aborted) {
        share.takenMs = Infinity;
        const part = await parts.next();
        if (part.done === true) return;
        share.awaitClient();
        yield part.value;
      }
      throw new CallError({
        code: 'RESOURCE_EXHAUSTED',
        reason: 'QUEUE_FULL',
        message: 'the backup was not read for 30 s while other backups waited',
      });
    } finally {
      share.end();
    }
  }
}
