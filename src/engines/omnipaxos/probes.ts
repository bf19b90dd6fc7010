/**
 * Heartbeats show whether a peer is alive, but not how well it responds: followers do not ask each other, a round that waits for one
 * peer asks no other, and a CPU quota with the period of a round delays either all heartbeats or none. Voters therefore send each other
 * probes at random moments, which wait on the stream like any other message. A response also carries what its sender has measured.
 *
 * An idle cluster without delays sends one probe for each new connection. A peer gets them only if its heartbeats say that it responds to them.
 */
import type { ReplicaId } from '../../replicated-log/ids.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { Random } from '../../runtime/random.js';
import { DelayHistory, periodTimeouts, ProbedLink, steadyProbes } from './delays.js';
import { bytesOf } from './connections.js';
import type { OmnipaxosCore } from './core.js';
import type { DelayReport, Heartbeat, Message, Probe, ProbeReply, SlowCause } from './messages.js';

/** These delays count, as shares of the election timeout. A response waits for several turns of the event loop, and a timer for one. */
const lateShare = { response: 0.25, timer: 0.05 } as const;
/** While there are requests and no delays, probes leave once in this many election timeouts. */
const calmTimeouts = 3;
/** A process that runs for this share of the time is delayed by its own work. */
const busyShare = 0.3;
const reportLifeTimeouts = 2 * periodTimeouts;
/**
 * The link of a leader carries each entry at least twice. Padding is therefore what the leader delivers in twice the sum of an election
 * timeout and the allowance for distance, so that a link which is no faster takes too long for it.
 */
const paddingFactor = 2;
/** A leader that delivers more has a wide link. */
const paddingLimitBytes = 2 * 1024 * 1024;

export interface ProbesOptions {
  readonly me: ReplicaId;
  readonly core: Pick<OmnipaxosCore, 'epoch' | 'election' | 'latestLeader' | 'isConnected'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly electionTimeoutMs: number;
  readonly send: (to: ReplicaId, message: Probe | ProbeReply) => void;
}

interface Peer {
  readonly link: ProbedLink;
  answersProbes: boolean;
  /** Whether its latest heartbeat or response said that it hears the leader. */
  hearsLeader: boolean;
  report: DelayReport | undefined;
  reportedAtTick: number;
  /** How many more probes follow the response to the last one at once. */
  seriesLeft: number;
  /** The values that it has sent in this period, and the moving average of the periods before. */
  bytesInPeriod: number;
  bytesPerPeriod: number;
  /** How many times as long as usual this period is. */
  periodLength: number;
}

export class Probes {
  readonly #options: ProbesOptions;
  readonly #peers = new Map<ReplicaId, Peer>();
  readonly #ownTimers = new DelayHistory();
  /** The delays of its timers that are as long as those of a late response. */
  readonly #ownStalls = new DelayHistory();
  readonly #ownWork = new DelayHistory();
  #periodStart: { readonly atMs: number; readonly cpuMs: number };
  #ownReport: DelayReport = { slow: [], prompt: [], cause: 'network' };
  #timer: Timer | undefined;
  #ticks = 0;
  #probedAtTick = -Infinity;
  #hasTraffic = false;
  #wasLeaderMissing = false;
  #leader: ReplicaId | undefined;
  #leaderChangedMs = -Infinity;

  constructor(options: ProbesOptions) {
    this.#options = options;
    this.#periodStart = this.#usage();
  }

