/**
 * A member that is short of CPU time, loses packets or has a narrow link still sends heartbeats, so the election takes it for healthy.
 * No timeout separates it from a distant or overloaded cluster. Voters therefore probe each other and compare, and a follower tries its
 * own links before it deposes a leader that others hear. The judge collects these findings, and `rules.ts` turns them into a verdict.
 *
 * It has no timer, socket or random number. Safety depends on none of it: a verdict only decides when a replica claims a ballot.
 */
import type { ReplicaId } from '../../../replicated-log/ids.js';
import { includesMajority } from '../../../replicated-log/membership.js';
import type { Clock } from '../../../runtime/clock.js';
import { bytesOf } from '../connections.js';
import type { OmnipaxosCore } from '../core.js';
import type { DelayReport, Heartbeat, Message, Probe, ProbeReply, SlowCause } from '../messages.js';
import { OwnProcess } from './history.js';
import { Link, type Scale } from './link.js';
import {
  absenceRelief,
  paddingBytes,
  qualities,
  timeouts,
  trials,
  verdictOn,
  widthFactor,
  type LeaderState,
  type Quality,
  type Verdict,
} from './rules.js';

export interface JudgeOptions {
  readonly me: ReplicaId;
  readonly core: Pick<OmnipaxosCore, 'epoch' | 'latestLeader' | 'isConnected'> & {
    readonly election: { readonly hasLiveLeader: boolean; readonly isLed: boolean };
  };
  readonly clock: Pick<Clock, 'now' | 'cpuMs'>;
  readonly electionTimeoutMs: number;
  readonly owesHeartbeat: (peer: ReplicaId) => boolean;
  readonly send: (to: ReplicaId, message: Probe | ProbeReply) => void;
}

export interface SlowMember {
  readonly id: ReplicaId;
  readonly cause: SlowCause;
}

export class Judge {
  readonly #links = new Map<ReplicaId, Link>();
  readonly #process: OwnProcess;
  /** The latest report of each voter, this one included. */
  readonly #reports = new Map<ReplicaId, DelayReport & { readonly tick: number }>();
  #ticks = 0;
  /** When each of these last happened. This process has `stalled` if a tick came a whole election timeout late. */
  readonly #atTick = { traffic: -Infinity, probed: -Infinity, stalled: -Infinity, leaderMessage: -Infinity };
  /** The leader as of the last tick, and when it changed. */
  #term: { leader?: ReplicaId | undefined; predecessor?: ReplicaId | undefined; tick: number; ms: number };
  #leaderBytesPerTimeout = 0;
  #pauseLeftTimeouts = 0;
  /** The recent time in which the leader was missing for all. One that loses large packets returns before any single wait ends. */
  #absentTimeouts = 0;
  #trial: { readonly name: keyof typeof trials; readonly tick: number } | undefined;

  constructor(private readonly options: JudgeOptions) {
    this.#process = new OwnProcess(options.clock, options.electionTimeoutMs);
    this.#term = { tick: 0, ms: -Infinity };
  }

