/**
 * A member that is short of CPU time, loses packets or has a narrow link still responds, so the election takes it for healthy. As the
 * leader it delays every request. As a follower it misses heartbeats, and deposes a leader that all others hear well.
 *
 * No timeout separates such a member from a distant or overloaded cluster, so the voters compare their probes. A member is slow only if
 * a majority finds it slow and each other prompt. One of that majority then replaces it as the leader. A follower whose own links are
 * unsteady leaves the election to those that hear the leader.
 *
 * Safety depends on none of this: the rules only decide when a replica claims a ballot. Neither keeps a dead leader in place, because
 * no peer hears it.
 */
import type { ReplicaId } from '../../replicated-log/ids.js';
import { includesMajority } from '../../replicated-log/membership.js';
import type { OmnipaxosCore } from './core.js';
import type { SlowCause } from './messages.js';
import type { Probes } from './probes.js';

/** The followers that could replace the leader try in turn, this many election timeouts apart. */
const turnTimeouts = 3;
/** A failed test of the own links is repeated after this many election timeouts. */
const widthTestTimeouts = 30;
/** If the successor of a slow leader is slow too, the cause is probably the load. It then stays for this many election timeouts. */
const pauseTimeouts = 6000;
/** The pause passes this many times faster while the successor is not slow. */
const reliefFactor = 10;
/** A replaced leader can get the reports that found it slow up to this many election timeouts later. */
const lateReportTimeouts = 10;

export interface SlowMember {
  readonly id: ReplicaId;
  readonly cause: SlowCause;
}

export class SlowMemberRules {
  #leader: ReplicaId | undefined;
  #wasLeaderSuspected = false;
  /** The previous leader, while it is open whether it was replaced for being slow. */
  #predecessor: ReplicaId | undefined;
  #leaderTimeouts = 0;
  #slowLeaderTimeouts = 0;
  #pauseLeftTimeouts = 0;

  constructor(
    private readonly me: ReplicaId,
    private readonly core: Pick<OmnipaxosCore, 'epoch' | 'latestLeader'>,
    private readonly probes: Probes,
  ) {}

  /** The voters that a prompt majority finds slow. */
  get slowMembers(): SlowMember[] {
    const slow = this.core.epoch.voters.filter((id) => this.#promptWitnessesOf(id).length > 0);
    return slow.map((id) => ({ id, cause: this.probes.causeAt(id) }));
  }

  /** Whether this replica must not claim a ballot, because the fault is probably its own. */
  mustDefer(responding: ReadonlySet<ReplicaId>): boolean {
    const { me, core, probes } = this;
    const { epoch, latestLeader } = core;
    const peers = epoch.voters.filter((id) => id !== me && id !== latestLeader);
    if (includesMajority(epoch, [me, ...peers.filter((id) => probes.isSteady(id))])) return false;
    return peers.some((id) => responding.has(id) && probes.mayHearLeader(id));
  }

  /** Counts an election timeout, and returns whether this replica should replace the leader now. */
  tick(): boolean {
    const leader = this.core.latestLeader;
    if (leader === undefined) return false;
    this.#updatePause(leader);
    const witnesses = this.#promptWitnessesOf(leader);
    const cause = this.probes.causeAt(leader);
    // The work of a busy leader would move to its successor.
    const mayReplace = witnesses.includes(this.me) && this.#pauseLeftTimeouts <= 0 && cause !== 'load';
    this.#slowLeaderTimeouts = mayReplace ? this.#slowLeaderTimeouts + 1 : 0;
    const sinceTurnTimeouts = this.#slowLeaderTimeouts - turnTimeouts * (witnesses.indexOf(this.me) + 1);
    if (!mayReplace || sinceTurnTimeouts < 0) return false;
    if (cause === 'cpu') return true;
    // The links between followers carry no entries, so they are prompt even if they are as narrow as the full link of the leader.
    if (sinceTurnTimeouts % widthTestTimeouts === 0) this.probes.testWidth(witnesses, leader);
    return includesMajority(this.core.epoch, [this.me, ...witnesses.filter((id) => this.probes.isWide(id))]);
  }

  #updatePause(leader: ReplicaId): void {
    const isSuspected = this.#isSuspected(leader);
    if (leader !== this.#leader) {
      // The load does not explain the delays of a member that had them before it led.
      if (isSuspected) this.#pauseLeftTimeouts = 0;
      else if (this.#wasLeaderSuspected) this.#pauseLeftTimeouts = pauseTimeouts;
      this.#predecessor = isSuspected || this.#wasLeaderSuspected ? undefined : this.#leader;
      this.#leaderTimeouts = 0;
    }
    this.#leader = leader;
    this.#wasLeaderSuspected = isSuspected;
    this.#leaderTimeouts += 1;
    if (this.#leaderTimeouts > lateReportTimeouts) this.#predecessor = undefined;
    if (this.#predecessor !== undefined && this.#isSuspected(this.#predecessor)) {
      this.#predecessor = undefined;
      this.#pauseLeftTimeouts = pauseTimeouts;
    }
    if (this.#pauseLeftTimeouts > 0) this.#pauseLeftTimeouts -= isSuspected ? 1 : reliefFactor;
  }

  /** The voters that find a member slow. */
  #witnessesOf(member: ReplicaId): ReplicaId[] {
    return this.core.epoch.voters.filter((id) => this.probes.reportOf(id)?.slow.includes(member));
  }

  /** Those of them that form a majority with others of them, over links that both ends find prompt. */
  #promptWitnessesOf(member: ReplicaId): ReplicaId[] {
    const witnesses = this.#witnessesOf(member);
    const findsPrompt = (one: ReplicaId, other: ReplicaId): boolean =>
      this.probes.reportOf(one)?.prompt.includes(other) === true;
    return witnesses.filter((id) => {
      const partners = witnesses.filter((other) => findsPrompt(id, other) && findsPrompt(other, id));
      return includesMajority(this.core.epoch, [id, ...partners]);
    });
  }

  /** One voter with prompt links suffices, so that a replica knows of a replacement even if it has missed some reports. */
  #isSuspected(member: ReplicaId): boolean {
    return this.#witnessesOf(member).some((id) =>
      includesMajority(this.core.epoch, [id, ...(this.probes.reportOf(id)?.prompt ?? [])]),
    );
  }
}
