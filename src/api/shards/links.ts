import {
  GroupRequest,
  type ExchangeRequest,
  type ExchangeResponse,
} from '../../../gen/synod/group/v1/group.js';
import { ShardResult, type Group } from '../../../gen/synod/shard/v1/state.js';
import type { ApplyIn, LocalGroup } from '../../replica/shards/local-group.js';
import type { OpenDuplex } from '../../rpc/call.js';
import { CallError } from '../../rpc/call-error.js';
import { bufferOf } from '../../runtime/bytes.js';
import { needsCredentials } from '../../state/auth/auth.js';
import { groupOf } from '../../state/shards/map.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { GroupStream, notSent, whole, type Outgoing } from './group-stream.js';
import type { LongResponse } from './long-response.js';

/** Opens streams of `GroupService.Exchange` to a peer address. */
export type ConnectToGroup = (address: string) => OpenDuplex<ExchangeRequest, ExchangeResponse>;

type Destination = Pick<Group, 'clusterId' | 'peerAddresses'>;

/** How long a replica that has failed is not tried, and not preferred although it leads. */
const avoidedMs = { atAll: 100, asLeader: 3000 } as const;

/** The choice among the replicas of one group. */
interface Link {
  stream?: GroupStream;
  leader?: string | undefined;
  readonly failedMs: Map<string, number>;
}

export const outgoing = (kind: GroupRequest['kind']): Outgoing => ({
  path: '',
  request: bufferOf(GroupRequest.encode({ kind }).finish()),
});

/** Calls to the other groups. All methods reject with `CallError`. */
export class GroupLinks {
  /** By cluster id. */
  readonly #links = new Map<string, Link>();
  readonly #streams = new Set<GroupStream>();

  constructor(
    private readonly local: LocalGroup,
    private readonly connect: ConnectToGroup,
  ) {
    local.options.closing.addEventListener('abort', () => {
      for (const stream of this.#streams) stream.close('this replica is stopping');
    });
  }

  /** Whether this replica has applied `AuthEnable` or the mark of protection, after which it checks every client. */
  get hasAuth(): boolean {
    return needsCredentials(this.local.options.state.administration.auth);
  }

  /** As `begin`, for a call without `hold`. */
  call(to: number | Destination, call: Outgoing): Promise<Buffer> {
    return this.begin(to, call).then(whole);
  }

  /** Tries one replica after the other, as long as none can have executed the call. */
  async begin(to: number | Destination, call: Outgoing): Promise<Buffer | LongResponse> {
    const group = typeof to === 'number' ? groupOf(mapOf(this.local.sharding), to) : to;
    if (group === undefined) throw notSent('this replica has no current map');
    // A cluster that is being added is known by its address.
    const name = group.clusterId || group.peerAddresses.join();
    const link = this.#links.get(name) ?? { failedMs: new Map<string, number>() };
    this.#links.set(name, link);
    const marked = this.hasAuth ? call : { ...call, isAnonymous: true };
    for (let attempt = 1; ; attempt += 1) {
      const stream = link.stream?.isOpen ? link.stream : this.#open(link, group);
      try {
        return await stream.call(marked);
      } catch (error) {
        const mayRetry =
          error instanceof CallError && (error.reason === 'NOT_PROPOSED' || error.reason === 'DISK_FULL');
        if (!mayRetry || attempt >= group.peerAddresses.length) throw error;
      }
    }
  }

  async request(to: number | Destination, kind: GroupRequest['kind']): Promise<ShardResult> {
    return ShardResult.decode(await this.send(to, kind));
  }

  send(to: number | Destination, kind: GroupRequest['kind']): Promise<Buffer> {
    return this.call(to, outgoing(kind));
  }

  /** Calls one replica on a stream of its own, so that the failure of another stream says nothing about it. */
  async sendTo(clusterId: string, address: string, kind: GroupRequest['kind']): Promise<Buffer> {
    const stream = this.#open({ failedMs: new Map() }, { clusterId, peerAddresses: [address] });
    try {
      const isAnonymous = kind?.$case === 'trailChanges' && !this.hasAuth;
      return whole(await stream.call({ ...outgoing(kind), ...(isAnonymous && { isAnonymous }) }));
    } finally {
      stream.close('the call has ended');
    }
  }

  readonly applyIn: ApplyIn = (group, value) =>
    group === this.local.number ? this.local.apply(value) : this.request(group, { $case: 'command', value });

  #open(link: Link, { clusterId, peerAddresses }: Destination): GroupStream {
    const {
      settings: { clock },
      memoryPlan,
      registry,
      closing,
    } = this.local.options;
    const calmMs = (address: string): number =>
      clock.now() - (link.failedMs.get(address) ?? -Number.MAX_SAFE_INTEGER);
    const address = link.leader ?? peerAddresses.toSorted((one, other) => calmMs(other) - calmMs(one))[0];
    if (closing.aborted) throw notSent('this replica is stopping');
    if (address === undefined) throw notSent('the group is vacant; see `synod group list`');
    if (clusterId !== '' && calmMs(address) < avoidedMs.atAll)
      throw notSent(`the group at ${peerAddresses.join(', ')} is unavailable`);
    const sender = registry.clusterId;
    const stream = new GroupStream({
      ...{ address, clock, open: this.connect(address) },
      limitBytes: memoryPlan.bytesFor('groupCalls'),
      header: { root: this.local.sharding?.rootClusterId ?? sender, sender, receiver: clusterId },
      onLeader: (leader): void => {
        if (calmMs(leader) < avoidedMs.asLeader) return;
        link.leader = leader;
        stream.isOpen = false;
      },
      onFailure: (): void => {
        link.failedMs.set(address, clock.now());
        if (link.leader === address) link.leader = undefined;
        stream.isOpen = false;
      },
      onClosed: (): void => void this.#streams.delete(stream),
    });
    this.#streams.add(stream);
    return (link.stream = stream);
  }
}
