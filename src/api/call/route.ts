import type { Sharding } from '../../../gen/synod/shard/v1/state.js';
import type { CallError } from '../../rpc/call-error.js';
import { toBinaryString } from '../../runtime/bytes.js';
import { leasesOf } from '../../state/administration.js';
import { keyOf } from '../../state/codec/encoded-write.js';
import { oneKey, type KeyRange } from '../../state/mvcc/key-range.js';
import type { ReadView } from '../../state/reads/read-view.js';
import { highest, holdingsIn, isReadable, isWritable } from '../../state/shards/holdings.js';
import { rootGroup } from '../../state/shards/map.js';
import { footprintOf } from '../../state/shards/ownership.js';
import { partsIn } from '../../state/mvcc/spans.js';
import type { Call, CalledReplica } from './call.js';
import type { Reply } from './context.js';
import { whenPermitted } from './permissions.js';
import { noRanges, onlyKeyOf, type Attempt, type ReadTask, type Task, type TaskStep } from './task.js';
import type { Handler, Method } from './method.js';
import { hideQuotaUse } from './quota-refusal.js';
import { checkOneUnit, Elsewhere, NotHere, refusalFor, SessionElsewhere, spanBelow } from './placement.js';

/**
 * The routing stage. It compares the keys that a task declares with those that this group serves, and sends the task on its detour if
 * they are elsewhere. The local state can be behind, so the log decides for a write, and the state after the barrier for a read (S4).
 * Those refusals come back here. Another group checks no permissions, so a task takes its detour only when they are checked.
 */

export function route(next: TaskStep): TaskStep {
  const place: TaskStep = (attempt) => {
    const { task, call } = attempt;
    const {
      administration: { sharding },
      voting,
    } = attempt.tasks.replica;
    if (sharding === undefined || (isForeign(call, attempt.tasks.replica) && task.kind !== 'renew'))
      return next(attempt);
    const ranges = rangesOf(task);
    const refusal = refusalOf(sharding, task, ranges, call);
    if (refusal !== undefined) return divert(attempt, refusal);
    voting?.group.sampler.add(ranges[0]?.key);
    return next(attempt);
  };
  return (attempt) => {
    const { task, call } = attempt;
    const { replica, groups } = attempt.tasks;
    const { sharding } = replica.administration;
    const other = usesSession(task, call)
      ? otherGroupOfSession(call, replica, task.kind === 'change')
      : undefined;
    if (other !== undefined) return divert(attempt, new SessionElsewhere(other));
    if (sharding === undefined) return next(attempt);
    if (task.kind !== 'change' || groups?.exist !== true) return place(attempt);
    const { operation } = task;
    if (operation.kind === 'compact' && sharding.group === rootGroup)
      return place(attempt).then((response) => groups.publishCompaction().then(() => response));
    if (operation.kind !== 'transaction' || leasesOf(operation).length === 0) return place(attempt);
    const refusal = refusalOf(sharding, task, rangesOf(task), call);
    if (refusal !== undefined) return divert(attempt, refusal);
    return groups.leases
      .withLeases(operation.transaction, () => whenPermitted({ ...attempt, detour: undefined }, place), call)
      .catch((error: unknown) => {
        if (!(error instanceof NotHere)) throw error;
        return whenPermitted(attempt, (permitted) => divert(permitted, error));
      });
  };
}

/** The replica rejects the requests for another cluster. */
const isForeign = ({ clusterId }: Call, { voting }: CalledReplica): boolean =>
  clusterId !== undefined && clusterId !== voting?.group.options.registry.clusterId;

function usesSession(task: Task<unknown>, call: Call): boolean {
  if (task.kind !== 'text') return task.kind === 'change' && call.session !== undefined;
  return task.request.kind === 'write' ? task.request.session !== undefined : task.request.kind !== 'get';
}

/**
 * Returns the cluster id of the group to which a call must be relayed.
 * @param relaysToRoot whether that is group 1 for a client that names neither a cluster nor a group
 */
export function otherGroupOfSession(
  call: Call,
  replica: CalledReplica,
  relaysToRoot: boolean,
): string | undefined {
  const isInRoot = relaysToRoot && call.clusterId === undefined;
  const group = call.sessionGroup ?? (isInRoot ? replica.administration.sharding?.rootClusterId : undefined);
  if (group === undefined || isForeign(call, replica)) return undefined;
  return group === replica.voting?.group.options.registry.clusterId ? undefined : group;
}

