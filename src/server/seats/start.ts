// Gives the steps of replica/membership/seat-start.ts the files, sockets and replica of a real process.

import type { MemberOption } from '../../bootstrap/members.js';
import { realClock } from '../../nodejs/clock.js';
import { realRandom } from '../../nodejs/random.js';
import type { NewestBackup } from '../../replica/membership/restoring-seat.js';
import {
  SeatStart as StartSteps,
  type ReplicaHooks,
  type ReplicaOrigin,
  type SeatBackups,
  type SeatSettings,
  type Waiting,
} from '../../replica/membership/seat-start.js';
import type { EmptySeat, SeatReport } from '../../replica/membership/seats.js';
import { replicaId } from '../../replicated-log/ids.js';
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
import { Lobby } from './lobby.js';
import { OfferReader, type RestoreRequest } from './offer.js';
import { suggestsUninstall } from './roster.js';
import { serveSeat, surveySeats } from './survey.js';

/** The seat then asks again which peers serve. */
const joinTimeoutMs = 10_000;

/** The backup with which a new cluster begins. */
export interface FirstRestore {
  readonly request: RestoreRequest;
  /** See `SeatBackups.restore`. */
  readonly run: (member: MemberOption, ofOthers: readonly NewestBackup[]) => Promise<void>;
}

export interface SeatOptions extends Omit<SeatSettings, 'address'> {
  readonly own: MemberOption;
  /** The file of `--offsite-report`. */
  readonly offsiteReport: string | undefined;
  readonly dataDirectory: string;
  readonly engine: string | undefined;
  readonly restore: FirstRestore | undefined;
}

export interface SeatedReplica extends VotingReplica {
  isSeated(): boolean;
}

/** Starts a process with `--auto-join`. */
export class SeatStart {
  readonly #hasRemains: () => Promise<boolean>;

  constructor(
    private readonly config: ReplicaConfig,
    private readonly seat: SeatOptions,
    private readonly onWaiting: (waiting: Waiting) => void,
  ) {
    this.#hasRemains = remainsCheck(seat.dataDirectory, config.backups?.directory);
  }

  /** @throws as `startReplica`, and what the restore throws */
  async run(): Promise<SeatedReplica> {
    const { own, others, dataDirectory, restore } = this.seat;
    const { logger } = this.config;
    const tls = await openTls(this.config, logger);
    const steps = new StartSteps(
      { ...this.seat, address: own.address },
      {
        hasReplica: () => hasReplica(dataDirectory, restore !== undefined),
        findRemains: () => this.#findRemains(),
        setAside: () => this.#setAside(),
        deleteRemoved: () => deleteRemoved(dataDirectory),
        backups: restore && this.#backupsOf(restore),
        openLobby: (report) => this.#openLobby(report, tls),
        survey: () => surveySeats(others, tls.toPeers),
        startReplica: (origin, hooks) => this.#startReplica(origin, hooks),
        isJoinFailure: (error) => error instanceof JoinError,
        suggestsUninstall,
        onWaiting: this.onWaiting,
        clock: realClock,
        logger,
      },
    );
    const { running, close, isSeated } = await steps.run();
    return Object.assign(running, { close, [Symbol.asyncDispose]: close, isSeated });
  }

  async #findRemains(): Promise<Pick<EmptySeat, 'hasRemains' | 'offsite'>> {
    const offsite = await offsiteObstacle(this.seat.offsiteReport);
    return { offsite, hasRemains: offsite !== undefined || (await this.#hasRemains()) };
  }

  async #setAside(): Promise<void> {
    const { dataDirectory } = this.seat;
    await setAside(dataDirectory);
    this.config.logger.warn('directory-set-aside', 'this replica was removed; a new one can take its seat', {
      dataDirectory,
    });
  }

  #backupsOf({ request, run }: FirstRestore): SeatBackups {
    const { own, dataDirectory } = this.seat;
    const reader = new OfferReader(request);
    return {
      offer: () => reader.offer,
      refresh: () => reader.refresh(),
      restore: (ofOthers) => run(own, ofOthers),
      discardIncompleteRestore: () => discardIncompleteRestore(dataDirectory),
    };
  }

  async #openLobby(report: SeatReport, tls: ReplicaTls): Promise<Lobby> {
    const { listeners, furtherListeners = [], peerAddress } = this.config;
    const metrics = furtherListeners.find(({ use }) => use === 'metrics')?.address;
    const addresses = { own: this.seat.own.address, peers: listeners.peers ?? peerAddress, metrics };
    const lobby = new Lobby(report);
    try {
      await lobby.listen(addresses, tls.peers);
      return lobby;
    } catch (error) {
      await lobby[Symbol.asyncDispose]();
      throw error;
    }
  }

  #startReplica(origin: ReplicaOrigin, hooks: ReplicaHooks): Promise<VotingReplica> {
    const { config } = this;
    const cluster = this.#clusterOf(origin);
    const onFailure = (error: unknown): void => {
      hooks.onFailure(error);
      config.onFailure(error);
    };
    // The founder has asked its peers, so it need not listen for them.
    const settings = { ...config.settings, listensFirst: false, hasSeat: true };
    return runReplica({ ...config, cluster, settings, onFailure }, (replica, peerServer) => {
      const keeper = hooks.onOpen(replica);
      serveSeat(peerServer, keeper);
      return (socket, serve) => (keeper.admitsClients ? serve() : socket.destroy());
    });
  }

  #clusterOf(origin: ReplicaOrigin): ReplicaConfig['cluster'] {
    if (origin.kind === 'join')
      return { kind: 'joiner', endpoints: origin.endpoints, timeoutMs: joinTimeoutMs };
    const { own, engine } = this.seat;
    const me = replicaId(own.id);
    const members = [{ id: me, address: own.address }];
    return { kind: 'founder', me, members, engine, clusterId: realRandom.hex(32) };
  }
}
