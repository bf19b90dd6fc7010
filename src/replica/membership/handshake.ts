import { describeSessionParameters, type RequestLimits, type SessionParameters } from '../../state/limits.js';
import { groupId, type Envelope } from '../../replicated-log/header.js';
import type { Incarnation, ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { LogPosition } from '../../replicated-log/log-position.js';
import type { MemberListing } from '../../replicated-log/membership.js';
import type { Member, PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { Call } from '../../rpc/call.js';
import { describeCallError } from '../../rpc/describe-error.js';
import { anySignal } from '../../runtime/abort.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { errorMessage } from '../../runtime/errors.js';
import { Listeners } from '../../runtime/events.js';
import type { Sleep } from '../../runtime/sleep.js';
import type { LeaseReport } from '../leases/ages.js';

/** Configuration that must be equal on all replicas of a cluster (R11). */
export interface ClusterIdentity {
  readonly engine: string;
  /** Only the ids must be equal: a member can move to another address. */
  readonly members: readonly Member[];
  readonly sessionParameters: SessionParameters;
}

/** The state's digest after a slot (R13). All replicas take checkpoints at the same slots. */
export interface Checkpoint {
  readonly slot: Slot;
  readonly digest: Uint8Array;
}

/** A replica's incarnation and log position as recorded by the sender. */
export interface ReportedPeer extends LogPosition {
  readonly replica: ReplicaId;
  readonly incarnation: Incarnation;
  /** See `RegisteredReplica.loneClusterId`. */
  readonly loneClusterId?: string | undefined;
}

/** What one replica contributes to the limits of the cluster. Only a command in the log changes them (R14). */
export interface LimitsProposal {
  /** The heap that the replica can fill. */
  readonly heapBytes: number;
  /** Size of the file system with its data directory; absent if it cannot keep a state file. */
  readonly diskBytes?: number | undefined;
  /** Whether only compactions should drop history. */
  readonly keepsHistory?: boolean | undefined;
  /** As in etcd: 0 for the default, and negative for no quota. */
  readonly quotaBytes: number;
  /** Absent for the defaults. */
  readonly requests?: RequestLimits | undefined;
}

export type { MemberListing };

/** The sender leads in this round, and asks the successor to take over. */
export interface HandoverRequest {
  readonly successor: ReplicaId;
  readonly round: number;
}

export interface DiskReport {
  /** The longest recent wait for an operation. */
  readonly waitMs: number;
  readonly isHanging: boolean;
}

/** The wait of one replica before the state version is raised; see state-version.ts. */
export interface UpgradeWait {
  /** The latest version of its software, also while it holds an earlier one. */
  readonly stateVersion: number;
  readonly remainingMs: number;
}

/** Exchanged between all replicas at a fixed interval, independent of the engine. */
export interface Hello extends ClusterIdentity {
  /** The sender's address for clients; undefined if it sends none. */
  readonly clientAddress: string | undefined;
  /** The highest slot accepted or decided at the sender. */
  readonly lastSlot: Slot | undefined;
  readonly applied: Slot | undefined;
  /** The state version before slot 0. */
  readonly initialStateVersion: number;
  /** The range of state versions that the sender supports, and the active one. */
  readonly minimumStateVersion: number;
  readonly maximumStateVersion: number;
  readonly stateVersion: number;
  /** Absent if the sender supports no later version than the active one, or is of a release before 0.8.0. */
  readonly upgrade?: UpgradeWait | undefined;
  /** The sender's latest checkpoint. */
  readonly checkpoint: Checkpoint | undefined;
  /** The sender stops, because its state differs from that of a majority (R13). */
  readonly hasDiverged?: boolean | undefined;
  readonly reportedPeers: readonly ReportedPeer[];
  readonly isDiskFull: boolean;
  /** Absent if the sender has not waited for its disk, or is of a release that does not report it. */
  readonly disk?: DiskReport | undefined;
  /** The sender, and the peers that it reaches, with their present addresses. */
  readonly reachedMembers: readonly Member[];
  /** The voters without contact to the sender for longer than the policy of the cluster allows. */
  readonly lostVoters: readonly ReplicaId[];
  /** Undefined if the sender has no leases, or is of a release that does not report them. */
  readonly leases?: LeaseReport | undefined;
  /** Earlier releases send none. */
  readonly proposedLimits?: LimitsProposal | undefined;
  /** Absent for the defaults. */
  readonly listing?: MemberListing | undefined;
  readonly handover?: HandoverRequest | undefined;
  /** The sender's wall clock; see majority-clock.ts. Earlier releases send none. */
  readonly unixTimeMs?: number | undefined;
}

export interface HelloLink {
  readonly hello: Call<Envelope<Hello>, Envelope<Hello>>;
}

const idsOf = (members: readonly Member[]): string => members.map(({ id }) => id).join(', ');

/** Describes the first difference between two identities; undefined if they are equal. */
export function identityMismatch(ours: ClusterIdentity, theirs: ClusterIdentity): string | undefined {
  if (ours.engine !== theirs.engine) return `its engine is ${theirs.engine}, not ${ours.engine}`;
  const { members } = ours;
  if (
    members.length !== theirs.members.length ||
    members.some(({ id }, index) => id !== theirs.members[index]?.id)
  )
    return `its members are ${idsOf(theirs.members)}, not ${idsOf(members)}`;
  const own = describeSessionParameters(ours.sessionParameters);
  const other = describeSessionParameters(theirs.sessionParameters);
  return own === other ? undefined : `its session parameters are ${other}, not ${own}`;
}

/** Describes why the senders of two Hellos cannot be replicas of one cluster; undefined if they can. */
const helloMismatch = (ours: Hello, theirs: Hello): string | undefined =>
  identityMismatch(ours, theirs) ??
  (ours.initialStateVersion === theirs.initialStateVersion
    ? undefined
    : `its log begins with state version ${theirs.initialStateVersion}; this replica's begins with ${ours.initialStateVersion}. ` +
      'Start all replicas of a new cluster with the same version of Synod');

const addressesOf = (members: readonly Member[]): string =>
  members.map(({ id, address }) => `${id}=${address}`).join(',');

/** Cluster ids are derived from the peer addresses by default, so different addresses explain different ids. */
const addressMismatch = (ours: Hello, theirs: Hello): string | undefined => {
  const [own, other] = [addressesOf(ours.members), addressesOf(theirs.members)];
  return own === other ? undefined : `its peer addresses are ${other}, not ${own}`;
};

/** Delay after the first failed Hello. It doubles up to the interval: the peer may be starting. */
const firstRetryMs = 50;

/** A peer that has just started, or whose network has just healed, sends fewer Hellos before it answers one. */
const oneWayHellos = 4;

/** A sleeping replica leaves this many rounds in a row to a peer. The next one shows whether its own calls still arrive. */
const sparedRounds = 3;

/** The Hellos to a peer fail. */
interface HelloFailure {
  readonly reason: string;
  /** Hellos of the peer since the first failure. */
  receivedHellos: number;
}

/** What the Hellos of a peer have shown since its latest start. */
export interface PeerRun {
  readonly bootCounter: number;
  readonly firstHelloMs: number;
  /** Stays true for the whole run, because an earlier Hello can arrive after the one that reports it. */
  readonly hasDiverged: boolean;
}

/** Which messages a replica accepts from a peer with the same identity; see closed-phase.ts. */
export type PeerStanding =
  | { readonly kind: 'member' | 'only-hellos' }
  | { readonly kind: 'refused'; readonly reason: string };

export interface HelloProtocolOptions {
  readonly registry: PeerRegistry;
  readonly links: ReadonlyMap<ReplicaId, HelloLink>;
  readonly clock: Clock;
  readonly intervalMs: number;
  /** Default: the replica never sleeps. */
  readonly sleep?: Pick<Sleep, 'isAsleep'>;
  /** Creates this replica's current Hello. */
  readonly ownHello: () => Hello;
  /** Default: every peer is a member. */
  readonly standingOf?: (peer: ReplicaId, hello: Hello) => PeerStanding;
  /** Persists a peer's incarnation. The peer's Hello is answered only after that (R11). */
  readonly recordPeer: (peer: ReplicaId, incarnation: Incarnation) => Promise<void>;
  /** Called for each accepted Hello of a peer, request or response. For a response, `askedMs` is when the request was sent. */
  readonly onHello: (peer: ReplicaId, hello: Hello, askedMs: number | undefined) => void;
  /** Called for each Hello from a cluster in which this replica had another directory (R27). */
  readonly onFormerPeer?: (peer: ReplicaId) => void;
  /** Called with the response or the error of each Hello sent to a peer. */
  readonly onOutcome: (peer: ReplicaId, outcome: Hello | Error) => void;
}

/**
 * Exchanges Hellos with every peer at a fixed interval. Messages of a peer are accepted only after its identity has been
 * compared (R11). The Hellos also drive catch-up, status and health, so these work without client traffic.
 */
export class HelloProtocol {
  /** Emits for each Hello that this replica has sent. The time is undefined if it failed. */
  readonly exchanged = new Listeners<[peer: ReplicaId, roundTripMs: number | undefined]>();
  readonly #options: HelloProtocolOptions;
  readonly #lastHellos = new Map<ReplicaId, Hello>();
  readonly #runs = new Map<ReplicaId, PeerRun>();
  readonly #failures = new Map<ReplicaId, HelloFailure>();
  /** When each peer has last called. */
  readonly #calledMs = new Map<ReplicaId, number>();
  /** Cancels the delay after a failed Hello. */
  readonly #retryWaits = new Map<ReplicaId, AbortController>();
  readonly #closing = new Cancellation();
  /** Peers that receive Hellos. */
  readonly #greeted = new Set<ReplicaId>();
  /** The fields that identify the cluster never change. */
  #firstHello: Hello | undefined;
  #nextRound:
    | { readonly dueMs: number; readonly wait: Cancellation; readonly begun: Promise<void> }
    | undefined;

  constructor(options: HelloProtocolOptions) {
    this.#options = options;
  }

  start(): void {
    const startMissing = () => {
      for (const peer of this.#options.links.keys()) if (!this.#greeted.has(peer)) void this.#helloLoop(peer);
    };
    this.#options.registry.membersChanged.add(startMissing);
    startMissing();
  }

  close(): void {
    this.#closing.abort();
    this.#nextRound?.wait.abort();
  }

  /** Resolves when the next Hellos are due, within one interval. They share a timer, so that an idle replica wakes up once for all. */
  nextRound(): Promise<void> {
    if (this.#nextRound !== undefined) return this.#nextRound.begun;
    const { clock, intervalMs, registry } = this.#options;
    const dueMs = clock.now() + intervalMs;
    const wait = this.#isClosed() ? this.#closing : new Cancellation();
    const begun = clock.sleep(intervalMs, wait).then(() => {
      this.#nextRound = undefined;
      registry.patience.observeDelay(clock.now() - dueMs);
    });
    this.#nextRound = { dueMs, wait, begun };
    return begun;
  }

  /** Begins a round up to half an interval early, because this replica is awake now. The replicas thus fall into step. */
  #joinRoundOfPeer(): void {
    const { clock, intervalMs } = this.#options;
    const round = this.#nextRound;
    if (round !== undefined && round.dueMs - clock.now() <= intervalMs / 2) round.wait.abort();
  }

  #isClosed(): boolean {
    return this.#closing.aborted;
  }

  /** The silence after which a peer is out of contact, and a Hello fails. */
  get contactLimitMs(): number {
    const { registry, intervalMs } = this.#options;
    return registry.patience.extend(2 * intervalMs);
  }

  lastHello(peer: ReplicaId): Hello | undefined {
    return this.#lastHellos.get(peer);
  }

  runOf(peer: ReplicaId): PeerRun | undefined {
    return this.#runs.get(peer);
  }

  /** Sends each peer a Hello at once, also after `close`. Resolves when all have responded or timed out. */
  async announce(): Promise<void> {
    const { links, registry, ownHello } = this.#options;
    const hello = ownHello();
    const options = { timeoutMs: this.contactLimitMs };
    await Promise.allSettled(
      [...links].map(async ([peer, link]) => link.hello(registry.envelope(peer, hello), options)),
    );
  }

  /** The address and the cause, if a peer keeps sending Hellos but answers none; otherwise empty. */
  unreachableReason(peer: ReplicaId): string {
    const { registry, intervalMs } = this.#options;
    const { reason = '', receivedHellos = 0 } = this.#failures.get(peer) ?? {};
    const isRunning = (registry.peer(peer).lastContactMsAgo ?? Infinity) <= oneWayHellos * intervalMs;
    return isRunning && receivedHellos >= oneWayHellos ? reason : '';
  }

  /** @throws PeerRefusal */
  async handleHello(request: Envelope<Hello>): Promise<Envelope<Hello>> {
    const { from } = request.header;
    this.#refuseFormerPeer(request);
    await this.#receive(request, undefined);
    this.#calledMs.set(from, this.#options.clock.now());
    // The peer is reachable, so a pending retry need not wait.
    this.#retryWaits.get(from)?.abort();
    this.#joinRoundOfPeer();
    const failure = this.#failures.get(from);
    if (failure !== undefined) failure.receivedHellos += 1;
    const { registry, ownHello } = this.#options;
    const own = ownHello();
    // A restarted peer compares its recovered log with the report for its new start, which is not recorded yet (R6).
    const reportedPeers = own.reportedPeers.map((peer) =>
      peer.replica === from ? { ...peer, ...registry.logPositionOf(request.header) } : peer,
    );
    return registry.envelope(from, { ...own, reportedPeers });
  }

  /**
   * A cluster that is founded or restored a second time has the id of the first, and issues the same ids to its members. Those of the
   * first must not be taken for them (R27). Founders are left to the admission, which asks a majority (R11).
   * @throws PeerRefusal
   */
  #refuseFormerPeer({ header, body }: Envelope<Hello>): void {
    const { registry, ownHello, onFormerPeer } = this.#options;
    const { from, to, configEpoch } = header;
    if (header.groupId !== groupId) return;
    if (header.clusterId !== registry.clusterId) {
      // A restored cluster has another id, but knows the one that its member derives. The check of the cluster refuses the Hello.
      const called = body.reportedPeers.find(({ replica }) => replica === to);
      if (called?.loneClusterId === registry.clusterId) onFormerPeer?.(from);
      return;
    }
    if (registry.peer(from).incarnation === header.incarnation) return;
    const founders = (this.#firstHello ??= ownHello()).members;
    if (founders.some(({ id }) => id === from)) return;
    const own = body.reportedPeers.find(({ replica }) => replica === registry.me);
    if (own === undefined) {
      // The sender has removed this replica, and calls its successor. The check of the receiver refuses that.
      if (to !== registry.me && configEpoch > registry.epochs.current.number) onFormerPeer?.(from);
      return;
    }
    if (own.incarnation === registry.incarnation) return;
    onFormerPeer?.(from);
    throw registry.refuse(
      'unknown-sender',
      `the sender belongs to a cluster in which replica ${registry.me} has another data directory`,
    );
  }

  /** Ends when the peer is no longer a member. */
  async #helloLoop(peer: ReplicaId): Promise<void> {
    const { links, clock, intervalMs, registry, ownHello, onOutcome } = this.#options;
    let retryMs = firstRetryMs;
    // The time to connect says nothing about the load, so the first response is not measured.
    let isConnected = false;
    this.#greeted.add(peer);
    for (let link; !this.#isClosed() && (link = links.get(peer)) !== undefined;) {
      const address = registry.addressOf(peer);
      const [askedMs, timeoutMs] = [clock.now(), this.contactLimitMs];
      try {
        // Only the time in a response is of use. Without it, a request repeats the previous one, and needs no conversion.
        const request = registry.envelope(peer, { ...ownHello(), unixTimeMs: undefined });
        const answer = await link.hello(request, { timeoutMs });
        const roundTripMs = clock.now() - askedMs;
        if (isConnected) registry.patience.observeDelay(roundTripMs);
        isConnected = true;
        this.exchanged.emit(peer, roundTripMs);
        await this.#receive(answer, askedMs);
        this.#failures.delete(peer);
        onOutcome(peer, answer.body);
        retryMs = firstRetryMs;
        await this.nextRound();
        for (let round = 0; round < sparedRounds && this.#leavesRoundTo(peer); round += 1)
          await this.nextRound();
      } catch (error) {
        if (this.#isClosed()) break;
        isConnected = false;
        // A timeout that fires late shows a stall of this process.
        registry.patience.observeDelay(clock.now() - askedMs - timeoutMs);
        onOutcome(peer, error instanceof Error ? error : new Error(String(error)));
        this.#failures.set(peer, {
          reason: `cannot be reached at its peer address ${address} (${describeCallError(errorMessage(error))})`,
          receivedHellos: this.#failures.get(peer)?.receivedHellos ?? 0,
        });
        registry.onHelloFailed(peer);
        this.exchanged.emit(peer, undefined);
        await this.#waitBeforeRetry(peer, Math.min(retryMs, intervalMs));
        retryMs *= 2;
      }
    }
    this.#greeted.delete(peer);
    this.#lastHellos.delete(peer);
    this.#runs.delete(peer);
    this.#failures.delete(peer);
    this.#calledMs.delete(peer);
  }

  /** One Hello informs both ends, so during a sleep it suffices that the one with the lower id keeps calling. */
  #leavesRoundTo(peer: ReplicaId): boolean {
    const { registry, sleep, clock, intervalMs } = this.#options;
    const sinceCallMs = clock.now() - (this.#calledMs.get(peer) ?? -Infinity);
    return sleep?.isAsleep === true && peer < registry.me && sinceCallMs < 1.2 * intervalMs;
  }

  /** Sleeps, but not beyond the next Hello of the peer. */
  async #waitBeforeRetry(peer: ReplicaId, ms: number): Promise<void> {
    const { clock } = this.#options;
    const wait = new AbortController();
    this.#retryWaits.set(peer, wait);
    const either = anySignal(wait.signal, this.#closing);
    await clock.sleep(ms, either.signal);
    either.release();
    this.#retryWaits.delete(peer);
  }

  async #receive({ header, body }: Envelope<Hello>, askedMs: number | undefined): Promise<void> {
    const { registry, ownHello, standingOf, recordPeer, onHello } = this.#options;
    const own = (this.#firstHello ??= ownHello());
    const isOtherCluster = header.clusterId !== registry.clusterId;
    const difference = helloMismatch(own, body) ?? (isOtherCluster ? addressMismatch(own, body) : undefined);
    const problem = difference && `replica ${header.from} belongs to another cluster: ${difference}`;
    // The difference explains more than two cluster ids.
    if (problem !== undefined && isOtherCluster) {
      throw registry.refuse('wrong-cluster', problem, header.from);
    }
    if (problem === undefined && !isOtherCluster && header.groupId === groupId)
      this.#acceptLaterMember({ header, body });
    const standing = standingOf?.(header.from, body) ?? { kind: 'member' };
    const refusal = standing.kind === 'refused' ? standing.reason : undefined;
    registry.completeHandshake(header, problem ?? refusal, askedMs !== undefined);
    if (standing.kind === 'only-hellos') registry.withdrawHandshake(header.from);
    registry.suggestAddresses('hello', body.reachedMembers);
    if (body.clientAddress !== undefined) registry.clientAddresses.set(header.from, body.clientAddress);
    this.#lastHellos.set(header.from, body);
    this.#recordRun({ header, body });
    const unrecorded = registry.unrecordedIncarnation(header.from);
    if (unrecorded !== undefined) {
      await recordPeer(header.from, unrecorded);
      registry.markRecorded(header.from);
    }
    if (standing.kind === 'member') onHello(header.from, body, askedMs);
  }

  #recordRun({ header: { from, bootCounter }, body: { hasDiverged = false } }: Envelope<Hello>): void {
    const run = this.#runs.get(from);
    if (run === undefined || bootCounter > run.bootCounter)
      this.#runs.set(from, { bootCounter, firstHelloMs: this.#options.clock.now(), hasDiverged });
    else if (hasDiverged && bootCounter === run.bootCounter) this.#runs.set(from, { ...run, hasDiverged });
  }

  /** All members that this replica knows may have been replaced while it was away (R21). */
  #acceptLaterMember({ header, body }: Envelope<Hello>): void {
    const { registry } = this.#options;
    const { number, voters } = registry.epochs.current;
    if (header.configEpoch <= number && !voters.includes(header.from)) return;
    const sender = body.reachedMembers.find(({ id }) => id === header.from);
    const own = body.reportedPeers.find(({ replica }) => replica === registry.me);
    if (sender !== undefined && own?.incarnation === registry.incarnation) registry.addProvisional(sender);
  }
}
