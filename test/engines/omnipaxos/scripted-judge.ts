import { Judge } from '../../../src/engines/omnipaxos/judge/judge.js';
import type { Quality, Verdict } from '../../../src/engines/omnipaxos/judge/rules.js';
import type { DelayReport, Probe, ProbeReply } from '../../../src/engines/omnipaxos/messages.js';
import { replicaId, type ReplicaId } from '../../../src/replicated-log/ids.js';
import { FakeClock } from '../../support/fake-clock.js';

const timeoutMs = 100;
export const me = replicaId(1);
export const follower = replicaId(2);
export const leader = replicaId(3);

/** How a peer responds to probes. A test may change it at any time. */
class ScriptedPeer {
  /** Infinite for a probe that never returns, and holds up all later ones on its connection. */
  delayMs: (probe: Probe) => number = () => 1;
  hearsLeader = true;
  quality: Quality = 'steady';
  report: DelayReport = { slow: [], prompt: [], cause: 'network' };
  isConnected = false;
  lastArrivalMs = 0;
  readonly probes: Probe[] = [];
}

/** The judge of the first of three voters. Its peers, its election and its time follow the script of a test. */
export class ScriptedJudge {
  readonly follower = new ScriptedPeer();
  readonly leader = new ScriptedPeer();
  readonly replies: ProbeReply[] = [];
  readonly clock = new FakeClock();
  readonly core = {
    epoch: { number: 0, firstSlot: 0, voters: [me, follower, leader] },
    latestLeader: leader,
    election: { hasLiveLeader: true, isLed: true },
    isConnected: (id: ReplicaId): boolean => this.#peer(id).isConnected,
  };
  readonly judge: Judge;
  /** What the leader delivers in each election timeout. Without it, the cluster is idle. */
  entryBytes: number | undefined = 100;
  /** Whether the leader owes a heartbeat, although no round ends without it. */
  isHeartbeatLate = false;
  /** How late the timers of this process are, and the share of the time in which it computes. */
  readonly process = { timerDelayMs: 0, cpuShare: 0 };

  constructor() {
    this.judge = new Judge({
      me,
      core: this.core,
      clock: { now: () => this.clock.now(), cpuMs: () => this.process.cpuShare * this.clock.now() },
      electionTimeoutMs: timeoutMs,
      owesHeartbeat: (id) =>
        id === this.core.latestLeader &&
        this.#peer(id).isConnected &&
        (this.isHeartbeatLate || !this.core.election.isLed),
      send: (to, message) => {
        if (message.kind === 'probe') this.#respond(to, message);
        else this.replies.push(message);
      },
    });
    this.connect(follower);
    this.connect(leader);
    this.pass(50);
  }

  connect(id: ReplicaId): void {
    const peer = this.#peer(id);
    peer.isConnected = true;
    peer.lastArrivalMs = 0;
    const heartbeat = { round: 0, ballot: undefined, candidate: true, led: peer.hearsLeader };
    this.judge.onMessage(id, { kind: 'heartbeat', ...heartbeat });
  }

  disconnect(id: ReplicaId): void {
    this.#peer(id).isConnected = false;
    this.judge.onDisconnected(id);
  }

  /** From now on the heartbeat rounds end with or without the leader. */
  setLed(isLed: boolean): void {
    this.core.election = { hasLiveLeader: isLed, isLed };
  }

  /** Nothing arrives from the leader any more, although its connection stands. */
  silenceLeader(): void {
    this.leader.delayMs = () => Infinity;
    this.entryBytes = undefined;
    this.setLed(false);
  }

  /** Delays what these peers send in the next 600 ms until their end. */
  stall(...peers: readonly ScriptedPeer[]): void {
    const endMs = this.clock.now() + 600;
    for (const peer of peers) peer.lastArrivalMs = endMs;
    this.pass(7);
  }

  /** Returns the verdict at the last of these election timeouts. */
  pass(timeouts: number): Verdict {
    let verdict: Verdict = 'wait';
    for (let count = 0; count < timeouts; count += 1) {
      const { timerDelayMs } = this.process;
      if (this.entryBytes !== undefined)
        this.judge.onMessage(this.core.latestLeader, {
          kind: 'submit',
          number: 1,
          value: new Uint8Array(this.entryBytes),
        });
      if (this.judge.tick(timerDelayMs))
        this.clock.timer(timeoutMs / 2, () => this.judge.onProbeTime(timerDelayMs));
      verdict = this.judge.verdict(this.core.election.isLed ? undefined : new Set([follower]));
      this.clock.advance(timeoutMs);
    }
    return verdict;
  }

  /** The election timeouts that pass before the verdict is to claim; infinite if there is none within the limit. */
  timeoutsUntilClaim(limit = 200): number {
    for (let count = 0; count < limit; count += 1) if (this.pass(1) === 'claim') return count;
    return Infinity;
  }

  /** What this voter says in response to a probe. */
  reply(padding?: Uint8Array): ProbeReply | undefined {
    this.judge.onMessage(follower, { kind: 'probe', number: 1, ...(padding && { padding }) });
    return this.replies.at(-1);
  }

  #peer(id: ReplicaId): ScriptedPeer {
    return id === follower ? this.follower : this.leader;
  }

  #respond(id: ReplicaId, probe: Probe): void {
    const peer = this.#peer(id);
    const { hearsLeader, quality, report } = peer;
    const nowMs = this.clock.now();
    peer.probes.push(probe);
    peer.lastArrivalMs = Math.max(peer.lastArrivalMs, nowMs + peer.delayMs(probe));
    if (peer.lastArrivalMs === Infinity) return;
    this.clock.timer(peer.lastArrivalMs - nowMs, () => {
      if (peer.isConnected)
        this.judge.onMessage(id, { kind: 'probe-reply', number: probe.number, hearsLeader, quality, report });
    });
  }
}
