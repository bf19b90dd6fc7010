import { defaultSessionParameters } from '../../../src/state/limits.js';
import type { DataDirectory } from '../../../src/replica/directory/data-directory.js';
import { omnipaxosEngine, type OmnipaxosEngine } from '../../../src/replica/engine/omnipaxos-engine.js';
import { Replica } from '../../../src/replica/replica.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { seededRandom } from '../../../src/runtime/random.js';
import type { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { logRecord, type LogRecord } from '../../../src/storage/wal/record.js';
import {
  emptyDisk,
  unreachableLink,
  openOn,
  vote,
  expectedIdentity,
} from '../../support/data-directories.js';
import { FakeClock } from '../../support/fake-clock.js';
import { membersOf } from '../../support/registries.js';

const { name: engine } = omnipaxosEngine;

export const openOmnipaxosOn = (disk: SimulatedDisk, memberCount = 3): Promise<DataDirectory> =>
  openOn(disk, { expected: expectedIdentity(memberCount, { engine }) });

/** The records of a decided slot, which fill a frame of one sector. */
export const decided = (slot: number): LogRecord[] => [vote(slot), logRecord('decided-through', { slot })];

/** Appends the decided slots from `first` to `last`, one frame each. */
export async function addSlots({ log }: DataDirectory, first: number, last: number): Promise<void> {
  for (let slot = first; slot <= last; slot += 1) await log.append(decided(slot));
}

/** The disk of a directory that `fill` has written and that was closed properly. */
export async function diskAfter(
  fill: (directory: DataDirectory) => Promise<void>,
  memberCount = 3,
): Promise<SimulatedDisk> {
  const disk = emptyDisk();
  const directory = await openOmnipaxosOn(disk, memberCount);
  await fill(directory);
  await directory.log.close();
  return disk.clone();
}

/** The state of an opened replica before any contact with its peers. */
export interface ReopenedReplica {
  readonly directory: DataDirectory;
  readonly applied: number | undefined;
  readonly floor: number;
  /** The first slot without an entry, and the first undecided slot. */
  readonly acceptedEnd: number;
  readonly decidedEnd: number;
  readonly promised: string;
  /** Number of session ids issued, one per slot of the state. */
  readonly sessionsOpened: number;
  /** The engine's reason for not voting. */
  readonly trouble: string;
}

/** Opens a replica on a disk, reads its state, and closes the replica. */
export async function reopen(
  disk: SimulatedDisk,
  { memberCount = 3, rebuild = false }: { readonly memberCount?: number; readonly rebuild?: boolean } = {},
): Promise<ReopenedReplica> {
  const clock = new FakeClock();
  const directory = await openOn(disk, { clock, expected: expectedIdentity(memberCount, { engine }) });
  const { hello, pullSnapshot, findRenewals } = unreachableLink;
  try {
    const replica: Replica<OmnipaxosEngine> = await Replica.open({
      members: membersOf(memberCount),
      me: replicaId(1),
      clusterId: directory.clusterId,
      incarnation: directory.directoryId,
      sessionParameters: defaultSessionParameters,
      directory,
      rebuild,
      logLimits: { slots: 100, bytes: 100_000 },
      reads: 'barrier',
      helloIntervalMs: 500,
      roundTimeoutMs: 1000,
      electionTimeoutMs: 100,
      clock,
      random: seededRandom(1),
      logger: silentLogger,
      engine: omnipaxosEngine,
      link: () => ({ exchange: unanswered, hello, pullSnapshot, findRenewals }),
      onFailure: () => undefined,
    });
    const { log, nextClientId } = replica.status();
    const { promised, acceptedEnd, decidedEnd } = replica.engine.peer.core.log;
    await replica.close();
    return {
      directory,
      applied: log.applied,
      floor: log.floor,
      acceptedEnd,
      decidedEnd,
      promised: promised === undefined ? '' : `${promised.round}.${promised.replica}`,
      sessionsOpened: nextClientId - 1,
      trouble: replica.engine.unavailableReason,
    };
  } finally {
    await directory.log.close().catch(() => undefined);
  }
}

const unanswered = () => ({ send: () => undefined, pendingBytes: 0, end: () => undefined });
