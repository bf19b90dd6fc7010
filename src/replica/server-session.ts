import { ClientSession, sessionFor, type OpenedSession } from '../state/client-session.js';
import { encodeCommand, openSessionCommand } from '../state/codec/command.js';
import {
  encodeWriteCommand,
  type EncodedStoreOperation,
  type EncodedWrite,
} from '../state/codec/encoded-write.js';
import type { SessionParameters } from '../state/limits.js';
import type { Result } from '../state/operation.js';
import { LogError } from '../replicated-log/errors.js';
import type { ReplicatedLog } from '../replicated-log/replicated-log.js';
import { CallError } from '../rpc/call-error.js';
import { abortable } from '../runtime/abort.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import type { Random } from '../runtime/random.js';
import { sessionlessWriteError } from './call-errors.js';

export interface ServerSessionOptions {
  readonly log: Pick<ReplicatedLog<Result>, 'propose'>;
  readonly parameters: SessionParameters;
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
 * The session for writes of clients without one. With a session, a write is applied at most once even if its batch is
 * decided in two slots (R9). Writes beyond the session's window wait, in the order of their arrival.
 */
export class ServerSession {
  readonly #log: ServerSessionOptions['log'];
  readonly #session: ClientSession;
  #waitingBytes = 0;

  constructor({ log, parameters, random, closing }: ServerSessionOptions) {
    this.#log = log;
    const open = async () => {
      const result = await log.propose(encodeCommand(openSessionCommand(random)), closing).catch(notSent);
      if (result.kind !== 'session-opened') throw new Error(`OpenSession returned ${result.kind}`);
      return result.clientId;
    };
    this.#session = new ClientSession(open, parameters.sequenceWindow);
  }

  /**
   * @param outcomeWaitMs see `ReplicatedLog.propose`
   * @throws LogError, CallError
   */
  async write(write: SessionlessWrite, signal: CancelSignal, outcomeWaitMs = 0): Promise<Result> {
    for (;;) {
      const session = this.#session.opened ?? (await this.#opened(write, signal));
      const { window } = session;
      const sequence = window.take() ?? (await this.#nextSequence(session, write, signal));
      let result: Result;
      try {
        result = await this.#log.propose(
          encodeWriteCommand(write, sessionFor(session, sequence)),
          signal,
          outcomeWaitMs,
        );
      } catch (error) {
        throw write.requestId === undefined ? sessionlessWriteError(error) : error;
      } finally {
        window.settle(sequence);
      }
      const hasSession =
        result.kind !== 'refused' || (result.refusal !== 'expired' && result.refusal !== 'never-issued');
      if (hasSession) return result;
      // The write was refused when it was applied, so a retry in a new session cannot run it twice.
      this.#session.invalidate(session);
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
