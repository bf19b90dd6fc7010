import type { CrashKind } from '../core/machine.js';
import type { MessageFault, NetworkConditions } from '../network/network.js';

export const partitionShapes = [
  'full',
  'isolated',
  'one-way',
  'star',
  'constrained',
  'chained',
  'flapping',
  'swizzled',
] as const;

/** Which links a partition blocks; see `partitions.ts`. */
export type PartitionShape = (typeof partitionShapes)[number];

/** Target of a fault: the current leader, or the machine at `index` (modulo) among the running ones. */
export interface Victim {
  readonly preferLeader: boolean;
  readonly index: number;
}

/** One scheduled fault. */
export type Fault = {
  /** Start, relative to the beginning of the safety phase. */
  readonly atMs: number;
  readonly durationMs: number;
  /** Seed of the fault's own random choices, which makes them independent of the other faults. */
  readonly seed: number;
} & FaultKind;

/**
 * When exactly servers crash: immediately, while the target syncs its disk, when a message has left the target, or
 * when the target has answered a client. In the last two cases that message may be the only trace of a vote or a
 * write.
 */
export type CrashMoment = 'at-once' | 'syncing' | 'sending' | 'replying';

export type ArchiveEvent =
  | 'crash'
  | 'power cut'
  | 'pause'
  | 'isolation'
  | 'wipe of the cluster'
  | 'rollback of the cluster'
  | 'step of the wall clock'
  | 'lost file'
  | 'emptied directory'
  | 'replaced directory'
  | 'full directory';

export type FaultKind =
  /** The only kind in a run with the archive; see `archive/nemesis.ts`. */
  | { readonly kind: 'archive'; readonly event: ArchiveEvent }
  | { readonly kind: 'partition'; readonly shape: PartitionShape; readonly victim: Victim }
  | { readonly kind: 'degraded-network'; readonly conditions: NetworkConditions }
  /** Drops or delays all messages with this name. */
  | { readonly kind: 'message-interference'; readonly name: string; readonly effect: MessageFault }
  /** Kills the process or cuts the power of its machine. The server restarts after `durationMs`. */
  | {
      readonly kind: 'crash';
      readonly crashKind: CrashKind;
      readonly moment: CrashMoment;
      readonly victim: Victim;
    }
  /** Like `crash`, for all machines at once. They restart at different times. */
  | {
      readonly kind: 'crash-all';
      readonly crashKind: CrashKind;
      readonly moment: CrashMoment;
      readonly victim: Victim;
    }
  | { readonly kind: 'pause'; readonly victim: Victim }
  | { readonly kind: 'clock-jump'; readonly byMs: number; readonly victim: Victim }
  | { readonly kind: 'slow-disk'; readonly slowSyncLimitMs: number; readonly victim: Victim }
  /** Blocks all operations on the files whose names begin with the prefix. */
  | { readonly kind: 'hung-disk'; readonly filePrefix: string; readonly victim: Victim }
  /** Fails the next sync, which stops the server permanently. The supervisor restarts it. */
  | { readonly kind: 'sync-error'; readonly victim: Victim }
  | { readonly kind: 'full-disk'; readonly victim: Victim }
  /** Cuts the power of the machine and flips bits in its files before the restart. */
  | { readonly kind: 'damage'; readonly victim: Victim }
  /** Cuts the power of the machine, which restarts with an empty disk. */
  | { readonly kind: 'lost-directory'; readonly victim: Victim }
  /** A machine loses its disk, and its replica is replaced by a new member. */
  | { readonly kind: 'replace'; readonly victim: Victim }
  /** Operators add, remove and exchange voters, and wipe the disks of removed ones. */
  | { readonly kind: 'change-members' }
  /** Saves a backup, and replaces the cluster by one restored from it after `durationMs`. Clients keep running. */
  | { readonly kind: 'restore'; readonly victim: Victim }
  /** Restarts all servers with the latest software, by default in turn. The cluster began with earlier software. */
  | { readonly kind: 'upgrade'; readonly stopsAll?: boolean }
  /** Opens so many sessions that others expire. */
  | { readonly kind: 'session-flood'; readonly count: number };

/** Describes a fault in one line. */
export function describeFault(fault: Fault): string {
  const { atMs, durationMs } = fault;
  return `${(atMs / 1000).toFixed(2)} s for ${(durationMs / 1000).toFixed(2)} s: ${describeKind(fault)}`;
}

function describeKind(fault: FaultKind): string {
  switch (fault.kind) {
    case 'archive':
      return fault.event;
    case 'partition':
      return `${fault.shape} partition${describeVictim(fault.victim)}`;
    case 'degraded-network': {
      const { lossRate, duplicationRate, delayLimitMs, stragglerRate, stragglerLimitMs } = fault.conditions;
      return (
        `degraded network: ${percent(lossRate)} lost, ${percent(duplicationRate)} duplicated, up to ${delayLimitMs.toFixed(0)} ms delay, ` +
        `${percent(stragglerRate)} up to ${stragglerLimitMs.toFixed(0)} ms`
      );
    }
    case 'crash':
      return `${fault.crashKind === 'power' ? 'power cut' : 'crash'}${describeVictim(fault.victim)}${describeMoment(fault.moment)}`;
    case 'crash-all': {
      const label = fault.crashKind === 'power' ? 'power cut of all machines' : 'crash of all servers';
      return fault.moment === 'at-once'
        ? label
        : `${label},${describeVictim(fault.victim)}${describeMoment(fault.moment)}`;
    }
    case 'clock-jump':
      return `clock jumps by ${fault.byMs.toFixed(0)} ms${describeVictim(fault.victim)}`;
    case 'slow-disk':
      return `syncs take up to ${fault.slowSyncLimitMs.toFixed(0)} ms${describeVictim(fault.victim)}`;
    case 'hung-disk':
      return `operations hang on the files ${fault.filePrefix}*${describeVictim(fault.victim)}`;
    case 'message-interference': {
      const { isLost, extraDelayMs } = fault.effect;
      return `every message "${fault.name}" ${isLost ? 'is lost' : `takes ${extraDelayMs.toFixed(0)} ms longer`}`;
    }
    case 'session-flood':
      return `${fault.count} sessions are opened`;
    case 'restore':
      return `a backup${describeVictim(fault.victim)} is saved, and then restored`;
    case 'replace':
      return `the disk${describeVictim(fault.victim)} is lost, and its replica replaced`;
    case 'change-members':
      return 'the voters change repeatedly';
    case 'upgrade':
      return fault.stopsAll === true
        ? 'all servers are stopped and upgraded'
        : 'the servers are upgraded one at a time';
    default:
      return `${fault.kind}${describeVictim(fault.victim)}`;
  }
}

const describeMoment = (moment: CrashMoment): string =>
  ({
    'at-once': '',
    syncing: ' while it syncs',
    sending: ' after it sends a message',
    replying: ' after it responds to a client',
  })[moment];
const describeVictim = ({ preferLeader, index }: Victim): string =>
  preferLeader ? ' of the leader' : ` of a server (number ${index})`;
const percent = (share: number): string => `${(100 * share).toFixed(0)} %`;

/**
 * Whether faults wait until the engine's fault model allows them. Engines that tolerate every fault need no
 * restriction.
 */
export type FaultPolicy = 'within-fault-model' | 'unrestricted';
