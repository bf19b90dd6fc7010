import type { MemberOption, StartReplicaOptions } from '../../../../src/index.js';
import type { Point } from './points.js';
import type { SyncKind } from './without-sync.js';

/** Settings of a replica process, passed as JSON in its only argument. */
export interface ReplicaSettings {
  readonly id: number;
  readonly peers: readonly MemberOption[];
  readonly listen: string;
  readonly dataDirectory: string;
  /** File for the counts of passed points. */
  readonly countsFile: string;
  /** File for the promises and votes that the process sends; default: they are not recorded. */
  readonly sentFile?: string;
  readonly options: TunedOptions;
  /** Lose unsynced data at kill -9, as in a power cut. */
  readonly syncedOnly: boolean;
  /** Omit one kind of sync, which the test must detect. */
  readonly withoutSync?: SyncKind;
  /** Delay of every file sync. */
  readonly syncDelayMs: number;
  readonly killAt?: KillAt;
}

/** Options of `startReplica` that tests choose. */
export interface TunedOptions extends Pick<
  StartReplicaOptions,
  'engine' | 'stateMemoryBytes' | 'historyLimitBytes'
> {
  readonly helloIntervalMs?: number;
  readonly logLimitSlots?: number;
  readonly logLimitBytes?: number;
  readonly segmentBytes?: number;
}

export type Role = 'leader' | 'follower';

/** A process kills itself at the `count`-th pass of a point after it has received this. */
export interface KillAt {
  readonly point: Point;
  readonly count: number;
  /** Only passes in this role count. Default: all passes. */
  readonly role?: Role;
  /** Of several processes with this path, only the one that creates it exits. It is a link to the id of that replica. */
  readonly claimPath?: string;
}