  /** What a voter has measured; undefined if it has not said so lately. */
  reportOf(id: ReplicaId): DelayReport | undefined {
    if (id === this.#options.me) return this.#ownReport;
    const peer = this.#peers.get(id);
    const isFresh = peer !== undefined && this.#ticks - peer.reportedAtTick <= reportLifeTimeouts;
    return isFresh ? peer.report : undefined;
  }

  /** The reports of a slow member are rarely fresh, so its last one counts. */
  causeAt(id: ReplicaId): SlowCause {
    const report = id === this.#options.me ? this.#ownReport : this.#peers.get(id)?.report;
    return report?.cause ?? 'network';
  }

  /** Whether a peer is connected, and none of the latest probes to it was late. */
  isSteady(id: ReplicaId): boolean {
    const { core, clock } = this.#options;
    return core.isConnected(id) && this.#peers.get(id)?.link.isSteady(clock.now()) !== false;
  }

  /** Whether these peers are connected, and no other voter responds more promptly than one of them. A busy replica finds all its peers equally late. */
  areMostPrompt(ids: readonly ReplicaId[]): boolean {
    const { me, core } = this.#options;
    if (!ids.every((id) => core.isConnected(id))) return false;
    const worst = Math.min(...ids.map((id) => this.#promptnessOf(id)));
    return core.epoch.voters.every((id) => id === me || ids.includes(id) || this.#promptnessOf(id) <= worst);
  }

  /** 2 without recent delays, 1 with a few, and 0 with many or without a connection. */
  #promptnessOf(id: ReplicaId): number {
    if (this.isSteady(id)) return 2;
    return this.#options.core.isConnected(id) && !this.#peerOf(id).link.history.isDisturbed ? 1 : 0;
  }

  /**
   * Whether a peer hears the leader, or has responded to no probe since the leader changed: a delayed denial can be about the previous
   * one. Heartbeats alone do not count, because their sender may hear a leader that has been deposed.
   */
  mayHearLeader(id: ReplicaId): boolean {
    const peer = this.#peers.get(id);
    if (peer?.answersProbes !== true) return false;
    return peer.hearsLeader || peer.link.answeredSentMs < this.#leaderChangedMs;
  }

  /** Tests whether the links to these peers are much wider than the link of the leader. `isWide` has the results. */
  testWidth(ids: readonly ReplicaId[], leader: ReplicaId): void {
    const { clock, send, electionTimeoutMs } = this.#options;
    const bytesPerMs = this.#peerOf(leader).bytesPerPeriod / (periodTimeouts * electionTimeoutMs);
    for (const { link } of this.#peers.values()) link.hasCarriedPadding = false;
    for (const id of this.#probed()) {
      const { link } = this.#peerOf(id);
      const bytes = Math.ceil(bytesPerMs * paddingFactor * (electionTimeoutMs + link.paddingAllowanceMs));
      if (ids.includes(id) && bytes <= paddingLimitBytes)
        send(id, { kind: 'probe', number: link.onSent(clock.now(), true), padding: new Uint8Array(bytes) });
    }
  }

  isWide(id: ReplicaId): boolean {
    return this.#peers.get(id)?.link.hasCarriedPadding === true;
  }

  onMessage(from: ReplicaId, message: Message): void {
    switch (message.kind) {
      case 'heartbeat-request':
        break;
      case 'heartbeat':
        this.#onHeartbeat(from, message);
        break;
      case 'probe':
        this.#respond(from, message);
        break;
      case 'probe-reply':
        this.#onReply(from, message);
        break;
      default:
        this.#hasTraffic = true;
        this.#peerOf(from).bytesInPeriod += bytesOf(message);
    }
  }

  onDisconnected(id: ReplicaId): void {
    const { core, clock } = this.#options;
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    peer.link.onDisconnected(clock.now());
    // It may return as another release.
    peer.answersProbes = false;
    peer.hearsLeader = false;
    if (id === core.latestLeader) this.#testLinks(true);
  }

  /** Counts an election timeout. @param isAwaited whether a peer owes a heartbeat */
  tick(isAwaited: (peer: ReplicaId) => boolean): void {
    const { me, core, clock } = this.#options;
    this.#ticks += 1;
    if (this.#ticks % periodTimeouts === 0) this.#endPeriod();
    const leader = core.latestLeader;
    if (leader !== this.#leader) this.#leaderChangedMs = clock.now();
    this.#leader = leader;
    const isFollower = leader !== undefined && leader !== me;
    this.#testLinks(isFollower && (isAwaited(leader) || !core.election.isLed));
    const hasDelays = this.#probed().some((id) => isAwaited(id) || !this.isSteady(id));
    const isDue = this.#hasTraffic && this.#ticks - this.#probedAtTick >= calmTimeouts;
    if (hasDelays || isDue) this.#probeSoon();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #peerOf(id: ReplicaId): Peer {
    const peer = this.#peers.get(id) ?? {
      link: new ProbedLink(lateShare.response * this.#options.electionTimeoutMs),
      answersProbes: false,
      hearsLeader: false,
      report: undefined,
      reportedAtTick: 0,
      seriesLeft: 0,
      bytesInPeriod: 0,
      bytesPerPeriod: 0,
      periodLength: 1,
    };
    this.#peers.set(id, peer);
    return peer;
  }

  /** The peers that get probes. */
  #probed(): ReplicaId[] {
    const { me, core } = this.#options;
    const { voters } = core.epoch;
    return voters.includes(me) ? voters.filter((id) => this.#peers.get(id)?.answersProbes) : [];
  }

  #probeSoon(): void {
    const { clock, random, electionTimeoutMs } = this.#options;
    if (this.#timer !== undefined) return;
    this.#hasTraffic = false;
    this.#probedAtTick = this.#ticks;
    const waitMs = random.between(0, electionTimeoutMs);
    const dueMs = clock.now() + waitMs;
    this.#timer = clock.timer(waitMs, () => {
      this.#timer = undefined;
      const delayMs = clock.now() - dueMs;
      this.#ownTimers.record(delayMs > lateShare.timer * electionTimeoutMs);
      this.#ownStalls.record(delayMs > lateShare.response * electionTimeoutMs);
      for (const id of this.#probed()) this.#probe(id);
    });
  }

  #probe(id: ReplicaId): void {
    const { clock, send } = this.#options;
    send(id, { kind: 'probe', number: this.#peerOf(id).link.onSent(clock.now()) });
  }

  /** Before a follower may claim a ballot, a quick series of probes shows whether its own links lose packets. */
  #testLinks(isLeaderMissing: boolean): void {
    const isNew = !this.#wasLeaderMissing;
    this.#wasLeaderMissing = isLeaderMissing;
    if (!isLeaderMissing) return;
    const leader = this.#options.core.latestLeader;
    for (const id of this.#probed()) {
      const peer = this.#peerOf(id);
      if (id === leader || (!isNew && this.isSteady(id))) continue;
      if (peer.seriesLeft === 0) this.#probe(id);
      peer.seriesLeft = steadyProbes;
    }
  }

  #onHeartbeat(from: ReplicaId, { answersProbes, led }: Heartbeat): void {
    const { core } = this.#options;
    // No probe would ever correct what was measured before the peer returned as an earlier release.
    if (answersProbes !== true) this.#peers.delete(from);
    const peer = this.#peerOf(from);
    peer.hearsLeader = led;
    if (peer.answersProbes || answersProbes !== true) return;
    peer.answersProbes = true;
    // A replica that has just started knows nothing about its links, and they may be why it does not hear the leader.
    if (led && !core.election.hasLiveLeader && from !== core.latestLeader) peer.link.requireProof();
    // The usual round trip must be known before the first delay.
    this.#probe(from);
  }

  /** A few short delays do not count, or each pause of a healthy leader would let a follower that loses packets depose it. */
  #isHeard(id: ReplicaId): boolean {
    const { clock, electionTimeoutMs } = this.#options;
    return this.#promptnessOf(id) > 0 && !this.#peerOf(id).link.isSilent(clock.now(), electionTimeoutMs);
  }

  #respond(to: ReplicaId, { number }: Probe): void {
    const { me, core, send } = this.#options;
    const leader = core.latestLeader;
    // A deposed leader still shows its ballot. If its successor is gone, it must not defer to a follower that hears only itself.
    const isLeading = (id: ReplicaId): boolean => this.#isHeard(id) && this.#peerOf(id).hearsLeader;
    const isReached = leader !== undefined && (leader === me || isLeading(leader));
    const hearsLeader = isReached && core.election.hasLiveLeader;
    send(to, { kind: 'probe-reply', number, hearsLeader, report: this.#ownReport });
  }

  #onReply(from: ReplicaId, { number, hearsLeader, report }: ProbeReply): void {
    const peer = this.#peerOf(from);
    peer.link.onResponse(number, this.#options.clock.now());
    peer.hearsLeader = hearsLeader;
    peer.report = report;
    peer.reportedAtTick = this.#ticks;
    // Probes that travel together would pass the test within one quiet moment.
    if (peer.seriesLeft === 0 || peer.link.hasOpenProbes) return;
    peer.seriesLeft -= 1;
    this.#probe(from);
  }

  #usage(): { readonly atMs: number; readonly cpuMs: number } {
    const { clock } = this.#options;
    return { atMs: clock.now(), cpuMs: clock.cpuMs?.() ?? 0 };
  }

  #endPeriod(): void {
    const { core } = this.#options;
    const start = this.#periodStart;
    const end = this.#usage();
    this.#periodStart = end;
    this.#ownWork.record(end.cpuMs - start.cpuMs >= busyShare * (end.atMs - start.atMs));
    this.#ownWork.endPeriod();
    this.#ownTimers.endPeriod();
    this.#ownStalls.endPeriod();
    const slow: ReplicaId[] = [];
    const prompt: ReplicaId[] = [];
    for (const [id, peer] of this.#peers) {
      const { link } = peer;
      if (link.endPeriod(peer.bytesInPeriod > 0, end.atMs)) {
        peer.bytesPerPeriod = (peer.bytesPerPeriod + peer.bytesInPeriod / peer.periodLength) / 2;
        peer.bytesInPeriod = 0;
        peer.periodLength = 1;
      } else peer.periodLength += 1;
      if (!core.epoch.voters.includes(id)) {
        if (!core.isConnected(id)) this.#peers.delete(id);
      } else if (link.history.isSlow) slow.push(id);
      else if (link.history.isPrompt) prompt.push(id);
    }
    // Processes that stall at the same moments find each other prompt, because they send probes only while they run.
    this.#ownReport = { slow, prompt: this.#ownStalls.isDisturbed ? [] : prompt, cause: this.#ownCause() };
  }

  #ownCause(): SlowCause {
    if (!this.#ownTimers.isDisturbed) return 'network';
    if (this.#ownWork.isDisturbed) return 'load';
    return this.#ownStalls.isDisturbed || !this.#hasPromptPeerWithLateTimers() ? 'cpu' : 'network';
  }

  /** On busy machines all timers are a little late. That does not explain why such a peer finds this replica slow and others prompt. */
  #hasPromptPeerWithLateTimers(): boolean {
    const { me, core } = this.#options;
    return core.epoch.voters.some((id) => {
      const report = this.#peers.get(id)?.report;
      return report?.slow.includes(me) === true && report.prompt.length > 0 && report.cause !== 'network';
    });
  }
}
