import type { Caller } from '../../replicated-log/authors-wire.js';
import { LogError } from '../../replicated-log/errors.js';
import type { ReplicatedLog, Stamp } from '../../replicated-log/replicated-log.js';
import { CallError } from '../../rpc/call-error.js';
import { abortable } from '../../runtime/abort.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Random } from '../../runtime/random.js';
import { ClientSession, sessionFor, type OpenedSession } from '../../state/sessions/client-session.js';
import { encodeCommand } from '../../state/parts/command.js';
import {
  encodeWriteCommand,
  withBatchSession,
  type EncodedStoreOperation,
  type EncodedWrite,
} from '../../state/codec/encoded-write.js';
import type { SessionParameters } from '../../state/limits.js';
import type { Result } from '../../state/operation.js';
import { replicasOwner } from '../../state/auth/owner.js';
import { openSessionCommand } from '../../state/parts/sessions.js';
import { sessionlessWriteError } from './call-errors.js';

export interface ServerSessionOptions {
  readonly log: Pick<ReplicatedLog<Result>, 'propose'>;
  readonly parameters: SessionParameters;
  /** Whether the writes of a batch share one sequence number. Default false, for `primary-backup`. */
  readonly sharesSequences?: boolean;
  readonly random: Random;
  /** Aborts when the server closes, and stops attempts to open a session. */
  readonly closing: CancelSignal;
}

type SessionlessWrite = EncodedWrite | EncodedStoreOperation;

/** Limit of the writes that wait for a sequence. */
const waitingLimitBytes = 64 * 1024 * 1024;
/** Estimated memory of a waiting call without its key and value. */
const callOverheadBytes = 1024;

/**
 * The session for the writes of clients without one. A batch can be decided in two slots, and its writes must run only once (R9). Each
 * batch therefore takes a sequence number of this session, which the first of these writes carries.
 *
 * With `primary-backup`, each write needs its own number. Writes beyond the window of the session then wait, in the order of arrival.
 */
export class ServerSession {
  readonly #log: ServerSessionOptions['log'];
  readonly #session: ClientSession;
  readonly #sharesSequences: boolean;
  #waitingBytes = 0;

  constructor({ log, parameters, sharesSequences = false, random, closing }: ServerSessionOptions) {
    this.#sharesSequences = sharesSequences;
    this.#log = log;
    const open = async () => {
      const result = await log
        .propose({ command: encodeCommand(openSessionCommand(random, replicasOwner)), signal: closing })
        .catch(notSent);
      if (result.kind !== 'session-opened') throw new Error(`OpenSession returned ${result.kind}`);
      return result.clientId;
    };
    this.#session = new ClientSession(open, parameters.sequenceWindow);
  }

  /**
   * @param outcomeWaitMs see `ReplicatedLog.propose`
   * @throws LogError, CallError
   */
  async write(
    write: SessionlessWrite,
    signal: CancelSignal,
    outcomeWaitMs = 0,
    caller?: Caller,
  ): Promise<Result> {
    for (;;) {
      const session = this.#session.opened ?? (await this.#opened(write, signal));
      const { window } = session;
      const sharesSequence = this.#sharesSequences;
      let sequence = sharesSequence
        ? undefined
        : (window.take() ?? (await this.#nextSequence(session, write, signal)));
      const command = encodeWriteCommand(
        write,
        sequence === undefined ? undefined : sessionFor(session, sequence),
      );
      const stamp: Stamp = () =>
        withBatchSession(command, sessionFor(session, (sequence = window.takeOrAbandon())));
      let result: Result;
      try {
        result = await this.#log.propose({
          command,
          signal,
          outcomeWaitMs,
          stamp: sharesSequence ? stamp : undefined,
          caller,
        });
      } catch (error) {
        throw write.requestId === undefined ? sessionlessWriteError(error) : error;
      } finally {
        if (sequence !== undefined) window.settle(sequence);
      }
      if (result.kind !== 'refused') return result;
      // This is the result of the first copy in the log. These refusals hold for all later ones too, so a retry cannot run twice.
      const hasEnded = result.refusal === 'expired' || result.refusal === 'never-issued';
      const isOvertaken = result.refusal === 'already-acknowledged' && sharesSequence;
      if (!hasEnded && !isOvertaken) return result;
      if (hasEnded && sequence !== undefined) this.#session.invalidate(session);
    }
  }

  #nextSequence({ window }: OpenedSession, write: SessionlessWrite, signal: CancelSignal): Promise<number> {
    return this.#whileWaiting(write, () => window.wait(signal, cancelled));
  }

  #opened(write: SessionlessWrite, signal: CancelSignal): Promise<OpenedSession> {
    return this.#whileWaiting(write, () => abortable(this.#session.current(), signal, cancelled));
  }

  /** Counts a write as waiting until the promise settles. @throws CallError if too many writes wait */
  async #whileWaiting<Value>({ fields }: SessionlessWrite, wait: () => Promise<Value>): Promise<Value> {
    const bytes = callOverheadBytes + fields.length;
    if (this.#waitingBytes + bytes > waitingLimitBytes) throw tooManyWrites();
    this.#waitingBytes += bytes;
    try {
      return await wait();
    } finally {
      this.#waitingBytes -= bytes;
    }
  }
}

/** The writes that wait for a session are certainly not executed, even if the outcome of opening it is unknown. */
function notSent(error: unknown): never {
  if (!(error instanceof LogError) || error.failure.kind !== 'outcome-unknown') throw error;
  throw new LogError({
    kind: 'not-leader',
    hint: undefined,
    detail: 'not executed: no session could be opened',
  });
}

const cancelled = (): LogError => new LogError({ kind: 'cancelled' });

const tooManyWrites = (): CallError =>
  new CallError({
    code: 'RESOURCE_EXHAUSTED',
    reason: 'QUEUE_FULL',
    message: 'too many writes without a session are pending at this replica; retry, or open a session',
    retryAfterMs: 50,
  });
