// The steps that decide whether an import opens the store; see changeover.ts.

import type { Membership } from '../../replicated-log/membership.js';
import { withProtectionOf, type Auth } from '../auth/auth.js';
import {
  ChangeoverPhase,
  hasChangedOver,
  holdsLeases,
  isFencing,
  isHeld,
  openRelays,
  possibleLoss,
  type FenceObservation,
} from '../messages/changeover.js';
import { canBeginImport, type ImportAction } from './steps.js';
import type { StateVersion } from '../versions.js';
import { beginProblem } from './claim.js';
import { emptied, importLease, renewAll, type ImportTarget } from './copy.js';

export function fence(
  { administration, store }: ImportTarget,
  { sourceClusterId, alarmId, sourceUrls = [] }: Extract<ImportAction, { kind: 'fence' }>,
  version: StateVersion,
): ImportTarget | string {
  if (isFencing(administration)) return 'the import already has a fence';
  const changeover = {
    phase: ChangeoverPhase.FENCING,
    sourceClusterId,
    alarmId,
    revision: 0,
    lastRenewal: 0,
    sourceUrls: version.watchesFences ? [...sourceUrls] : [],
    loss: undefined,
    isSourceStopped: false,
  };
  return { store, administration: { ...administration, changeover } };
}

export function finish(
  { administration, store }: ImportTarget,
  imported: Auth,
  membership: Membership,
  version: StateVersion,
): ImportTarget | string {
  if (administration.pending.length > 0 || store.revision < store.compactRevision)
    return 'the last revision is incomplete';
  const [relay] = openRelays(administration, membership);
  if (relay !== undefined) return `replica ${relay} may still relay its clients to etcd`;
  // Clients could not renew their leases during the import.
  renewAll(store);
  const { changeover, source: _source, relays: _relays, ...rest } = administration;
  // The clients of a source without authentication have no credentials, so a protected store would lock them out.
  const auth = imported.isEnabled ? withProtectionOf(administration.auth, imported) : imported;
  const opened = { ...rest, fence: administration.fence + 1, isImporting: false, auth };
  // The record of an aborted attempt ends here, so that its alarm is not cleared while this store is open.
  if (changeover?.phase !== ChangeoverPhase.FENCING) return { store, administration: opened };
  const holding = {
    ...changeover,
    phase: ChangeoverPhase.HOLDING,
    revision: store.revision,
    lastRenewal: store.leases.lastRenewal,
    ...(version.watchesUsers && { sourceAuth: { isEnabled: auth.isEnabled, revision: auth.revision } }),
  };
  return { store, administration: { ...opened, changeover: holding } };
}

export function abort(target: ImportTarget, alarmId: string | undefined): ImportTarget {
  const { administration: before, store } = target;
  const isMeant =
    alarmId === undefined
      ? isFencing(before) || canBeginImport(before, store)
      : isFencing(before) && before.changeover?.alarmId === alarmId;
  if (!isMeant) return target;
  // No run has the empty id. Taking a step number also stops a run that has yet to begin.
  const importStep = before.importStep + 1;
  const changeover = before.changeover && { ...before.changeover, phase: ChangeoverPhase.ABORTED };
  const source = before.source && { ...before.source, isMove: false, claimStep: importStep };
  return { store, administration: { ...before, importRun: '', importStep, changeover, source } };
}

const notFinished = 'no import with a fence has finished';

/** A loss is never forgotten, and what was known at the confirmation about the stop of the source stays. */
export function observe(
  { administration, store }: ImportTarget,
  seen: FenceObservation,
): ImportTarget | string {
  const { changeover: before } = administration;
  if (before === undefined || !hasChangedOver(administration)) return notFinished;
  const isStopped = holdsLeases(administration) ? seen.isSourceStopped : undefined;
  const changeover = {
    ...before,
    loss: seen.loss ?? before.loss,
    isSourceStopped: isStopped ?? before.isSourceStopped,
  };
  return { store, administration: { ...administration, changeover } };
}

export function confirm(target: ImportTarget, acceptsLoss: boolean): ImportTarget | string {
  const { administration, store } = target;
  const { changeover } = administration;
  if (changeover === undefined || !hasChangedOver(administration)) return notFinished;
  if (!holdsLeases(administration)) return target;
  const loss = acceptsLoss ? undefined : possibleLoss(changeover);
  if (loss !== undefined) return loss;
  // The source can have renewed a lease until now.
  for (const lease of store.leases.view().entries())
    if (isHeld(administration, lease)) importLease(store, lease);
  const confirmed = { ...changeover, phase: ChangeoverPhase.CONFIRMED };
  return { store, administration: { ...administration, changeover: confirmed } };
}

export function openRelay(
  target: ImportTarget,
  { replicaId, route }: Extract<ImportAction, { kind: 'open-relay' }>,
  membership: Membership,
): ImportTarget | string {
  const problem = beginProblem(target);
  if (problem !== undefined) return problem;
  const { administration, store } = target.administration.isImporting ? target : emptied(target, 0);
  const others = openRelays(administration, membership).filter((id) => id !== replicaId);
  const routes = (administration.relays?.routes ?? []).filter((other) => others.includes(other.replicaId));
  if (route !== undefined) routes.push({ ...route, replicaId });
  return {
    store,
    administration: { ...administration, relays: { replicaIds: [...others, replicaId], routes } },
  };
}

/** During an import, only `openRelay` records routes. Those of former members end here. */
export function routeRelay(
  target: ImportTarget,
  { replicaId, route }: Extract<ImportAction, { kind: 'route-relay' }>,
  { replicas }: Membership,
): ImportTarget {
  const { administration, store } = target;
  if (administration.isImporting) return target;
  const routes = (administration.relays?.routes ?? []).filter(
    (other) => other.replicaId !== replicaId && replicas.some(({ id }) => id === other.replicaId),
  );
  if (route !== undefined) routes.push({ ...route, replicaId });
  return { store, administration: { ...administration, relays: { replicaIds: [], routes } } };
}

/** The statement holds for one fence, because the relay opens again after an abort. */
export function closeRelay(target: ImportTarget, replicaId: number, alarmId: string): ImportTarget {
  const { administration, store } = target;
  const { relays, changeover } = administration;
  if (relays === undefined || !isFencing(administration) || changeover?.alarmId !== alarmId) return target;
  const replicaIds = relays.replicaIds.filter((id) => id !== replicaId);
  return { store, administration: { ...administration, relays: { ...relays, replicaIds } } };
}
