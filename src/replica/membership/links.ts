import type { ReplicaId } from '../../replicated-log/ids.js';
import type { Member, PeerRegistry } from '../../replicated-log/peer-registry.js';
import { isSameRoute, type Route } from '../../replicated-log/peer-urls.js';

/**
 * Returns the calls to every other member. The map changes with the members, before their other listeners are called. A founder that was
 * removed before it stored its address has none: a replica that joins later meets it only in the log.
 */
export function linksToMembers<Link>(
  registry: PeerRegistry,
  linkTo: (peer: Member) => Link,
): ReadonlyMap<ReplicaId, Link> {
  const links = new Map<ReplicaId, Link>();
  const routes = new Map<ReplicaId, Route>();
  const update = () => {
    for (const id of links.keys()) if (!registry.peers.includes(id)) links.delete(id);
    for (const peer of registry.members) {
      const route = routes.get(peer.id);
      const isLinked = links.has(peer.id) && route !== undefined && isSameRoute(route, peer);
      if (peer.id === registry.me || peer.address === '' || isLinked) continue;
      routes.set(peer.id, peer);
      links.set(peer.id, linkTo(peer));
    }
  };
  update();
  registry.membersChanged.add(update);
  return links;
}
