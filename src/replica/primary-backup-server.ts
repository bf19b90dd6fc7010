import { serverAddress, type ServerAddress, type ServerIncarnation } from '../engines/primary-backup/ids.js';
import type { BackupLink, ViewLink } from '../engines/primary-backup/messages.js';
import { PrimaryBackupReplica } from '../engines/primary-backup/replica.js';
import type { LogObserver } from '../replicated-log/observer.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import type { Clock } from '../runtime/clock.js';
import { Listeners } from '../runtime/events.js';
import type { Logger } from '../runtime/logger.js';
import { ampleMemory, type MemoryPlan } from '../runtime/memory-plan.js';
import type { Random } from '../runtime/random.js';
import { initialAdministration, missingAccessFile, type Administration } from '../state/administration.js';
import { initialAuth } from '../state/auth/auth.js';
import { coversEarlierCopies, decodeResult, encodeResult } from '../state/codec/result-wire.js';
import { defaultRequestLimits, type SessionParameters } from '../state/limits.js';
import { KeyValueStateMachine, type ApplyObserver } from '../state/machine.js';
import type { Result } from '../state/operation.js';
import { ReadView } from '../state/reads/read-view.js';
import { primaryBackupVersion } from '../state/versions.js';
import { WaitingResponses } from '../state/reads/waiting-responses.js';
import { KeyValueFrontend } from './requests/frontend.js';
import { ReadProbe } from './health/read-probe.js';
import type { RequestQueue } from './queue/request-queue.js';
import type { BackendIdentity, ServiceBackend } from './service-backend.js';
import { readyToSave, snapshotChunks } from './snapshots/provider.js';
import type { TransferChunk } from './snapshots/transfer.js';
import type { ReplicaStatus, ViewStatus } from './status.js';

export interface PrimaryBackupServerOptions {
  /** Shown in the status; 0 for none. */
  readonly id: number;
  /** The address for clients; also the server's name in views. */
  readonly address: string;
  /** The address for the other servers. */
  readonly peerAddress: string;
  readonly incarnation: ServerIncarnation;
  /** The view service's address, shown in the status. */
  readonly viewService: string;
  readonly viewLink: ViewLink;
  readonly openLink: (server: ServerAddress) => BackupLink;
  readonly sessionParameters: SessionParameters;
  /** Default false. */
  readonly hasAccessFile?: boolean;
  readonly pingIntervalMs: number;
  /** Longest timeout of a forward to the backup. */
  readonly roundTimeoutMs: number;
  /** Default: the greatest sizes. */
  readonly memoryPlan?: MemoryPlan;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly observer?: LogObserver | undefined;
  readonly onApplied?: ApplyObserver;
  /** Called at named points; tests crash the process there. */
  readonly trace?: (event: string) => void;
  /** Called when this server closes itself after a fatal error. */
  readonly onFailure: (error: unknown) => void;
}

const protectedAdministration: Administration = {
  ...initialAdministration,
  auth: { ...initialAuth, isProtected: true },
};

/**
 * The key/value service on primary/backup. It shares store, sessions and frontend with `Replica`, but has no disk and no
 * hello protocol: the view service decides the membership.
 */
export class PrimaryBackupServer implements ServiceBackend {
  readonly replica: PrimaryBackupReplica<Result, KeyValueStateMachine>;
  readonly #options: PrimaryBackupServerOptions;
  readonly frontend: KeyValueFrontend;
  readonly readProbe: ReadProbe;
  readonly #waitingResponses: WaitingResponses;
  readonly #closing = new AbortController();

