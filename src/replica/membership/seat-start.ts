/**
 * The start of a process with `--auto-join`: it continues with its data directory, or else joins or founds the cluster, and waits for as
 * long as neither is safe. seats.ts decides each step. The disks, the network and the replica come from a `SeatHost`, so that the server
 * and the simulator run the same steps.
 */
import { Cancellation } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logger.js';
import { RemovedFromCluster } from './admission.js';
import type { NewestBackup, RestoreOffer } from './restoring-seat.js';
import { SeatKeeper, type KeptReplica } from './seat-keeper.js';
import {
  firstStep,
  isForming,
  offersIn,
  type EmptySeat,
  type FirstStep,
  type ReadRoster,
  type SeatReport,
  type Survey,
} from './seats.js';

const pollMs = 500;
const reminderMs = 30_000;
const cleanupIntervalMs = 1000;

/** Why a process without a replica waits. */
export interface Waiting {
  readonly reason: string;
  /** Whether no peer has data, and some have not started yet. */
  readonly awaitsFounders: boolean;
}

/** Answers peers and probes in place of a replica, until it is disposed. */
export interface SeatLobby extends AsyncDisposable {
  report: SeatReport;
  /** What the process waits for. */
  reason: string;
}

/** The backups of a seat with `--restore-from`. */
export interface SeatBackups {
  /** What the last reading has found. */
  readonly offer: () => RestoreOffer;
  /** Begins another reading, unless one is in progress. */
  readonly refresh: () => void;
  /** Creates the data directory of a cluster that has only this member. @param ofOthers the newest backup of each other seat */
  readonly restore: (ofOthers: readonly NewestBackup[]) => Promise<void>;
  /** Empties the data directory if a restore into it was interrupted. */
  readonly discardIncompleteRestore: () => Promise<void>;
}

/** A replica that has its directory already starts like one that joins: it asks the endpoints for the present members. */
export type ReplicaOrigin = Exclude<FirstStep, { readonly kind: 'wait' }>;

export interface ReplicaHooks {
  /** Must be called before the replica listens. The keeper answers the other seats, and decides when clients are admitted. */
  readonly onOpen: (replica: KeptReplica) => SeatKeeper;
  /** Must be called when the replica stops itself. */
  readonly onFailure: (error: unknown) => void;
}

interface Closable {
  close(): Promise<void>;
}

export interface SeatHost<Running extends Closable> {
  /** Whether the data directory belongs to a replica. @throws Error if it has any other content */
  readonly hasReplica: () => Promise<boolean>;
  readonly findRemains: () => Promise<Pick<EmptySeat, 'hasRemains' | 'offsite'>>;
  /** Empties the data directory. Its files count as remains until `deleteRemoved`. */
  readonly setAside: () => Promise<void>;
  readonly deleteRemoved: () => Promise<void>;
  /** Undefined without `--restore-from`. */
  readonly backups: SeatBackups | undefined;
  readonly openLobby: (report: SeatReport) => Promise<SeatLobby>;
  /** Asks the other seats. `failures` has the reason for each that has not answered. */
  readonly survey: () => Promise<{ readonly survey: Survey; readonly failures: ReadonlyMap<string, string> }>;
  readonly startReplica: (origin: ReplicaOrigin, hooks: ReplicaHooks) => Promise<Running>;
  /** Whether `startReplica` has failed because no member admits the replica. */
  readonly isJoinFailure: (error: unknown) => boolean;
  /** See `SeatKeeperOptions`. */
  readonly suggestsUninstall: (error: unknown) => boolean;
  readonly onWaiting: (waiting: Waiting) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface SeatSettings {
  readonly address: string;
  /** The addresses of all other seats, also of those that are out of use. */
  readonly others: readonly string[];
  /** See `FoundingPlan.founder`. */
  readonly founder: string | undefined;
  readonly readRoster: ReadRoster;
  /** Whether a new replica takes the seat after a removal. With fixed seats, an operator has removed it, and a restart must not undo that. */
  readonly followsRoster: boolean;
}

/** A seat whose replica runs. */
export interface OccupiedSeat<Running> {
  readonly running: Running;
  readonly isSeated: () => boolean;
  /** Ends the duties of the seat, and closes the replica. */
  readonly close: () => Promise<void>;
}

export class SeatStart<Running extends Closable> {
  #lastSurvey: Survey = new Map();
  #hasMetAll = false;
  #logged = { reason: '', atMs: -Infinity };

  constructor(
    private readonly seat: SeatSettings,
    private readonly host: SeatHost<Running>,
  ) {}

  /** @throws what the host throws */
  async run(): Promise<OccupiedSeat<Running>> {
    const { host } = this;
    for (;;) {
      const hasData = await host.hasReplica();
      const origin = hasData ? this.#resumption : await this.#awaitCluster();
      try {
        return await this.#occupy(origin);
      } catch (error) {
        if (this.#freesSeat(error)) await host.setAside();
        else if (host.isJoinFailure(error) && !hasData) this.#report(errorMessage(error));
        else throw error;
      }
      await host.clock.sleep(pollMs);
    }
  }

  get #resumption(): ReplicaOrigin {
    return { kind: 'join', endpoints: this.seat.others };
  }

  #freesSeat(error: unknown): boolean {
    return error instanceof RemovedFromCluster && this.seat.followsRoster;
  }

