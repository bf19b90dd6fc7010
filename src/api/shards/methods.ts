import {
  ShardServiceService as service,
  type BalanceRequest,
  type BalanceResponse,
  type JoinRequest,
  type JoinResponse,
  type LocateRequest,
  type LocateResponse,
  type MoveRequest,
  type QueryRequest,
  type QueryResponse,
} from '../../../gen/synod/shard/v1/shard.js';
import type { Group, MapChange, Reclaim, Sharding, ShardMap } from '../../../gen/synod/shard/v1/state.js';
import { invalidArgument, wrongCluster } from '../../replica/call-errors.js';
import { mapCommand, shardsRefused } from '../../replica/shards/local-group.js';
import { CallError } from '../../rpc/call-error.js';
import { describeCallError } from '../../rpc/describe-error.js';
import { requestedCluster } from '../../rpc/metadata.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import { errorMessage } from '../../runtime/errors.js';
import { notUpgraded, onlyGroup } from '../../state/shards/commands.js';
import { ownerOf } from '../../state/shards/holdings.js';
import { mapLimits, replacementProblem } from '../../state/shards/map-changes.js';
import { mapAt, mapOf } from '../../state/shards/map-versions.js';
import { groupOf, movingShards, rootGroup } from '../../state/shards/map.js';
import { partAt } from '../../state/shards/search.js';
import { haveSameKeys, prefixSpan, type Span } from '../../state/shards/spans.js';
import type { MethodContext, Traits } from '../call/context.js';
import { closedForImport, GroupUnavailable } from '../call/errors.js';
import { unary, type Method } from '../method.js';
import { describeBalance, planByLoad } from './balance.js';
import type { CalledGroup } from './group-calls.js';
import { isOutage } from './group-stream.js';
import { NotHere } from './placement.js';
import type { GroupQueries } from './queries.js';
import { Silence } from './silence.js';

/** A cluster that has just started can be electing its leader. */
const enrolmentMs = { limit: 4000, pause: 100 } as const;
/** One stall of this process can outlast the limit. */
const leastEnrolmentAttempts = 3;

function mapToWire(map: ShardMap): QueryResponse {
  const [{ version, groups, rules, shards }, moving] = [map, movingShards(map)];
  return {
    version,
    groups,
    rules: rules.map(({ prefix, depth }) => ({ prefix: fromBinaryString(prefix), depth })),
    shards: shards.map((shard) => ({
      ...shard,
      start: fromBinaryString(shard.start),
      isMoving: moving.has(shard),
    })),
  };
}

function changeOfMove({ prefix, action, isShard }: MoveRequest, { shards }: ShardMap): MapChange['kind'] {
  if (action === undefined || action.value === false)
    throw invalidArgument('BAD_REQUEST', 'a move needs a group, unpin or cancel');
  const { start, end } = isShard
    ? partAt(shards, toBinaryString(prefix))
    : prefixSpan(toBinaryString(prefix));
  return action.$case === 'group'
    ? { $case: 'pin', value: { start, end, group: action.value } }
    : { $case: action.$case, value: { start, end, group: 0 } };
}

/** The service `synod.shard.v1.ShardService`, without its transport. */
class ShardApi {
  constructor(
    private readonly group: CalledGroup,
    private readonly queries: GroupQueries,
  ) {}

  async change(change: MapChange['kind']): Promise<object> {
    const { local } = this.group;
    if (local.number !== rootGroup) throw new NotHere(rootGroup);
    await local.apply(mapCommand(change, local.describe(), await planByLoad(this.queries, change)));
    await this.queries.router.publish();
    return {};
  }

  async balance({ isOn }: BalanceRequest, context: MethodContext): Promise<BalanceResponse> {
    await this.#catchUp(context, true);
    if (isOn !== undefined) await this.change({ $case: 'manual', value: !isOn });
    return describeBalance(this.queries);
  }

