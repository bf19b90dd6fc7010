import type { QuotaReport } from '../../../gen/synod/group/v1/group.js';
import type { GroupUse, QuotaStatus } from '../../../gen/synod/quota/v1/quota.js';
import type { LocalGroup } from '../../replica/shards/local-group.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import { withPrefix } from '../../state/mvcc/key-range.js';
import { haveCommonKeys } from '../../state/quotas/table.js';
import { rightsOf, type Call } from '../call/call.js';

/** The quotas in the state of this replica; undefined if it has never had any. */
export function quotaReportOf({ number: group, options: { state } }: LocalGroup): QuotaReport | undefined {
  const { administration, prefixUses } = state;
  if (administration.quotas === undefined) return undefined;
  const { revision, entries } = administration.quotas;
  const uses = new Map(prefixUses.map((use) => [use.prefix, use]));
  const quotas = entries.map((quota): QuotaStatus => {
    // The counter of a quota appears only at the end of the slot that sets it.
    const { keys, bytes, cursor } = uses.get(quota.prefix) ?? { keys: 0, bytes: 0, cursor: quota.prefix };
    const isCounting = cursor !== undefined;
    return {
      ...quota,
      prefix: fromBinaryString(quota.prefix),
      uses: keys > 0 || isCounting ? [{ group, keys, bytes, isCounting }] : [],
    };
  });
  return { revision, quotas };
}

/** Combines the newest table with the use of each group. */
export class QuotaReports {
  #newest: QuotaReport = { revision: 0, quotas: [] };
  /** By prefix, and then by group. */
  readonly #uses = new Map<string, Map<number, GroupUse>>();

  add(report: QuotaReport | undefined): void {
    if (report === undefined) return;
    if (report.revision > this.#newest.revision) this.#newest = report;
    for (const quota of report.quotas) {
      const prefix = toBinaryString(quota.prefix);
      const uses = this.#uses.get(prefix) ?? new Map<number, GroupUse>();
      for (const use of quota.uses) uses.set(use.group, use);
      this.#uses.set(prefix, uses);
    }
  }

  get quotas(): QuotaStatus[] {
    return this.#newest.quotas.map((quota) => {
      const uses = [...(this.#uses.get(toBinaryString(quota.prefix))?.values() ?? [])];
      return { ...quota, uses: uses.sort((one, other) => one.group - other.group) };
    });
  }
}

/** Keeps the quotas that concern a prefix, and whose keys the client may all read. @throws CallError */
export function withVisibleQuotas<Response extends { quotas: QuotaStatus[] }>(
  response: Response,
  call: Call,
  wantedPrefix = '',
): Response {
  const readable = rightsOf(call)?.checkRead([]).read;
  const isVisible = (prefix: string): boolean =>
    haveCommonKeys(prefix, wantedPrefix) && readable?.covers(withPrefix(prefix)) !== false;
  return { ...response, quotas: response.quotas.filter(({ prefix }) => isVisible(toBinaryString(prefix))) };
}
