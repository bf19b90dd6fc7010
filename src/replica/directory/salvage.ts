import { KeyValueStateMachine } from '../../state/machine.js';
import { compareBallots } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { epochOfSlot, includesMajority, type Epoch } from '../../replicated-log/membership.js';
import { decodeBatch } from '../../replicated-log/wire.js';
import type { Logger } from '../../runtime/logger.js';
import { readChecksummedFile } from '../../storage/checksummed-file.js';
import type { Disk } from '../../storage/disk.js';
import { StorageDamage } from '../../storage/errors.js';
import { SnapshotFiles } from '../../storage/snapshots/files.js';
import { StateFiles } from '../../storage/state-files.js';
import { salvageLog } from '../../storage/wal/salvage.js';
import type { Engine, EngineFactory, RecoveredEngine, StoredValue } from '../engine/engine.js';
import { recordedPeers } from './peer-records.js';
import { DirectoryMismatch, identityFile, identityFrom, type DirectoryIdentity } from './identity.js';
import { QuarantineMarker } from './quarantine.js';
import { loadNewestState } from './recovery.js';

export interface SalvagedState {
  readonly identity: DirectoryIdentity;
  readonly state: KeyValueStateMachine;
  readonly isQuarantined: boolean;
  /** The decisions and votes in the log, also those after the state. */
  readonly values: ReadonlyMap<Slot, StoredValue>;
  /** The highest slot that the log names, or that a peer had reported as done; -1 if there is none. */
  readonly lastKnownSlot: Slot;
  /** Damage that may have cost decided slots, and a quarantine; empty if there is none. */
  readonly problems: readonly string[];
  /** Closes the state file, from which `state` reads. */
  readonly close: () => Promise<void>;
}

type Decisions = Pick<EngineFactory<never, RecoveredEngine, Engine>, 'storedValues'>;

/**
 * Reads the replicated state from a data directory that no replica uses: the newest valid snapshot, and the decided slots that
 * follow it in the log. Neither votes nor an intact log are needed.
 * @param disk on which removals have no effect
 * @param givenFiles for a caller that writes to the state file; by default, it is opened on `disk`
 * @throws DirectoryMismatch if the directory is not that of a replica, StorageDamage if its identity is damaged
 */
export async function salvageState(
  disk: Disk,
  engineOf: (name: string) => Decisions,
  logger: Logger,
  givenFiles?: StateFiles,
): Promise<SalvagedState> {
  const document = await readChecksummedFile(disk, identityFile);
  if (document === undefined) throw notOfReplica();
  const identity = identityFrom(document);
  const state = new KeyValueStateMachine(identity);
  const snapshots = await SnapshotFiles.open(disk);
  const stateFiles = givenFiles ?? new StateFiles(disk, await disk.list());
  const { loadedThrough, damage } = await loadNewestState({
    directory: { snapshots, stateFiles },
    state,
    logger,
  });
  // Most of the file is read later, possibly together with other directories.
  stateFiles.damaged.add((name, { message }) => {
    throw new StorageDamage(
      `${name} of replica ${identity.replica}`,
      message,
      'Use the directory of another replica, or a backup',
    );
  });
  const { problem, ...log } = await salvageLog(disk, identity.directoryId);
  const values = engineOf(identity.engine).storedValues(log, loadedThrough);
  applyValues(state, (slot) => [values.get(slot)].find(isDecided));
  const reported = recordedPeers(log.records).watermarks.map(({ through }) => through ?? -1);
  const lastKnownSlot = [
    ...values.keys(),
    ...reported,
    log.hardState.floor - 1,
    log.damage?.lastSlot ?? -1,
  ].reduce((last, slot) => Math.max(last, slot), state.applied ?? -1);
  const problems = problem === undefined ? [] : [problem];
  if (damage !== undefined) problems.push(`its state file is damaged: ${damage.problem}`);
  if (log.damage !== undefined && (state.applied ?? -1) < log.damage.lastSlot) {
    problems.push(`its log is damaged at slots ${log.damage.firstSlot} to ${log.damage.lastSlot}`);
  }
  const { sinceSlot } = await QuarantineMarker.read(disk);
  if (sinceSlot !== undefined)
    problems.push(`its state differed from that of a majority at slot ${sinceSlot}`);
  const isQuarantined = sinceSlot !== undefined;
  return { identity, state, isQuarantined, values, lastKnownSlot, problems, close: () => stateFiles.close() };
}