  async #awaitCluster(): Promise<ReplicaOrigin> {
    const { host } = this;
    await using lobby = await host.openLobby(await this.#ownReport());
    for (;;) {
      // An operator can mount the disk, or restore by hand, while the process waits.
      if (await host.hasReplica()) return this.#resumption;
      const step = await this.#confirmedStep(lobby);
      if (step.kind === 'found') return await this.#found(lobby);
      if (step.kind === 'join') {
        await host.backups?.discardIncompleteRestore();
        return step;
      }
      lobby.reason = step.reason;
      await host.clock.sleep(pollMs);
    }
  }

  async #found(lobby: SeatLobby): Promise<ReplicaOrigin> {
    const { backups, logger, onWaiting } = this.host;
    logger.info('cluster-founded', 'all members are empty; creating a new cluster', {
      restores: backups !== undefined,
    });
    if (backups === undefined) return { kind: 'found' };
    lobby.reason = 'restoring the backup';
    onWaiting({ reason: lobby.reason, awaitsFounders: false });
    const offers = [...offersIn(this.#lastSurvey).values()];
    await backups.restore(offers.flatMap(({ newestBackup }) => newestBackup ?? []));
    return this.#resumption;
  }

  async #ownReport(): Promise<EmptySeat> {
    const { backups, findRemains } = this.host;
    const remains = await findRemains();
    const plan = { founder: this.seat.founder, restores: backups !== undefined };
    return { kind: 'empty', ...plan, ...remains, offer: backups?.offer() };
  }

  /**
   * While a directory changes, two seats can each find that they are the founder. So a founder first announces itself, and then asks
   * again. At least one of the two then sees the other, and steps back.
   */
  async #confirmedStep(lobby: SeatLobby): Promise<FirstStep> {
    const report = await this.#ownReport();
    lobby.report = report;
    const step = await this.#nextStep(report);
    if (step.kind !== 'found') return step;
    lobby.report = { kind: 'holding', replica: undefined, stop: 'none' };
    const confirmed = await this.#nextStep(report);
    if (confirmed.kind !== 'found') lobby.report = report;
    return confirmed;
  }

  async #nextStep(report: EmptySeat): Promise<FirstStep> {
    const { address, readRoster } = this.seat;
    const roster = await readRoster().catch(errorMessage);
    if (typeof roster === 'string') return this.#report(`cannot read the number of members: ${roster}`);
    const { survey, failures } = await this.host.survey();
    this.#lastSurvey = survey;
    const isNew = survey.values().every(({ kind }) => kind === 'empty');
    // The flags of a restore can stay set, and a seat that joins need not read its backups.
    if (isNew) this.host.backups?.refresh();
    const step = firstStep(address, report, roster.seats, survey);
    if (step.kind !== 'wait') return step;
    const silent = [...failures].filter(([other]) => roster.seats.includes(other));
    this.#hasMetAll ||= silent.length === 0;
    return this.#report(step.reason, isNew && !this.#hasMetAll, Object.fromEntries(silent));
  }

  #report(reason: string, awaitsFounders = false, silent: Readonly<Record<string, string>> = {}): FirstStep {
    const { clock, logger, onWaiting } = this.host;
    onWaiting({ reason, awaitsFounders });
    const nowMs = clock.now();
    if (reason !== this.#logged.reason || nowMs - this.#logged.atMs > reminderMs) {
      this.#logged = { reason, atMs: nowMs };
      logger.warn('seat-waiting', 'the data directory is empty; waiting', { reason, silent });
    }
    return { kind: 'wait', reason };
  }

  async #occupy(origin: ReplicaOrigin): Promise<OccupiedSeat<Running>> {
    const { host } = this;
    const closing = new Cancellation();
    let keeper: SeatKeeper | undefined;
    let freesSeat = false;
    const running = await host.startReplica(origin, {
      onOpen: (replica) => (keeper = this.#keeperOf(replica)),
      onFailure: (error) => void (freesSeat ||= this.#freesSeat(error)),
    });
    const isSeated = (): boolean => keeper?.isSeated === true;
    const cleanUp = async (): Promise<void> => {
      while (!isSeated() && !closing.aborted) await host.clock.sleep(cleanupIntervalMs, closing);
      if (!closing.aborted) await host.deleteRemoved();
    };
    void keeper?.run(closing);
    // The next start tries again.
    cleanUp().catch(() => undefined);
    // The caller may put `close` in the place of the replica's own method.
    const closeReplica = running.close.bind(running);
    const close = async (): Promise<void> => {
      closing.abort();
      await closeReplica();
      // The volume may be kept for long, and its next cluster can be a restored one, which would not know this replica.
      if (freesSeat) await host.setAside();
    };
    return { running, isSeated, close };
  }

  #keeperOf(replica: KeptReplica): SeatKeeper {
    const { address, others, readRoster } = this.seat;
    const { suggestsUninstall, clock, logger } = this.host;
    // No client can make a reservation yet. The seats count as reserved, like the initial members of any cluster.
    replica.memberOperations.admitUnreserved(
      (joining) => isForming(replica.membership) && others.includes(joining),
    );
    const survey = async (): Promise<Survey> => (await this.host.survey()).survey;
    return new SeatKeeper({ address, replica, readRoster, suggestsUninstall, survey, clock, logger });
  }
}
