import type { Move } from '../../../gen/synod/inspect/v1/inspect.js';
import type { Administration } from '../../state/administration.js';
import { holdsLeases, isFencing } from '../../state/messages/changeover.js';
import type { MovePhase } from '../../status/report.js';

function phaseOf(administration: Administration): MovePhase {
  const { freeze, isImporting, importRun, importStep, source } = administration;
  if (freeze !== undefined) return freeze.successorClusterId === undefined ? 'frozen' : 'handed-over';
  if (holdsLeases(administration)) return 'holding';
  if (!isImporting) return 'none';
  if (isFencing(administration)) return 'fencing';
  // A relay closes the store without a step, and an abort takes one without a run.
  if (importRun === '') return importStep === 0 ? 'waiting' : 'aborted';
  return source?.isMove === false ? 'trial' : 'importing';
}

export const moveOf = (administration: Administration): Move => ({
  phase: phaseOf(administration),
  loss: administration.changeover?.loss,
});
