import { usableHeapBytes } from '../../nodejs/memory.js';
import type { StateFileOptions } from '../../replica/state-file/incoming.js';
import { StateKeeper } from '../../replica/state-file/keeper.js';
import type { Member } from '../../replicated-log/peer-registry.js';
import { defaultSessionParameters } from '../../state/limits.js';
import { KeyValueStateMachine } from '../../state/machine.js';
import { usedBytes } from '../../state/quotas/quota.js';
import { BackgroundCommits } from './commits.js';
import { explained, SnapshotError } from './errors.js';
import type { Loaded, LoadOptions } from './reader.js';
import { withReader } from './saved-file.js';
import { loadSelection, type GroupOptions, type PlaceGroup } from './selection.js';

export interface LoadedSnapshot extends Loaded {
  readonly state: KeyValueStateMachine;
  /** Absent if a whole file was loaded. */
  readonly place?: PlaceGroup;
}

/** The share of the heap that a state may fill. The process would abort without a message when the heap is full. */
const heapShare = 0.5;

/**
 * Builds the state of every restore: from one whole file with its history, or else from a selection of keys without it.
 * @throws SnapshotError if a file is damaged or incomplete
 */
export async function loadSnapshot(
  options: LoadOptions & GroupOptions,
  members: readonly Member[],
  scratch?: StateFileOptions,
): Promise<LoadedSnapshot> {
  const { path, group, opened, newerPaths = [] } = options;
  const state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters, members });
  const commits = scratch && new BackgroundCommits(new StateKeeper({ ...scratch, state }));
  const target = { state, scratch, afterStep: keepingSteps(state, options, commits) };
  const isWhole = group === undefined && opened === undefined && newerPaths.length === 0;
  const loading: Promise<Omit<LoadedSnapshot, 'state'>> = isWhole
    ? explained(path, () => withReader(path, (reader) => reader.load(target, options)))
    : loadSelection(target, options, members);
  const loaded = await loading.finally(() => commits?.finish());
  return { ...loaded, state };
}

/** See `LoadTarget.afterStep`. */
function keepingSteps(
  state: KeyValueStateMachine,
  { path, onProgress }: LoadOptions,
  commits: BackgroundCommits | undefined,
): (bytes: number) => Promise<void> {
  const limitBytes = Math.floor(heapShare * usableHeapBytes());
  return async (bytes) => {
    onProgress?.(bytes, 'reading');
    await commits?.afterStep();
    if (commits?.keeper.isInCharge === true || usedBytes(state.versions) + state.historyBytes <= limitBytes)
      return;
    throw new SnapshotError(
      `${path} needs more than ${limitBytes} bytes of memory; raise --max-old-space-size in NODE_OPTIONS, also for the replicas`,
    );
  };
}
