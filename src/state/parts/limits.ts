import { requestLimitsProblem } from '../limits.js';
import { untilCompacted, whileQuotaAllows } from '../mvcc/history.js';
import type { Result } from '../operation.js';
import { applyLimitsCommand, usedBytes, afterFreeing, type LimitsCommand } from '../quotas/quota.js';
import type { State } from '../state.js';
import type { SlotContext, Part } from './part.js';

function apply({ state }: SlotContext, command: LimitsCommand): Result {
  const { hasShortHistory } = state;
  const store = state.store.versions;
  if (state.limits !== undefined) {
    state.limits = applyLimitsCommand(state.limits, command, usedBytes(store));
    if (!hasShortHistory || !state.hasShortHistory) store.setHistoryLimit(state.usedHistoryLimitBytes);
  }
  return { kind: 'limits-set' };
}

export const limitsPart: Part<LimitsCommand['kind']> = {
  rules: {
    'set-limits': {
      toWire: ({ quotaBytes, historyBytes, requests, isDefault }) => ({
        $case: 'setLimits',
        value: { quotaBytes, historyBytes, requests, isDefault },
      }),
      problem: ({ historyBytes, requests }) =>
        historyBytes > 0 ? requestLimitsProblem(requests) : 'the limit of the history is 0',
      apply,
    },
    'set-alarm': {
      toWire: ({ member, isActive }) => ({ $case: 'setAlarm', value: { member, isActive } }),
      apply,
    },
  },
  fromWire(kind) {
    if (kind?.$case === 'setLimits') return { kind: 'set-limits', ...kind.value };
    return kind?.$case === 'setAlarm' ? { kind: 'set-alarm', ...kind.value } : undefined;
  },
};

/**
 * A client that compacts expects the history to stay until it does so again, but it may never do that. Unless a member keeps the history,
 * it therefore gets only the room that keys and leases leave in the quota, and cannot raise the alarm. This runs after each
 * command, so no burst of writes can outrun it, and it reads the flags of the members only from the log (R14).
 */
export function trimHistory(state: State): void {
  const store = state.store.versions;
  if (!state.version.trimsBeforeQuota || store.limits.historyBytes < whileQuotaAllows) return;
  // Until the first limits are set, as after a restore, it is not known whether a member keeps the history.
  const chosenBytes = state.limits?.historyBytes ?? 0;
  if (chosenBytes === 0 || chosenBytes === untilCompacted) return;
  store.setHistoryLimit(whileQuotaAllows);
  store.trimHistory(state.historyLimitBytes);
}

/** Clears the alarm of the quota if the last command has freed enough space. */
export function clearAlarm(state: State, bytesBefore: number): void {
  const bytes = usedBytes(state.store.versions);
  if (state.limits?.isFull === true && bytes < bytesBefore) state.limits = afterFreeing(state.limits, bytes);
}
