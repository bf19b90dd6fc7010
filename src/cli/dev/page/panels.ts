import {
  ShardServiceService,
  type LocateResponse,
  type QueryResponse,
} from '../../../../gen/synod/shard/v1/shard.js';
import type { Viewer } from '../../../page/feed.js';
import type { ClusterView, DevControls } from '../../../page/protocol.js';
import { PageError } from '../../../page/site.js';
import { parseAddress } from '../../../rpc/address.js';
import { unaryCall } from '../../../rpc/channel.js';
import { openClientChannel, type ClientCredentials } from '../../../rpc/client-channel.js';
import { errorMessage } from '../../../runtime/errors.js';
import type { DevCluster } from '../cluster.js';
import { hasJoined, type DevGroups } from '../groups.js';
import { Panel } from './panel.js';

const locateLimitMs = 5000;

const runningAddresses = ({ replicas }: DevCluster): string[] =>
  replicas.flatMap(({ process }) => (process.state === 'running' ? process.address : []));

/** The groups that `dev` runs. All open pages show the same one. */
export class Panels {
  readonly #panels = new Map<DevCluster, Panel>();
  /** Each with the function that removes it from the shown panel. */
  readonly #viewers = new Map<Viewer, () => void>();
  #shown: Panel;

  constructor(
    private readonly first: DevCluster,
    private readonly groups: Pick<DevGroups, 'clusters'>,
    private readonly credentials: ClientCredentials,
    private readonly controls: (view: ClusterView) => DevControls,
  ) {
    this.#shown = this.#panelOf(first);
  }

  get shown(): Panel {
    return this.#shown;
  }

  /** A replica that responds, of a group that is not shown. */
  otherReplica(): Promise<string | undefined> {
    return this.#locate(this.#clusters.filter((cluster) => cluster !== this.#shown.cluster)).then(
      ({ address }) => address,
      () => undefined,
    );
  }

  /** Returns a function that removes the viewer. */
  add(viewer: Viewer): () => void {
    this.#viewers.set(viewer, this.#shown.feed.add(viewer));
    return () => {
      this.#viewers.get(viewer)?.();
      this.#viewers.delete(viewer);
    };
  }

  show(panel: Panel): void {
    this.#shown = panel;
    for (const [viewer, remove] of this.#viewers) {
      remove();
      this.#viewers.set(viewer, panel.feed.add(viewer));
    }
  }

  undoFaults(): void {
    for (const { faults } of this.#panels.values()) faults.restore();
  }

  /** Asks all replicas for their own maps, so that any group may be down. @throws PageError */
  async map(): Promise<QueryResponse> {
    try {
      const { map } = await this.#locate(this.#clusters);
      if (map === undefined) throw new Error('the response has none');
      return map;
    } catch (error) {
      const cause: unknown = error instanceof AggregateError ? (error.errors[0] ?? 'none is running') : error;
      throw new PageError(503, `No replica has sent the map of the shards: ${errorMessage(cause)}.`);
    }
  }

  /** @throws PageError unless `dev` runs the group */
  of(group: number, { groups }: QueryResponse): Panel {
    const addresses = groups.find(({ number }) => number === group)?.clientAddresses ?? [];
    const cluster =
      groups.length === 1 && group === groups[0]?.number
        ? this.first
        : this.#clusters.find(({ replicas }) =>
            replicas.some(({ process }) => addresses.includes(process.address)),
          );
    if (cluster === undefined) throw new PageError(409, `Group ${group} is not managed by this synod dev.`);
    return this.#panelOf(cluster);
  }

  /** Returns the first response of a replica that belongs to the user's store. @throws AggregateError */
  async #locate(clusters: readonly DevCluster[]): Promise<LocateResponse & { readonly address: string }> {
    using channels = new DisposableStack();
    const ask = async (cluster: DevCluster, address: string) => {
      const channel = openClientChannel(parseAddress(address), this.credentials);
      channels.defer(() => channel.close());
      const locate = unaryCall(channel, ShardServiceService.locate);
      const located = await locate({ key: Buffer.alloc(0) }, { timeoutMs: locateLimitMs });
      if (cluster !== this.first && !hasJoined(located)) throw new Error(`${address} has not joined yet`);
      return { ...located, address };
    };
    return await Promise.any(
      clusters.flatMap((cluster) => runningAddresses(cluster).map((address) => ask(cluster, address))),
    );
  }

  get #clusters(): DevCluster[] {
    return [this.first, ...this.groups.clusters];
  }

  #panelOf(cluster: DevCluster): Panel {
    const panel = this.#panels.get(cluster) ?? new Panel(cluster, this.credentials, this.controls);
    this.#panels.set(cluster, panel);
    return panel;
  }
}
