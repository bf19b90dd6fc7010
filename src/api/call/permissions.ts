import { CallError } from '../../rpc/call-error.js';
import { importKey } from '../../rpc/metadata.js';
import { atOnce } from '../../runtime/time-slices.js';
import { isClosed, leasesOf, type Administration } from '../../state/administration.js';
import { everyKey } from '../../state/mvcc/key-range.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { User } from '../access/policy.js';
import type { KeysOfLease, Rights } from '../access/rights.js';
import { noteRefusal } from './trail-events.js';
import { barrier, rightsOf, type Call, type CalledReplica } from './call.js';
import { closedToClients, GroupUnavailable } from './errors.js';
import { checkUnreservedId } from './session-request-id.js';
import type { Attempt, OtherGroups, Task, TaskStep } from './task.js';

/**
 * Checks the keys and leases of a task against the local state, which can be behind (R23). A denial is therefore final only after a
 * barrier. A permission holds only for the fence of that state: the attempt records it, a write takes it into the log, and a read is
 * checked again if it has risen. An import and a freeze close the store to clients by the same fence.
 */

export function checkPermissions(next: TaskStep): TaskStep {
  return (attempt) => {
    const { task, tasks, call } = attempt;
    const leases = tasks.groups?.exist === true ? leasesToList(task, call) : undefined;
    const reading = leases === undefined ? readLargeLeases(attempt) : undefined;
    return leases === undefined && reading === undefined
      ? whenPermitted(attempt, next)
      : prepareLeases(attempt, leases, reading).then(() => whenPermitted(attempt, next));
  };
}

/** Calls `next` in the turn of a successful check. A later stage that has waited continues through here. */
export function whenPermitted<Response>(attempt: Attempt<Response>, next: TaskStep): Promise<Response> {
  try {
    permit(attempt);
  } catch (error) {
    const { call, tasks } = attempt;
    if (!dependsOnLog(call) && !isClosedTo(call, tasks.replica.administration)) refuse(call, error);
    return barrier(call, tasks.replica).then(() => {
      try {
        permit(attempt);
      } catch (final) {
        refuse(call, final);
      }
      return next(attempt);
    });
  }
  return next(attempt);
}

/** A stream reports the error in a response, where no other stage sees it. */
function refuse(call: Call, error: unknown): never {
  noteRefusal(call, error);
  throw error;
}

/** A permission can be withdrawn by a command that the attempt has waited for. @throws CallError */
export function checkAgain<Response>(attempt: Attempt<Response>): void {
  if (attempt.tasks.replica.administration.fence !== attempt.fence) permit(attempt);
}

/** Checks a command that has no fence against a current state. @throws CallError */
export async function confirmRights(
  call: Call,
  replica: CalledReplica,
  check: (rights: Rights) => unknown,
): Promise<void> {
  if (dependsOnLog(call)) await barrier(call, replica);
  const rights = rightsOf(call);
  if (rights !== undefined) check(rights);
}

/** A client must not take the part of the keys that is imported so far for all of them. */
export const isClosedTo = (call: Call, administration: Administration): boolean =>
  isClosed(administration) &&
  (administration.importRun === '' || call.metadata.get(importKey) !== administration.importRun);

/** An unfinished import has no users yet, so only an access file can decide who sees the data of a source that has them. @throws CallError */
export function checkCopyAccess(call: Call, { source }: Administration): void {
  if (source === undefined) return;
  rightsOf(call)?.checkMethod(call.method.path, 'admin');
  if (!source.isRestricted || call.access?.file !== undefined) return;
  throw new CallError({
    code: 'PERMISSION_DENIED',
    reason: 'ACCESS_DENIED',
    message:
      'etcd restricts access to this data; only an administrator of an access file can inspect its copy',
  });
}

const dependsOnLog = (call: Call): boolean => call.access?.dependsOnLog(call) === true;

function permit<Response>(attempt: Attempt<Response>): void {
  const { administration } = attempt.tasks.replica;
  if (isClosedTo(attempt.call, administration)) throw closedToClients(administration);
  const rights = rightsOf(attempt.call);
  attempt.user = rights && checkTask(rights, attempt);
  if (attempt.user !== undefined) attempt.call.user = attempt.user.name;
  if (rights !== undefined) checkUnreservedId(attempt.call);
  attempt.fence = administration.fence;
}

function checkTask<Response>(rights: Rights, { task, tasks, keysOfLease }: Attempt<Response>): User {
  switch (task.kind) {
    case 'read':
      return rights.checkRead(task.ranges);
    case 'change':
      return rights.checkOperation(task.operation, task.reveals, keysOfLease ?? localKeys(tasks.replica));
    case 'renew':
      return rights.checkLease(task.id, keysOfLease ?? localKeys(tasks.replica));
    case 'text':
      if (task.request.kind === 'get') return rights.checkGet(task.request.key);
      return task.request.kind === 'write' ? rights.checkWrite(task.request.write) : rights.checkAnyWrite();
  }
}

function localKeys(replica: CalledReplica): KeysOfLease {
  return (id, permitted) => {
    const key = atOnce(replica.view().leaseReads.keyOutside(id, permitted));
    return key === undefined ? [] : [key];
  };
}

/** Reads the local keys of large leases in slices, after which `localKeys` knows the result. Returns undefined if there are none. */
function readLargeLeases<Response>({ task, tasks, call }: Attempt<Response>): Promise<unknown> | undefined {
  try {
    const ids = leasesToList(task, call);
    const permitted = ids && rightsOf(call)?.user().write;
    if (permitted === undefined) return undefined;
    const reads = tasks.replica.view().leaseReads;
    const result = reads.run(function* () {
      for (const id of new Set(ids)) yield* reads.keyOutside(id, permitted);
    });
    return result instanceof Promise ? result.catch(() => undefined) : undefined;
  } catch {
    // The check that follows reports any failure, after a barrier if the local state can be the cause.
    return undefined;
  }
}

/** Returns undefined if the task has no lease, or the client may write any key. */
function leasesToList(task: Task<unknown>, call: Call): LeaseId[] | undefined {
  const rights = rightsOf(call);
  if (rights === undefined) return undefined;
  let ids = task.kind === 'renew' ? [task.id] : [];
  if (task.kind === 'change' && !('change' in task.operation)) ids = leasesOf(task.operation);
  return ids.length === 0 || rights.user().write.covers(everyKey) ? undefined : ids;
}

/** The result holds only for the present permissions of the user, because the groups return one key outside them. */
async function keysInAllGroups(
  groups: OtherGroups,
  ids: readonly LeaseId[],
  call: Call,
): Promise<KeysOfLease> {
  const checked = rightsOf(call)?.user().write;
  const outside = new Map<LeaseId, string | undefined>();
  if (checked !== undefined)
    for (const id of new Set(ids)) outside.set(id, await groups.leases.keyOutside(id, checked, call.signal));
  return (id, permitted) => {
    if (checked?.equals(permitted) !== true)
      throw new GroupUnavailable('the permissions have changed meanwhile');
    const key = outside.get(id);
    return key === undefined ? [] : [key];
  };
}

/** Checks the keys that leases have in all groups. */
async function prepareLeases<Response>(
  attempt: Attempt<Response>,
  ids: readonly LeaseId[] | undefined,
  reading: Promise<unknown> | undefined,
): Promise<void> {
  const { call } = attempt;
  const { replica, groups } = attempt.tasks;
  if (reading !== undefined) await reading;
  if (ids !== undefined && groups !== undefined) {
    await barrier(call, replica);
    attempt.keysOfLease = await keysInAllGroups(groups, ids, call);
  }
}
