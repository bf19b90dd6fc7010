import sortedBTree from 'sorted-btree';
import { postponed, type LeaseCommand } from '../../state/operation.js';
import { isTimed, type Lease, type Leases } from '../../state/mvcc/leases.js';
import type { VersionedStore } from '../../state/mvcc/store.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { ReplicaId } from '../../replicated-log/ids.js';
import type { Listeners } from '../../runtime/events.js';
import type { Random } from '../../runtime/random.js';
import {
  agePrecisionMs,
  selectRenewals,
  type LeaseReport,
  type RenewalAge,
  type RenewalTime,
} from './ages.js';
import { LeaseClock, type LeaseClockOptions } from './clock.js';
import { queryLimitLeases } from './pending-renewals.js';

export interface LeaseExpiryOptions extends LeaseClockOptions {
  readonly versions: () => VersionedStore;
  /** Emits when the store has changed, or another one has taken its place. */
  readonly stateChanged: Listeners<[]>;
  /** Whether a lease cannot expire now. A renewal marks the end of each hold. */
  readonly isHeld: (lease: Lease) => boolean;
  /** Resolves when the command is applied. */
  readonly propose: (command: LeaseCommand) => Promise<unknown>;
  /** See `PendingRenewals.find`. */
  readonly findRenewals: (ids: readonly LeaseId[]) => Promise<ReadonlySet<LeaseId>>;
  /** How many other replicas propose an expiry before this one. */
  readonly precedence: () => number;
  readonly random: Random;
}

interface Deadline {
  readonly lease: Lease;
  /** The renewal was not committed before this time on the clock of the process. No report overrides that. */
  readonly earliestMs: number;
  /** How long this replica leaves the expiry to others. */
  readonly waitMs: number;
  /** The time of the renewal on the lease clock. */
  renewedMs: number;
  /** When this replica will look at the lease, on the lease clock. */
  dueMs: number;
  /** The time on the lease clock at which no replica had a pending renewal. */
  unrenewedMs?: number;
}

interface ReceivedAges {
  readonly ages: readonly RenewalAge[];
  /** On the lease clock. */
  readonly receivedMs: number;
  isAdopted: boolean;
}

/** Time for which a replica leaves an expiry to the one before it. Also the pause after a failed proposal. */
const turnMs = 500;
/** After an outage, clients have this long to reconnect and renew, or the time to live if that is less. */
const graceLimitMs = 10_000;
/** Of proposals under way. */
const proposalLimit = 256;
/** Of the deadlines that are reordered in one turn. */
const sliceLimit = 4096;
/** Writing or adopting a report visits every lease. This pace keeps either near 1 % of the time, however many there are. */
const visitedLeasesPerMs = 32;
/** A peer's clock may be this much faster before its ages count as impossible. */
const driftLimit = 1.001;

const compareDue = (one: Deadline, other: Deadline): number =>
  one.dueMs - other.dueMs || one.lease.renewal - other.lease.renewal;

/**
 * Proposes the expiry of leases whose time to live has passed on the lease clock. A lease's age counts from the apply of its last
 * renewal, or is what a peer reports if that is more. No replica overestimates an age, so no lease expires early. The expiry is a
 * command that names the renewal: one that is in the log before it wins, however late this replica learns of it. The expiry is not
 * proposed while a renewal is on its way to the log.
 */
export class LeaseExpiry {
  readonly #options: LeaseExpiryOptions;
  readonly #leaseClock: LeaseClock;
  #leases: Leases | undefined;
  /** In the order of their renewals. */
  #deadlines = new Map<LeaseId, Deadline>();
  /** In the order in which they are due. Those with a query or a proposal under way are missing, and overdue ones that are held. */
  readonly #order = new sortedBTree.default<Deadline, undefined>(undefined, compareDue);
  /** Whether some deadlines may be due earlier than `#order` says. */
  #needsReordering = false;
  readonly #received = new Map<ReplicaId, ReceivedAges>();
  /** Reused for a while, because a selection visits every lease. */
  #selected: { readonly atMs: number; readonly times: readonly RenewalTime[] } | undefined;
  /** Remaining times that are read together refer to one moment, so leases of the same age compare as equal. */
  #readMs: number | undefined;
  #nextAdoptionMs = -Infinity;
  #proposals = 0;
  #isQuerying = false;
  #isClosed = false;

