import { isProvisional } from '../administration.js';
import { restoredRevisionLimit } from '../limits.js';
import { withExpiry } from '../shards/origin.js';
import type { Part } from './part.js';

/** Only a restore marks a state as provisional, and it writes state version 18 or a later one. The first command removes the mark. */
export const firstRevisionPart: Part<'first-revision'> = {
  rules: {
    'first-revision': {
      toWire: ({ revision }) => ({ $case: 'firstRevision', value: { revision } }),
      problem: ({ revision }) =>
        revision <= restoredRevisionLimit ? undefined : `the first revision ${revision} is too high`,
      apply({ state }, { revision }) {
        const store = state.store.versions;
        if (!isProvisional(state.administration)) return { kind: 'administered' };
        const before = store.revision;
        store.bump(Math.max(1, revision - before));
        // Like an expiry, this is no change by a client.
        const administration = withExpiry(state.administration, before, store.revision);
        const origin = administration.origin && { ...administration.origin, isProvisional: undefined };
        state.administration = { ...administration, origin };
        return { kind: 'administered' };
      },
    },
  },
  fromWire: (kind) =>
    kind?.$case === 'firstRevision' ? { kind: 'first-revision', ...kind.value } : undefined,
};
