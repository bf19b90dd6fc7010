import { openDataDirectory, type DirectoryOptions } from '../../../src/replica/directory/data-directory.js';
import { identityFile, storedIdentity } from '../../../src/replica/directory/identity.js';
import { RemovedFromCluster } from '../../../src/replica/membership/admission.js';
import type { JoinRequest } from '../../../src/replica/membership/join-wire.js';
import type { JoinedCluster } from '../../../src/replica/membership/operations.js';
import type { SeatKeeper } from '../../../src/replica/membership/seat-keeper.js';
import {
  SeatStart,
  type OccupiedSeat,
  type ReplicaHooks,
  type ReplicaOrigin,
  type SeatBackups,
  type SeatHost,
  type SeatLobby,
} from '../../../src/replica/membership/seat-start.js';
import type { SeatReport } from '../../../src/replica/membership/seats.js';
import type { Replica } from '../../../src/replica/replica.js';
import { incarnation, replicaId } from '../../../src/replicated-log/ids.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { errorMessage } from '../../../src/runtime/errors.js';
import type { Logger } from '../../../src/runtime/logger.js';
import type { Random } from '../../../src/runtime/random.js';
import { transportFrom } from '../../../src/sim/clusters/peer-transport.js';
import type { SimulatedReplica } from '../../../src/sim/clusters/simulated-engine.js';
import type { SimulatedProcess } from '../../../src/sim/core/process.js';
import { remoteCall } from '../../../src/sim/network/calls.js';
import { defaultSessionParameters as sessionParameters } from '../../../src/state/limits.js';
import { stateVersions } from '../../../src/state/versions.js';
import { Backup, changeDistanceSlots, historiesIn, offerOf } from './archive.js';
import { handleJoin, join, JoinFailure, searchMembers, type Members } from './joining.js';
import type { Seat, World } from './world.js';

const archiveIntervalMs = 1000;

/** A process with `--auto-join`. It gives the production code a simulated disk, network and clock. */
export class SeatProcess {
  lobby: SeatLobby | undefined;
  /** Set while the replica listens. */
  open: (SimulatedReplica & { readonly keeper: SeatKeeper }) | undefined;
  /** Whether it has decided to create a cluster. */
  isFounder = false;
  /** What an operator last read in the log about a wait. */
  complaint = '';
  readonly #random: Random;
  readonly #logger: Logger;
  #occupied: OccupiedSeat<Replica> | undefined;
  #isExiting = false;

  constructor(
    private readonly world: World,
    private readonly seat: Seat,
    readonly process: SimulatedProcess,
  ) {
    this.#random = world.simulation.randomFor(`process ${process.name}`);
    const log: Logger['info'] = (event, _message, details) => {
      world.note(`${process.name} ${event} ${JSON.stringify(details)}`);
      if (event === 'cluster-founded') world.onFounding(seat, this);
      if (event === 'voters-changed') world.onStep(seat, 'a change of the voters');
      if (event === 'voters-unchanged') this.complaint = String(details?.['error']);
    };
    this.#logger = { debug: () => undefined, info: log, warn: log, error: log };
  }

  async run(): Promise<void> {
    const { world, seat } = this;
    const settings = {
      address: seat.address,
      others: this.#others.map(({ address }) => address),
      founder: seat.restoreFlags === undefined ? world.seats[0]!.address : undefined,
      followsRoster: world.followsRoster,
      readRoster: async () => {
        const addresses = world.seats.map(({ address }) => address);
        const seats = addresses.slice(0, world.roster);
        const vacated = addresses.slice(world.roster);
        await this.process.clock.sleep(this.#random.below(100));
        if (seat.rosterOutages > 0) throw new Error('the API server does not respond');
        return { seats, vacated, isEnding: () => Promise.resolve(false) };
      },
    };
    try {
      this.#occupied = await new SeatStart(settings, this.#host()).run();
    } catch (error) {
      await this.#exit(error);
    }
  }

  get #others(): Seat[] {
    return this.world.seats.filter((other) => other !== this.seat);
  }