/** Returns undefined if the view can serve a read, and then limits it to the history that has moved with the keys. */
export function routeAfterBarrier<Response>(
  attempt: Attempt<Response>,
  task: ReadTask<Response>,
  view: ReadView,
): Promise<Response> | undefined {
  const { sharding } = view.administration;
  if (sharding === undefined) return undefined;
  const holdings = holdingsIn(sharding, task.ranges);
  if (!holdings.every(isReadable)) return divert(attempt, refusalFor(sharding, task.ranges, true));
  view.oldestRevision = highest(holdings, 'oldest');
  if (!task.isRange || attempt.tasks.groups?.exist !== true) return undefined;
  // The revision of the response can depend on other groups (S18, S19).
  const key = onlyKeyOf(task);
  const isLocal =
    key === undefined
      ? task.revision <= view.revision
      : partsIn(sharding.holdings, spanBelow(key)).every(isReadable);
  return isLocal ? undefined : divert(attempt, new Elsewhere([]));
}

/** A refusal by the state names no owner, so the detour begins with another attempt here. @throws CallError for any other error */
export function routeAfterError<Response>(
  attempt: Attempt<Response>,
  error: CallError,
  isRead: boolean,
): Promise<Response> {
  if (error.reason !== 'NOT_HERE') throw hideQuotaUse(attempt, error);
  const { sharding } = attempt.tasks.replica.administration;
  return divert(attempt, new NotHere(sharding?.group ?? rootGroup, isRead, error.message));
}

/** The methods for leases, users and the map have steps before their task. If that belongs to group 1, the whole call goes there. */
export function routeCall({ passOn }: Method, next: Handler<unknown>): Handler<unknown> {
  if (passOn === undefined || next.kind !== 'unary') return next;
  return {
    kind: next.kind,
    handle(request, call) {
      const here = (): Promise<Reply> => next.handle(request, call);
      return here().catch((error: unknown) => passOn(error, call, here));
    },
  };
}

function divert<Response>(attempt: Attempt<Response>, refusal: CallError): Promise<Response> {
  // The detour can wait for calls that need this memory (S29).
  attempt.memory?.release();
  attempt.turn?.end();
  const response = attempt.detour?.(refusal, attempt) ?? Promise.reject(refusal);
  if (attempt.user === undefined) return response;
  // The other group does not know the user.
  return response.catch((error: unknown) => {
    throw hideQuotaUse(attempt, error);
  });
}

function rangesOf(task: Task<unknown>): readonly KeyRange[] {
  switch (task.kind) {
    case 'read':
      return task.ranges;
    case 'change':
      return task.operation.kind === 'transaction'
        ? footprintOf(task.operation.transaction).ranges
        : noRanges;
    case 'renew':
      return noRanges;
    case 'text': {
      const { request } = task;
      if (request.kind === 'write') return [oneKey(toBinaryString(keyOf(request.write)))];
      // The replica rejects the empty key.
      return request.kind === 'get' && request.key !== ''
        ? [oneKey(toBinaryString(Buffer.from(request.key)))]
        : noRanges;
    }
  }
}

/** Returns undefined if this group serves a task. @throws CallError if no group would */
function refusalOf(
  sharding: Sharding,
  task: Task<unknown>,
  ranges: readonly KeyRange[],
  call: Call,
): CallError | undefined {
  const unlessServed = (isRead: boolean): CallError | undefined =>
    holdingsIn(sharding, ranges).every(isRead ? isReadable : isWritable)
      ? undefined
      : refusalFor(sharding, ranges, isRead);
  if (task.kind === 'read') return unlessServed(true);
  if (task.kind === 'change' && task.operation.kind === 'transaction') {
    checkOneUnit(sharding, [...ranges, ...task.reveals]);
    // Only the log can reject a write with a session, because an earlier copy may have run (S11).
    return call.session === undefined ? unlessServed(false) : undefined;
  }
  if (task.kind === 'text') {
    const { request } = task;
    if (request.kind === 'get') return unlessServed(true);
    if (request.kind === 'write' && request.session === undefined) return unlessServed(false);
    // A client that names no cluster can call any group, so its session is in group 1 (S12).
    if ((call.clusterId ?? call.sessionGroup) !== undefined) return undefined;
  }
  return sharding.group === rootGroup ? undefined : new NotHere(rootGroup);
}