const isDecided = (stored: StoredValue | undefined): boolean => stored?.kind === 'decided';

/** Applies the slots after the state, up to the first one without a value. Returns the last applied slot, or -1. */
function applyValues(state: KeyValueStateMachine, valueAt: (slot: Slot) => StoredValue | undefined): Slot {
  for (let slot = (state.applied ?? -1) + 1; ; slot += 1) {
    const stored = valueAt(slot);
    if (stored === undefined) return slot - 1;
    const batch = decodeBatch(stored.value);
    state.apply(slot, batch.commands, batch);
  }
}

export interface SalvageReport {
  /** The voters of the first slot that no directory has as decided, and those of them without a directory here. */
  readonly voters: readonly ReplicaId[];
  readonly missing: readonly ReplicaId[];
  /** The slots after it, up to `through`, are taken from votes. */
  readonly decidedThrough: Slot;
  readonly through: Slot;
  /** Slots after `through` that are known to have existed. The lost replicas may have decided more. */
  readonly lostSlots: number;
  readonly problems: readonly string[];
}

/**
 * Continues the latest state with the decisions of all survivors, and then with their votes of the highest ballot: a lost majority may have
 * decided these. Ends at the first gap, because a later write without an earlier one is worse than neither.
 * @throws DirectoryMismatch unless all belong to one cluster
 */
export function combineSurvivors(survivors: readonly SalvagedState[]): {
  readonly state: KeyValueStateMachine;
  readonly report: SalvageReport;
} {
  const clusters = [...new Set(survivors.map(({ identity }) => identity.clusterId))];
  const [latest] = survivors.toSorted(
    (one, other) =>
      Number(one.isQuarantined) - Number(other.isQuarantined) ||
      (other.state.applied ?? -1) - (one.state.applied ?? -1),
  );
  if (latest === undefined || clusters.length > 1)
    throw new DirectoryMismatch(
      `the directories belong to clusters ${clusters.join(' and ')}; specify the directories of only one cluster`,
    );
  const { state } = latest;
  const valuesAt = (slot: Slot) => survivors.flatMap(({ values }) => values.get(slot) ?? []);
  const decidedThrough = applyValues(state, (slot) => valuesAt(slot).find(isDecided));
  const firstOpen = epochOfSlot(state.membership, decidedThrough + 1);
  const missingOf = (epoch: Epoch): ReplicaId[] =>
    epoch.voters.filter((id) => !survivors.some(({ identity }) => identity.replica === id));
  const voteAt = (slot: Slot): StoredValue | undefined => {
    const vote = highestVote(valuesAt(slot));
    const epoch = epochOfSlot(state.membership, slot);
    // Skips are often overruled, so one says nothing about a slot that the lost voters could decide alone.
    const isGap = vote?.kind === 'vote' && vote.isSkip === true && includesMajority(epoch, missingOf(epoch));
    return isGap ? undefined : vote;
  };
  const through = applyValues(state, (slot) => valuesAt(slot).find(isDecided) ?? voteAt(slot));
  const report = {
    voters: firstOpen.voters,
    missing: missingOf(firstOpen),
    decidedThrough,
    through,
    lostSlots: Math.max(0, ...survivors.map(({ lastKnownSlot }) => lastKnownSlot - through)),
    problems: survivors.flatMap(({ identity, problems }) =>
      problems.map((problem) => `replica ${identity.replica}: ${problem}`),
    ),
  };
  return { state, report };
}

const highestVote = (values: readonly StoredValue[]): StoredValue | undefined =>
  values
    .filter((stored) => stored.kind === 'vote')
    .sort((one, other) => compareBallots(other.ballot, one.ballot))[0];

const notOfReplica = (): DirectoryMismatch =>
  new DirectoryMismatch(
    `the directory has no file ${identityFile}, so it is not a data directory. \`synod dev\` has one directory for each ` +
      'replica: replica-1, replica-2 and so on',
  );
