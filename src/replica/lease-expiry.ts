import sortedBTree from 'sorted-btree';
import type { LeaseCommand } from '../state/operation.js';
import type { Lease, Leases } from '../state/mvcc/leases.js';
import type { VersionedStore } from '../state/mvcc/store.js';
import type { LeaseId } from '../state/mvcc/version.js';
import type { Clock, Timer } from '../runtime/clock.js';
import type { Listeners } from '../runtime/events.js';

export interface LeaseExpiryOptions {
  /** The versioned store; undefined as long as there is none. */
  readonly versions: () => VersionedStore | undefined;
  /** Emits when the store has changed, or another one has taken its place. */
  readonly stateChanged: Listeners<[]>;
  /** Resolves when the command is applied. */
  readonly propose: (command: LeaseCommand) => Promise<unknown>;
  /** How many other replicas propose an expiry before this one. */
  readonly precedence: () => number;
  /** Whether clients can renew their leases now. */
  readonly isServing: () => boolean;
  readonly clock: Clock;
}

interface Deadline {
  readonly lease: Lease;
  /** When the time to live has passed. */
  readonly endMs: number;
  /** When this replica will look at the lease. */
  readonly dueMs: number;
}

/** Time for which a replica leaves an expiry to the one before it. Also the pause after a failed proposal. */
const turnMs = 500;
/** Of proposals under way. Also of the leases that are handled at once. */
const proposalLimit = 256;
/** Longer timers of Node.js fire at once. */
const timerLimitMs = 2 ** 31 - 1;

const compareDue = (one: Deadline, other: Deadline): number =>
  one.dueMs - other.dueMs || one.lease.renewal - other.lease.renewal;

/**
 * Ends the leases whose time to live has passed by the clock of this replica, which counts from the apply of the last renewal. After
 * a start or an installed snapshot it counts from then. So no lease ends early. The expiry is a command that names the renewal: one
 * that is in the log before it wins, however late this replica learns of it.
 */
export class LeaseExpiry {
  readonly #options: LeaseExpiryOptions;
  #leases: Leases | undefined;
  #deadlines = new Map<LeaseId, Deadline>();
  /** In the order in which they are due. Those with a proposal under way are missing. */
  #order = new sortedBTree.default<Deadline, undefined>(undefined, compareDue);
  #timer: { readonly dueMs: number; readonly timer: Timer } | undefined;
  #proposals = 0;
  #isClosed = false;

  constructor(options: LeaseExpiryOptions) {
    this.#options = options;
  }

  start(): void {
    this.#options.stateChanged.add(() => this.#follow());
    this.#follow();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.timer.cancel();
  }

  /** What is left of the time to live; undefined if there is no such lease. */
  remainingMs(id: LeaseId): number | undefined {
    const deadline = this.#deadlines.get(id);
    return deadline && Math.max(0, deadline.endMs - this.#options.clock.now());
  }

  /** Begins anew if another store has taken the place of the present one. */
  #follow(): void {
    const leases = this.#options.versions()?.leases;
    if (leases === this.#leases) return;
    this.#leases = leases;
    this.#deadlines = new Map();
    this.#order.clear();
    for (const lease of leases?.view().entries() ?? []) this.#begin(lease);
    leases?.changed.add((lease, change) => {
      if (leases !== this.#leases) return;
      if (change === 'renewed') this.#begin(lease);
      else this.#forget(lease.id);
    });
  }

  /** Counts the time to live from now. */
  #begin(lease: Lease): void {
    this.#forget(lease.id);
    const endMs = this.#options.clock.now() + lease.ttlSeconds * 1000;
    this.#add({ lease, endMs, dueMs: endMs + this.#options.precedence() * turnMs });
  }

  #forget(id: LeaseId): void {
    const deadline = this.#deadlines.get(id);
    if (deadline === undefined) return;
    this.#deadlines.delete(id);
    this.#order.delete(deadline);
  }

  #add(deadline: Deadline): void {
    this.#deadlines.set(deadline.lease.id, deadline);
    this.#order.set(deadline, undefined);
    this.#schedule();
  }

  #schedule(): void {
    const next = this.#order.minKey();
    if (next === undefined || this.#isClosed || this.#proposals >= proposalLimit) return;
    if (this.#timer !== undefined) {
      if (this.#timer.dueMs <= next.dueMs) return;
      this.#timer.timer.cancel();
    }
    const { clock } = this.#options;
    const timer = clock.timer(Math.min(Math.max(1, next.dueMs - clock.now()), timerLimitMs), () => {
      this.#timer = undefined;
      this.#endDue();
      this.#schedule();
    });
    this.#timer = { dueMs: next.dueMs, timer };
  }

  #endDue(): void {
    const nowMs = this.#options.clock.now();
    const isServing = this.#options.isServing();
    for (let count = this.#proposals; count < proposalLimit; count += 1) {
      const next = this.#order.minKey();
      if (next === undefined || next.dueMs > nowMs) return;
      if (isServing) this.#expire(next);
      // The client could not renew the lease either.
      else this.#begin(next.lease);
    }
  }

  #expire(deadline: Deadline): void {
    const { id, renewal } = deadline.lease;
    this.#order.delete(deadline);
    this.#proposals += 1;
    const settle = () => {
      this.#proposals -= 1;
      // The lease is still there and was not renewed, so the proposal failed.
      if (this.#deadlines.get(id) === deadline)
        this.#add({ ...deadline, dueMs: this.#options.clock.now() + turnMs });
      else this.#schedule();
    };
    this.#options.propose({ kind: 'expire-lease', id, renewal }).then(settle, settle);
  }
}
