import { keptRequestLimitsOf } from '../machine-options.js';
import type { Part } from './part.js';

/** The state has no clock, so the replicas say which request ids are old enough to go; see replica/requests/request-ages.ts. */
export const requestsPart: Part<'forget-requests'> = {
  rules: {
    'forget-requests': {
      isRepeatable: ({ lostThroughMs }) => lostThroughMs === undefined,
      toWire: ({ through, lostThroughMs }) => ({
        $case: 'forgetRequests',
        value: { through, lostThroughMs },
      }),
      apply({ state }, { through, lostThroughMs }) {
        const { kept } = state.requests;
        kept.forget(through, keptRequestLimitsOf(state.options));
        if (lostThroughMs !== undefined) kept.dateLoss(lostThroughMs);
        return { kind: 'administered' };
      },
    },
  },
  fromWire: (kind) =>
    kind?.$case === 'forgetRequests' ? { kind: 'forget-requests', ...kind.value } : undefined,
};
