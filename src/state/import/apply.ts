import type { Membership } from '../../replicated-log/membership.js';
import { isStepOf, type ImportAction, type ImportStep } from './steps.js';
import { exceedsQuota, usedBytes, type ClusterLimits } from '../quotas/quota.js';
import type { StateVersion } from '../versions.js';
import { beginProblem, claim, takenOver, withReport } from './claim.js';
import { compactCopy, emptied, importChanges, importLease, type ImportTarget } from './copy.js';
import { applyFreezeStep } from './freeze.js';
import { abort, closeRelay, confirm, fence, finish, observe, openRelay, routeRelay } from './opening.js';

/** The other parts of the state on which a step depends. */
interface Rules {
  readonly limits: ClusterLimits | undefined;
  readonly version: StateVersion;
  readonly membership: Membership;
}

type NumberedKind = 'begin' | 'changes' | 'leases' | 'finish' | 'fence' | 'compact' | 'report';
type NumberedAction = Extract<ImportAction, { readonly kind: NumberedKind }>;

/** Returns a problem if the step is rejected. If it has changed the store before, its import cannot continue. */
export function applyImportStep(target: ImportTarget, step: ImportStep, rules: Rules): ImportTarget | string {
  const { action } = step;
  if (!isStepOf(step, rules.version)) return 'not available';
  if (
    action.kind === 'freeze' ||
    action.kind === 'thaw' ||
    action.kind === 'hand-over' ||
    action.kind === 'observe-restored'
  )
    return applyFreezeStep(target, step, action);
  if (action.kind === 'route-relay') return routeRelay(target, action, rules.membership);
  if (target.administration.freeze !== undefined) return 'the cluster is frozen';
  if (action.kind === 'abort') return abort(target, action.alarmId);
  if (action.kind === 'confirm') return confirm(target, action.acceptsLoss === true);
  if (action.kind === 'observe') return observe(target, action);
  if (action.kind === 'claim') return claim(target, step, action);
  if (action.kind === 'open-relay') return openRelay(target, action, rules.membership);
  if (action.kind === 'close-relay') return closeRelay(target, action.replicaId, action.alarmId);
  const { administration: before, store } = target;
  const { run, number } = step;
  const isOwn = run === before.importRun;
  if (isOwn && number <= before.importStep) return target;
  if (number !== before.importStep + 1 || !(action.kind === 'begin' || (isOwn && before.isImporting)))
    return before.importRun === '' && before.importStep > 0 ? 'the import was aborted' : takenOver;
  // A run that begins without a claim does not name its source.
  const source = isOwn ? before.source : undefined;
  const administration = { ...before, source, importRun: run, importStep: number };
  return applyNumbered({ store, administration }, action, rules);
}

function applyNumbered(target: ImportTarget, action: NumberedAction, rules: Rules): ImportTarget | string {
  const { administration, store } = target;
  const { limits, version, membership } = rules;
  const { source } = administration;
  if (action.kind === 'begin') {
    const counted = { ...administration, source: source && { ...source, imports: source.imports + 1 } };
    return beginProblem(target) ?? emptied({ store, administration: counted }, action.compactRevision);
  }
  if (action.kind === 'compact') return compactCopy(target, action.revision);
  if (action.kind === 'report')
    return {
      store,
      administration: { ...administration, source: source && withReport(source, action, version) },
    };
  if (limits !== undefined && exceedsQuota(limits, usedBytes(store)))
    return `the data exceeds the quota of ${limits.quotaBytes} bytes`;
  switch (action.kind) {
    case 'changes': {
      const next = importChanges(store, administration, action, version);
      return typeof next === 'string' ? next : { store, administration: next };
    }
    case 'leases':
      for (const lease of action.leases) importLease(store, lease);
      return target;
    case 'fence':
      return fence(target, action, version);
    case 'finish':
      return finish(target, action.auth, membership, version);
  }
}
