import { latestEpoch, type Membership } from '../../replicated-log/membership.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import { anySignal } from '../../runtime/abort.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logger.js';
import type { MemberOperations, VoterChange } from './operations.js';
import {
  areAllStopping,
  dueChanges,
  formingObstacle,
  isDispensable,
  isForming,
  isSeated,
  keepsMajority,
  silentRivals,
  type ReadRoster,
  type SeatView,
  type Survey,
  type TakenSeat,
} from './seats.js';

const intervalMs = 1000;
/** Without a learner, only the roster can make a change due. Each reading is a request to Kubernetes. */
const idleIntervalMs = 3000;
const changeLimitMs = 5000;
const contactLimitMs = 2000;
/** An election or a short outage must not release a replica that the majority needs. */
const outageMs = 30_000;
/** A request to stop that no stop follows is forgotten after this time. */
const stopRequestMs = 60_000;

export interface KeptReplica {
  readonly membership: Membership;
  readonly memberOperations: MemberOperations;
  readonly registry: PeerRegistry;
  readonly serving: boolean;
  readonly admitsSeats: boolean;
}

export interface SeatKeeperOptions {
  readonly address: string;
  readonly replica: KeptReplica;
  readonly readRoster: ReadRoster;
  /** Whether a failure of `readRoster` can mean that all seats are being deleted. */
  readonly suggestsUninstall: (error: unknown) => boolean;
  /** Asks the other seats. */
  readonly survey: () => Promise<Survey>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The duties of a running replica with `--auto-join`: it keeps one voter on each seat, and delays its own stop while it is needed. */
export class SeatKeeper {
  readonly address: string;
  readonly #options: SeatKeeperOptions;
  #stop: { readonly state: TakenSeat['stop']; readonly sinceMs: number } = { state: 'none', sinceMs: 0 };
  #preparing: Promise<string> | undefined;
  #lastObstacle = '';
  /** When the request to stop began, or a replica was last seen to serve since then. */
  #servedAtMs = 0;

  constructor(options: SeatKeeperOptions) {
    this.address = options.address;
    this.#options = options;
  }

  get isSeated(): boolean {
    const { membership, registry } = this.#options.replica;
    return isSeated(membership, registry.me);
  }

