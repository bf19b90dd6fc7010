import type { Clusters } from './copy.js';
import { isLoginRefusal, MigrationError, Refusal, type Endpoints } from './endpoints.js';
import { clustersAt, respondingClusters } from './reads.js';

/** What one address has responded. */
interface Identity {
  readonly name: string;
  readonly clusterId?: string | undefined;
  readonly rejection?: string;
}

async function identify(member: Endpoints): Promise<Identity> {
  const { name } = member;
  try {
    const [clusterId] = await respondingClusters(member);
    return { name, clusterId };
  } catch (error) {
    if (!(error instanceof MigrationError)) throw error;
    return isLoginRefusal(error) ? { name, rejection: error.message } : { name };
  }
}

/** Returns the cluster id; undefined if no address responds. @throws Refusal if they lead to different clusters */
export async function checkOneSynod(synod: Endpoints): Promise<string | undefined> {
  const ids = await clustersAt(synod);
  if (new Set(ids).size > 1)
    throw new Refusal('the addresses in --endpoints lead to different clusters; correct them');
  return ids[0];
}

/**
 * Checks that the addresses of the source lead to one cluster, which is not the target. Calls fail over between them, so a wrong one could
 * show only during the pause. With itself as the source, Synod would close, and record an id that no etcd has.
 * @throws Refusal
 */
export async function checkTwoClusters({ etcd, synod }: Clusters): Promise<void> {
  const [sources, targetId] = await Promise.all([
    Promise.all(etcd.members.map(identify)),
    checkOneSynod(synod),
  ]);
  const own = sources.find(({ clusterId }) => clusterId !== undefined && clusterId === targetId);
  if (own !== undefined) throw new Refusal(`${own.name}: --from and --endpoints lead to the same cluster`);
  const [first, ...others] = sources.filter(({ clusterId }) => clusterId !== undefined);
  if (first === undefined) return;
  const foreign = others.find(({ clusterId }) => clusterId !== first.clusterId);
  if (foreign !== undefined)
    throw new Refusal(`${first.name} and ${foreign.name} are in different clusters; correct --from`);
  // The members of one cluster have the same users.
  const rejection = sources.find((source) => source.rejection !== undefined)?.rejection;
  if (rejection !== undefined)
    throw new Refusal(`${rejection}, although ${first.name} accepts the call; correct --from`);
}
