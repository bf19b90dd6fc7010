// Starts a process with `--auto-join`. The rules are in replica/membership/seats.ts.

import type { MemberOption } from '../../bootstrap/members.js';
import { realClock } from '../../nodejs/clock.js';
import { realRandom } from '../../nodejs/random.js';
import { RemovedFromCluster } from '../../replica/membership/admission.js';
import type { NewestBackup } from '../../replica/membership/restoring-seat.js';
import {
  firstStep,
  isForming,
  offersIn,
  type EmptySeat,
  type FirstStep,
  type Survey,
} from '../../replica/membership/seats.js';
import { replicaId } from '../../replicated-log/ids.js';
import { errorMessage } from '../../runtime/errors.js';
import type { ReplicaConfig } from '../config.js';
import { JoinError } from '../join.js';
import { runReplica, type VotingReplica } from '../start-replica.js';
import { openTls, type ReplicaTls } from '../tls.js';
import {
  deleteRemoved,
  discardIncompleteRestore,
  hasReplica,
  offsiteObstacle,
  remainsCheck,
  setAside,
} from './directory.js';
import { SeatKeeper } from './keeper.js';
import { Lobby } from './lobby.js';
import { OfferReader, type RestoreRequest } from './offer.js';
import type { ReadRoster } from './roster.js';
import { serveSeat, surveySeats } from './survey.js';

const pollMs = 500;
const reminderMs = 30_000;
/** The seat then asks again which peers serve. */
const joinTimeoutMs = 10_000;
const cleanupIntervalMs = 1000;

/** The backup with which a new cluster begins. */
export interface FirstRestore {
  readonly request: RestoreRequest;
  /** Creates the data directory of a cluster that has only this member. @param ofOthers the newest backup of each other seat */
  readonly run: (member: MemberOption, ofOthers: readonly NewestBackup[]) => Promise<void>;
}

export interface SeatOptions {
  readonly own: MemberOption;
  /** The addresses of all other seats, also of those that are out of use. */
  readonly others: readonly string[];
  /** See `FoundingPlan.founder`. */
  readonly founder: string | undefined;
  /** The file of `--offsite-report`. */
  readonly offsiteReport: string | undefined;
  readonly dataDirectory: string;
  readonly engine: string | undefined;
  readonly readRoster: ReadRoster;
  /** Whether a new replica takes the seat after a removal. With fixed seats, an operator has removed it, and a restart must not undo that. */
  readonly followsRoster: boolean;
  readonly restore: FirstRestore | undefined;
}

/** Why a process without a replica waits. */
export interface Waiting {
  readonly reason: string;
  /** Whether no peer has data, and some have not started yet. */
  readonly awaitsFounders: boolean;
}

export interface SeatedReplica extends VotingReplica {
  isSeated(): boolean;
}

type Cluster = ReplicaConfig['cluster'];

/** Takes a seat: continues with the data directory, or else joins or founds the cluster. Waits for as long as neither is safe. */
export class SeatStart {
  readonly #hasRemains: () => Promise<boolean>;
  readonly #offers: OfferReader | undefined;
  #lastSurvey: Survey = new Map();
  #hasMetAll = false;
  #logged = { reason: '', atMs: -Infinity };

  constructor(
    private readonly config: ReplicaConfig,
    private readonly seat: SeatOptions,
    private readonly onWaiting: (waiting: Waiting) => void,
  ) {
    this.#hasRemains = remainsCheck(seat.dataDirectory, config.backups?.directory);
    this.#offers = seat.restore && new OfferReader(seat.restore.request);
  }

  /** @throws as `startReplica`, and what the restore throws */
  async run(): Promise<SeatedReplica> {
    const { others, followsRoster } = this.seat;
    const tls = await openTls(this.config, this.config.logger);
    for (;;) {
      const hasData = await this.#hasReplica();
      const cluster = hasData ? joining(others) : await this.#awaitCluster(tls);
      try {
        return await this.#runReplica(cluster, tls);
      } catch (error) {
        if (error instanceof RemovedFromCluster && followsRoster) await this.#setAside();
        else if (error instanceof JoinError && !hasData) this.#report(error.message);
        else throw error;
      }
      await realClock.sleep(pollMs);
    }
  }

