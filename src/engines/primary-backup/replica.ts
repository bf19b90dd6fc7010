import { numberedChunks } from '../../replicated-log/snapshot-chunks.js';
import { PeerRefusal, type RefusalCause } from '../../replicated-log/peer-registry.js';
import type { CommandChecker, Snapshotable } from '../../replicated-log/state-machine.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Trace } from '../../runtime/events.js';
import type { Logger } from '../../runtime/logger.js';
import { CommandRouter, type ResultCodec } from './command-router.js';
import type { ServerAddress, ServerIncarnation } from './ids.js';
import type {
  BackupLink,
  Forward,
  ForwardAnswer,
  SenderView,
  StateChunk,
  ViewLink,
  ViewState,
} from './messages.js';
import { Pinger } from './pinger.js';
import { PrimaryBackupLog, type ReplicaState } from './primary-backup-log.js';
import { ViewMembership } from './role.js';
import { transferState } from './state-transfer.js';
import type { LogObserver } from '../../replicated-log/observer.js';

/** The replicated state of a server. */
type ServerState<Result> = ReplicaState<Result> & CommandChecker & Snapshotable;

export interface PrimaryBackupReplicaOptions<Result, State extends ServerState<Result>> {
  /** This server's address, which is also its name in views. */
  readonly me: ServerAddress;
  readonly incarnation: ServerIncarnation;
  readonly viewLink: ViewLink;
  readonly openLink: (server: ServerAddress) => BackupLink;
  /** Creates an empty state. */
  readonly newState: () => State;
  readonly results: ResultCodec<Result>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly pingIntervalMs: number;
  /** Longest timeout of a forward to the backup. */
  readonly roundTimeoutMs: number;
  readonly trace: Trace;
  readonly observer?: LogObserver | undefined;
  /** Called after an invariant violation or a failed apply. The replica is closed then. */
  readonly fatal: (error: unknown) => void;
}

/** Rejects a request of another server because this one is not its primary. The sender retries. */
export class NotPrimary extends Error {}

/** Results in one answer to another server. A single result may exceed it. */
const resultsLimitBytes = 1024 * 1024;

/**
 * A primary/backup server. The view service assigns its role. The primary orders operations and forwards them to the
 * backup. The backup fetches the primary's state, and then applies what the primary forwards in the same view. All state
 * is in memory, so a server is empty after a restart.
 */
export class PrimaryBackupReplica<Result, State extends ServerState<Result>> {
  readonly membership: ViewMembership;
  readonly log: PrimaryBackupLog<Result>;
  /** Executes the commands of clients, here or at the primary. */
  readonly router: CommandRouter<Result>;
  /** Messages of other servers that were refused, by cause. */
  readonly refusals = new Map<RefusalCause, number>();
  readonly #options: PrimaryBackupReplicaOptions<Result, State>;
  readonly #pinger: Pinger;
  readonly #links = new Map<ServerAddress, BackupLink>();
  #state: State;
  /** Number of state transfers started by this server, in all views. */
  #transfers = 0;
  #transferAbort: AbortController | undefined;
  #viewServiceProblem = '';
  #closed = false;

