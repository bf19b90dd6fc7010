/**
 * A renewal can reach a replica in time, and the log too late: behind a large write on a slow link, for instance. Before a replica
 * proposes an expiry, it therefore asks all replicas whether a client waits there for a renewal of that lease.
 *
 * A renewal that arrived before the question is either reported, or applied already, and then precedes the expiry in the log. Peers
 * forward the question to replicas that the sender does not reach. Two majorities have a common member, so one hop reaches every replica
 * that is in contact with a majority. A replica that does not respond delays an expiry only by the timeout.
 */
import type { Envelope } from '../../replicated-log/header.js';
import type { ReplicaId } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { Call } from '../../rpc/call.js';
import type { LeaseId } from '../../state/mvcc/version.js';

/** Keeps a query below 64 KiB. */
export const queryLimitLeases = 4096;

export interface RenewalQuery {
  readonly ids: readonly LeaseId[];
  /** The replicas that the sender has no contact with. */
  readonly forwardTo: readonly number[];
}

export interface RenewalLink {
  readonly findRenewals: Call<Envelope<RenewalQuery>, Envelope<readonly LeaseId[]>>;
}

export interface PendingRenewalsOptions {
  readonly registry: PeerRegistry;
  readonly links: ReadonlyMap<ReplicaId, RenewalLink>;
  /** Whether a client waits at this replica for a renewal of the lease. */
  readonly isPending: (id: LeaseId) => boolean;
  /** See `HelloProtocol`. */
  readonly contactLimitMs: () => number;
}

export class PendingRenewals {
  readonly #options: PendingRenewalsOptions;

  constructor(options: PendingRenewalsOptions) {
    this.#options = options;
  }

  /** Returns those of the leases whose renewal is pending at some replica. Never rejects. */
  find(ids: readonly LeaseId[]): Promise<ReadonlySet<LeaseId>> {
    const { registry, contactLimitMs } = this.#options;
    const reached = this.#reachedPeers();
    const forwardTo = registry.peers.filter((peer) => !reached.includes(peer));
    return this.#collect(reached, { ids, forwardTo }, contactLimitMs());
  }

  /** @throws PeerRefusal */
  async handleQuery({ header, body }: Envelope<RenewalQuery>): Promise<Envelope<readonly LeaseId[]>> {
    const { registry, contactLimitMs } = this.#options;
    registry.acceptHeader(header);
    const peers = this.#reachedPeers().filter((peer) => body.forwardTo.includes(peer));
    // The sender must get this response even if a forwarded query times out.
    const pending = await this.#collect(peers, { ids: body.ids, forwardTo: [] }, contactLimitMs() / 2);
    return registry.envelope(header.from, [...pending], []);
  }

  #reachedPeers(): ReplicaId[] {
    const { registry, contactLimitMs } = this.#options;
    return registry.activeReplicas(contactLimitMs()).filter((id) => id !== registry.me);
  }

  async #collect(peers: readonly ReplicaId[], query: RenewalQuery, timeoutMs: number): Promise<Set<LeaseId>> {
    const responses = await Promise.all(peers.map((peer) => this.#ask(peer, query, timeoutMs)));
    return new Set([...responses.flat(), ...query.ids.filter(this.#options.isPending)]);
  }

  async #ask(peer: ReplicaId, query: RenewalQuery, timeoutMs: number): Promise<readonly LeaseId[]> {
    const { registry, links } = this.#options;
    try {
      const response = await links.get(peer)?.findRenewals(registry.envelope(peer, query, []), { timeoutMs });
      if (response === undefined) return [];
      registry.acceptHeader(response.header);
      return response.body;
    } catch {
      // The peer has failed.
      return [];
    }
  }
}
