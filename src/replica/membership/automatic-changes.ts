import type { ReplicaId } from '../../replicated-log/ids.js';
import {
  includesMajority,
  isSettled,
  latestEpoch,
  type Membership,
} from '../../replicated-log/membership.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Logger } from '../../runtime/logger.js';
import type { MemberOperations, VoterChange } from './operations.js';

export interface AutomaticChangesOptions {
  readonly registry: PeerRegistry;
  readonly membership: () => Membership;
  readonly operations: MemberOperations;
  /** How many other replicas act before this one. */
  readonly precedence: () => number;
  readonly helloIntervalMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly closing: CancelSignal;
}

/** After an outage of the whole network, every replica counts as lost until its next Hellos have arrived. */
const confirmationHellos = 3;

/**
 * Begins the changes that an operator has asked for in advance: replaces a lost voter by a learner, and promotes a learner that was
 * announced as a voter. Clocks only begin a change. It passes the same checks as one of an operator (R18).
 */
export class AutomaticChanges {
  readonly #options: AutomaticChangesOptions;
  readonly #startedMs: number;
  /** The lost voters that each peer has reported last. */
  readonly #reports = new Map<ReplicaId, readonly ReplicaId[]>();
  #due: { readonly key: string; readonly sinceMs: number } | undefined;
  #isProposing = false;

  constructor(options: AutomaticChangesOptions) {
    this.#options = options;
    this.#startedMs = options.clock.now();
  }

  /** The voters without contact to this replica for longer than the policy allows. */
  get lostVoters(): readonly ReplicaId[] {
    const { registry, membership, clock } = this.#options;
    const { replaceAfterMs, epochs } = membership();
    if (replaceAfterMs === undefined) return [];
    const silenceMs = (id: ReplicaId) => registry.peer(id).lastContactMsAgo ?? clock.now() - this.#startedMs;
    return latestEpoch({ epochs }).voters.filter(
      (id) => id !== registry.me && silenceMs(id) > replaceAfterMs,
    );
  }

  onHello(peer: ReplicaId, lostVoters: readonly ReplicaId[]): void {
    const { clock, precedence, helloIntervalMs } = this.#options;
    this.#reports.set(peer, lostVoters);
    const change = this.#isProposing ? undefined : this.#dueChange();
    if (change === undefined) {
      this.#due = undefined;
      return;
    }
    const key = JSON.stringify(change);
    if (this.#due?.key !== key) this.#due = { key, sinceMs: clock.now() };
    if (clock.now() - this.#due.sinceMs < (confirmationHellos + precedence()) * helloIntervalMs) return;
    this.#due = undefined;
    void this.#propose(change);
  }

  #dueChange(): VoterChange | undefined {
    const { registry, operations } = this.#options;
    const membership = this.#options.membership();
    const epoch = latestEpoch(membership);
    if (!isSettled(membership) || !epoch.voters.includes(registry.me)) return undefined;
    const learners = membership.replicas.filter(
      ({ id }) => !epoch.voters.includes(id) && operations.isPromotable(id),
    );
    if (learners.length === 0) return undefined;
    const witnessesOf = (lost: ReplicaId) =>
      registry.peers.filter((id) => this.#reports.get(id)?.includes(lost) && operations.isCurrent(id));
    const lost = this.lostVoters.find((id) => includesMajority(epoch, [registry.me, ...witnessesOf(id)]));
    const learner = learners.find(({ becomesVoter }) => lost !== undefined || becomesVoter);
    return learner && { add: [learner.id], remove: lost === undefined ? [] : [lost] };
  }

  async #propose(change: VoterChange): Promise<void> {
    const { operations, logger, closing } = this.#options;
    this.#isProposing = true;
    // A refused change is proposed again while it is due.
    const epoch = await operations.begin(change, closing).catch(() => undefined);
    this.#isProposing = false;
    if (epoch !== undefined) logger.info('voters-changed', 'changed the voters automatically', { ...change });
  }
}
