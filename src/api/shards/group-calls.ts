import {
  GroupRequest,
  type ExchangeRequest,
  type GroupRequest_Enrolment as Enrolment,
} from '../../../gen/synod/group/v1/group.js';
import { ShardResult, type Reclaim } from '../../../gen/synod/shard/v1/state.js';
import { invalidArgument } from '../../replica/requests/call-errors.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { originNotRecorded, shardsRefused, type LocalGroup } from '../../replica/shards/local-group.js';
import { CallError } from '../../rpc/call-error.js';
import { parseField } from '../../rpc/decoding.js';
import { groupKey, metadataOf, requestIdKey, sessionKey } from '../../rpc/metadata.js';
import type { Clock } from '../../runtime/clock.js';
import { loginFromWire } from '../../state/codec/administration-wire.js';
import type { ReadView } from '../../state/reads/read-view.js';
import { enrolmentProblem, noResult } from '../../state/shards/commands.js';
import { awaitsRoot } from '../../state/shards/holdings.js';
import { reclaimProblem, unknownOrigin } from '../../state/shards/reclaim.js';
import { keyRangeOf } from '../../state/mvcc/spans.js';
import type { AccessControl } from '../access/access-control.js';
import type { MethodContext } from '../call/context.js';
import { replyOfUnary, endpointOf } from '../call/pipeline.js';
import type { Method } from '../call/method.js';
import { callAnonymously, executeAnonymously } from './anonymous-calls.js';
import { checkSender, type ExecuteCall } from './exchange-service.js';
import { notSent } from './group-stream.js';
import { NotHere } from '../call/placement.js';
import type { ExecuteQuery } from './queries.js';
import { remoteCaller, remoteClient } from './remote-clients.js';
import { standingOf } from './standing.js';

export interface CalledGroup {
  readonly replica: ServiceBackend;
  readonly local: LocalGroup;
  readonly hasAccessFile: boolean;
  readonly execute: ExecuteQuery;
}

/** Counting must end well before the call is given up. */
const countingLimitMs = 2000;

/** Describes what the operator would lose. */
async function unknownOriginError(view: ReadView, { spans }: Reclaim, clock: Clock): Promise<CallError> {
  const { keyCount, leases, administration } = view;
  const leaseCount = leases.size;
  const endMs = clock.now() + countingLimitMs;
  const isLate = (): boolean => clock.now() > endMs;
  let deletedKeys = keyCount;
  for (const span of spans)
    await view.scan(
      keyRangeOf(span),
      ({ lease }) => (deletedKeys -= Number(lease === undefined)),
      view.revision,
      isLate,
    );
  const bound = isLate() ? 'up to ' : '';
  return originNotRecorded(
    `${unknownOrigin}. Replacing the group with it deletes ${bound}${deletedKeys} of its ${keyCount} keys, ` +
      `its ${leaseCount} leases, its ${administration.auth.users.size} users and its history`,
  );
}

async function enrol(
  { replica, local, hasAccessFile }: CalledGroup,
  enrolment: Enrolment,
  root: string,
  context: MethodContext,
): Promise<ShardResult> {
  const view = await replica.frontend.read(false, context);
  const group = local.describe();
  if (enrolment.groups.includes(group.clusterId)) {
    if (local.sharding?.rootClusterId === root) return { ...noResult, group };
    throw shardsRefused(
      'it has the cluster id of an existing group; start a new cluster with another --cluster-id',
    );
  }
  // Each replica checks the rights for the requests that it passes on.
  if (enrolment.hasAccessFile !== hasAccessFile)
    throw shardsRefused('all groups need the same access file; start its replicas with the same --access');
  const { reclaim, isTrial } = enrolment;
  const { sharding, origin } = view.administration;
  const { vacancy = '' } = origin ?? {};
  const isWaiting = sharding?.group === 0 && (awaitsRoot(sharding) || sharding.rootClusterId === root);
  if (isWaiting && enrolment.groups.includes(vacancy)) {
    if (!isTrial && awaitsRoot(sharding)) await local.apply({ kind: { $case: 'enrol', value: root } });
    return { ...noResult, group, vacancy, hasCheckedOrigin: true };
  }
  if (reclaim === undefined && awaitsRoot(sharding))
    throw shardsRefused(
      `it was restored as group ${origin?.group ?? 0}, for which this cluster does not wait. Restore all groups from the same files and ` +
        'with the same --bump-revision, or replace a lost group with --as',
    );
  if (reclaim !== undefined) {
    const problem = reclaimProblem(view.administration, view, reclaim);
    if (problem === unknownOrigin) throw await unknownOriginError(view, reclaim, local.clock);
    if (problem !== undefined) throw shardsRefused(problem);
    const result = isTrial ? noResult : await local.apply({ kind: { $case: 'reclaim', value: reclaim } });
    return { ...result, group, hasCheckedOrigin: true };
  }
  const problem = enrolmentProblem(view.administration, view, root);
  if (problem !== undefined) throw shardsRefused(problem);
  if (!isTrial) await local.apply({ kind: { $case: 'enrol', value: root } });
  return { ...noResult, group };
}

