import { versionedStoreOf } from '../upgrade/versioned-store.js';
import { historyLimitsOf, foundersOf, keptRequestLimitsOf } from '../machine-options.js';
import { inheritedLimits } from '../quotas/quota.js';
import { undatedLoss } from '../sessions/forgotten-starts.js';
import type { State } from '../state.js';
import { stateVersions, UnsupportedVersion, stateVersionOf, type StateVersion } from '../versions.js';
import type { Part } from './part.js';

/** Converts the parts that a later version adds or stores in another way. */
export function setVersion(state: State, version: StateVersion): void {
  const { options, version: before } = state;
  if (version.hasVersionedStore && !before.hasVersionedStore)
    state.store = versionedStoreOf(state.store, historyLimitsOf(options));
  if (version.hasMembership && !before.hasMembership) state.membership = foundersOf(options);
  if (version.hasLimits) state.limits ??= inheritedLimits;
  if (version.keepsRequests && !before.keepsRequests) {
    // An earlier release ignores the start of a call. Keys may also have come from a group that had forgotten ids.
    const lacksStarts = state.requests.size > 0 || state.administration.sharding !== undefined;
    state.requests = state.requests.packed(keptRequestLimitsOf(options));
    if (lacksStarts) state.requests.kept.addForgotten([undatedLoss]);
  }
  state.version = version;
}

export const versionPart: Part<'raise-version'> = {
  rules: {
    'raise-version': {
      toWire: ({ stateVersion }) => ({ $case: 'raiseVersion', value: { stateVersion } }),
      problem: ({ stateVersion }, { maximumStateVersion = stateVersions.maximum }) =>
        stateVersion <= maximumStateVersion
          ? undefined
          : `this software does not apply state version ${stateVersion}`,
      apply({ state }, { stateVersion }) {
        const { maximumStateVersion = stateVersions.maximum } = state.options;
        if (stateVersion > maximumStateVersion)
          throw new UnsupportedVersion(stateVersion, maximumStateVersion);
        setVersion(state, stateVersionOf(Math.max(state.version.number, stateVersion)));
        return { kind: 'version-raised', stateVersion: state.version.number };
      },
    },
  },
  fromWire: (kind) => (kind?.$case === 'raiseVersion' ? { kind: 'raise-version', ...kind.value } : undefined),
};
