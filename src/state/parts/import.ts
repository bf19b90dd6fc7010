import { importStepToWire, importStepFromWire } from '../codec/administration-wire.js';
import { importStepProblem } from '../import/steps.js';
import { applyImportStep } from '../import/apply.js';
import { undatedLoss } from '../sessions/forgotten-starts.js';
import { VersionedTexts } from '../texts/versioned-texts.js';
import type { Part } from './part.js';
import { followQuotas } from './quotas.js';

export const importPart: Part<'import'> = {
  rules: {
    import: {
      toWire: (step) => ({ $case: 'importStep', value: importStepToWire(step) }),
      problem: (step) => importStepProblem(step),
      apply({ state }, step) {
        const { administration, version } = state;
        const store = state.store.versions;
        if (!version.hasAdministration) return { kind: 'administered', problem: 'not available' };
        const next = applyImportStep({ administration, store }, step, state);
        if (typeof next === 'string') return { kind: 'administered', problem: next };
        state.administration = next.administration;
        if (next.store !== store) state.store = new VersionedTexts(next.store);
        // The keys may have been in another Synod cluster before they were in etcd.
        if (step.action.kind === 'begin' && version.keepsRequests)
          state.requests.kept.addForgotten([undatedLoss]);
        followQuotas(state);
        next.store.raiseHistoryLimit(state.usedHistoryLimitBytes);
        return { kind: 'administered' };
      },
    },
  },
  fromWire: (kind) => (kind?.$case === 'importStep' ? importStepFromWire(kind.value) : undefined),
};
