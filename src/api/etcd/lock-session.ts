/**
 * A key does not show which call has written it, so a replica that has lost the response to a claim cannot distinguish its key from that of
 * another call. It therefore sends claims in a session of the group that has the key. The session records each outcome until the replica
 * acknowledges it, also across snapshots, and takes no room from the request ids of clients.
 *
 * A claim keeps its sequence while it waits for the write rate of its prefix, and only a window of later claims can pass it. Each prefix
 * with a rate therefore has a session of its own.
 */

import { CallError, type CallReason } from '../../rpc/call-error.js';
import { abortable } from '../../runtime/abort.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { ClientSession, sessionFor } from '../../state/sessions/client-session.js';
import { defaultSessionParameters, quotaCountLimit } from '../../state/limits.js';
import type { ClientId, Session } from '../../state/operation.js';
import { GroupUnavailable } from '../call/errors.js';

/** Owns these sessions, so that no authenticated client can use or close them. */
export const lockSessionUser = '\0locks';

/** The group that keeps a session. Both methods reject with `CallError`. */
export interface SessionGroup {
  open(): Promise<ClientId>;
  /** Makes a write that changes nothing. */
  writeNothing(session: Session): Promise<unknown>;
}

/** A write whose outcome is unknown. */
export interface Doubt<Outcome> {
  /** Returns undefined if the write has not executed. It then never will. @throws CallError, StoreRefused */
  readonly learn: () => Promise<Outcome | undefined>;
  /** Lets the session forget the outcome. */
  readonly end: () => void;
}

export interface RecordedWrite<Outcome> {
  /** Ends the wait for a session and a sequence, but not the write. */
  readonly signal: CancelSignal;
  /** The prefix whose write rate can delay the write; empty if there is none. */
  readonly ratedPrefix: string;
  readonly send: (session: Session) => Promise<Outcome>;
  /** Sends the same write again, without the call of its client. */
  readonly repeat: (session: Session) => Promise<Outcome>;
  readonly onDoubt: (doubt: Doubt<Outcome>) => void;
}

const sessionAttempts = 3;

const hasReason = (error: unknown, ...reasons: CallReason[]): boolean =>
  error instanceof CallError && reasons.includes(error.reason);

const noSession = (): CallError => new GroupUnavailable('no session could be opened');

export class LockSession {
  /** By rated prefix. */
  readonly #sessions = new Map<string, ClientSession>();

  constructor(private readonly group: SessionGroup) {}

  /** @throws what `send` throws. If that is an unknown outcome, `onDoubt` is called first */
  async write<Outcome>({
    signal,
    ratedPrefix,
    send,
    repeat,
    onDoubt,
  }: RecordedWrite<Outcome>): Promise<Outcome> {
    const own = this.#sessionOf(ratedPrefix);
    for (let attempt = 1; attempt <= sessionAttempts; attempt += 1) {
      const opened = own.opened ?? (await abortable(own.current(), signal, noSession));
      const sequence = opened.window.take() ?? (await opened.window.wait(signal, noSession));
      const session = sessionFor(opened, sequence);
      const end = (): void => opened.window.settle(sequence);
      try {
        const outcome = await send(session);
        end();
        return outcome;
      } catch (error) {
        if (hasReason(error, 'OUTCOME_UNKNOWN')) onDoubt({ learn: () => this.#learn(session, repeat), end });
        else end();
        if (!hasReason(error, 'SESSION_EXPIRED', 'SESSION_NEVER_ISSUED')) throw error;
        own.invalidate(opened);
      }
    }
    throw noSession();
  }

  #sessionOf(ratedPrefix: string): ClientSession {
    const known = this.#sessions.get(ratedPrefix);
    if (known !== undefined) return known;
    // Some of them belong to quotas that were removed. Pending writes keep their session.
    if (this.#sessions.size > quotaCountLimit) this.#sessions.clear();
    const open = (): Promise<ClientId> =>
      this.group.open().catch((error: unknown) => {
        throw hasReason(error, 'OUTCOME_UNKNOWN') ? noSession() : error;
      });
    const session = new ClientSession(open, defaultSessionParameters.sequenceWindow);
    this.#sessions.set(ratedPrefix, session);
    return session;
  }

  /** An empty write takes the sequence unless the write in doubt has it. The repetition thus only reads a record, and never executes. */
  async #learn<Outcome>(
    session: Session,
    repeat: RecordedWrite<Outcome>['repeat'],
  ): Promise<Outcome | undefined> {
    try {
      await this.group.writeNothing(session);
      return undefined;
    } catch (error) {
      if (!hasReason(error, 'SEQUENCE_REUSED')) throw error;
    }
    return repeat(session);
  }
}
