/**
 * The one place where requests wait, because their order can still be chosen here. It admits only what finishes soon, so every queue
 * behind it is short, and a request that skips it, such as an expiry or a change of the members, is never behind much.
 *
 * Writes, reads, long lists and renewals each have a lane, so none waits for another kind. A write or a read holds
 * its place only while the log works on it: never while it waits for a lock, for memory, for another group or for its client.
 */
import { LogError } from '../../replicated-log/errors.js';
import type { Clock } from '../../runtime/clock.js';
import { ampleMemory, type MemoryPlan } from '../../runtime/memory-plan.js';
import type { Origin } from './origin.js';
import { keyCost } from './cost.js';
import { turnCost } from './fair-order.js';
import { Lane, type LaneCounts, type WaitingClient } from './lane.js';
import { ListTurn } from './list-turn.js';
import { MemoryShares } from './memory-shares.js';
import { Window } from './window.js';
import { WriteRates, type RateSource } from './write-rates.js';

const leastWritesCost = 256 * keyCost;
const leastReadsCost = 384 * keyCost;
const reserveCost = 64 * keyCost;
/** One list can be read while the other waits for its client or for the disk. */
const runningLists = 2;
/** Renewals share commands: these fill the one in the log, and the next. */
const runningRenewals = 8192;

const noLeader = new LogError({ kind: 'not-leader', hint: undefined });

export interface RequestQueueOptions {
  readonly clock: Clock;
  /** Default: the greatest sizes. */
  readonly memoryPlan?: MemoryPlan;
  /** Default: always. */
  readonly hasLeader?: () => boolean;
  /** Identifies the leader. */
  readonly leader?: () => unknown;
  readonly quotas?: RateSource;
}

/** What requests wait for. Only a write rate has a prefix. */
export interface WaitCause {
  readonly cause: 'writes' | 'reads' | 'lists' | 'renewals' | 'write-rate';
  readonly prefix: string | undefined;
}

export class RequestQueue {
  readonly writes: Lane;
  readonly reads: Lane;
  readonly renewals: Lane;
  readonly rates: WriteRates;
  /** The memory of long requests, whether they wait here, for the log, for a leader or for another group. */
  readonly longRequests: MemoryShares;
  readonly #lists: Lane;
  readonly clock: Clock;

  constructor(options: RequestQueueOptions) {
    const { clock, memoryPlan = ampleMemory, hasLeader, leader = () => undefined } = options;
    const memory = new MemoryShares(memoryPlan.bytesFor('waitingRequests'));
    // Without a leader, the places can be taken for seconds by writes that wait for their outcome.
    const expire = (): Error | undefined => (hasLeader?.() === false ? noLeader : undefined);
    const shared = { clock, memory, reserveCost, expire };
    this.clock = clock;
    this.writes = new Lane({ ...shared, capacity: new Window(leastWritesCost, leader), pushesBack: true });
    this.reads = new Lane({ ...shared, capacity: new Window(leastReadsCost, leader) });
    this.renewals = new Lane({
      ...shared,
      capacity: { limit: runningRenewals * keyCost },
      memory: new MemoryShares(memoryPlan.bytesFor('waitingRenewals')),
    });
    this.rates = new WriteRates(clock, options.quotas, expire);
    this.#lists = new Lane({ clock, memory, capacity: { limit: runningLists * turnCost } });
    this.longRequests = new MemoryShares(memoryPlan.bytesFor('longRequests'));
  }

  listTurn(origin: Origin): ListTurn {
    return new ListTurn(this.#lists, this.clock, origin);
  }

  /** The clients whose requests wait now. */
  heldBack(): (WaitCause & WaitingClient)[] {
    return this.#lanes().flatMap(({ lane, ...cause }) =>
      lane.waitingClients().map((client) => ({ ...cause, ...client })),
    );
  }

  counts(): (WaitCause & LaneCounts)[] {
    return this.#lanes().map(({ lane, ...cause }) => ({ ...cause, ...lane.counts }));
  }

  #lanes(): (WaitCause & { readonly lane: Lane })[] {
    return [
      { cause: 'writes', prefix: undefined, lane: this.writes },
      { cause: 'reads', prefix: undefined, lane: this.reads },
      { cause: 'lists', prefix: undefined, lane: this.#lists },
      { cause: 'renewals', prefix: undefined, lane: this.renewals },
      ...this.rates.prefixes().map(({ prefix, lane }) => ({ cause: 'write-rate' as const, prefix, lane })),
    ];
  }
}
