/**
 * A return to etcd mirrors a changeover. A frozen store is closed to clients, and its snapshots in etcd's format contain an alarm, so a
 * cluster that is restored from one starts fenced. The log decides between a thaw and the handover, and that alarm is cleared only after
 * the handover, so the two stores never both accept writes.
 *
 *     (open) --freeze--> frozen --hand-over--> handed over
 *                        frozen --thaw--> (open)
 */

import { holdsLeases } from '../messages/changeover.js';
import type { FreezeAction, ImportStep } from './steps.js';
import { renewAll, type ImportTarget } from './copy.js';

const handedOver = 'the cluster is handed over to etcd';

/** A second freeze keeps the alarm of the first, and only lets its own run read the store. */
function freeze(target: ImportTarget, { run, number }: ImportStep, alarmId: string): ImportTarget | string {
  const { administration: before, store } = target;
  if (before.isImporting) return 'the cluster is closed until `synod migrate` completes';
  if (holdsLeases(before)) return 'the cluster holds the leases of etcd until `synod migrate --confirm`';
  if (before.sharding !== undefined) return 'a cluster with shards cannot be frozen';
  if (before.freeze?.successorClusterId !== undefined) return handedOver;
  if (run === before.importRun && number <= before.importStep) return target;
  if (number !== before.importStep + 1) return 'another command has frozen or thawed the cluster';
  const administration = {
    ...before,
    fence: before.fence + 1,
    importRun: run,
    importStep: number,
    freeze: before.freeze ?? { alarmId },
  };
  return { store, administration };
}

export function applyFreezeStep(
  target: ImportTarget,
  step: ImportStep,
  action: FreezeAction,
): ImportTarget | string {
  const { kind, alarmId } = action;
  if (kind === 'freeze') return freeze(target, step, alarmId);
  const { administration: before, store } = target;
  const { freeze: frozen, ...open } = before;
  if (frozen?.alarmId !== alarmId) return kind === 'thaw' ? target : 'the cluster was thawed';
  const successorClusterId = action.kind === 'hand-over' ? action.successorClusterId : undefined;
  if (frozen.successorClusterId !== undefined)
    return frozen.successorClusterId === successorClusterId ? target : handedOver;
  if (action.kind === 'observe-restored') {
    // A loss is never forgotten, because the writes may be gone when the next command looks.
    const restored = { urls: action.restored.urls, loss: action.restored.loss ?? frozen.restored?.loss };
    return { store, administration: { ...before, freeze: { ...frozen, restored } } };
  }
  if (kind === 'hand-over')
    return { store, administration: { ...before, freeze: { alarmId, successorClusterId } } };
  // Clients could not renew their leases.
  renewAll(store);
  // Taking a step number voids a late copy of the freeze.
  return { store, administration: { ...open, importRun: '', importStep: before.importStep + 1 } };
}
