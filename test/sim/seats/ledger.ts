import type { Simulation } from '../../../src/sim/core/simulation.js';
import type { Archive } from './archive.js';

/** What the clients were promised. */
export class Ledger {
  /** The cluster that has acknowledged the last write. */
  clusterId: string | undefined;
  /** The clusters that have acknowledged a write, the oldest first. */
  readonly histories: string[] = [];
  acknowledged = 0;
  /** The writes that the cluster must have. */
  words: string[] = [];
  /** What the next cluster must begin with. Undefined while this one has the majority of its directories. */
  restorable: { readonly history: string | undefined; readonly words: string[] } | undefined;

  constructor(private readonly simulation: Simulation) {}

  onAcknowledged(clusterId: string, word: string): void {
    if (clusterId !== this.clusterId) this.#onNewCluster(clusterId);
    this.words.push(word);
    this.acknowledged += 1;
  }

  /** The cluster is gone, and these archives of the seats in use remain. */
  onLost(archives: readonly Archive[]): void {
    const history = this.histories.findLast((name) => archives.some((archive) => archive.has(name)));
    const ends = archives.flatMap((archive) => archive.get(history ?? '')?.end ?? []);
    const last = ends.toSorted((one, other) => one.revision - other.revision).at(-1);
    this.restorable ??= { history, words: [...(last?.words ?? [])] };
  }

  #onNewCluster(clusterId: string): void {
    const isFirst = this.clusterId === undefined;
    if (!isFirst && (this.restorable === undefined || this.histories.includes(clusterId)))
      this.simulation.reportViolation('one cluster serves', `${clusterId} serves after ${this.clusterId}`);
    this.clusterId = clusterId;
    this.histories.push(clusterId);
    this.words = this.restorable?.words ?? [];
    this.restorable = undefined;
  }
}
