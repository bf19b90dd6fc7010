import type Bcrypt from 'bcrypt';
import type { Attempt, Passwords } from '../api/access/passwords.js';
import { CallError } from '../rpc/call-error.js';

/** bcrypt shares four threads with the file system, and the log must always find one for its sync. */
const runningLimit = 2;
const waitingLimit = 1024;
const connectionLimit = 256;

const tooMany = (): CallError =>
  new CallError({
    code: 'RESOURCE_EXHAUSTED',
    reason: 'QUEUE_FULL',
    message: 'too many logins are pending',
    retryAfterMs: 500,
  });

/** All replicas of a process share them, as they share its threads. */
const turns = { queues: new Map<object, (() => void)[]>(), waiting: 0, running: 0 };

/** Runs bcrypt off the event loop. Connections take turns, so one that guesses passwords does not lock the others out. */
export class BcryptPasswords implements Passwords {
  constructor(private readonly cost: number) {}

  hash(password: string, attempt: Attempt): Promise<string> {
    return this.#inTurn(attempt, (bcrypt) => bcrypt.hash(password, bcrypt.genSaltSync(this.cost, 'a')));
  }

  async matches(password: string, hash: string | undefined, attempt: Attempt): Promise<boolean> {
    // The library does not know the prefix of htpasswd, which stands for the same algorithm.
    if (hash !== undefined)
      return this.#inTurn(attempt, (bcrypt) => bcrypt.compare(password, hash.replace(/^\$2y/, '$$2b')));
    await this.hash(password, attempt);
    return false;
  }

  async #inTurn<Value>(
    { connection, signal }: Attempt,
    work: (bcrypt: typeof Bcrypt) => Promise<Value>,
  ): Promise<Value> {
    if (turns.running < runningLimit) turns.running += 1;
    else await this.#wait(connection);
    try {
      if (signal.aborted)
        throw new CallError({ code: 'CANCELLED', reason: 'NOT_PROPOSED', message: 'cancelled' });
      return await work((await import('bcrypt')).default);
    } finally {
      this.#passTurn();
    }
  }

  #wait(connection: object): Promise<void> {
    const queue = turns.queues.get(connection) ?? [];
    if (turns.waiting >= waitingLimit || queue.length >= connectionLimit) throw tooMany();
    turns.waiting += 1;
    turns.queues.set(connection, queue);
    return new Promise((resolve) => queue.push(resolve));
  }

  #passTurn(): void {
    for (const [connection, queue] of turns.queues) {
      turns.waiting -= 1;
      queue.shift()?.();
      turns.queues.delete(connection);
      if (queue.length > 0) turns.queues.set(connection, queue);
      return;
    }
    turns.running -= 1;
  }
}