async function executeRequest(
  group: CalledGroup,
  { kind }: GroupRequest,
  frame: ExchangeRequest,
  context: MethodContext,
): ReturnType<ExecuteQuery> {
  const encoded = (result: ShardResult): Uint8Array => ShardResult.encode(result).finish();
  if (kind?.$case === 'enrolment') return encoded(await enrol(group, kind.value, frame.root, context));
  if (kind?.$case === 'standing') return encoded(standingOf(group.local, frame, kind.value));
  const { clusterId } = group.local.options.registry;
  const isOfOwnGroup = frame.sender === clusterId && frame.receiver === clusterId;
  const isForMembers =
    kind?.$case === 'traffic' || kind?.$case === 'trailChanges' || kind?.$case === 'trailTime';
  if (!isForMembers || !isOfOwnGroup) checkSender(group.local, frame);
  if (kind === undefined) throw invalidArgument('BAD_REQUEST', 'the request is of an unknown kind');
  if (kind.$case === 'command') return encoded(await group.local.apply(kind.value));
  if (kind.$case !== 'login')
    return context.isAnonymous
      ? executeAnonymously(group.replica, group.execute, kind, context)
      : group.execute(kind, context.signal);
  await group.replica.frontend.propose(loginFromWire(kind.value), context);
  return encoded(noResult);
}

/** A result with an owner also stands for an outage. The sender must distinguish that from a recorded refusal. */
function throwWithoutOwner(error: unknown): never {
  if (!(error instanceof NotHere)) throw error;
  const { code, reason, message } = error;
  throw new CallError({ code, reason, message });
}

/** Executes the calls of other groups. @param methods those that they may pass on */
export function groupCalls(
  group: CalledGroup,
  methods: readonly Method[],
  access: AccessControl | undefined,
): ExecuteCall {
  const byPath = new Map(methods.map((method) => [method.path, endpointOf(method, undefined)]));
  // With an access file, the sender checks every client.
  const forUnchecked =
    access === undefined || group.hasAccessFile
      ? undefined
      : new Map(methods.map((method) => [method.path, endpointOf(method, access)]));
  return async (call, frame, { connection, signal }) => {
    const { path, request, requestId, session, isRelayed = false } = call;
    const isAnonymous = call.isAnonymous === true && forUnchecked !== undefined;
    const own = path === '' ? parseField(() => GroupRequest.decode(request)) : undefined;
    // Any replica's map is committed, so a replaced group can rely on it.
    if (!group.replica.hasLeader && own?.kind?.$case !== 'standing') throw notSent('the group has no leader');
    const context = {
      connection,
      user: call.user,
      client: remoteClient(connection, call.client),
      caller: remoteCaller(call),
      signal,
      metadata: metadataOf({
        [requestIdKey]: requestId,
        [sessionKey]: session,
        [groupKey]: isRelayed ? frame.receiver : undefined,
      }),
      isPassedOn: true,
      isAnonymous,
    };
    if (own !== undefined) return executeRequest(group, own, frame, context);
    checkSender(group.local, frame);
    const method = (isAnonymous ? forUnchecked : byPath).get(path);
    if (method?.kind !== 'unary') throw invalidArgument('BAD_REQUEST', 'this method cannot be passed on');
    const reply = (isAnonymous ? callAnonymously : replyOfUnary)(method, request, context);
    return isRelayed ? reply.catch(throwWithoutOwner) : reply;
  };
}
