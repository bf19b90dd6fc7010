import type { Trial } from '../../../gen/synod/inspect/v1/inspect.js';
import type { Administration } from '../../state/administration.js';
import { counter, gauge, type Family } from './families.js';

/** Undefined unless `synod migrate --follow` has reported on the present copy. */
export function trialOf({ source }: Administration, nowMs: number): Trial | undefined {
  if (source?.contact === undefined) return undefined;
  return {
    lagRevisions: source.contact.lagRevisions,
    contactMsAgo: Math.max(0, nowMs - source.contact.timeMs),
    provenRevision: source.proof?.revision,
    mismatches: source.mismatches,
    imports: source.imports,
    takenOver: source.isMove,
    failedComparisons: source.contact.failedComparisons,
  };
}

export function trialMetrics({ source }: Administration): Family[] {
  const trial = source?.contact && { ...source, contact: source.contact };
  return [
    gauge(
      'synod_trial_lag_revisions',
      'By how many revisions the copy is behind etcd.',
      trial?.contact.lagRevisions,
    ),
    gauge(
      'synod_trial_contact_timestamp_seconds',
      'Time at which the copy last advanced, or was current.',
      trial && trial.contact.timeMs / 1000,
    ),
    gauge(
      'synod_trial_proven_revision',
      'Last revision at which all keys were equal.',
      trial && (trial.proof?.revision ?? 0),
    ),
    gauge(
      'synod_trial_proof_timestamp_seconds',
      'Time of the last comparison that found no difference.',
      trial && (trial.proof?.timeMs ?? 0) / 1000,
    ),
    gauge(
      'synod_trial_failed_comparisons',
      'Number of replicas whose last comparison could not be completed.',
      trial?.contact.failedComparisons,
    ),
    counter(
      'synod_trial_mismatches_total',
      'Total number of times that the copy differed from etcd.',
      trial?.mismatches,
    ),
    counter('synod_trial_imports_total', 'Total number of imports of a snapshot of etcd.', trial?.imports),
  ];
}
