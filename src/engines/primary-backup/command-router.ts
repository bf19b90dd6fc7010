import { LogError, type LogFailure } from '../../replicated-log/errors.js';
import { ProposalQueue, submit, type Proposal } from '../../replicated-log/proposals.js';
import type { ReplicatedLog, ProposedCommand } from '../../replicated-log/replicated-log.js';
import type { CallOptions } from '../../rpc/call.js';
import { toCallError } from '../../rpc/call-error.js';
import { isAborted } from '../../runtime/abort.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import type { ServerAddress } from './ids.js';
import type { PrimaryBackupLog } from './primary-backup-log.js';
import type { ViewMembership } from './role.js';
import type { LogObserver } from '../../replicated-log/observer.js';

/** Encodes the results of commands for other servers. */
export interface ResultCodec<Result> {
  readonly encode: (result: Result) => Uint8Array;
  /** @throws Error if the bytes are not a result */
  readonly decode: (bytes: Uint8Array) => Result;
  /**
   * Whether the result is also that of every earlier copy of the command. False if the session has ended: an earlier copy
   * may have executed before.
   */
  readonly coversEarlierCopies: (result: Result) => boolean;
}

export interface CommandRouterOptions<Result> {
  readonly membership: ViewMembership;
  /** Executes commands while this server is the primary. */
  readonly log: PrimaryBackupLog<Result>;
  readonly results: ResultCodec<Result>;
  /** Executes commands at another server, which must be the primary. May return fewer results than commands. */
  readonly execute: (
    primary: ServerAddress,
    commands: readonly Uint8Array[],
    options: CallOptions,
  ) => Promise<readonly Uint8Array[]>;
  /** Timeout of one call to the primary. */
  readonly roundTimeoutMs: number;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly observer?: LogObserver | undefined;
}

type Outcome<Result> = { readonly result: Result } | { readonly failure: LogFailure };

/** Delay before a command is sent again, unless the view changes earlier. */
const retryMs = 20;

const outcomeUnknown: LogFailure = { kind: 'outcome-unknown', stage: 'leadership-lost' };

/**
 * Executes the commands of clients at the primary. A backup or an idle server passes them on, many in one request, and the
 * primary never passes them on again. Sends a command again, as it is, until there is a result: every write has a session,
 * so a copy does not execute twice (R8).
 */
export class CommandRouter<Result> implements Pick<ReplicatedLog<Result>, 'propose' | 'readBarrier'> {
  readonly #options: CommandRouterOptions<Result>;
  readonly #queue: ProposalQueue<Result>;
  /** Aborts calls to the previous primary. */
  #viewChanged = new Cancellation();
  #isSending = false;
  #closed = false;

  constructor(options: CommandRouterOptions<Result>) {
    this.#options = options;
    this.#queue = new ProposalQueue(options.observer);
  }

  /** The primary, if it is another server to which this one passes commands on. */
  get primary(): ServerAddress | undefined {
    const { role, view, unavailableReason } = this.#options.membership;
    const passesOn = role.kind === 'backup' || role.kind === 'idle';
    return passesOn && unavailableReason === '' ? view.primary : undefined;
  }

  async propose({ command, signal }: ProposedCommand): Promise<Result> {
    const { clock, results } = this.#options;
    let mayHaveExecuted = false;
    for (;;) {
      const outcome = await this.#attempt(command, signal);
      if ('result' in outcome) {
        if (!mayHaveExecuted || results.coversEarlierCopies(outcome.result)) return outcome.result;
        throw new LogError(outcomeUnknown);
      }
      const { failure } = outcome;
      mayHaveExecuted ||= failure.kind === 'outcome-unknown';
      const isRetryable = failure.kind === 'outcome-unknown' || failure.kind === 'not-leader';
      if (!isRetryable || this.#isStuck || isAborted(signal)) {
        throw new LogError(mayHaveExecuted ? outcomeUnknown : failure);
      }
      await clock.sleep(retryMs, this.#viewChanged);
    }
  }

  /** Only the primary can confirm that its own state is current. */
  readBarrier(signal: CancelSignal): Promise<void> {
    return this.#options.log.readBarrier(signal);
  }

  /** Called when the view or this server's role in it has changed. */
  viewChanged(): void {
    this.#viewChanged.abort();
    this.#viewChanged = new Cancellation();
  }

  close(): void {
    this.#closed = true;
    this.viewChanged();
  }

  /** Whether this server is neither the primary nor able to pass commands on. */
  get #isStuck(): boolean {
    return this.#closed || (this.primary === undefined && this.#options.membership.role.kind !== 'primary');
  }

  async #attempt(command: Uint8Array, signal: CancelSignal): Promise<Outcome<Result>> {
    try {
      const isPassedOn = this.primary !== undefined && !this.#closed;
      return {
        result: await (isPassedOn
          ? this.#send(command, signal)
          : this.#options.log.propose({ command, signal })),
      };
    } catch (error) {
      if (error instanceof LogError) return { failure: error.failure };
      throw error;
    }
  }

  #send(command: Uint8Array, signal: CancelSignal): Promise<Result> {
    const result = submit(this.#queue, { command, signal }, () => undefined);
    if (!this.#isSending) {
      this.#isSending = true;
      // Runs at the end of this turn, so that the commands of one turn share a request.
      void Promise.resolve().then(() => this.#sendQueued());
    }
    return result;
  }

  async #sendQueued(): Promise<void> {
    while (this.#queue.commands > 0) await this.#sendBatch(this.#queue.takeBatch());
    this.#isSending = false;
  }

  async #sendBatch(batch: readonly Proposal<Result>[]): Promise<void> {
    const { results, execute, roundTimeoutMs, trace } = this.#options;
    const { primary } = this;
    let failure: LogFailure = { kind: 'not-leader', hint: undefined };
    if (primary !== undefined) {
      const commands = batch.map(({ command }) => command);
      trace('passed-on', { primary, commands: commands.length });
      try {
        const options = { timeoutMs: roundTimeoutMs, signal: this.#viewChanged };
        const answers = (await execute(primary, commands, options)).map((bytes) => results.decode(bytes));
        for (const [index, result] of answers.entries()) batch[index]?.settle({ result });
        batch = batch.slice(answers.length);
        failure = outcomeUnknown;
      } catch (error) {
        if (toCallError(error).reason !== 'NOT_PROPOSED') failure = outcomeUnknown;
      }
    }
    for (const proposal of batch) proposal.settle({ failure });
  }
}