  #host(): SeatHost<Replica> {
    const { world, seat } = this;
    return {
      hasReplica: () =>
        Promise.resolve(!seat.isRestoreIncomplete && seat.machine.disk.fileNames().includes(identityFile)),
      findRemains: () => Promise.resolve({ hasRemains: seat.hasRemovedFiles || seat.archive.size > 0 }),
      setAside: () =>
        Promise.try(() => {
          this.#emptyDirectory();
          seat.hasRemovedFiles = true;
          world.count('directories set aside');
        }),
      deleteRemoved: () =>
        Promise.try(() => {
          seat.hasRemovedFiles = false;
        }),
      backups: seat.restoreFlags && this.#backups(seat.restoreFlags.history),
      openLobby: (report) => {
        const close = () =>
          Promise.try(() => {
            this.lobby = undefined;
          });
        this.lobby = { report, reason: '', [Symbol.asyncDispose]: close };
        return Promise.resolve(this.lobby);
      },
      survey: () => this.#survey(),
      startReplica: (origin, hooks) => this.#startReplica(origin, hooks),
      isJoinFailure: (error) => error instanceof JoinFailure,
      suggestsUninstall: () => false,
      onWaiting: ({ reason }) => (this.complaint = reason),
      clock: this.process.clock,
      logger: this.#logger,
    };
  }

  #emptyDirectory(): void {
    const { disk } = this.seat.machine;
    for (const name of disk.fileNames()) disk.removeFile(name);
    this.seat.directory = undefined;
  }

  #backups(history: string): SeatBackups {
    const { world, seat } = this;
    let offer = offerOf(undefined, history);
    return {
      offer: () => offer,
      refresh: () =>
        this.process.after(this.#random.below(800), () => (offer = offerOf(seat.archive, history))),
      restore: async () => {
        seat.isRestoreIncomplete = true;
        this.#emptyDirectory();
        world.onStep(seat, 'a restore');
        const cluster = this.#newCluster();
        const state = historiesIn(seat.archive, history).at(-1)![1].load(cluster.founders);
        state.beginCluster(0);
        const { log } = await this.#openDirectory(cluster, { initialSnapshot: state.snapshot() });
        await log.close();
        seat.isRestoreIncomplete = false;
        seat.directory = cluster;
        world.count(seat === world.seats[0] ? 'restores by the first seat' : 'restores by a later seat');
      },
      discardIncompleteRestore: () =>
        Promise.try(() => {
          if (!seat.isRestoreIncomplete) return;
          this.#emptyDirectory();
          seat.isRestoreIncomplete = false;
          world.count('incomplete restores discarded');
        }),
    };
  }

  #endsTo({ address }: Seat) {
    const { network } = this.world.simulation;
    return { network, from: this.seat.address, to: address, caller: this.process, mayDuplicate: false };
  }

  async #survey() {
    const survey = new Map<string, SeatReport>();
    const failures = new Map<string, string>();
    const ask = async (other: Seat): Promise<void> => {
      const report = () => other.running?.lobby?.report ?? other.running?.open?.keeper.report();
      const describe = remoteCall({
        ...this.#endsTo(other),
        name: 'describe-seat',
        callee: () => report() && other.machine.process,
        handle: async () => report() ?? Promise.reject(new Error('the lobby has closed')),
      });
      await describe('', { timeoutMs: 2000 }).then(
        (answer) => survey.set(other.address, answer),
        (error: unknown) => failures.set(other.address, errorMessage(error)),
      );
    };
    if (this.lobby?.report.kind === 'holding') this.world.onStep(this.seat, 'the announcement of a founder');
    await Promise.all(this.#others.map(ask));
    await this.process.clock.sleep(this.world.delayAfterSurvey(this.seat, survey));
    return { survey, failures };
  }

  #newCluster(): JoinedCluster {
    const replica = replicaId(this.world.seats.indexOf(this.seat) + 1);
    const members = [{ id: replica, address: this.seat.address }];
    const { engine } = this.world;
    const shared = { engine, sessionParameters, initialStateVersion: stateVersions.maximum };
    return { ...shared, replica, clusterId: this.#random.hex(8), founders: members, members };
  }

  #openDirectory(cluster: JoinedCluster, options: Partial<DirectoryOptions>) {
    return openDataDirectory({
      disk: this.seat.machine.disk,
      clock: this.process.clock,
      random: this.#random,
      expected: { ...cluster, members: cluster.founders },
      newClusterId: cluster.clusterId,
      segmentBytes: 32 * 1024,
      fatal: (error) => void this.#exit(error),
      ...options,
    });
  }

  #membersAt(endpoints: readonly string[]): Members {
    const ask = (endpoint: string, sent: JoinRequest) => {
      const other = this.world.seatAt(endpoint);
      const call = remoteCall<JoinRequest, JoinedCluster>({
        ...this.#endsTo(other),
        name: 'join',
        callee: () => other.replica && other.machine.process,
        handle: (request, signal) => handleJoin(other.replica!, request, signal),
      });
      return call(sent, { timeoutMs: sent.joined === undefined ? 4000 : 2000 });
    };
    return { endpoints, ask, clock: this.process.clock };
  }

  async #startReplica(origin: ReplicaOrigin, hooks: ReplicaHooks): Promise<Replica> {
    const { world, seat, process } = this;
    if (seat.isRestoreIncomplete) throw new Error('the directory has an incomplete restore');
    const found = await storedIdentity(seat.machine.disk);
    const newDirectoryId = found?.directoryId ?? incarnation(this.#random.hex(32));
    const members = origin.kind === 'join' ? this.#membersAt(origin.endpoints) : undefined;
    const request = { directory: newDirectoryId, address: seat.address, joined: found };
    const cluster = members === undefined ? this.#newCluster() : await join(members, request, found);
    if (found === undefined) world.onStep(seat, members ? 'a registration' : 'the creation of a cluster');
    seat.directory = cluster;
    const directory = await this.#openDirectory(cluster, { newDirectoryId });
    const { engine, voters, joined } = world.monitorsOf(cluster);
    joined.add(seat);
    const opened = await engine.open(
      {
        members: cluster.founders,
        knownMembers: cluster.members,
        me: cluster.replica,
        clusterId: cluster.clusterId,
        incarnation: directory.directoryId,
        sessionParameters,
        directory,
        rebuild: false,
        reads: 'barrier',
        logLimits: { slots: 64, bytes: 64 * 1024 },
        helloIntervalMs: 500,
        roundTimeoutMs: 1000,
        electionTimeoutMs: 300,
        clock: process.clock,
        random: this.#random,
        logger: this.#logger,
        onFailure: (error) => {
          hooks.onFailure(error);
          process.after(0, () => void this.#exit(error));
        },
        overrides: { changeDistanceSlots, onApplied: voters.observe },
      },
      transportFrom({
        network: world.simulation.network,
        from: seat.address,
        caller: process,
        calleeAt: (host) => world.seatAt(host).replica && world.seatAt(host).machine.process,
        replicaAt: (host) => world.seatAt(host).replica!,
      }),
    );
    const { replica } = opened;
    this.open = { ...opened, keeper: hooks.onOpen(replica) };
    this.complaint = '';
    replica.start();
    if (found === undefined) world.onStep(seat, 'the first start of a replica');
    if (members !== undefined) void searchMembers(members, replica);
    void this.#archive(replica, this.open.keeper);
    return replica;
  }

  /** Ends with the process. */
  async #archive(replica: Replica, keeper: SeatKeeper): Promise<void> {
    const save = async (): Promise<void> => {
      const parts = await Array.fromAsync(replica.save(new Cancellation(), undefined));
      const chunks = parts.map(({ chunk }) => chunk.content).filter(({ length }) => length > 0);
      this.seat.archive.set(replica.registry.clusterId, new Backup(chunks));
    };
    for (;;) {
      await this.process.clock.sleep(archiveIntervalMs);
      const hasWrites = replica.registry.clusterId === this.world.ledger.clusterId;
      if (hasWrites && replica.serving && keeper.admitsClients) await save().catch(() => undefined);
    }
  }

  async #exit(error: unknown): Promise<void> {
    if (this.#isExiting || this.process.state === 'ended') return;
    this.#isExiting = true;
    this.world.onExit(this.seat, error);
    this.open = undefined;
    await this.#occupied?.close();
    if (error instanceof RemovedFromCluster && this.seat.clusterId !== undefined)
      this.world.simulation.reportViolation('a removal frees the seat', this.seat.address);
    this.process.after(0, () => this.seat.machine.endProcess('kill'));
  }
}
