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
import type { MapChange, Sharding, ShardMap } from '../../../gen/synod/shard/v1/state.js';
import { invalidArgument, wrongCluster } from '../../replica/requests/call-errors.js';
import { mapCommand, shardsRefused } from '../../replica/shards/local-group.js';
import { requestedCluster } from '../../rpc/metadata.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import { isClosed } from '../../state/administration.js';
import { onlyGroup } from '../../state/shards/commands.js';
import { ownerOf } from '../../state/shards/holdings.js';
import { mapAt, mapOf } from '../../state/shards/map-versions.js';
import { movingShards, rootGroup } from '../../state/shards/map.js';
import { partAt } from '../../state/shards/search.js';
import { prefixSpan } from '../../state/mvcc/spans.js';
import type { MethodContext, Traits } from '../call/context.js';
import { untimed } from '../call/untimed.js';
import { closedToClients } from '../call/errors.js';
import { unary, type Method } from '../call/method.js';
import { describeBalance, planByLoad } from './balance.js';
import type { CalledGroup } from './group-calls.js';
import { Joining } from './joining.js';
import { NotHere } from '../call/placement.js';
import type { GroupQueries } from './queries.js';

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
    const { administration } = this.group.local.options.state;
    if (isClosed(administration)) throw closedToClients(administration);
    if (peerAddresses.length === 0) throw invalidArgument('BAD_REQUEST', 'no peer address is given');
    const joining = new Joining(this.group, this.queries.router, (groups) =>
      this.change({ $case: 'join', value: { groups } }),
    );
    if (replaces === undefined) return { groups: await joining.add(peerAddresses) };
    await joining.replace(replaces, request);
    return { groups: [replaces] };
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
    unary(service.join, admin, (request, context) => untimed(context, () => api.join(request, context))),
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
