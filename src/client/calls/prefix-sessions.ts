/**
 * A pending write lets only one window of later writes in its session pass. A prefix whose write rate holds writes back therefore gets
 * a session of its own. A write that was sent keeps its session and its sequence, so it still executes at most once (R8).
 */
import { toBinaryString } from '../../runtime/bytes.js';
import type { ClientSession, OpenedSession } from '../../state/sessions/client-session.js';
import { quotaCountLimit } from '../../state/limits.js';
import type { Bytes } from '../store/requests.js';

/** Ends the wait for a sequence. The write was not sent, and must choose its session again. */
export const sessionReplaced = new Error('the session was replaced');

/** More writes to a held prefix would only time out at the replica, and their retries would use up its rate. */
const heldWindow = 256;

export class PrefixSessions {
  /** Includes the replaced ones, whose writes may still run. */
  readonly #all: ClientSession[] = [];
  /** Longest first, because a prefix may have passed its quota on to a longer one. */
  readonly #held: { readonly prefix: string; readonly session: ClientSession }[] = [];
  #usual: ClientSession;

  constructor(private readonly create: (windowLimit: number) => ClientSession) {
    this.#usual = this.#add();
  }

  get opened(): OpenedSession[] {
    return this.#all.flatMap(({ opened }) => opened ?? []);
  }

  of(key: Bytes | undefined): ClientSession {
    if (this.#held.length === 0 || key === undefined) return this.#usual;
    const binaryKey = toBinaryString(Buffer.from(key));
    return this.#held.find(({ prefix }) => binaryKey.startsWith(prefix))?.session ?? this.#usual;
  }

  /** The other keys get a new session too, because writes to the prefix already occupy theirs. */
  separate(prefix: string): void {
    if (this.#held.length === quotaCountLimit || this.#held.some((held) => held.prefix === prefix)) return;
    this.#held.push({ prefix, session: this.#add(heldWindow) });
    this.#held.sort((one, other) => other.prefix.length - one.prefix.length);
    // Without an opened session no write was sent, and replacing it would only restart all that wait.
    if (this.#usual.opened === undefined) return;
    this.#usual.opened.window.rejectWaiting(sessionReplaced);
    this.#usual = this.#add();
  }

  invalidate(ended: OpenedSession): void {
    for (const session of this.#all) session.invalidate(ended);
  }

  #add(windowLimit = Infinity): ClientSession {
    const session = this.create(windowLimit);
    this.#all.push(session);
    return session;
  }
}
