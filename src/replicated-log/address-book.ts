import type { ReplicaId } from './ids.js';
import { addressOfUrl, isSameRoute, routesTo, type PeerScheme, type Route } from './peer-urls.js';

/**
 * - `log`: the member has registered the address, or an operator has announced it.
 * - `configuration`: the command line names it, or a replica at an address of the command line.
 * - `hello`: a Hello names it as the address of its sender, or as one at which its sender reaches the member.
 */
export type AddressSource = 'log' | 'configuration' | 'hello';

const sources: readonly AddressSource[] = ['log', 'configuration', 'hello'];

/**
 * Where the members can be. Any source can be out of date, because all replicas can move while no majority runs. A wrong address is
 * harmless: every message names its receiver.
 */
export class AddressBook {
  readonly #urls = new Map<ReplicaId, Map<AddressSource, readonly string[]>>();

  /** @param scheme that of this replica; undefined if it dials in no other one */
  constructor(private readonly scheme?: PeerScheme) {}

  /** @param urls URLs or addresses */
  set(id: ReplicaId, source: AddressSource, urls: readonly string[]): void {
    const known = this.#urls.get(id) ?? new Map<AddressSource, readonly string[]>();
    if (!urls.includes('')) this.#urls.set(id, known.set(source, urls));
  }

  /** Keeps only the addresses of a source, which are then dialled in the scheme of this replica. */
  dropSchemes(id: ReplicaId, source: AddressSource): void {
    const urls = this.#urls.get(id)?.get(source);
    if (urls !== undefined) this.set(id, source, urls.map(addressOfUrl));
  }

  /** Keeps a route as long as some source names it. Its address is empty if there is none. */
  preferred(id: ReplicaId, current: Route = { address: '' }): Route {
    const known = this.#of(id);
    return known.find((route) => isSameRoute(route, current)) ?? known[0] ?? current;
  }

  /** The route to try after one that has failed. */
  after(id: ReplicaId, failed: Route): Route {
    const known = this.#of(id);
    return known[(known.findIndex((route) => isSameRoute(route, failed)) + 1) % known.length] ?? failed;
  }

  #of(id: ReplicaId): Route[] {
    const urls = sources.flatMap((source) => this.#urls.get(id)?.get(source) ?? []);
    return routesTo(urls, this.scheme).filter(
      (route, index, all) => all.findIndex((other) => isSameRoute(route, other)) === index,
    );
  }
}
