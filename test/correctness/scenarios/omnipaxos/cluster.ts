import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import {
  makeOmnipaxosPeer,
  type OmnipaxosPeer,
  type ProposalOutcome,
  type RunningOmnipaxosPeer,
} from '../../../../src/index.js';
import { compareBallots, formatBallot, type Ballot } from '../../../../src/replicated-log/ballot.js';
import type { Random } from '../../../../src/runtime/random.js';
import { defaultElectionTimeoutMs } from '../../../../src/bootstrap/defaults.js';
import { AppliedLogs } from '../applied-logs.js';
import type { CutMode } from '../peer-calls.js';
import { heads } from '../random-choices.js';
import { repetitions, type Observed } from '../report.js';
import { StreamFaults } from '../stream-faults.js';
import { diskOptions } from '../variant.js';
import { eventually } from '../wait-until.js';
import { socketDirectory } from '../../../support/socket-directory.js';
import { isLate } from './election-timeout.js';

export interface OmnipaxosClusterOptions {
  /** Number of servers, which are numbered from 0. */
  readonly serverCount: number;
  /** Source of randomness for the faults. */
  readonly random: Random;
  /** How links are cut; default: random. */
  readonly cuts?: CutMode;
  /** Default: the default of the library. */
  readonly electionTimeoutMs?: number;
  /** Whether servers can be restarted; default: as set by the run. */
  readonly onDisk?: boolean;
}

/** A server that considers itself the leader. */
export interface Claim {
  readonly server: number;
  readonly ballot: Ballot;
}

const decoder = new TextDecoder();
const encoder = new TextEncoder();

/** Peers of the OmniPaxos library on Unix sockets, behind the fault model. Values are strings. */
export class OmnipaxosCluster implements Observed {
  readonly faults: StreamFaults;
  readonly applied = new AppliedLogs();
  #operationCount = 0;
  #failure: { readonly error: unknown } | undefined;
  readonly #running = new Map<number, RunningOmnipaxosPeer>();
  readonly #disconnected = new Set<number>();

  private constructor(
    private readonly directory: string,
    private readonly options: OmnipaxosClusterOptions,
  ) {
    const { serverCount, random } = options;
    this.faults = new StreamFaults(serverCount, random);
    this.faults.mode = options.cuts ?? (heads(random) ? 'black-hole' : 'fail-at-once');
  }

  /** Listens on Unix sockets in a new directory, so that clusters cannot interfere. */
  static async start(options: OmnipaxosClusterOptions): Promise<OmnipaxosCluster> {
    const cluster = new OmnipaxosCluster(await socketDirectory('synod-omnipaxos-'), options);
    for (const server of cluster.servers) await cluster.#make(server);
    return cluster;
  }

  /** Runs `body` on a new cluster that has elected a leader, and closes the cluster afterwards. */
  static async with(
    options: OmnipaxosClusterOptions,
    body: (cluster: OmnipaxosCluster) => Promise<void>,
  ): Promise<void> {
    const cluster = await OmnipaxosCluster.start(options);
    try {
      // Servers that start one after another may hold several elections until all are connected.
      await cluster.waitUntilSettled();
      console.log(`  cuts are ${cluster.faults.mode === 'black-hole' ? 'silent' : 'noticed'}`);
      await body(cluster);
      cluster.check();
      if (cluster.wasLate) console.log('  heartbeats were late');
    } finally {
      await cluster.close();
    }
  }

  get peerCount(): number {
    return this.options.serverCount;
  }

  get electionTimeoutMs(): number {
    return this.options.electionTimeoutMs ?? defaultElectionTimeoutMs;
  }

  get rpcCount(): number {
    return this.faults.rpcCount;
  }

  /** Number of proposals made, and of leaders and agreements awaited. */
  get operationCount(): number {
    return this.#operationCount;
  }

  /** Whether the machine may have caused an election. */
  get wasLate(): boolean {
    return [...this.#running.values()].some(({ peer: { lateness } }) =>
      isLate({ ...lateness, lateHeartbeats: lateness.heartbeats }),
    );
  }

  /** The numbers of all servers. */
  get servers(): readonly number[] {
    return Array.from({ length: this.peerCount }, (_, server) => server);
  }

  /** All servers except these. */
  others(...servers: readonly number[]): number[] {
    return this.servers.filter((server) => !servers.includes(server));
  }

  /** The server `distance` positions after this one, modulo the number of servers. */
  after(server: number, distance: number): number {
    return (server + distance) % this.peerCount;
  }

  isUp(server: number): boolean {
    return this.#running.has(server);
  }

  peer(server: number): OmnipaxosPeer {
    const running = this.#running.get(server);
    if (running === undefined) throw new RangeError(`server ${server} is down`);
    return running.peer;
  }