  constructor(options: LeaseExpiryOptions) {
    this.#options = options;
    const onProbed = () => {
      this.#adoptAges();
      if (this.#needsReordering) this.#reorder();
      this.#endDue();
    };
    this.#leaseClock = new LeaseClock(options, () => this.#deadlines.size > 0, onProbed);
  }

  start(): void {
    this.#options.stateChanged.add(() => {
      this.#follow();
      this.#leaseClock.onApplied();
    });
    this.#follow();
  }

  close(): void {
    this.#isClosed = true;
    this.#leaseClock.close();
  }

  /** What is left of the time to live; undefined if there is no such lease. */
  remainingMs(id: LeaseId): number | undefined {
    this.#adoptAges();
    const deadline = this.#deadlines.get(id);
    if (deadline !== undefined && this.#options.isHeld(deadline.lease))
      return deadline.lease.ttlSeconds * 1000;
    if (this.#readMs === undefined) {
      this.#readMs = this.#leaseClock.now();
      void Promise.resolve().then(() => (this.#readMs = undefined));
    }
    return deadline && Math.max(0, this.#endMs(deadline) - this.#readMs);
  }

  /** Undefined if there are no leases. */
  report(): LeaseReport | undefined {
    if (this.#deadlines.size === 0) return undefined;
    const { clock, random } = this.#options;
    const reuseMs = Math.max(agePrecisionMs, this.#visitPauseMs);
    if (this.#selected === undefined || clock.now() - this.#selected.atMs >= reuseMs)
      this.#selected = { atMs: clock.now(), times: selectRenewals(this.#deadlines.values(), random) };
    const nowMs = this.#leaseClock.now();
    const ages = this.#selected.times.map(({ lease, renewedMs }) => ({
      renewal: lease.renewal,
      ageMs: Math.max(0, Math.floor(nowMs - renewedMs)),
    }));
    return { ages, uptime: this.#leaseClock.uptime() };
  }

  /** @param askedMs when this replica sent the request, if the report is part of a response */
  onReport(peer: ReplicaId, report: LeaseReport | undefined, askedMs: number | undefined): void {
    if (report === undefined) {
      this.#received.delete(peer);
      return;
    }
    const { ages, uptime } = report;
    this.#received.set(peer, { ages, receivedMs: this.#leaseClock.now(), isAdopted: false });
    if (uptime !== undefined && askedMs !== undefined) this.#leaseClock.adopt(uptime, askedMs);
  }

  get #visitPauseMs(): number {
    return Math.floor(this.#deadlines.size / visitedLeasesPerMs);
  }

  /** Adopts each report once this replica has applied the renewals that it names. */
  #adoptAges(): void {
    const nowMs = this.#options.clock.now();
    if (nowMs < this.#nextAdoptionMs) return;
    for (const received of this.#received.values()) {
      const lastRenewal = received.ages.at(-1)?.renewal ?? 0;
      if (received.isAdopted || lastRenewal > (this.#leases?.lastRenewal ?? 0)) continue;
      received.isAdopted = true;
      this.#nextAdoptionMs = nowMs + this.#visitPauseMs;
      this.#adopt(received);
    }
  }

  #adopt({ ages, receivedMs }: ReceivedAges): void {
    const [processMs, nowMs] = [this.#options.clock.now(), this.#leaseClock.now()];
    this.#needsReordering = true;
    let index = 0;
    for (const deadline of this.#deadlines.values()) {
      while ((ages[index]?.renewal ?? Infinity) < deadline.lease.renewal) index += 1;
      const age = ages[index];
      if (age === undefined) return;
      const possibleMs = nowMs - driftLimit * (processMs - deadline.earliestMs);
      deadline.renewedMs = Math.min(deadline.renewedMs, Math.max(receivedMs - age.ageMs, possibleMs));
    }
  }

  /** Moves the deadlines forward that reports have shortened, a slice at a time. */
  #reorder(): void {
    const { upSinceMs } = this.#leaseClock;
    let count = 0;
    for (const deadline of this.#deadlines.values()) {
      const dueMs = this.#endMs(deadline, upSinceMs) + deadline.waitMs;
      if (dueMs > deadline.dueMs - agePrecisionMs || !this.#order.has(deadline)) continue;
      this.#move(deadline, dueMs);
      count += 1;
      if (count === sliceLimit) return;
    }
    this.#needsReordering = false;
  }

  /** When the time to live has passed, and also the grace period after the last outage. */
  #endMs({ lease, renewedMs }: Deadline, upSinceMs = this.#leaseClock.upSinceMs): number {
    const ttlMs = lease.ttlSeconds * 1000;
    return Math.max(renewedMs + ttlMs, upSinceMs + Math.min(ttlMs, graceLimitMs));
  }

  /** Follows another store that has taken the place of the present one. Renewals that both contain keep their age. */
  #follow(): void {
    const { leases } = this.#options.versions();
    if (leases === this.#leases) return;
    this.#leases = leases;
    const before = this.#deadlines;
    this.#deadlines = new Map();
    this.#order.clear();
    const all = [...leases.view().entries()].filter(isTimed);
    for (const lease of all.sort((one, other) => one.renewal - other.renewal)) {
      const known = before.get(lease.id);
      if (known?.lease.renewal === lease.renewal) this.#add(known);
      else this.#begin(lease);
    }
    for (const received of this.#received.values()) received.isAdopted = false;
    this.#nextAdoptionMs = -Infinity;
    leases.changed.add((lease, change) => {
      if (leases !== this.#leases) return;
      if (change === 'renewed') this.#begin(lease);
      else this.#forget(lease.id);
    });
  }

  /** Counts the time to live from now. */
  #begin(lease: Lease): void {
    this.#forget(lease.id);
    const renewedMs = this.#leaseClock.now();
    const waitMs = this.#options.precedence() * turnMs;
    const dueMs = renewedMs + lease.ttlSeconds * 1000 + waitMs;
    this.#add({ lease, earliestMs: this.#leaseClock.caughtUpMs, waitMs, renewedMs, dueMs });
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
    this.#leaseClock.start();
  }

  #move(deadline: Deadline, dueMs: number): void {
    this.#order.delete(deadline);
    deadline.dueMs = dueMs;
    this.#order.set(deadline, undefined);
  }

  /** Handles what was due at the last probe. A proposal made in an outage could be committed after it, despite the grace period. */
  #endDue(): void {
    const { probedMs } = this.#leaseClock;
    const toQuery: Deadline[] = [];
    for (let count = 0; count < queryLimitLeases && this.#proposals < proposalLimit; count += 1) {
      const next = this.#order.minKey();
      if (next === undefined || next.dueMs > probedMs || this.#isClosed) break;
      const dueMs = this.#endMs(next) + next.waitMs;
      if (dueMs > probedMs) this.#move(next, dueMs);
      else if (this.#options.isHeld(next.lease)) this.#order.delete(next);
      else if ((next.unrenewedMs ?? -Infinity) >= next.dueMs) this.#expire(next);
      else if (this.#isQuerying) break;
      else {
        this.#order.delete(next);
        toQuery.push(next);
      }
    }
    if (toQuery.length > 0) void this.#queryRenewals(toQuery, probedMs);
  }

  /** Postpones the deadlines of leases with a pending renewal, and allows the expiry of the others. */
  async #queryRenewals(deadlines: readonly Deadline[], askedMs: number): Promise<void> {
    this.#isQuerying = true;
    const pending = await this.#options.findRenewals(deadlines.map(({ lease }) => lease.id));
    this.#isQuerying = false;
    for (const deadline of deadlines) {
      const { id } = deadline.lease;
      if (this.#deadlines.get(id) !== deadline) continue;
      if (pending.has(id)) this.#move(deadline, this.#leaseClock.now() + turnMs);
      else {
        deadline.unrenewedMs = askedMs;
        this.#order.set(deadline, undefined);
      }
    }
    // An outage may have begun during a long query. The next probe decides then.
    if (this.#leaseClock.uptime() !== undefined) this.#endDue();
  }

  #expire(deadline: Deadline): void {
    const { id, renewal } = deadline.lease;
    this.#order.delete(deadline);
    this.#proposals += 1;
    const settle = (outcome: unknown) => {
      this.#proposals -= 1;
      const isStillDue = this.#deadlines.get(id) === deadline;
      const hasFailed = isStillDue && outcome !== postponed;
      if (isStillDue) this.#move(deadline, hasFailed ? this.#leaseClock.now() + turnMs : deadline.dueMs);
      if (!hasFailed) this.#endDue();
    };
    this.#options.propose({ kind: 'expire-lease', id, renewal }).then(settle, settle);
  }
}