  constructor(options: PrimaryBackupServerOptions) {
    const { address, sessionParameters, onApplied, observer, logger } = options;
    this.#options = options;
    this.replica = new PrimaryBackupReplica<Result, KeyValueStateMachine>({
      ...options,
      me: serverAddress(address),
      viewLink: { ping: this.#ping },
      results: { encode: encodeResult, decode: decodeResult, coversEarlierCopies },
      newState: () =>
        new KeyValueStateMachine({
          // This engine sets no limits, and servers of the previous release can load this version.
          initialStateVersion: primaryBackupVersion.number,
          sessionParameters,
          observer,
          ...(onApplied && { onApply: onApplied }),
        }),
      trace: (event, details) => {
        options.trace?.(event);
        logger.debug(event, event, details);
      },
      fatal: this.fail,
    });
    const { replica } = this;
    const { memoryPlan = ampleMemory } = options;
    this.#waitingResponses = new WaitingResponses(memoryPlan.bytesFor('waitingResponses'), options.clock, {
      // A state transfer replaces the state.
      get versions() {
        return replica.state.versions;
      },
    });
    const { membership, router } = replica;
    this.frontend = new KeyValueFrontend({
      log: router,
      // Other servers than the primary have no current state to read.
      reads: () => (membership.role.kind === 'primary' ? 'barrier' : 'log'),
      parameters: sessionParameters,
      view: () => this.view(),
      read: (operation) => this.replica.state.store.get(operation),
      clusterId: () => this.replica.membership.viewService,
      clock: options.clock,
      random: options.random,
      closing: this.#closing.signal,
    });
    this.readProbe = new ReadProbe({
      // Only the primary has a barrier. The other servers pass reads on through its log, and a probe must not write.
      readBarrier: (signal) =>
        membership.role.kind === 'primary' ? router.readBarrier(signal) : Promise.resolve(),
      isDue: () => this.#fillsRole,
      electionTimeoutMs: 0,
      clock: options.clock,
      closing: this.#closing.signal,
    });
  }

  /** This engine has no replicated users, so the view service records that the cluster is protected. No server serves before it has a view. */
  readonly #ping: ViewLink['ping'] = async (ping, callOptions) => {
    const { viewLink, hasAccessFile = false } = this.#options;
    const state = await viewLink.ping({ ...ping, ...(hasAccessFile && { hasAccessFile }) }, callOptions);
    if (state.isProtected === true) this.administration = protectedAdministration;
    return state;
  };

  get #accessTrouble(): string {
    const isMissing = this.administration.auth.isProtected === true && this.#options.hasAccessFile !== true;
    return isMissing ? missingAccessFile : '';
  }

  get queue(): RequestQueue {
    return this.frontend.queue;
  }

  /** Starts to ping the view service. */
  start(): void {
    this.replica.start();
  }

  get identity(): BackendIdentity {
    const { id } = this.#options;
    return { clusterId: this.replica.membership.viewService ?? '', replica: id, round: 1 };
  }

  /** The backup receives results instead of commands, so this engine offers KVService alone. */
  view(): ReadView {
    return new ReadView(undefined, this.#options.clock, undefined, undefined, this.#waitingResponses);
  }

  readonly membersHash = 0;
  administration = initialAdministration;
  readonly requestLimits = defaultRequestLimits;
  readonly space = { limits: undefined, members: [], fullDisks: [] };
  readonly voting = undefined;
  readonly memoryPlan = ampleMemory;
  readonly stateChanged = new Listeners<[]>();
  readonly hasLeader = false;
  readonly electionTimeoutMs = Infinity;
  readonly leaseRemainingMs = (): undefined => undefined;

  get leaderAddress(): string | undefined {
    return this.replica.router.primary;
  }

  /** The state in chunks; includes every write that completed before this call. @throws LogError unless this is the primary */
  async *save(signal: CancelSignal): AsyncIterable<TransferChunk> {
    await readyToSave(this.replica.log, this.replica.state, signal);
    yield* snapshotChunks(this.replica.state, this.#options.clock);
  }

  get serving(): boolean {
    return this.#fillsRole && this.readProbe.trouble === '' && this.#accessTrouble === '';
  }

  /** Whether the primary accepts requests, the backup has the state, or an idle server can pass requests on. */
  get #fillsRole(): boolean {
    const { role, view, unavailableReason } = this.replica.membership;
    if (this.#closing.signal.aborted) return false;
    switch (role.kind) {
      case 'primary':
        return role.isAcknowledged;
      case 'backup':
        return role.transfer !== undefined;
      case 'idle':
        return view.primary !== undefined && unavailableReason === '';
      case 'uninitialized':
      case 'disowned':
        return false;
    }
  }

  status(): ReplicaStatus {
    const { id, address, peerAddress, incarnation } = this.#options;
    const { state, log, membership, unavailableReason } = this.replica;
    return {
      id,
      address,
      peerAddress,
      engine: 'primary-backup',
      clusterId: membership.viewService ?? '',
      incarnation,
      serving: this.serving,
      log: log.status(),
      leader: undefined,
      openSessions: state.sessions.size,
      repliesBytes: state.sessions.repliesBytes,
      firstClientId: state.sessions.firstClientId,
      nextClientId: state.sessions.nextClientId,
      keyCount: state.store.size,
      stateVersion: state.stateVersion,
      peers: [],
      refusals: this.replica.refusals,
      storage: undefined,
      agreedCheckpoint: undefined,
      digestChecks: undefined,
      trouble: this.#accessTrouble || unavailableReason || (this.#fillsRole ? this.readProbe.trouble : ''),
      digest: Buffer.from(state.digest()).toString('hex'),
      view: this.#viewStatus(),
      voters: undefined,
    };
  }

  /** Stops this server after a fatal error. */
  readonly fail = (error: unknown): void => {
    if (this.#closing.signal.aborted) return;
    this.#options.logger.error('replica-stopped', 'stopping: continuing could corrupt state', {
      error: String(error),
    });
    this.close().catch(() => undefined);
    this.#options.onFailure(error);
  };

  /** Requests in flight fail with an unknown outcome, queued ones as not executed. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.replica.close();
  }

  #viewStatus(): ViewStatus {
    const { view, role, isAcknowledged } = this.replica.membership;
    return {
      viewService: this.#options.viewService,
      ...view,
      isAcknowledged,
      role: describeRole(role),
    };
  }
}

function describeRole(
  part: PrimaryBackupReplica<unknown, KeyValueStateMachine>['membership']['role'],
): string {
  if (part.kind === 'backup' && part.transfer === undefined) return 'backup (no state)';
  return part.kind;
}