  /** @param responding the peers that responded in a round, if that has just ended without the leader */
  verdict(responding?: ReadonlySet<ReplicaId>): Verdict {
    const passed = this.#followers().filter((id) => this.#linkTo(id).trial === 'passed');
    const trialTimeouts = this.#ticks - (this.#trial?.tick ?? Infinity);
    return verdictOn({
      leader: this.#leaderState(responding),
      links: this.#ownQuality(responding),
      hasPassedTrial: trialTimeouts >= timeouts.trial && this.#isMajorityWith(passed),
      leaderlessTimeouts: Math.max(this.#leaderlessTimeouts, this.#absentTimeouts),
    });
  }

  /** The voters that a prompt majority finds slow. The reports of a slow member are rarely fresh, so its last one gives the cause. */
  get slowMembers(): SlowMember[] {
    const slow = this.options.core.epoch.voters.filter((id) => this.#promptWitnessesOf(id).length > 0);
    return slow.map((id) => ({ id, cause: this.#reports.get(id)?.cause ?? 'network' }));
  }

  /** Whether the last incident has expired. That takes a number of ticks, which a sleep would stretch. */
  get hasForgotten(): boolean {
    const isStallOver = this.#ticks - this.#atTick.stalled >= timeouts.memory;
    return isStallOver && this.#pauseLeftTimeouts <= 0 && this.#absentTimeouts === 0;
  }

  /** Whether these peers are connected, and no other voter responds more promptly than one of them. A busy replica finds all equally late. */
  areMostPrompt(ids: readonly ReplicaId[]): boolean {
    const isSteady = (id: ReplicaId): boolean => this.#linkTo(id).isSteady;
    const isRarelyLate = (id: ReplicaId): boolean =>
      isSteady(id) || !this.#linkTo(id).histories.late.isOftenLate;
    if (!ids.every((id) => this.options.core.isConnected(id))) return false;
    const others = this.#probed().filter((id) => !ids.includes(id));
    return [isSteady, isRarelyLate].every((isGood) => ids.every(isGood) || !others.some(isGood));
  }

  onMessage(from: ReplicaId, message: Message): void {
    if (from === this.#term.leader && this.options.core.election.isLed)
      this.#atTick.leaderMessage = this.#ticks;
    if (message.kind === 'heartbeat') this.#onHeartbeat(from, message);
    else if (message.kind === 'probe') this.#respond(from, message);
    else if (message.kind === 'probe-reply') this.#onReply(from, message);
    else if (message.kind !== 'heartbeat-request') {
      const bytes = bytesOf(message);
      this.#atTick.traffic = this.#ticks;
      if (bytes > 0) this.#linkTo(from).hasCarriedEntries = true;
      if (from === this.#term.leader) this.#leaderBytesPerTimeout += bytes / timeouts.rate;
    }
  }

  onDisconnected(id: ReplicaId): void {
    this.#links.get(id)?.onDisconnected();
    if (id === this.options.core.latestLeader)
      for (const follower of this.#followers()) this.#probe(follower);
  }

  /**
   * Counts an election timeout that came `stallMs` late. Returns whether to call `onProbeTime` at a random moment within the next one,
   * because a CPU quota with the period of the ticks would delay either all probes or none. An idle cluster without delays sends none.
   */
  tick(stallMs: number): boolean {
    const { electionTimeoutMs, owesHeartbeat } = this.options;
    const atTick = this.#atTick;
    this.#ticks += 1;
    this.#leaderBytesPerTimeout *= 1 - 1 / timeouts.rate;
    if (stallMs > electionTimeoutMs) atTick.stalled = this.#ticks;
    if (this.#ticks % timeouts.period === 0) this.#endPeriod();
    this.#updateTerm();
    this.#countAbsence();
    this.#runTrial();
    const hasDelays = this.#probed().some((id) => owesHeartbeat(id) || !this.#linkTo(id).isSteady);
    const isDue = atTick.traffic >= atTick.probed && this.#ticks - atTick.probed >= timeouts.calm;
    if (hasDelays || isDue || this.#trial !== undefined) atTick.probed = this.#ticks;
    return atTick.probed === this.#ticks;
  }

  onProbeTime(delayMs: number): void {
    this.#process.onTimer(delayMs);
    for (const id of this.#probed()) this.#probe(id);
  }

  get #leaderlessTimeouts(): number {
    return this.#ticks - Math.max(this.#atTick.leaderMessage, this.#term.tick);
  }

  #countAbsence(): void {
    const isAbsent =
      this.#leaderlessTimeouts > timeouts.absence &&
      this.#isMajorityWith(this.#followers()) &&
      this.#vouchingFollowers().length === 0;
    const sum = this.#absentTimeouts + (isAbsent ? 1 : -absenceRelief);
    this.#absentTimeouts = this.#term.tick === this.#ticks ? 0 : Math.min(Math.max(0, sum), timeouts.memory);
  }

  #linkTo(id: ReplicaId): Link {
    return this.#links.getOrInsertComputed(
      id,
      () => new Link(this.options.clock, this.options.electionTimeoutMs),
    );
  }

  #probed(): ReplicaId[] {
    const { voters } = this.options.core.epoch;
    return voters.includes(this.options.me)
      ? voters.filter((id) => this.#links.get(id)?.hasSentHeartbeat)
      : [];
  }

  #followers(): ReplicaId[] {
    return this.#probed().filter((id) => id !== this.options.core.latestLeader);
  }

  #isMajorityWith(ids: readonly ReplicaId[], member = this.options.me): boolean {
    return includesMajority(this.options.core.epoch, [member, ...ids]);
  }

  #probe(id: ReplicaId, bytes = 0): void {
    const number = this.#linkTo(id).onSent();
    this.options.send(id, { kind: 'probe', number, ...(bytes > 0 && { padding: new Uint8Array(bytes) }) });
  }

  #onHeartbeat(from: ReplicaId, heartbeat: Heartbeat): void {
    const link = this.#linkTo(from);
    // The usual round trip must be known before the first delay.
    if (!link.hasSentHeartbeat) {
      this.#probe(from);
      if (from === this.#term.leader && this.#absentTimeouts > 0)
        this.#absentTimeouts += timeouts.reconnection;
    }
    link.hasSentHeartbeat = true;
    link.hearsLeader = heartbeat.led;
  }

  #respond(to: ReplicaId, { number, padding }: Probe): void {
    const { me, core, send } = this.options;
    const leader = core.latestLeader;
    const link = leader === undefined ? undefined : this.#links.get(leader);
    // A deposed leader still shows its ballot, so it counts only while it says that it leads.
    const isReached = leader === me || (link?.hearsLeader === true && !link.isSilent);
    const hearsLeader = isReached && core.election.hasLiveLeader;
    const { slow = [], prompt = [], cause = 'network' } = this.#reports.get(me) ?? {};
    // A link can lose large packets in one direction only.
    const echo = padding && { padding: padding.subarray(0, paddingBytes.least) };
    const quality = this.#ownQuality(new Set(this.#probed()));
    send(to, { kind: 'probe-reply', number, hearsLeader, quality, report: { slow, prompt, cause }, ...echo });
  }

  #onReply(from: ReplicaId, { number, hearsLeader, quality = 'steady', report }: ProbeReply): void {
    const link = this.#linkTo(from);
    link.onResponse(number);
    link.hearsLeader = hearsLeader;
    link.reportedQuality = quality;
    this.#reports.set(from, { ...report, tick: this.#ticks });
    if (link.trial === 'running') this.#probe(from);
  }

  #leaderState(responding?: ReadonlySet<ReplicaId>): LeaderState {
    const { me, core } = this.options;
    const leader = core.latestLeader;
    if (responding !== undefined) {
      const isConnected = leader !== undefined && core.isConnected(leader);
      if (this.#vouchingFollowers().some((id) => responding.has(id)))
        return isConnected && responding.has(leader) ? 'resigned' : 'alive-for-peer';
      if (isConnected || (leader !== undefined && this.#linkTo(leader).hasTimedOut)) return 'missing';
      const better = qualities.slice(0, qualities.indexOf(this.#ownQuality(responding)));
      const hasBetterPeer = this.#followers().some(
        (id) => responding.has(id) && better.includes(this.#linkTo(id).reportedQuality),
      );
      return hasBetterPeer ? 'gone-for-peer' : 'gone';
    }
    if (leader === undefined || leader !== this.#term.leader || this.#pauseLeftTimeouts > 0) return 'alive';
    // The work of a busy leader would move to its successor.
    const isBusy = this.#reports.get(leader)?.cause === 'load';
    return !isBusy && this.#promptWitnessesOf(leader).includes(me) ? 'slow' : 'alive';
  }

  /** A denial counts only in response to a probe from this term, because a delayed one can be about the predecessor. */
  #vouchingFollowers(): ReplicaId[] {
    const mayHear = ({ hearsLeader, answeredSentMs }: Link) => hearsLeader || answeredSentMs < this.#term.ms;
    return this.#followers().filter((id) => mayHear(this.#linkTo(id)));
  }

  /** One bad link is probably the fault of its peer. A process that stalls itself cannot blame its links for stalls. */
  #ownQuality(responding?: ReadonlySet<ReplicaId>): Quality {
    const { me, core } = this.options;
    const peers = core.epoch.voters.filter((id) => id !== me);
    const withQuality = (...wanted: Quality[]): ReplicaId[] =>
      peers.filter((id) => wanted.includes(this.#linkTo(id).quality));
    const responds = (id: ReplicaId): boolean => responding?.has(id) === true;
    if (
      this.#ticks - this.#atTick.stalled >= timeouts.memory &&
      !this.#isMajorityWith(withQuality('steady'))
    ) {
      if (!this.#isMajorityWith(withQuality('steady', 'unsteady', 'stalled'))) return 'lossy';
      if (withQuality('stalled', 'lossy').some(responds)) return 'stalled';
    }
    return withQuality('unsteady', 'stalled', 'lossy').some(responds) ? 'unsteady' : 'steady';
  }

  #neededTrial(): keyof typeof trials | undefined {
    const { core, owesHeartbeat } = this.options;
    const leader = core.latestLeader;
    if (leader !== undefined && this.#leaderState() === 'slow') {
      const hasBacklog = this.#withPace('backlog', 'slow').includes(leader);
      return this.#reports.get(leader)?.cause === 'cpu' && !hasBacklog ? 'short' : 'long';
    }
    return !core.election.isLed || (leader !== undefined && owesHeartbeat(leader)) ? 'short' : undefined;
  }

  /** Padding can break a link that would carry an election, and on links with delays it would cause the next ones. */
  #mayPad(link: Link): boolean {
    // On a link that works in one direction only, more padding would count as the progress of a busy peer.
    if (link.trial !== 'none' || link.isSilent) return false;
    if (!this.options.core.election.isLed) return this.#vouchingFollowers().length > 0;
    return this.#leaderState() === 'slow' || link.isSteady;
  }

  /** Begins, repeats or ends the trial of the links to the other followers. */
  #runTrial(): void {
    const { core, electionTimeoutMs } = this.options;
    const name = this.#neededTrial();
    if (name !== this.#trial?.name) {
      for (const link of this.#links.values()) link.trial = 'none';
      this.#trial = name && { name, tick: this.#ticks };
    }
    if (this.#trial === undefined) return;
    const trial = trials[this.#trial.name];
    if ((this.#ticks - this.#trial.tick) % trial.retryTimeouts !== 0) return;
    const leaderBytesPerMs =
      ((core.epoch.voters.length - 1) * this.#leaderBytesPerTimeout) / electionTimeoutMs;
    for (const id of this.#followers()) {
      const link = this.#linkTo(id);
      const bytes = name === 'long' ? Math.ceil(widthFactor * leaderBytesPerMs * link.limitMs('burst')) : 0;
      if (!this.#mayPad(link) || !(bytes <= paddingBytes.most)) continue;
      link.beginTrial(trial);
      this.#probe(id, Math.max(bytes, paddingBytes.least));
    }
  }

  #updateTerm(): void {
    const leader = this.options.core.latestLeader;
    if (leader !== this.#term.leader)
      this.#term = {
        leader,
        predecessor: this.#term.leader,
        tick: this.#ticks,
        ms: this.options.clock.now(),
      };
    const isSuspected = this.#isSuspected(leader);
    this.#pauseLeftTimeouts -= isSuspected ? 1 : timeouts.pause / timeouts.relief;
    if (this.#ticks - this.#term.tick > timeouts.report) return;
    // The load does not explain the delays of a member that had them before it led.
    if (isSuspected) this.#pauseLeftTimeouts = 0;
    else if (this.#isSuspected(this.#term.predecessor)) this.#pauseLeftTimeouts = timeouts.pause;
  }

  #endPeriod(): void {
    const { me, core } = this.options;
    const { voters } = core.epoch;
    for (const id of this.#reports.keys()) if (!voters.includes(id)) this.#reports.delete(id);
    for (const [id, link] of this.#links) {
      link.endPeriod();
      if (!voters.includes(id) && !core.isConnected(id)) this.#links.delete(id);
    }
    const arePeersLateToo = this.#reports
      .values()
      .some(({ slow, prompt, cause }) => slow.includes(me) && prompt.length > 0 && cause !== 'network');
    const cause = this.#process.endPeriod(arePeersLateToo);
    // Processes that stall at the same moments find each other prompt, because they send probes only while they run.
    const prompt = this.#process.isStalling ? [] : this.#withPace('late', 'prompt');
    const fine = { slow: this.#withPace('late', 'slow'), prompt };
    const coarse = { slow: this.#withPace('backlog', 'slow'), prompt: this.#withPace('backlog', 'prompt') };
    // On overloaded machines every response is late, and only a backlog stands out.
    const paces = coarse.slow.length > 0 && !this.#isMajorityWith(prompt) ? coarse : fine;
    this.#reports.set(me, { ...paces, cause, tick: this.#ticks });
  }

  #withPace(scale: Scale, pace: 'slow' | 'prompt'): ReplicaId[] {
    return this.options.core.epoch.voters.filter((id) => this.#links.get(id)?.histories[scale].pace === pace);
  }

  /** The voters that a voter has lately reported as slow or prompt. */
  #namedBy(id: ReplicaId, pace: 'slow' | 'prompt'): readonly ReplicaId[] {
    const report = this.#reports.get(id);
    return report !== undefined && this.#ticks - report.tick <= timeouts.report ? report[pace] : [];
  }

  #witnessesOf(member: ReplicaId): ReplicaId[] {
    return this.options.core.epoch.voters.filter((id) => this.#namedBy(id, 'slow').includes(member));
  }

  /** The voters that find a member slow, and form a majority with others that do, over links that both ends find prompt. */
  #promptWitnessesOf(member: ReplicaId): ReplicaId[] {
    const witnesses = this.#witnessesOf(member);
    const partnersOf = (id: ReplicaId): ReplicaId[] =>
      this.#namedBy(id, 'prompt').filter(
        (peer) => witnesses.includes(peer) && this.#namedBy(peer, 'prompt').includes(id),
      );
    return witnesses.filter((id) => this.#isMajorityWith(partnersOf(id), id));
  }

  /** One voter with prompt links suffices, so that a replica knows of a replacement even if it has missed some reports. */
  #isSuspected(member: ReplicaId | undefined): boolean {
    const witnesses = member === undefined ? [] : this.#witnessesOf(member);
    return witnesses.some((id) => this.#isMajorityWith(this.#namedBy(id, 'prompt'), id));
  }
}
