import type { ReplicaId } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { Engine } from './engine.js';

/** The leader acts first on behalf of all replicas, then the others in the order of their ids. */
export function precedenceOf({ me, members }: PeerRegistry, engine: Engine): number {
  const leader = engine.leader?.replica;
  if (leader === me) return 0;
  const before = members.filter(({ id }) => id < me && id !== leader).length;
  return leader === undefined ? before : before + 1;
}

interface ActingSource {
  readonly registry: PeerRegistry;
  readonly engine: Engine;
  readonly helloProtocol: { readonly contactLimitMs: number };
  cannotWrite(id: ReplicaId): boolean;
}

/** The replica that does long work on behalf of all: the leader or, if the engine has none, the first one that can. */
export function actingReplica(replica: ActingSource): ReplicaId | undefined {
  const {
    registry,
    engine: { leader },
    helloProtocol,
  } = replica;
  if (leader !== undefined) return leader.replica;
  const active = registry.activeReplicas(helloProtocol.contactLimitMs);
  return registry.members.find(({ id }) => active.includes(id) && !replica.cannotWrite(id))?.id;
}
