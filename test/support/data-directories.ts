import type { PaxosLink } from '../../src/engines/paxos/messages.js';
import { encodeCommand } from '../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import {
  openDataDirectory,
  type DataDirectory,
  type DirectoryOptions,
} from '../../src/replica/directory/data-directory.js';
import type { ExpectedIdentity } from '../../src/replica/directory/identity.js';
import { paxosEngine, type PaxosEngine } from '../../src/replica/engine/paxos-engine.js';
import { Replica } from '../../src/replica/replica.js';
import type { ReplicaLink } from '../../src/replica/replica-options.js';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import { encodeBatch } from '../../src/replicated-log/wire.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { seededRandom } from '../../src/runtime/random.js';
import { SimulatedDisk } from '../../src/sim/disk/disk.js';
import { logRecord, type LogRecord } from '../../src/storage/wal/record.js';
import { FakeClock } from './fake-clock.js';
import { membersOf } from './registries.js';

/** Room for 31 frames of one sector, so that a test's log stays in one segment. */
export const segmentBytes = 16 * 1024;

let openCount = 0;

export const emptyDisk = (): SimulatedDisk => new SimulatedDisk(seededRandom(1));

/** The identity of replica 1 of `memberCount`. */
export const expectedIdentity = (
  memberCount = 3,
  changes: Partial<ExpectedIdentity> = {},
): ExpectedIdentity => ({
  engine: paxosEngine.name,
  members: membersOf(memberCount),
  sessionParameters: defaultSessionParameters,
  replica: replicaId(1),
  clusterId: undefined,
  ...changes,
});

export function openOn(disk: SimulatedDisk, changes: Partial<DirectoryOptions> = {}): Promise<DataDirectory> {
  openCount += 1;
  return openDataDirectory({
    disk,
    clock: new FakeClock(),
    random: seededRandom(openCount),
    expected: expectedIdentity(),
    newClusterId: 'derived',
    segmentBytes,
    fatal: () => undefined,
    ...changes,
  });
}

/** A batch that opens a session, so that every slot changes the state. */
const valueOf = (slot: number): Uint8Array =>
  encodeBatch({
    origin: replicaId(2),
    incarnation: incarnation('elsewhere'),
    number: slot,
    commands: [encodeCommand({ kind: 'open-session', idOffset: 0 })],
  });

export const vote = (slot: number): LogRecord =>
  logRecord('vote', { slot, round: 1, replica: 2, payload: valueOf(slot) });

/** An acceptor's records of a decided slot; they fit into one sector. */
export const decided = (slot: number): LogRecord[] => [
  vote(slot),
  logRecord('decided', { slot, round: 1, replica: 2 }),
];

/** The state after applying these commands through `slot`. */
export function stateThrough(slot: number): KeyValueStateMachine {
  const state = new KeyValueStateMachine(expectedIdentity());
  for (let next = 0; next <= slot; next += 1)
    state.apply(next, [encodeCommand({ kind: 'open-session', idOffset: 0 })]);
  return state;
}

export async function addSnapshot({ snapshots }: DataDirectory, through: number): Promise<void> {
  const writer = await snapshots.begin(through);
  for (const chunk of stateThrough(through).snapshot().chunks()) await writer.write(chunk);
  await writer.commit();
}

export const floorRecord = (floor: number): LogRecord => logRecord('floor', { slot: floor });

/** Appends the decided slots from `first` to `last`, each in its own frame. */
export async function addSlots({ log }: DataDirectory, first: number, last: number): Promise<void> {
  for (let slot = first; slot <= last; slot += 1) await log.append(decided(slot));
}

/** The disk of a directory that was closed cleanly after `fill`. */
export async function diskAfter(fill: (directory: DataDirectory) => Promise<void>): Promise<SimulatedDisk> {
  const disk = emptyDisk();
  const directory = await openOn(disk);
  await fill(directory);
  await directory.log.close();
  return disk.clone();
}

const unreachable = () => Promise.reject(new Error('unreachable'));

export const unreachableLink: ReplicaLink<PaxosLink> = {
  prepare: unreachable,
  accept: unreachable,
  decide: unreachable,
  learn: unreachable,
  reach: unreachable,
  submit: unreachable,
  findRenewals: unreachable,
  hello: unreachable,
  pullSnapshot: () => ({ [Symbol.asyncIterator]: () => ({ next: unreachable }) }),
};

/** The state of a replica after recovery, before it exchanges messages. */
export interface RecoveredReplica {
  readonly replica: Replica<PaxosEngine>;
  readonly directory: DataDirectory;
  readonly applied: number | undefined;
  readonly floor: number;
  /** Number of issued session ids: one for each applied slot. */
  readonly sessionsOpened: number;
  readonly unavailableReason: string;
}

/** Recovers a replica from a disk and closes it again. */
export async function recoveredFrom(
  disk: SimulatedDisk,
  options: { readonly memberCount?: number; readonly rebuild?: boolean } = {},
): Promise<RecoveredReplica> {
  const { memberCount = 3, rebuild = false } = options;
  const clock = new FakeClock();
  const directory = await openOn(disk, { clock, expected: expectedIdentity(memberCount) });
  try {
    const replica = await Replica.open({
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
      engine: paxosEngine,
      link: () => unreachableLink,
      onFailure: () => undefined,
    });
    const { log, nextClientId, trouble } = replica.status();
    await replica.close();
    return {
      replica,
      directory,
      applied: log.applied,
      floor: log.floor,
      sessionsOpened: nextClientId - 1,
      unavailableReason: trouble,
    };
  } finally {
    await directory.log.close().catch(() => undefined);
  }
}
