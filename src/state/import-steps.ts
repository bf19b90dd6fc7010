import type { Administration } from './administration.js';
import { authBytes, authLimitBytes, type Auth } from './auth/auth.js';
import { highestRequestLimits, restoredRevisionLimit } from './limits.js';
import { importRevision, storeForImport, type ImportedChange } from './mvcc/import.js';
import type { Lease } from './mvcc/leases.js';
import { initialCounters, type VersionedStore } from './mvcc/store.js';
import { exceedsQuota, usedBytes, type ClusterLimits } from './quota.js';
import type { StateVersion } from './versions.js';

/** A time to live of 0 removes the lease, but not its keys. */
export type ImportedLease = Pick<Lease, 'id' | 'ttlSeconds'>;

export type ImportAction =
  /** Empties the store, and closes it to clients. */
  | { readonly kind: 'begin'; readonly compactRevision: number }
  /** `isComplete` is false if the last revision can continue in the next step. */
  | { readonly kind: 'changes'; readonly changes: readonly ImportedChange[]; readonly isComplete: boolean }
  | { readonly kind: 'leases'; readonly leases: readonly ImportedLease[] }
  /** Replaces the users and roles, and opens the store. */
  | { readonly kind: 'finish'; readonly auth: Auth };

/** A command that copies data of etcd with its revisions. Its number makes it safe to repeat. */
export interface ImportStep {
  readonly kind: 'import';
  /** Identifies the import, so that a new one ends the one before it. */
  readonly run: string;
  /** Counts the steps of all imports of a cluster, from 1. */
  readonly number: number;
  readonly action: ImportAction;
}

export interface ImportTarget {
  readonly administration: Administration;
  readonly store: VersionedStore;
}

const runLimitBytes = 64;

function changeProblem({
  key,
  value,
  version,
  createRevision,
  modRevision,
  lease,
}: ImportedChange): string | undefined {
  if (Math.max(key.length, value.length) > highestRequestLimits.bytes)
    return `revision ${modRevision} has a key or a value above the limit of ${highestRequestLimits.bytes} bytes`;
  const isPossible =
    version === 0
      ? lease === undefined
      : createRevision > 0 &&
        createRevision <= modRevision - Math.min(version - 1, 1) &&
        version <= restoredRevisionLimit;
  return key !== '' && isPossible && modRevision > 0 && modRevision <= restoredRevisionLimit
    ? undefined
    : `revision ${modRevision} has an invalid change`;
}

/** Describes why a step must not enter the log; undefined if it may. */
export function importStepProblem({ run, action }: ImportStep): string | undefined {
  if (!/^\w+$/.test(run) || run.length > runLimitBytes) return 'the id of the import is invalid';
  switch (action.kind) {
    case 'begin':
      return action.compactRevision <= restoredRevisionLimit ? undefined : 'the revision is too high';
    case 'changes':
      return action.changes.map(changeProblem).find((problem) => problem !== undefined);
    case 'leases':
      return action.leases.some(({ id }) => id === '0') ? 'a lease has the id 0' : undefined;
    case 'finish':
      if (action.auth.revision > restoredRevisionLimit) return 'the revision of the users is too high';
      return authBytes(action.auth) <= authLimitBytes
        ? undefined
        : `the users and roles exceed ${authLimitBytes} bytes`;
  }
}

/** Whether an import would destroy nothing but an unfinished one. */
export const canBeginImport = (
  { isImporting, auth, sharding }: Administration,
  store: { readonly revision: number; readonly leases: { readonly size: number } },
): boolean =>
  isImporting ||
  (sharding === undefined &&
    store.revision === initialCounters.revision &&
    store.leases.size + auth.users.size + auth.roles.size === 0);

/** Applies the complete revisions of a step, and holds back the rest. Returns a problem if the changes do not continue the store. */
function importChanges(
  store: VersionedStore,
  { importedPart, ...administration }: Administration,
  { changes: added, isComplete }: Extract<ImportAction, { kind: 'changes' }>,
  { importsInParts }: StateVersion,
): Administration | string {
  const changes = administration.pending.concat(added);
  let start = 0;
  for (let end = 1; end < changes.length + Number(isComplete); end += 1) {
    if (changes[end]?.modRevision === changes[start]?.modRevision) continue;
    const result = importRevision(store, changes.slice(start, end), start === 0 ? importedPart : undefined);
    if (typeof result === 'string') return result;
    start = end;
  }
  if (isComplete) store.advance(store.compactRevision);
  const isLongerThanStep = start === 0 && administration.pending.length > 0;
  if (!isLongerThanStep || !importsInParts) return { ...administration, pending: changes.slice(start) };
  // The last change stays pending, and so marks its revision as incomplete.
  const part = importRevision(store, changes.slice(0, -1), importedPart);
  if (typeof part === 'string') return part;
  return { ...administration, pending: changes.slice(-1), ...(part && { importedPart: part }) };
}

function importLease({ leases }: VersionedStore, { id, ttlSeconds }: ImportedLease): void {
  const present = leases.get(id);
  if (ttlSeconds > 0) leases.renew(id, ttlSeconds);
  else if (present !== undefined) leases.remove(present);
}

/** Returns a problem if the step is rejected. If it has changed the store before, its import cannot continue. */
export function applyImportStep(
  target: ImportTarget,
  step: ImportStep,
  limits: ClusterLimits | undefined,
  version: StateVersion,
): ImportTarget | string {
  const { administration: before, store } = target;
  const { run, number, action } = step;
  const isOwn = run === before.importRun;
  if (isOwn && number <= before.importStep) return target;
  if (number !== before.importStep + 1 || !(action.kind === 'begin' || (isOwn && before.isImporting)))
    return 'another import has begun';
  const administration = { ...before, importRun: run, importStep: number };
  const fence = before.fence + 1;
  if (action.kind === 'begin') {
    if (!canBeginImport(before, store)) return 'the cluster is not empty';
    return {
      administration: { ...administration, fence, isImporting: true, pending: [], importedPart: undefined },
      store: storeForImport(action.compactRevision, store.limits, store.leases.lastRenewal),
    };
  }
  if (limits !== undefined && exceedsQuota(limits, usedBytes(store)))
    return `the data exceeds the quota of ${limits.quotaBytes} bytes`;
  switch (action.kind) {
    case 'changes': {
      const next = importChanges(store, administration, action, version);
      return typeof next === 'string' ? next : { store, administration: next };
    }
    case 'leases':
      for (const lease of action.leases) importLease(store, lease);
      return { store, administration };
    case 'finish':
      if (before.pending.length > 0 || store.revision < store.compactRevision)
        return 'the last revision is incomplete';
      // Clients could not renew their leases during the import.
      for (const lease of store.leases.view().entries()) importLease(store, lease);
      return { store, administration: { ...administration, fence, isImporting: false, auth: action.auth } };
  }
}