  async join(request: JoinRequest, context: MethodContext): Promise<JoinResponse> {
    const { peerAddresses, replaces } = request;
    await this.#catchUp(context, false);
    const { version, administration } = this.group.local.options.state;
    if (!version.hasShards) throw shardsRefused(notUpgraded);
    if (administration.isImporting) throw closedForImport();
    if (peerAddresses.length === 0) throw invalidArgument('BAD_REQUEST', 'no peer address is given');
    if (replaces !== undefined) return this.#replace(replaces, request);
    if (this.#map.groups.length + peerAddresses.length > mapLimits.groups)
      throw shardsRefused(`a cluster has at most ${mapLimits.groups} groups`);
    // No cluster is changed unless all of them can join.
    const tried = await Promise.all(peerAddresses.map((address) => this.#enrol(address, true)));
    if (new Set(tried.map(({ clusterId }) => clusterId)).size < tried.length)
      throw shardsRefused('two of the addresses have the same cluster id; name one replica of each cluster');
    const groups = await Promise.all(peerAddresses.map((address) => this.#enrol(address, false)));
    await this.change({ $case: 'join', value: { groups } });
    return {
      groups: groups.map(
        ({ clusterId }) => this.#map.groups.find((group) => group.clusterId === clusterId)?.number ?? 0,
      ),
    };
  }

  async query({ version }: QueryRequest, context: MethodContext): Promise<QueryResponse> {
    await this.#catchUp(context, true);
    const latest = this.#map.version;
    const map = mapAt(this.#sharding, version ?? latest);
    if (map === undefined)
      throw shardsRefused(`the versions of the map are ${latest - this.#sharding.undos.length} to ${latest}`);
    return mapToWire(map);
  }

  locate({ key, version }: LocateRequest, { metadata }: MethodContext): LocateResponse {
    const [own, requested = own] = [this.group.replica.identity.clusterId, requestedCluster(metadata)];
    if (requested !== own) throw wrongCluster(own, requested);
    const [sharding, map] = [this.#sharding, this.#map];
    return {
      group: sharding.group,
      owner: ownerOf(sharding, toBinaryString(key)),
      map: version === map.version ? undefined : mapToWire(map),
    };
  }

  async #catchUp({ signal }: MethodContext, isRead: boolean): Promise<void> {
    if (this.group.local.number !== rootGroup) throw new NotHere(rootGroup, isRead);
    await this.group.replica.frontend.read(false, { signal, waitsForLeader: true });
  }

  /** Does not end with its call, because a call that another group passes on is given up sooner. A retry finds the result. */
  async #replace(
    number: number,
    { peerAddresses, acceptsUnknownOrigin }: JoinRequest,
  ): Promise<JoinResponse> {
    const [address = '', ...others] = peerAddresses;
    if (others.length > 0) throw invalidArgument('BAD_REQUEST', 'only one cluster can replace a group');
    const { local } = this.group;
    const spans = this.#keysOf(number);
    const lost = groupOf(this.#map, number);
    if (lost === undefined) throw new Error(`group ${number} is not in the map`);
    const reclaim = (): Reclaim => ({
      ...{ rootClusterId: this.#sharding.rootClusterId, group: number, spans, acceptsUnknownOrigin },
      ...{ revision: local.revision, lastMove: this.#map.lastMove },
    });
    const { clusterId } = await this.#enrol(address, true, reclaim());
    const known = this.#map.groups.find((group) => group.clusterId === clusterId)?.number;
    if (known === number) return { groups: [number] };
    if (known !== undefined)
      throw shardsRefused(`${address} is in group ${known}; restore the keys to a new cluster`);
    const silence = new Silence(this.queries.router, lost);
    try {
      await silence.untilLost();
      const value = { ...(await this.#enrol(address, false, reclaim())), number };
      // Deleting the keys of a large store takes minutes, in which the group can return.
      silence.check();
      if (!haveSameKeys(this.#keysOf(number), spans))
        throw shardsRefused(`the shards of group ${number} have changed meanwhile; restore the keys again`);
      // Replicas of earlier releases would ignore this field.
      const lostClusterId = local.options.state.version.hasOrigins ? lost.clusterId : undefined;
      await local.apply({
        kind: {
          $case: 'change',
          value: { root: undefined, kind: { $case: 'replace', value }, lostClusterId },
        },
      });
    } finally {
      silence.end();
    }
    await this.queries.router.publish();
    return { groups: [number] };
  }

  /** @throws CallError unless the group can be replaced */
  #keysOf(number: number): Span[] {
    const problem = replacementProblem(this.#map, number);
    if (problem !== undefined) throw shardsRefused(problem);
    return this.#map.shards.filter(({ group }) => group === number);
  }

  async #enrol(address: string, isTrial: boolean, reclaim?: Reclaim): Promise<Group> {
    const value = {
      reclaim,
      groups: this.#map.groups.map(({ clusterId }) => clusterId),
      hasAccessFile: this.group.hasAccessFile,
      isTrial,
    };
    const {
      settings: { clock },
      closing,
    } = this.group.local.options;
    for (let endMs = clock.now() + enrolmentMs.limit, attempt = 1; ; attempt += 1) {
      try {
        const { group, hasMore, hasCheckedOrigin } = await this.queries.router.links.request(
          { clusterId: '', peerAddresses: [address] },
          { $case: 'enrolment', value },
        );
        if (group === undefined) throw new Error('its response is empty');
        if (reclaim !== undefined && !hasCheckedOrigin && !value.groups.includes(group.clusterId))
          throw new Error(
            'its release cannot check the origin of its data; restore and start it with this release',
          );
        if (!hasMore) return group;
        endMs = clock.now() + enrolmentMs.limit;
      } catch (error) {
        if (closing.aborted) throw error;
        const problem = `cannot add the cluster at the peer address ${address}: ${describeCallError(errorMessage(error))}`;
        if (error instanceof CallError && error.reason === 'UNKNOWN_ORIGIN') throw error;
        // The cluster has responded before, so the address is right and the client can retry.
        if (error instanceof CallError && error.reason === 'OUTCOME_UNKNOWN' && clock.now() >= endMs)
          throw new GroupUnavailable(problem);
        if (!isOutage(error) || (clock.now() >= endMs && attempt >= leastEnrolmentAttempts))
          throw shardsRefused(problem);
        await clock.sleep(enrolmentMs.pause, closing);
      }
    }
  }

  get #sharding(): Sharding {
    const { local } = this.group;
    return local.sharding ?? onlyGroup(local.describe());
  }

  get #map(): ShardMap {
    return mapOf(this.#sharding);
  }
}

export function shardMethods(group: CalledGroup, queries: GroupQueries): Method[] {
  const api = new ShardApi(group, queries);
  const admin: Traits = { permission: 'admin', waitsForLeader: true };
  const user: Traits = { permission: 'user' };
  return [
    unary(service.join, admin, (request, context) => api.join(request, context)),
    unary(service.leave, admin, ({ groups }) => api.change({ $case: 'leave', value: { numbers: groups } })),
    unary(service.remove, admin, (request) => api.change({ $case: 'remove', value: request.group })),
    unary(service.allow, admin, ({ prefix, depth }) =>
      api.change({ $case: 'allow', value: { prefix: toBinaryString(prefix), depth } }),
    ),
    unary(service.disallow, admin, ({ prefix }) =>
      api.change({ $case: 'disallow', value: toBinaryString(prefix) }),
    ),
    unary(service.split, admin, ({ keys }) =>
      api.change({ $case: 'split', value: { keys: keys.map(toBinaryString) } }),
    ),
    unary(service.move, admin, (request) => api.change(changeOfMove(request, mapOf(group.local.sharding)))),
    unary(service.balance, admin, (request, context) => api.balance(request, context)),
    unary(service.query, user, (request, context) => api.query(request, context)),
    unary(service.locate, user, (request, context) => api.locate(request, context)),
  ];
}