  #hasReplica(): Promise<boolean> {
    return hasReplica(this.seat.dataDirectory, this.seat.restore !== undefined);
  }

  async #setAside(): Promise<void> {
    const { dataDirectory } = this.seat;
    await setAside(dataDirectory);
    this.config.logger.warn('directory-set-aside', 'this replica was removed; a new one can take its seat', {
      dataDirectory,
    });
  }

  async #awaitCluster(tls: ReplicaTls): Promise<Cluster> {
    const { listeners, furtherListeners = [], peerAddress, logger } = this.config;
    const { own, restore, others, engine, dataDirectory } = this.seat;
    await using lobby = new Lobby(await this.#ownReport());
    const metrics = furtherListeners.find(({ use }) => use === 'metrics')?.address;
    await lobby.listen({ own: own.address, peers: listeners.peers ?? peerAddress, metrics }, tls.peers);
    for (;;) {
      // An operator can mount the disk, or restore by hand, while the process waits.
      if (await this.#hasReplica()) return joining(others);
      const step = await this.#confirmedStep(lobby, tls);
      if (step.kind === 'found') break;
      if (step.kind === 'join') {
        if (restore !== undefined) await discardIncompleteRestore(dataDirectory);
        return joining(step.endpoints);
      }
      lobby.reason = step.reason;
      await realClock.sleep(pollMs);
    }
    logger.info('cluster-founded', 'all members are empty; creating a new cluster', {
      restores: restore !== undefined,
    });
    if (restore === undefined) {
      const me = replicaId(own.id);
      const members = [{ id: me, address: own.address }];
      return { kind: 'founder', me, members, engine, clusterId: realRandom.hex(32) };
    }
    lobby.reason = 'restoring the backup';
    this.onWaiting({ reason: lobby.reason, awaitsFounders: false });
    const offers = [...offersIn(this.#lastSurvey).values()];
    const newestBackups = offers.flatMap(({ newestBackup }) => newestBackup ?? []);
    await restore.run(own, newestBackups);
    return joining(others);
  }

  async #ownReport(): Promise<EmptySeat> {
    const { founder, restore, offsiteReport } = this.seat;
    const offsite = await offsiteObstacle(offsiteReport);
    const hasRemains = offsite !== undefined || (await this.#hasRemains());
    const offer = this.#offers?.offer;
    return { kind: 'empty', founder, restores: restore !== undefined, hasRemains, offsite, offer };
  }

  /**
   * While a directory changes, two seats can each find that they are the founder. So a founder first announces itself, and then asks
   * again. At least one of the two then sees the other, and steps back.
   */
  async #confirmedStep(lobby: Lobby, tls: ReplicaTls): Promise<FirstStep> {
    const report = await this.#ownReport();
    lobby.report = report;
    const step = await this.#nextStep(report, tls);
    if (step.kind !== 'found') return step;
    lobby.report = { kind: 'holding', replica: undefined, stop: 'none' };
    const confirmed = await this.#nextStep(report, tls);
    if (confirmed.kind !== 'found') lobby.report = report;
    return confirmed;
  }

  async #nextStep(report: EmptySeat, tls: ReplicaTls): Promise<FirstStep> {
    const { own, others, readRoster } = this.seat;
    const roster = await readRoster().catch(errorMessage);
    if (typeof roster === 'string') return this.#report(`cannot read the number of members: ${roster}`);
    const { survey, failures } = await surveySeats(others, tls.toPeers);
    this.#lastSurvey = survey;
    const isNew = survey.values().every(({ kind }) => kind === 'empty');
    // The flags of a restore can stay set, and a seat that joins need not read its backups.
    if (isNew) this.#offers?.refresh();
    const step = firstStep(own.address, report, roster.seats, survey);
    if (step.kind !== 'wait') return step;
    const silent = [...failures].filter(([address]) => roster.seats.includes(address));
    this.#hasMetAll ||= silent.length === 0;
    return this.#report(step.reason, isNew && !this.#hasMetAll, Object.fromEntries(silent));
  }

  #report(reason: string, awaitsFounders = false, silent: Readonly<Record<string, string>> = {}): FirstStep {
    this.onWaiting({ reason, awaitsFounders });
    const nowMs = realClock.now();
    if (reason !== this.#logged.reason || nowMs - this.#logged.atMs > reminderMs) {
      this.#logged = { reason, atMs: nowMs };
      this.config.logger.warn('seat-waiting', 'the data directory is empty; waiting', { reason, silent });
    }
    return { kind: 'wait', reason };
  }

  async #runReplica(cluster: Cluster, tls: ReplicaTls): Promise<SeatedReplica> {
    const { config } = this;
    const { own, others, readRoster, dataDirectory, followsRoster } = this.seat;
    const { logger } = config;
    const closing = new AbortController();
    let keeper: SeatKeeper | undefined;
    let isRemoved = false;
    const onFailure = (error: unknown): void => {
      isRemoved ||= error instanceof RemovedFromCluster;
      config.onFailure(error);
    };
    // The founder has asked its peers, so it need not listen for them.
    const settings = { ...config.settings, listensFirst: false };
    const running = await runReplica({ ...config, cluster, settings, onFailure }, (replica, peerServer) => {
      const survey = async () => (await surveySeats(others, tls.toPeers)).survey;
      keeper = new SeatKeeper({
        address: own.address,
        replica,
        readRoster,
        survey,
        clock: realClock,
        logger,
      });
      serveSeat(peerServer, keeper);
      // No client can make a reservation yet. The seats count as reserved, like the initial members of any cluster.
      replica.memberOperations.admitUnreserved(
        (address) => isForming(replica.membership) && others.includes(address),
      );
      // A write would be acknowledged with only one copy (R34).
      return (socket, serve) => (isForming(replica.membership) ? socket.destroy() : serve());
    });
    const isSeated = (): boolean => keeper?.isSeated === true;
    const cleanUp = async (): Promise<void> => {
      while (!isSeated() && !closing.signal.aborted) await realClock.sleep(cleanupIntervalMs, closing.signal);
      if (!closing.signal.aborted) await deleteRemoved(dataDirectory);
    };
    void keeper?.run(closing.signal);
    // The next start tries again.
    cleanUp().catch(() => undefined);
    const closeReplica = running.close.bind(running);
    const close = async (): Promise<void> => {
      closing.abort();
      await closeReplica();
      // The volume may be kept for long, and its next cluster can be a restored one, which would not know this replica.
      if (isRemoved && followsRoster) await this.#setAside();
    };
    return Object.assign(running, { close, [Symbol.asyncDispose]: close, isSeated });
  }
}

const joining = (endpoints: readonly string[]): Cluster => ({
  kind: 'joiner',
  endpoints,
  timeoutMs: joinTimeoutMs,
});
