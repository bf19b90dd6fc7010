/**
 * An unfinished import outlives the run that has begun it, so that a trial survives restarts and a move needs no new copy. A claim passes
 * it to another run, which may then read it. The store has no users yet, so the copy of a source that has them passes only to a client
 * that an access file has identified. Every other claim empties the store.
 */

import { isFencing, type ImportClaim, type ImportReport, type ImportSource } from '../messages/changeover.js';
import { canBeginImport, copiedRevision, type ImportStep } from './steps.js';
import type { StateVersion } from '../versions.js';
import { emptied, importLease, type ImportTarget } from './copy.js';

export const takenOver = 'another import has begun';

/** Describes why no import can begin; undefined if one can. */
export function beginProblem({ administration, store }: ImportTarget): string | undefined {
  if (isFencing(administration)) return 'another import has fenced its source';
  return canBeginImport(administration, store) ? undefined : 'the cluster is not empty';
}

/**
 * The present run can send steps without a pause, so a claim does not need the next number. It must only be newer than the last claim or
 * abort, because a late copy of it would otherwise revive a run that these have ended.
 */
export function claim(
  target: ImportTarget,
  { run, number }: ImportStep,
  action: ImportClaim,
): ImportTarget | string {
  const { administration: before, store } = target;
  const isOwn = run === before.importRun;
  if (number <= (before.source?.claimStep ?? before.importStep)) return isOwn ? target : takenOver;
  const problem = beginProblem(target);
  if (problem !== undefined) return problem;
  if (before.source?.isMove === true && !action.isMove) return takenOver;
  const known = before.source?.clusterId === action.sourceClusterId ? before.source : undefined;
  const source: ImportSource = {
    clusterId: action.sourceClusterId,
    isMove: action.isMove,
    isRestricted: action.isRestricted,
    claimStep: before.importStep + 1,
    imports: known?.imports ?? 0,
    mismatches: (known?.mismatches ?? 0) + Number(action.hasMismatch),
    isProven: false,
    contact: known?.contact,
    proof: known?.proof,
  };
  const administration = { ...before, source, importRun: run, importStep: source.claimStep, pending: [] };
  const mayRead = known !== undefined && (!known.isRestricted || action.isTrusted || isOwn);
  if (!mayRead || action.hasMismatch || copiedRevision(before, store) === undefined)
    return emptied({ store, administration }, 0);
  // The source can have granted their ids again.
  for (const { id } of store.leases.view().entries()) importLease(store, { id, ttlSeconds: 0 });
  // The reads that the former run has begun are checked again.
  return { store, administration: { ...administration, fence: before.fence + 1 } };
}

export function withReport(source: ImportSource, report: ImportReport, version: StateVersion): ImportSource {
  // A replica of an older release would drop the size.
  const contact = version.watchesFences
    ? report.contact
    : report.contact && { ...report.contact, sourceSize: undefined };
  return {
    ...source,
    isRestricted: source.isRestricted || report.isRestricted,
    isProven: source.isProven || report.proof !== undefined,
    contact: contact ?? source.contact,
    proof: report.proof ?? source.proof,
  };
}