  /** Cuts all links of these servers. */
  disconnect(...servers: readonly number[]): void {
    for (const server of servers) {
      this.#disconnected.add(server);
      this.faults.isolate(server);
    }
  }

  /** Restores the links between these servers and all connected ones. */
  connect(...servers: readonly number[]): void {
    for (const server of servers) this.#disconnected.delete(server);
    const connected = this.others(...this.#disconnected);
    for (const server of servers) this.faults.link(server, connected);
  }

  /** Restores all links. */
  heal(): void {
    this.#disconnected.clear();
    this.faults.heal();
  }

  /** Stops a server. Its data directory remains, if it has one. */
  async crash(server: number): Promise<void> {
    const running = this.#running.get(server);
    if (running === undefined) throw new RangeError(`server ${server} is down already`);
    this.#running.delete(server);
    this.applied.reset(server);
    await running.close();
  }

  /** Restarts a stopped server from its data directory. */
  async restart(server: number): Promise<void> {
    if (this.options.onDisk !== true) throw new RangeError('a server without a disk cannot be restarted');
    await this.#make(server);
  }

  async crashAndRestart(server: number): Promise<void> {
    await this.crash(server);
    await this.restart(server);
  }

  propose(server: number, value: string): ProposalOutcome {
    return this.peer(server).proposal(encoder.encode(value));
  }

  /**
   * Proposes at a server that leads. Returns the slot.
   * @throws Error if the server does not lead
   */
  proposeAtLeader(server: number, value: string): number {
    this.#operationCount += 1;
    const outcome = this.propose(server, value);
    if (outcome.kind !== 'proposed')
      throw new Error(`server ${server} does not lead: "${value}" was refused`);
    return outcome.slot;
  }

  /**
   * The connected servers that lead, highest ballot first. A deposed leader that has not noticed yet has a lower
   * ballot.
   * @throws Error if two servers lead under one ballot
   */
  get leaders(): readonly Claim[] {
    return this.#leadersAmong(this.others(...this.#disconnected));
  }

  #leadersAmong(servers: readonly number[]): Claim[] {
    const claims = servers.flatMap((server): Claim[] => {
      const leadership = this.#running.get(server)?.peer.leadership;
      return leadership?.kind === 'leading' ? [{ server, ballot: leadership.ballot }] : [];
    });
    const ballots = claims.map(({ ballot }) => formatBallot(ballot));
    const twice = ballots.find((ballot, index) => ballots.indexOf(ballot) !== index);
    if (twice !== undefined) throw new Error(`two servers lead under ballot ${twice}`);
    return claims.sort((left, right) => compareBallots(right.ballot, left.ballot));
  }

