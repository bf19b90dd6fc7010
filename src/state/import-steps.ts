import type { Administration } from './administration.js';
import { authBytes, authLimitBytes, type Auth } from './auth/auth.js';
import { ChangeoverPhase, hasChangedOver, holdsLeases, isFencing, isHeld } from './changeover.js';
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
  /** Replaces the users and roles, and opens the store. After a fence, it holds the leases. */
  | { readonly kind: 'finish'; readonly auth: Auth }
  /** Announces the alarm that will stop the writes to the source. No other import can begin until this one is aborted. */
  | { readonly kind: 'fence'; readonly sourceClusterId: string; readonly alarmId: string }
  /** Discards the unfinished import that has this fence; without an id, any. Otherwise it has no effect. */
  | { readonly kind: 'abort'; readonly alarmId: string | undefined }
  /** Ends the hold on the imported leases. */
  | { readonly kind: 'confirm' };

/** Whether a step needs a state version with changeovers. */
export const isChangeoverStep = ({ action: { kind } }: ImportStep): boolean =>
  kind === 'fence' || kind === 'abort' || kind === 'confirm';

/** A command that copies data of etcd with its revisions. Its number makes it safe to repeat. */
export interface ImportStep {
  readonly kind: 'import';
  /** Identifies the import, so that a new one ends the one before it. */
  readonly run: string;
  /** Counts the steps of all imports of a cluster, from 1. Ignored for `abort` and `confirm`, which any run can send. */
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
    case 'fence':
      return action.alarmId === '0' ? 'the alarm has the id 0' : undefined;
    case 'abort':
    case 'confirm':
      return undefined;
  }
}

/** Whether an import would destroy nothing but an unfinished one without a fence. */
export function canBeginImport(
  administration: Administration,
  store: { readonly revision: number; readonly leases: { readonly size: number } },
): boolean {
  const { isImporting, auth, sharding } = administration;
  if (isFencing(administration) || hasChangedOver(administration)) return false;
  return (
    isImporting ||
    (sharding === undefined &&
      store.revision === initialCounters.revision &&
      store.leases.size + auth.users.size + auth.roles.size === 0)
  );
}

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

/** An empty store that is closed to clients. */
const emptied = ({ administration, store }: ImportTarget, compactRevision: number): ImportTarget => ({
  administration: {
    ...administration,
    fence: administration.fence + 1,
    isImporting: true,
    pending: [],
    importedPart: undefined,
  },
  store: storeForImport(compactRevision, store.limits, store.leases.lastRenewal),
});

function finish({ administration, store }: ImportTarget, auth: Auth): ImportTarget | string {
  if (administration.pending.length > 0 || store.revision < store.compactRevision)
    return 'the last revision is incomplete';
  // Clients could not renew their leases during the import.
  for (const lease of store.leases.view().entries()) importLease(store, lease);
  const { changeover, ...rest } = administration;
  const opened = { ...rest, fence: administration.fence + 1, isImporting: false, auth };
  // The record of an aborted attempt ends here, so that its alarm is not cleared while this store is open.
  if (changeover?.phase !== ChangeoverPhase.FENCING) return { store, administration: opened };
  const holding = {
    ...changeover,
    phase: ChangeoverPhase.HOLDING,
    revision: store.revision,
    lastRenewal: store.leases.lastRenewal,
  };
  return { store, administration: { ...opened, changeover: holding } };
}

function abort(target: ImportTarget, alarmId: string | undefined): ImportTarget {
  const { administration: before, store } = target;
  const isMeant =
    alarmId === undefined
      ? isFencing(before) || canBeginImport(before, store)
      : isFencing(before) && before.changeover?.alarmId === alarmId;
  if (!isMeant) return target;
  // No run has the empty id. Taking a step number also stops a run that has yet to begin.
  const administration = { ...before, importRun: '', importStep: before.importStep + 1 };
  if (!before.isImporting) return { store, administration };
  const changeover = before.changeover && { ...before.changeover, phase: ChangeoverPhase.ABORTED };
  return emptied({ store, administration: { ...administration, ...(changeover && { changeover }) } }, 0);
}

function confirm(target: ImportTarget): ImportTarget | string {
  const { administration, store } = target;
  const { changeover } = administration;
  if (changeover === undefined || !hasChangedOver(administration))
    return 'no import with a fence has finished';
  if (!holdsLeases(administration)) return target;
  // The source can have renewed a lease until now.
  for (const lease of store.leases.view().entries())
    if (isHeld(administration, lease)) importLease(store, lease);
  const confirmed = { ...changeover, phase: ChangeoverPhase.CONFIRMED };
  return { store, administration: { ...administration, changeover: confirmed } };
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
  if (isChangeoverStep(step) && !version.hasChangeovers) return 'not available';
  if (action.kind === 'abort') return abort(target, action.alarmId);
  if (action.kind === 'confirm') return confirm(target);
  const isOwn = run === before.importRun;
  if (isOwn && number <= before.importStep) return target;
  if (number !== before.importStep + 1 || !(action.kind === 'begin' || (isOwn && before.isImporting)))
    return before.importRun === '' && before.importStep > 0
      ? 'the import was aborted'
      : 'another import has begun';
  const administration = { ...before, importRun: run, importStep: number };
  if (action.kind === 'begin') {
    if (isFencing(before)) return 'another import has fenced its source';
    if (!canBeginImport(before, store)) return 'the cluster is not empty';
    return emptied({ store, administration }, action.compactRevision);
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
    case 'fence': {
      if (isFencing(before)) return 'the import already has a fence';
      const { sourceClusterId, alarmId } = action;
      const changeover = {
        phase: ChangeoverPhase.FENCING,
        sourceClusterId,
        alarmId,
        revision: 0,
        lastRenewal: 0,
      };
      return { store, administration: { ...administration, changeover } };
    }
    case 'finish':
      return finish({ store, administration }, action.auth);
  }
}
