import type { DescribeRequest, DescribeResponse } from '../../../gen/synod/kv/v1/kv.js';
import { historyIdOf } from '../../state/history-id.js';
import { replicasOwner } from '../../state/auth/owner.js';
import { barrier, frontendFor, type Call } from '../call/call.js';
import type { TaskRunner } from '../call/task.js';

/** The method `KVService.Describe`. @throws CallError */
export async function describe(
  { replica, groups }: TaskRunner,
  { wantsHistoryId }: DescribeRequest,
  call: Call,
): Promise<DescribeResponse> {
  await barrier(call, replica);
  const group = replica.voting?.group;
  // An engine without groups has no etcd API.
  if (group === undefined) return { stateVersion: 0, historyId: '', group: 0 };
  const { state } = group.options;
  // The first session names the history. A watch needs that name before its first event.
  if (wantsHistoryId && state.sessions.firstClientId === 0)
    await frontendFor(call, replica).propose({ kind: 'open-session', owner: replicasOwner }, call);
  const otherVersion = await groups?.relayedStateVersion(call);
  return {
    stateVersion: Math.min(state.version.number, otherVersion ?? Infinity),
    historyId: wantsHistoryId ? historyIdOf(state.sessions) : '',
    group: group.number,
  };
}
