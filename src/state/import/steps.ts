import type { Administration } from '../administration.js';
import { authBytes, authLimitBytes, type Auth } from '../auth/auth.js';
import {
  hasChangedOver,
  isFencing,
  type FenceObservation,
  type ImportClaim,
  type ImportReport,
  type RelayRoute,
  type RestoredEtcd,
} from '../messages/changeover.js';
import { highestRequestLimits, restoredRevisionLimit } from '../limits.js';
import type { ImportedChange } from '../mvcc/import.js';
import type { Lease } from '../mvcc/leases.js';
import { initialCounters } from '../mvcc/store.js';
import type { StateVersion } from '../versions.js';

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
  | {
      readonly kind: 'fence';
      readonly sourceClusterId: string;
      readonly alarmId: string;
      readonly sourceUrls?: readonly string[];
    }
  /** Ends the unfinished import that has this fence; without an id, any. Its copy stays for the next claim. */
  | { readonly kind: 'abort'; readonly alarmId: string | undefined }
  /** Ends the hold on the imported leases. */
  | { readonly kind: 'confirm'; readonly acceptsLoss?: boolean }
  | ({ readonly kind: 'observe' } & Readonly<FenceObservation>)
  /** Takes over an unfinished import at its last whole revision, or closes an empty store. */
  | ({ readonly kind: 'claim' } & Readonly<ImportClaim>)
  | { readonly kind: 'compact'; readonly revision: number }
  | ({ readonly kind: 'report' } & Readonly<ImportReport>)
  /** Also closes an empty store, so that no client of another address can make it unfit for the import. */
  | {
      readonly kind: 'open-relay';
      readonly replicaId: number;
      readonly route?: Omit<RelayRoute, 'replicaId'>;
    }
  | { readonly kind: 'close-relay'; readonly replicaId: number; readonly alarmId: string }
  /** Records where the relay of an open or frozen store would lead, or that the replica has none. */
  | {
      readonly kind: 'route-relay';
      readonly replicaId: number;
      readonly route: Omit<RelayRoute, 'replicaId'> | undefined;
    }
  | FreezeAction;

/** See freeze.ts. */
export type FreezeAction =
  | { readonly kind: 'freeze'; readonly alarmId: string }
  | { readonly kind: 'observe-restored'; readonly alarmId: string; readonly restored: RestoredEtcd }
  | { readonly kind: 'thaw'; readonly alarmId: string }
  | { readonly kind: 'hand-over'; readonly alarmId: string; readonly successorClusterId: string };

/** Whether a state version has this step. */
export function isStepOf(
  { action }: ImportStep,
  version: Pick<StateVersion, 'hasChangeovers' | 'watchesFences' | 'keepsRoutes'>,
): boolean {
  const { kind } = action;
  if (kind === 'begin' || kind === 'changes' || kind === 'leases' || kind === 'finish') return true;
  if (kind === 'route-relay') return version.keepsRoutes;
  const isWatching =
    kind === 'observe' ||
    kind === 'observe-restored' ||
    (kind === 'open-relay' && action.route !== undefined);
  return isWatching ? version.watchesFences : version.hasChangeovers;
}

/** A command that copies data of etcd with its revisions. Its number makes it safe to repeat. */
export interface ImportStep {
  readonly kind: 'import';
  /** Identifies the import, so that a new one ends the one before it. */
  readonly run: string;
  /** Counts the steps of all imports of a cluster, from 1. Ignored for the steps that any run can send, such as `abort`. */
  readonly number: number;
  readonly action: ImportAction;
}

const runLimitBytes = 64;
/** For the URLs of a source together, and for the description of a loss. Each replica keeps them for good. */
const textLimitCharacters = 16_384;

function changeProblem(
  { key, value, version, createRevision, modRevision, lease }: ImportedChange,
  highestRevision: number,
): string | undefined {
  if (Math.max(key.length, value.length) > highestRequestLimits.bytes)
    return `revision ${modRevision} has a key or a value above the limit of ${highestRequestLimits.bytes} bytes`;
  const isPossible =
    version === 0
      ? lease === undefined
      : createRevision > 0 &&
        createRevision <= modRevision - Math.min(version - 1, 1) &&
        version <= restoredRevisionLimit;
  return key !== '' && isPossible && modRevision > 0 && modRevision <= highestRevision
    ? undefined
    : `revision ${modRevision} has an invalid change`;
}

/** Describes why a step must not enter the log; undefined if it may. */
export function importStepProblem(
  { run, action }: ImportStep,
  highestRevision = restoredRevisionLimit,
): string | undefined {
  if (!/^\w+$/.test(run) || run.length > runLimitBytes) return 'the id of the import is invalid';
  switch (action.kind) {
    case 'begin':
      return action.compactRevision <= highestRevision ? undefined : 'the revision is too high';
    case 'changes':
      return action.changes
        .map((change) => changeProblem(change, highestRevision))
        .find((problem) => problem !== undefined);
    case 'leases':
      return action.leases.some(({ id }) => id === '0') ? 'a lease has the id 0' : undefined;
    case 'finish':
      if (action.auth.revision > restoredRevisionLimit) return 'the revision of the users is too high';
      return authBytes(action.auth) <= authLimitBytes
        ? undefined
        : `the users and roles exceed ${authLimitBytes} bytes`;
    case 'fence':
      if ((action.sourceUrls ?? []).join().length > textLimitCharacters)
        return 'the URLs of the source are too long';
      return action.alarmId === '0' ? 'the alarm has the id 0' : undefined;
    case 'freeze':
      return action.alarmId === '0' ? 'the alarm has the id 0' : undefined;
    case 'observe-restored':
      return [...action.restored.urls, action.restored.loss].join().length > textLimitCharacters
        ? 'the description of the restored cluster is too long'
        : undefined;
    case 'observe':
      return (action.loss ?? '').length > textLimitCharacters
        ? 'the description of the loss is too long'
        : undefined;
    case 'abort':
    case 'confirm':
    case 'claim':
    case 'compact':
    case 'report':
    case 'open-relay':
    case 'close-relay':
    case 'route-relay':
    case 'thaw':
    case 'hand-over':
      return undefined;
  }
}

/** Whether an import would destroy nothing but an unfinished one without a fence. */
export function canBeginImport(
  administration: Administration,
  store: { readonly revision: number; readonly leases: { readonly size: number } },
): boolean {
  const { isImporting, auth, sharding, freeze } = administration;
  if (isFencing(administration) || hasChangedOver(administration) || freeze !== undefined) return false;
  return (
    isImporting ||
    (sharding === undefined &&
      store.revision === initialCounters.revision &&
      store.leases.size + auth.users.size + auth.roles.size === 0)
  );
}

/** The whole revision after which an unfinished import can continue; undefined if it must begin again. */
export function copiedRevision(
  { isImporting, importedPart }: Administration,
  { revision, compactRevision }: { readonly revision: number; readonly compactRevision: number },
): number | undefined {
  const isWhole = importedPart === undefined && revision >= compactRevision;
  return isImporting && isWhole && revision > initialCounters.revision ? revision : undefined;
}

/** Whether the store of a trial holds whole revisions of its source, which have passed a comparison since the last claim. */
export const isProvenCopy = ({ source, importedPart }: Administration): boolean =>
  source?.isProven === true && importedPart === undefined;
