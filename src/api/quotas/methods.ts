import { UsagePart, type QuotaReport } from '../../../gen/synod/group/v1/group.js';
import { QuotaServiceService as service, type ListResponse } from '../../../gen/synod/quota/v1/quota.js';
import type { LocalGroup } from '../../replica/shards/local-group.js';
import { CallError } from '../../rpc/call-error.js';
import { toBinaryString } from '../../runtime/bytes.js';
import { hasHeadroom } from '../../state/quotas/headroom.js';
import { describePrefix, nestedQuota, type QuotaChange } from '../../state/quotas/table.js';
import { StoreRefused } from '../../state/reads/read-view.js';
import { rootGroup } from '../../state/shards/map.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { barrier, type Call } from '../call/call.js';
import { checkCopyAccess } from '../call/permissions.js';
import type { Traits } from '../call/context.js';
import { changeTask, unchanged, type TaskRunner } from '../call/task.js';
import { refusalError } from '../etcd/errors.js';
import { unary, type Method } from '../call/method.js';
import type { GroupQueries } from '../shards/queries.js';
import { quotaReportOf, QuotaReports, withVisibleQuotas } from './status.js';

/** Such a group responds, but still applies earlier quotas, or none. */
const isOutdated = (report: QuotaReport | undefined, original: QuotaReport | undefined): boolean =>
  (report?.revision ?? 0) < (original?.revision ?? 0) ||
  (hasHeadroom(original?.quotas) && !hasHeadroom(report?.quotas));

/** The service `synod.quota.v1.QuotaService`. Changes belong to group 1, which copies the table to the other groups. */
export function quotaMethods(
  tasks: TaskRunner,
  local: LocalGroup,
  queries: GroupQueries | undefined,
): Method[] {
  const { replica } = tasks;
  const { state } = local.options;

  function errorOf({ refusal }: StoreRefused, prefix: string): CallError {
    const error = refusalError(refusal);
    const other = refusal === 'quota-nested' ? nestedQuota(state.administration.quotas, prefix) : undefined;
    if (other === undefined) return error;
    const message = `quotas cannot nest: ${describePrefix(other.prefix)} has one`;
    return new CallError({ code: error.code, reason: error.reason, message });
  }

  async function apply(change: QuotaChange, call: Call): Promise<object> {
    try {
      await tasks.run(changeTask({ kind: 'change-quota', change }, unchanged), call);
    } catch (error) {
      throw error instanceof StoreRefused ? errorOf(error, change.prefix) : error;
    }
    await queries?.router.publish();
    return {};
  }

  async function list(call: Call): Promise<ListResponse> {
    await barrier(call, replica);
    checkCopyAccess(call, replica.administration);
    queries?.router.checkInCluster();
    const reports = new QuotaReports();
    const downGroups: number[] = [];
    const ownReport = quotaReportOf(local);
    const byGroup = new Map([[local.number, ownReport]]);
    const addGroup = async (group: number): Promise<unknown> =>
      queries?.ask(group, { $case: 'quotas', value: true }, call.signal).then(
        (bytes) => byGroup.set(group, UsagePart.decode(bytes).quotas),
        () => downGroups.push(group),
      );
    const others = mapOf(local.sharding).groups.filter(({ number }) => number !== local.number);
    await Promise.all(others.map(({ number }) => addGroup(number)));
    const original = byGroup.get(rootGroup) ?? ownReport;
    const outdatedGroups: number[] = [];
    for (const [group, report] of byGroup) {
      reports.add(report);
      if (isOutdated(report, original)) outdatedGroups.push(group);
    }
    const silentGroups = [...downGroups, ...outdatedGroups].sort((one, other) => one - other);
    return withVisibleQuotas({ quotas: reports.quotas, silentGroups, outdatedGroups }, call);
  }

  const forAdmins: Traits = { permission: 'admin', recheck: 'by-task', isPatient: true };
  return [
    unary(service.set, forAdmins, ({ prefix, ...limits }, call) =>
      apply({ ...limits, prefix: toBinaryString(prefix), isRemoval: false }, call),
    ),
    unary(service.remove, forAdmins, ({ prefix }, call) =>
      apply({ prefix: toBinaryString(prefix), isRemoval: true }, call),
    ),
    unary(service.list, { permission: 'user', isPatient: true }, (_request, call) => list(call)),
  ];
}
