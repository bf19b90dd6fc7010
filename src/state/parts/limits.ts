import { requestLimitsProblem } from '../limits.js';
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

/** Clears the alarm of the quota if the last command has freed enough space. */
export function clearAlarm(state: State, bytesBefore: number): void {
  const bytes = usedBytes(state.store.versions);
  if (state.limits?.isFull === true && bytes < bytesBefore) state.limits = afterFreeing(state.limits, bytes);
}
