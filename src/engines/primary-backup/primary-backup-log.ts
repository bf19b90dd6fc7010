import { LogError, type LogFailure } from '../../replicated-log/errors.js';
import type { Slot } from '../../replicated-log/ids.js';
import { PendingReads, type ReadBatch } from '../../replicated-log/pending-reads.js';
import { ProposalQueue, submit, type Proposal } from '../../replicated-log/proposals.js';
import type { LogStatus, ReplicatedLog, ProposedCommand } from '../../replicated-log/replicated-log.js';
import type { StateMachine } from '../../replicated-log/state-machine.js';
import type { CallOptions } from '../../rpc/call.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import type { ServerAddress } from './ids.js';
import { checkPrimarySlot } from './invariants.js';
import type { Forward, ForwardAnswer } from './messages.js';
import type { ViewMembership } from './role.js';
import type { LogObserver } from '../../replicated-log/observer.js';

/** The replicated state. A state transfer replaces it. */
export interface ReplicaState<Result> extends StateMachine<Result> {
  readonly applied: Slot | undefined;
}

export interface PrimaryBackupLogOptions<Result> {
  readonly membership: ViewMembership;
  readonly state: () => ReplicaState<Result>;
  readonly clock: Clock;
  /** The number of the latest state transfer to a backup; 0 before the first. */
  readonly latestTransfer: () => number;
  readonly forward: (backup: ServerAddress, forward: Forward, options: CallOptions) => Promise<ForwardAnswer>;
  /** Longest timeout of a forward. */
  readonly roundTimeoutMs: number;
  /** Called when the backup has a later view. */
  readonly onStaleView: () => void;
  /** Called after a failed apply. The log is closed then, because the state may differ from the backup's. */
  readonly fatal: (error: unknown) => void;
  readonly trace: Trace;
  readonly observer?: LogObserver | undefined;
}

/** The batch that is being replicated. It does not change, and no other batch starts until it is committed. */
interface InFlightBatch<Result> {
  readonly slot: Slot;
  readonly proposals: readonly Proposal<Result>[];
  readonly readers: ReadBatch;
  /** Timeout of the next forward. Starts short, because a forward may be lost, and doubles, because the batch may be large. */
  timeoutMs: number;
}

const firstTimeoutMs = 200;

/** Delay between two forwards of the same batch. */
const retryMs = 10;

/**
 * Replicates operations from the primary to the backup. Queued commands are packed into a batch, forwarded to the backup,
 * applied after the backup has acknowledged the batch in the same view, and then answered. Reads are confirmed by a batch
 * without commands, which uses no slot. One batch is in flight at a time. It is resent while the view has a backup; the
 * primary commits alone only in a view without one. Implements only a part of `ReplicatedLog`, because no log is kept.
 */
export class PrimaryBackupLog<Result> implements Pick<
  ReplicatedLog<Result>,
  'propose' | 'readBarrier' | 'status' | 'close'