  constructor(options: PrimaryBackupReplicaOptions<Result, State>) {
    const { me, incarnation, viewLink, clock, pingIntervalMs, trace } = options;
    this.#options = options;
    this.#state = options.newState();
    this.membership = new ViewMembership(me, incarnation);
    this.#pinger = new Pinger({
      link: viewLink,
      intervalMs: pingIntervalMs,
      clock,
      nextPing: () => this.membership.ping,
      onViewState: (state) => this.#onViewState(state),
      onError: (error) => this.#viewServiceFailed(error),
    });
    this.log = new PrimaryBackupLog<Result>({
      membership: this.membership,
      state: () => this.#state,
      clock,
      latestTransfer: () => this.#transfers,
      forward: (backup, forward, callOptions) => this.#linkTo(backup).forward(forward, callOptions),
      roundTimeoutMs: options.roundTimeoutMs,
      onStaleView: () => this.#pinger.pingIfStale(),
      fatal: (error) => this.#fail(error),
      trace,
      observer: options.observer,
    });
    this.router = new CommandRouter<Result>({
      ...options,
      membership: this.membership,
      log: this.log,
      execute: (primary, commands, callOptions) => this.#linkTo(primary).execute(commands, callOptions),
    });
  }

  get state(): State {
    return this.#state;
  }

  /** Why this server does not fully participate; empty if it does. */
  get unavailableReason(): string {
    return this.membership.unavailableReason || this.#viewServiceProblem;
  }

  /** Starts to ping the view service. */
  start(): void {
    this.#pinger.pingNow();
  }

  close(): Promise<void> {
    this.#closed = true;
    this.#pinger.close();
    this.#transferAbort?.abort();
    for (const link of this.#links.values()) link.close();
    this.#links.clear();
    this.router.close();
    return this.log.close();
  }

  /** Counts and logs a message that no healthy server sends. Returns the error to throw. */
  refuse(problem: string): PeerRefusal {
    this.refusals.set('garbled', (this.refusals.get('garbled') ?? 0) + 1);
    this.#options.logger.warn('peer-message-refused', 'rejected a message from a server', { why: problem });
    return new PeerRefusal('garbled', problem);
  }

  /** @throws PeerRefusal */
  handleForward(forward: Forward): ForwardAnswer {
    const decision = this.membership.checkForward(forward);
    switch (this.#closed ? 'not-ready' : decision.kind) {
      case 'accept':
        return this.#applyForward(forward);
      case 'transfer-required':
        this.membership.requireTransfer();
        this.#startTransfer();
        return { kind: 'not-ready' };
      case 'unknown-view':
        this.#pinger.pingIfStale();
        return { kind: 'not-ready' };
      case 'stale':
        return { kind: 'stale', viewNumber: this.membership.view.viewNumber };
      case 'not-ready':
        return { kind: 'not-ready' };
    }
  }

  /**
   * Sends the current state to the backup. The primary applies no batch from now on until a backup with this transfer has
   * acknowledged it, so the transferred state needs no later additions.
   * @throws NotPrimary unless this server is the primary and the sender its backup in the requested view
   */
  async *handlePull(senderView: SenderView, signal: CancelSignal): AsyncIterable<StateChunk> {
    const { role, view, viewService } = this.membership;
    const { sender, viewNumber } = senderView;
    if (viewNumber > view.viewNumber) this.#pinger.pingIfStale();
    const isOwnBackup =
      role.kind === 'primary' &&
      role.backup === sender &&
      viewService === senderView.viewService &&
      view.viewNumber === viewNumber;
    if (!isOwnBackup || this.#closed) {
      throw new NotPrimary(`${this.#options.me} is not the primary of ${sender} in view ${viewNumber}`);
    }
    this.#transfers += 1;
    const transfer = this.#transfers;
    for (const chunk of numberedChunks(this.#state.snapshot())) {
      if (signal.aborted) return;
      yield { chunk, transfer };
      await this.#options.clock.sleep(0);
    }
  }

  /**
   * Executes commands of another server. Never passes them on, so a command travels at most one hop.
   * @throws NotPrimary unless this server is the primary, and PeerRefusal; then nothing has been executed
   */
  async handleExecute(commands: readonly Uint8Array[], signal: CancelSignal): Promise<readonly Uint8Array[]> {
    if (this.membership.role.kind !== 'primary')
      throw new NotPrimary(`${this.#options.me} is not the primary`);
    this.#checkCommands(commands);
    const results = await Promise.all(commands.map((command) => this.log.propose({ command, signal })));
    const encoded: Uint8Array[] = [];
    let bytes = 0;
    for (const result of results) {
      const next = this.#options.results.encode(result);
      bytes += next.length;
      if (encoded.length > 0 && bytes > resultsLimitBytes) break;
      encoded.push(next);
    }
    return encoded;
  }

  /** @throws PeerRefusal if a command cannot be applied */
  #checkCommands(commands: readonly Uint8Array[]): void {
    try {
      for (const command of commands) this.#state.check(command);
    } catch (error) {
      throw this.refuse(errorMessage(error));
    }
  }

  #applyForward({ slot, commands }: Forward): ForwardAnswer {
    const next = (this.#state.applied ?? -1) + 1;
    // The primary sends the slots in order, and may resend earlier ones.
    if (slot > next) throw this.refuse(`slot ${slot} was forwarded, but slot ${next} was expected`);
    this.#checkCommands(commands);
    try {
      const { applied } = this.#state;
      if (slot > (applied ?? -1) && commands.length > 0) {
        this.#state.apply(slot, commands);
        this.#options.trace('followed', { slot, commands: commands.length });
      }
      return { kind: 'acknowledged' };
    } catch (error) {
      this.#fail(error);
      return { kind: 'not-ready' };
    }
  }

  #onViewState(state: ViewState): void {
    if (this.#closed) return;
    this.#viewServiceProblem = '';
    const { viewNumber } = this.membership.view;
    const { kind } = this.membership.role;
    if (!this.membership.update(state)) return;
    const { view, role } = this.membership;
    if (view.viewNumber !== viewNumber || role.kind !== kind) this.#onRoleChange();
    this.log.viewChanged();
    this.router.viewChanged();
    if (role.kind === 'primary' && !role.isAcknowledged) this.#pinger.pingNow();
  }

  #onRoleChange(): void {
    const { view, role, unavailableReason } = this.membership;
    const { logger, trace } = this.#options;
    logger.info('view-changed', 'view changed', { ...view, role: role.kind });
    trace('view', { viewNumber: view.viewNumber, role: role.kind });
    if (role.kind === 'disowned' || role.kind === 'uninitialized')
      logger.error('role-unavailable', unavailableReason);
    this.#transferAbort?.abort();
    this.#closeOldLinks();
    if (role.kind === 'backup') this.#startTransfer();
  }

  #viewServiceFailed(error: unknown): void {
    const why = errorMessage(error);
    if (this.#viewServiceProblem === '')
      this.#options.logger.warn('view-service-unreachable', 'view service is not responding', { why });
    this.#viewServiceProblem =
      'the view service is not responding; this server continues in its current view';
  }

  #startTransfer(): void {
    this.#transferAbort?.abort();
    const abort = new AbortController();
    this.#transferAbort = abort;
    this.#runTransfer(abort.signal).catch((error: unknown) => this.#fail(error));
  }

  async #runTransfer(signal: CancelSignal): Promise<void> {
    const { newState, clock, logger, trace } = this.#options;
    const { role, senderView } = this.membership;
    if (role.kind !== 'backup' || senderView === undefined) return;
    const link = () => this.#linkTo(role.primary);
    const transferred = await transferState({ link, senderView, newState, clock, logger }, signal);
    if (transferred === undefined || signal.aborted) return;
    const { viewNumber } = senderView;
    const { state, transfer } = transferred;
    this.#state = state;
    this.membership.completeTransfer(viewNumber, transfer);
    logger.info('backup-ready', 'received the complete state as backup', {
      viewNumber,
      through: state.applied ?? null,
    });
    trace('pulled', { viewNumber, transfer });
    this.#pinger.pingNow();
  }

  #linkTo(server: ServerAddress): BackupLink {
    const existing = this.#links.get(server);
    if (existing !== undefined) return existing;
    const link = this.#options.openLink(server);
    this.#links.set(server, link);
    return link;
  }

  #closeOldLinks(): void {
    const { primary, backup } = this.membership.view;
    for (const [server, link] of this.#links) {
      if (server === primary || server === backup) continue;
      link.close();
      this.#links.delete(server);
    }
  }

  #fail(error: unknown): void {
    if (this.#closed) return;
    void this.close();
    this.#options.fatal(error);
  }
}
