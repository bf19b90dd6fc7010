/**
 * A key does not show which call has written it, so a replica that has lost the response to a claim cannot distinguish its key from that of
 * another call. It therefore sends claims in a session of the group that has the key. The session records each outcome until the replica
 * acknowledges it, also across snapshots, and takes no room from the request ids of clients.
 */

import { CallError, type CallReason } from '../../rpc/call-error.js';
import { abortable } from '../../runtime/abort.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { ClientSession, sessionFor } from '../../state/client-session.js';
import { defaultSessionParameters } from '../../state/limits.js';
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
  readonly #session: ClientSession;

  constructor(private readonly group: SessionGroup) {
    const open = (): Promise<ClientId> =>
      group.open().catch((error: unknown) => {
        throw hasReason(error, 'OUTCOME_UNKNOWN') ? noSession() : error;
      });
    this.#session = new ClientSession(open, defaultSessionParameters.sequenceWindow);
  }

  /** @throws what `send` throws. If that is an unknown outcome, `onDoubt` is called first */
  async write<Outcome>({ signal, send, repeat, onDoubt }: RecordedWrite<Outcome>): Promise<Outcome> {
    for (let attempt = 1; attempt <= sessionAttempts; attempt += 1) {
      const opened = this.#session.opened ?? (await abortable(this.#session.current(), signal, noSession));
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
        this.#session.invalidate(opened);
      }
    }
    throw noSession();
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