  /** A cluster that still forms would acknowledge a write with only one copy (R34). */
  get admitsClients(): boolean {
    return !isForming(this.#options.replica.membership);
  }

  report(): TakenSeat {
    const { admitsSeats, membership, registry } = this.#options.replica;
    const kind = admitsSeats ? (isForming(membership) ? 'forming' : 'serving') : 'holding';
    return { kind, replica: registry.me, stop: this.#stopState };
  }

  /** Every voter proposes the changes that are due. If several do, only the first takes effect (R18). */
  async run(closing: CancelSignal): Promise<void> {
    const { replica, clock, logger } = this.#options;
    let lastProblem = '';
    let repeats = 0;
    while (!closing.aborted) {
      const { membership, registry, admitsSeats } = replica;
      const { voters } = latestEpoch(membership);
      const mayPropose = admitsSeats && voters.includes(registry.me);
      const problem = mayPropose ? await this.#proposeChange(closing).catch(errorMessage) : '';
      repeats = problem === lastProblem ? repeats + 1 : 0;
      lastProblem = problem;
      // A single refusal is usually due to the same proposal of another voter.
      if (problem !== '' && repeats === 1)
        logger.warn('voters-unchanged', 'cannot adjust the members yet; retrying', { error: problem });
      const isIdle = !isForming(membership) && membership.replicas.length === voters.length;
      await clock.sleep(isIdle ? idleIntervalMs : intervalMs, closing);
    }
  }

  /** Returns why the replica is still needed; empty if it can stop. */
  prepareStop(): Promise<string> {
    this.#preparing ??= this.#prepareStop().finally(() => (this.#preparing = undefined));
    return this.#preparing;
  }

  /** Returns why no due change was accepted, or why a new cluster stays closed; otherwise empty. @throws Error if the roster cannot be read */
  async #proposeChange(closing: CancelSignal): Promise<string> {
    const { replica, readRoster, survey, logger } = this.#options;
    const { membership } = replica;
    const reports = new Map(silentRivals(this.#view()).length > 0 ? await survey() : []);
    reports.set(this.address, this.report());
    const { seats, vacated } = await readRoster();
    // A member that has joined since may have read a later roster.
    if (replica.membership !== membership) return '';
    const view = this.#view();
    let problem = formingObstacle(view, seats);
    for (const change of dueChanges(view, seats, vacated, reports)) {
      if (replica.membership !== membership) return '';
      try {
        await this.#begin(change, closing);
        logger.info('voters-changed', 'changed the voters automatically', { ...change });
        return '';
      } catch (error) {
        problem = errorMessage(error);
      }
    }
    return problem;
  }

  /** A proposal that waits through an outage would be committed when its roster is out of date. @throws CallError */
  async #begin(change: VoterChange, closing: CancelSignal): Promise<void> {
    const { replica, clock } = this.#options;
    const expired = new Cancellation();
    const timer = clock.timer(changeLimitMs, () => expired.abort());
    const either = anySignal(closing, expired);
    try {
      await replica.memberOperations.begin(change, either.signal);
    } finally {
      timer.cancel();
      either.release();
    }
  }

  #view(): SeatView {
    const { membership, registry, memberOperations } = this.#options.replica;
    // The log lacks the address of a founder that has never registered.
    const members = membership.replicas.map(({ id, address }) => ({
      id,
      address: address || registry.addressOf(id),
    }));
    return {
      membership,
      members,
      active: registry.activeReplicas(contactLimitMs),
      promotable: members.map(({ id }) => id).filter((id) => memberOperations.isPromotable(id)),
    };
  }

  get #stopState(): TakenSeat['stop'] {
    return this.#options.clock.now() - this.#stop.sinceMs < stopRequestMs ? this.#stop.state : 'none';
  }

  #setStop(state: TakenSeat['stop']): void {
    this.#stop = { state, sinceMs: this.#options.clock.now() };
  }

  async #prepareStop(): Promise<string> {
    const { clock, logger } = this.#options;
    if (this.#stopState === 'none') {
      this.#setStop('waiting');
      this.#servedAtMs = clock.now();
    }
    const obstacle = await this.#stopObstacle();
    this.#setStop(obstacle === '' ? 'leaving' : 'waiting');
    if (obstacle !== '' && obstacle !== this.#lastObstacle)
      logger.warn('stop-delayed', 'this replica is still needed, and delays its stop', { reason: obstacle });
    this.#lastObstacle = obstacle;
    return obstacle;
  }

  async #stopObstacle(): Promise<string> {
    const { address, replica, readRoster, suggestsUninstall, survey, clock } = this.#options;
    const { registry } = replica;
    if (isDispensable(replica.membership, registry.me) || !registry.hasActiveMajority(outageMs)) return '';
    const { vacated, isEnding } = await readRoster().catch((error: unknown) => ({
      vacated: new Array<string>(),
      isEnding: () => Promise.resolve(suggestsUninstall(error)),
    }));
    const awaitsRemoval = vacated.includes(address);
    // The announcement precedes the survey, so of two replicas that stop at once, at least one sees the other leave.
    if (!awaitsRemoval) this.#setStop('leaving');
    const others = await survey();
    // An expired token looks like an uninstall too, but then the others run on.
    if (areAllStopping(others) && (await isEnding())) return '';
    // Replicas can be in contact and serve nothing, as with full disks. A restart may then be the remedy.
    if (replica.serving || others.values().some(({ kind }) => kind === 'serving'))
      this.#servedAtMs = clock.now();
    if (clock.now() - this.#servedAtMs > outageMs) return '';
    if (awaitsRemoval) return 'the cluster has not removed it yet';
    const removable = this.#view().members.filter((member) => vacated.includes(member.address));
    const ids = removable.map(({ id }) => id);
    return keepsMajority(replica.membership, others, ids)
      ? ''
      : 'the other voters that serve are no majority';
  }
}
