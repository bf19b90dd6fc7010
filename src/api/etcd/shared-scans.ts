import { abortable } from '../../runtime/abort.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import { TextMap } from '../../runtime/text-map.js';
import type { Version } from '../../state/mvcc/version.js';

export type Visit = (version: Version) => void;

/** Visits the keys of a lock, and returns the revision at which it has read them. */
type Scan = (name: string, visit: Visit, signal: CancelSignal) => Promise<number>;

interface Round {
  readonly visitors: Set<Visit>;
  readonly abandoned: Cancellation;
  readonly revision: Promise<number>;
  hasBegun: boolean;
}

/**
 * Each caller that waits for a lock must see all of its keys, so separate scans would take quadratic time and memory. A lock has one scan
 * at a time instead, and the callers that arrive meanwhile share the next one.
 */
export class SharedScans {
  readonly #lastRounds = new TextMap<Round>();

  /** @param cancelled makes the error for a caller that gives up */
  constructor(
    private readonly scan: Scan,
    private readonly cancelled: () => Error,
  ) {}

  /** The scan begins after this call. */
  async visit(name: string, visit: Visit, signal: CancelSignal): Promise<number> {
    const last = this.#lastRounds.get(name);
    const round = last?.hasBegun === false ? last : this.#schedule(name, last);
    round.visitors.add(visit);
    try {
      return await abortable(round.revision, signal, this.cancelled);
    } finally {
      round.visitors.delete(visit);
      if (round.hasBegun && round.visitors.size === 0) round.abandoned.abort();
    }
  }

  #schedule(name: string, running: Round | undefined): Round {
    const visitors = new Set<Visit>();
    const visitAll: Visit = (version) => {
      for (const visit of visitors) visit(version);
    };
    const begin = (): Promise<number> | number => {
      round.hasBegun = true;
      return visitors.size === 0 ? 0 : this.scan(name, visitAll, round.abandoned);
    };
    const end = (): void => {
      if (this.#lastRounds.get(name) === round) this.#lastRounds.delete(name);
    };
    const revision = Promise.resolve(running?.revision).then(begin, begin);
    const round: Round = { visitors, revision, abandoned: new Cancellation(), hasBegun: false };
    this.#lastRounds.set(name, round);
    revision.then(end, end);
    return round;
  }
}
