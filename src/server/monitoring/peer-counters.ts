import { leaderOf } from '../../api/etcd/maintenance.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { Histogram } from '../../runtime/histogram.js';

/** Counts what the periodic Hellos show: round trips, failures, and changes of the leader. */
export class PeerCounters {
  readonly #peers = new Map<number, { readonly roundTripsMs: Histogram; failures: number }>();
  #leaderChanges = 0;
  #leader: number | undefined;
  #round = 0;

  constructor(private readonly replica: ServiceBackend) {
    replica.voting?.helloProtocol.exchanged.add((peer, roundTripMs) => {
      if (roundTripMs === undefined) this.of(peer).failures += 1;
      else this.of(peer).roundTripsMs.record(roundTripMs);
      if (replica.identity.round !== this.#round) this.#observeLeader();
    });
  }

  of(peer: number): { readonly roundTripsMs: Histogram; failures: number } {
    const counters = this.#peers.get(peer) ?? { roundTripsMs: new Histogram(), failures: 0 };
    this.#peers.set(peer, counters);
    return counters;
  }

  /** The first leader counts too, as in etcd. */
  get leaderChanges(): number {
    this.#observeLeader();
    return this.#leaderChanges;
  }

  #observeLeader(): void {
    const leader = leaderOf(this.replica.status());
    if (leader === undefined) return;
    if (leader !== this.#leader) this.#leaderChanges += 1;
    this.#leader = leader;
    this.#round = this.replica.identity.round;
  }
}
