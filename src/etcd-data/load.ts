import { importStepProblem, type ImportAction, type ImportStep } from '../state/import/steps.js';
import type { KeyValueStateMachine } from '../state/machine.js';
import { lastRevision } from '../state/mvcc/lanes.js';
import { inSteps, leasesInSteps, type EtcdDatabase } from './database.js';
import { ownBucket } from './messages.js';

type OnStep = (bytes: number) => Promise<void> | void;

/** Returns a function that applies the next step of an import to a state. It throws if the step is rejected. */
export function importerInto(
  state: KeyValueStateMachine,
  onStep?: OnStep,
): (action: ImportAction) => Promise<void> {
  let bytes = 0;
  return async (action) => {
    const step: ImportStep = {
      kind: 'import',
      run: 'restore',
      number: state.administration.importStep + 1,
      action,
    };
    // The file can come from a cluster that began at the limit of a restore, and has written since.
    const invalid = importStepProblem(step, lastRevision);
    if (invalid !== undefined) throw new RangeError(invalid);
    const result = state.applyImport(step);
    if (result?.kind === 'administered' && result.problem !== undefined) throw new RangeError(result.problem);
    if (action.kind === 'changes')
      for (const { key, value } of action.changes) bytes += key.length + value.length;
    await onStep?.(bytes);
  };
}

/**
 * Fills a new state with the content of a database, by the commands that `synod migrate` sends to a cluster.
 * @param onStep called with the bytes of keys and values so far; throws to stop
 * @throws Error if the database is damaged
 */
export async function loadDatabase(
  state: KeyValueStateMachine,
  database: EtcdDatabase,
  onStep?: OnStep,
): Promise<void> {
  if (await database.isOwn()) {
    const builder = state.builder();
    for await (const { value } of database.bolt.entries(ownBucket)) builder.take(value);
    builder.finish();
    builder.install();
    const { history } = state;
    state.beginCluster();
    state.recordParent(history);
  }
  const apply = importerInto(state, onStep);
  await apply({ kind: 'begin', compactRevision: await database.compactRevision() });
  for await (const action of inSteps(database.changes())) await apply(action);
  for (const action of leasesInSteps(await database.leases())) await apply(action);
  await apply({ kind: 'finish', auth: await database.auth() });
}