  /** The highest ballot that any server has promised. */
  get highestPromise(): Ballot | undefined {
    return [...this.#running.values()].reduce<Ballot | undefined>((highest, { peer }) => {
      const { promised } = peer.core.log;
      return compareBallots(promised, highest) > 0 ? promised : highest;
    }, undefined);
  }

  /** Waits until a connected server leads, and returns that server. */
  async checkOneLeader(): Promise<number> {
    this.#operationCount += 1;
    let leader: number | undefined;
    await this.waitFor('a connected server leads', () => {
      leader = this.leaders[0]?.server;
      return leader !== undefined;
    });
    if (leader === undefined) throw new Error('no connected server leads');
    return leader;
  }

  /** Waits until all connected servers are synchronized under the leader's ballot, and returns the leader. */
  async waitUntilSettled(): Promise<Claim> {
    this.#operationCount += 1;
    let settled: Claim | undefined;
    await this.waitFor('the connected servers follow one leader', () => {
      const [leader] = this.leaders;
      const follow = (server: number) => {
        const { log, phase } = this.peer(server).core;
        return (
          compareBallots(log.promised, leader?.ballot) === 0 && ['leading', 'following'].includes(phase.kind)
        );
      };
      settled = this.others(...this.#disconnected).every(follow) ? leader : undefined;
      return settled !== undefined;
    });
    if (settled === undefined) throw new Error('the connected servers follow no leader');
    return settled;
  }

  /** Returns a condition that holds once every running server has ended `count` more heartbeat rounds. */
  afterRounds(count: number): () => boolean {
    const goals = [...this.#running.values()].map(({ peer }) => ({
      peer,
      round: peer.core.election.round + count,
    }));
    return () => goals.every(({ peer, round }) => peer.core.election.round >= round);
  }

  /** Waits until no server, connected or not, considers itself the leader, and checks that none does for some rounds. */
  async checkNoLeader(): Promise<void> {
    // Responses from before the cut count when their round ends. A server that does not lead now can thus lead for one more round.
    await this.waitFor('a whole heartbeat round passes', this.afterRounds(2));
    await this.waitFor('no server leads', () => this.#leadersAmong(this.servers).length === 0);
    const isOver = this.afterRounds(repetitions(10));
    await this.waitFor('heartbeat rounds pass', () => {
      const [leader] = this.#leadersAmong(this.servers);
      if (leader !== undefined) throw new Error(`server ${leader.server} leads without a majority`);
      return isOver();
    });
  }

  /** Waits until a follower has accepted all entries of a leader, unless an election intervenes. */
  async waitForAccepted({ server, ballot }: Claim, follower: number): Promise<void> {
    await this.waitFor(
      `server ${follower} accepts the entries of server ${server}`,
      () =>
        this.peer(follower).acceptedEnd === this.peer(server).acceptedEnd ||
        compareBallots(this.highestPromise, ballot) > 0,
    );
  }

  /** Waits until these servers have applied a slot. */
  async waitForApplied(slot: number, servers: readonly number[]): Promise<void> {
    this.#operationCount += 1;
    const what = `slot ${slot} is applied by servers ${servers.join(', ')}`;
    await this.waitFor(what, () => servers.every((server) => this.applied.has(server, slot)));
  }

  /**
   * Reaches agreement on a value. Proposes it at the connected leader, and again after each election. Returns the slot at which
   * at least `expectedServers` have applied it.
   * @param retry whether the test expects an election
   */
  async one(value: string, expectedServers: number, retry: boolean): Promise<number> {
    this.#operationCount += 1;
    let proposed: { readonly slot: number; readonly ballot: Ballot } | undefined;
    let proposals = 0;
    await this.waitFor(`"${value}" is applied by ${expectedServers} servers`, () => {
      if (proposed !== undefined && this.applied.values[proposed.slot] === value)
        return this.applied.count(proposed.slot) >= expectedServers;
      const [leader] = this.leaders;
      if (leader === undefined || compareBallots(leader.ballot, proposed?.ballot) === 0) return false;
      const outcome = this.propose(leader.server, value);
      if (outcome.kind === 'proposed') [proposed, proposals] = [outcome, proposals + 1];
      return false;
    });
    if (proposed === undefined || (proposals > 1 && !retry && !this.wasLate))
      throw new Error(`"${value}" needed ${proposals} proposals; ${this.#describeServers()}`);
    return proposed.slot;
  }

  /** @throws the first error of any server, or a disagreement between servers */
  check(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#running.values()].map((running) => running.close()));
    await rm(this.directory, { recursive: true, force: true });
  }

  /** Waits for a condition. Fails at once when a server has failed. Errors include the state of all servers. */
  async waitFor(what: string, condition: () => boolean): Promise<void> {
    await eventually(what, () => {
      this.check();
      return condition();
    }).catch((error: unknown) => {
      const message = error instanceof Error ? error.message : String(error);
      throw new Error(`${message}; ${this.#describeServers()}`, { cause: error });
    });
  }

  /** The state of all servers, for error messages. */
  #describeServers(): string {
    const servers = [...this.#running].map(([server, { peer }]) => {
      const { phase, log, election } = peer.core;
      const connectivity = election.isQuorumConnected ? 'connected to a majority' : 'without a majority';
      return (
        `server ${server}: ${phase.kind}, ${connectivity}, follows ${formatBallot(election.leader)}, promised ` +
        `${formatBallot(log.promised)}, decided below ${peer.decidedEnd} of ${peer.acceptedEnd}`
      );
    });
    return servers.join('; ');
  }

  async #make(server: number): Promise<void> {
    const { onDisk } = this.options;
    const running = await makeOmnipaxosPeer({
      ...(onDisk === true
        ? { dataDirectory: join(this.directory, String(server)) }
        : diskOptions(this.directory, server)),
      peers: this.servers.map((member) => ({ id: member + 1, address: this.#address(member) })),
      me: server + 1,
      injectFault: this.faults.injectFaultAt(server),
      onFailure: (error) => this.#failed(error),
      electionTimeoutMs: this.electionTimeoutMs,
    });
    this.#running.set(server, running);
    void this.#apply(server, running);
  }

  async #apply(server: number, running: RunningOmnipaxosPeer): Promise<void> {
    try {
      for await (const { slot, value } of running.decisions()) {
        if (this.#running.get(server) !== running) return;
        this.applied.apply(server, slot, decoder.decode(value));
      }
    } catch (error) {
      this.#failed(error);
    }
  }

  #failed(error: unknown): void {
    this.#failure ??= { error };
  }

  #address(server: number): string {
    return `unix:${join(this.directory, `${server}.sock`)}`;
  }
}