> {
  readonly #options: PrimaryBackupLogOptions<Result>;
  readonly #queue: ProposalQueue<Result>;
  readonly #readers = new PendingReads();
  #inFlight: InFlightBatch<Result> | undefined;
  /** Aborts the current forward when the view changes. */
  #viewChanged = new AbortController();
  #isPumping = false;
  #isPumpDue = false;
  #closed = false;

  constructor(options: PrimaryBackupLogOptions<Result>) {
    this.#options = options;
    this.#queue = new ProposalQueue(options.observer);
  }

  propose({ command, signal }: ProposedCommand): Promise<Result> {
    const refusal = this.#refusal();
    if (refusal !== undefined) return Promise.reject(new LogError(refusal));
    const answer = submit(this.#queue, { command, signal }, () => this.#options.trace('reply-settled', {}));
    this.#pumpSoon();
    return answer;
  }

  readBarrier(signal: CancelSignal): Promise<void> {
    const refusal = this.#refusal();
    if (refusal !== undefined) return Promise.reject(new LogError(refusal));
    const passed = this.#readers.add(signal);
    this.#pumpSoon();
    return passed;
  }

  status(): LogStatus {
    const proposals = this.#inFlight?.proposals ?? [];
    return {
      min: this.#next,
      max: this.#applied,
      applied: this.#applied,
      floor: this.#next,
      held: proposals.length > 0 ? 1 : 0,
      heldBytes: proposals.reduce((sum, { command }) => sum + command.length, 0),
      queuedCommands: this.#queue.commands,
      queuedBytes: this.#queue.bytes,
      open: [],
    };
  }

  /** Called when the view or this server's role in it has changed. */
  viewChanged(): void {
    this.#viewChanged.abort();
    this.#viewChanged = new AbortController();
    if (this.#options.membership.role.kind === 'primary') this.#pumpSoon();
    else this.#rejectPending();
  }

  close(): Promise<void> {
    if (!this.#closed)
      this.#failAll({ kind: 'closed' }, { kind: 'outcome-unknown', stage: 'closed-while-proposed' });
    this.#closed = true;
    return Promise.resolve();
  }

  get #applied(): Slot | undefined {
    return this.#options.state().applied;
  }

  get #next(): Slot {
    return (this.#applied ?? -1) + 1;
  }

  /** Why this server rejects requests; undefined if it accepts them. */
  #refusal(): LogFailure | undefined {
    if (this.#closed) return { kind: 'closed' };
    return this.#options.membership.role.kind === 'primary' ? undefined : this.#notPrimary();
  }

  #notPrimary(): LogFailure {
    const { role, view, unavailableReason } = this.#options.membership;
    const actualRole = role.kind === 'backup' ? `the backup in view ${view.viewNumber}` : 'not the primary';
    const canRedirect = role.kind === 'backup' || role.kind === 'idle';
    return {
      kind: 'not-leader',
      hint: canRedirect ? view.primary : undefined,
      detail: unavailableReason === '' ? `this server is ${actualRole}` : unavailableReason,
    };
  }

  /** The backup may have applied the batch in flight. Queued commands have not been executed. */
  #rejectPending(): void {
    this.#failAll(this.#notPrimary(), { kind: 'outcome-unknown', stage: 'leadership-lost' });
  }

  #failAll(queued: LogFailure, inFlight: LogFailure): void {
    const { proposals } = this.#inFlight ?? { proposals: [] };
    this.#inFlight = undefined;
    for (const proposal of proposals) proposal.settle({ failure: inFlight });
    for (const proposal of this.#queue.drain()) proposal.settle({ failure: queued });
    this.#readers.failAll(queued);
    this.#viewChanged.abort();
  }

  /** Runs at the end of this turn, so that commands proposed in the same turn share a batch. */
  #pumpSoon(): void {
    if (this.#isPumpDue || this.#isPumping || this.#closed) return;
    this.#isPumpDue = true;
    void Promise.resolve().then(() => {
      this.#isPumpDue = false;
      return this.#pump();
    });
  }

  async #pump(): Promise<void> {
    if (this.#isPumping) return;
    this.#isPumping = true;
    try {
      while (this.#takeBatch()) await this.#replicate();
    } catch (error) {
      await this.close();
      this.#options.fatal(error);
    } finally {
      this.#isPumping = false;
    }
  }

  /** Ensures that a batch is in flight. Returns false if there is nothing to replicate or this server must not. */
  #takeBatch(): boolean {
    const { role } = this.#options.membership;
    if (this.#closed || role.kind !== 'primary' || !role.isAcknowledged) return false;
    if (this.#inFlight !== undefined) return true;
    const proposals = this.#queue.takeBatch();
    if (proposals.length === 0 && !this.#readers.hasQueued()) return false;
    this.#inFlight = {
      slot: this.#next,
      proposals,
      readers: this.#readers.takeQueued(),
      timeoutMs: Math.min(firstTimeoutMs, this.#options.roundTimeoutMs),
    };
    return true;
  }

  /** Commits the batch if the backup acknowledges it; otherwise waits for the retry delay or the next view. */
  async #replicate(): Promise<void> {
    const { membership, clock, onStaleView } = this.#options;
    const { role } = membership;
    const batch = this.#inFlight;
    if (role.kind !== 'primary' || batch === undefined) return;
    if (role.backup === undefined) {
      this.#commit(batch);
      return;
    }
    const { signal } = this.#viewChanged;
    const answer = await this.#forward(role.backup, batch, signal);
    if (signal.aborted || this.#inFlight !== batch) return;
    if (answer === 'acknowledged') {
      this.#commit(batch);
      return;
    }
    if (answer === 'stale') onStaleView();
    await clock.sleep(retryMs, signal);
  }

  /** Ignores an acknowledgement if a state transfer has started since: the backup may be another process now. */
  async #forward(
    backup: ServerAddress,
    batch: InFlightBatch<Result>,
    signal: CancelSignal,
  ): Promise<ForwardAnswer['kind'] | 'failed'> {
    const { membership, latestTransfer, forward, roundTimeoutMs } = this.#options;
    const { slot, proposals, timeoutMs } = batch;
    const { senderView } = membership;
    if (senderView === undefined) return 'failed';
    const transfer = latestTransfer();
    batch.timeoutMs = Math.min(2 * timeoutMs, roundTimeoutMs);
    const commands = proposals.map(({ command }) => command);
    try {
      const message = { senderView, slot, commands, transfer };
      const { kind } = await forward(backup, message, { timeoutMs, signal });
      return kind === 'acknowledged' && latestTransfer() !== transfer ? 'not-ready' : kind;
    } catch {
      return 'failed';
    }
  }

  #commit({ slot, proposals, readers }: InFlightBatch<Result>): void {
    const { state, trace } = this.#options;
    checkPrimarySlot(this.#applied, slot);
    const commands = proposals.map(({ command }) => command);
    const results = commands.length === 0 ? [] : state().apply(slot, commands);
    this.#inFlight = undefined;
    trace(commands.length > 0 ? 'applied' : 'read-confirmed', { slot, commands: commands.length });
    proposals.forEach((proposal, index) => {
      const result = results[index];
      if (result === undefined) throw new Error(`the apply of slot ${slot} returned too few results`);
      proposal.settle({ result });
    });
    this.#readers.pass(readers);
  }
}
