import type { StoreViolation } from '../../check/versioned/violation.js';
import type { BaseClerk } from '../../client/base-clerk.js';
import type { AnyEngineName } from '../../replica/engine/engine.js';
import type { Machine } from '../core/machine.js';
import type { SimulatedProcess } from '../core/process.js';
import type { StoreChanges } from '../monitors/store-changes.js';
import type { Period } from '../periods.js';
import type { ClientEnds } from './api-transport.js';

/** Limits of what an engine tolerates, for engines that do not tolerate every fault. */
export interface FaultModel {
  /** How the faults exceeded the model; undefined while they are within it. */
  readonly exceeded: string | undefined;
  /** Whether any one server may fail now without exceeding the model. */
  readonly toleratesFailure: boolean;
  /** Reason for a permanent stop, as reported to users; undefined while none is reported. */
  readonly deadEnd: string | undefined;
}

/** Actions of a human operator on a cluster whose state is on disk. */
export interface Operator {
  /** Installs the latest software on a machine, for its next process. */
  upgrade(machine: Machine): void;
  /** Saves the state through the server on this machine. `onSaved` receives the chunks of the snapshot. */
  save(machine: Machine, onSaved: (backup: readonly Uint8Array[]) => void): void;
  /** Ends the cluster, and starts a new one from a backup on the same machines. */
  restore(backup: readonly Uint8Array[]): void;
  /**
   * Replaces the replica on a machine, which has lost its disk, by a new member on the same machine. Returns false if the cluster
   * cannot change its members yet.
   */
  replace(machine: Machine): boolean;
  /** Changes the voters again and again, until the returned function is called. */
  changeMembers(): () => void;
  /** Whether a restored cluster has not served yet. It tolerates no lost directory then (R11). */
  readonly isRestoring: boolean;
}

/** Clients and faults that a cluster brings with it. */
export interface Activity {
  start(): void;
  onHealed(): void;
  check(): StoreViolation | undefined;
}

/** Real servers of one engine on simulated machines. */
export interface SimulatedCluster {
  readonly engine: AnyEngineName;
  readonly machines: readonly Machine[];
  /** Hosts that never fail but can be partitioned off: the view service, if there is one. */
  readonly auxiliaryHosts: readonly string[];
  /** Undefined for an engine that tolerates every injected fault. */
  readonly faultModel?: FaultModel;
  /** Undefined for an engine without disks. */
  readonly operator?: Operator;
  readonly activity?: Activity;
  /** Starts a process on a machine that has none. */
  boot(machine: Machine): void;
  /** The machine whose server claims to lead; undefined if there is none. */
  leader(): Machine | undefined;
  /**
   * Creates a clerk in this process, on its own host. It tries the servers in order, starting with the one at index
   * `first`.
   */
  clerk(host: string, process: SimulatedProcess, first: number): BaseClerk;
  /** Where connections from this process to all servers begin and end, starting with the server at index `first`. */
  clientEnds(host: string, process: SimulatedProcess, first: number): readonly ClientEnds[];
  /** With several groups: those to the servers of all groups, and not only of the first. */
  allEnds?(host: string, process: SimulatedProcess, first: number): readonly ClientEnds[];
  /** More than one after a restore. */
  readonly periods: readonly Period[];
  /** Present if the keys with leases are in several groups. */
  readonly leased?: Pick<StoreChanges, 'leasedChanges' | 'leasedKeys'>;
  /** Whether every server serves requests, so that faults may begin. */
  readonly isUp: boolean;
  /** Whether the cluster is still below the oldest state version that serves clients. */
  readonly isClosed?: boolean;
  /** Checks the invariants; called after each event on the machine. */
  checkInvariants(machine: Machine): void;
  /** Why these machines have not converged to one state; undefined once they have. */
  unconvergedReason(machines: readonly Machine[]): string | undefined;
  /** Begins to check the trails on these machines. To be called again until it returns true. */
  areTrailsChecked?(machines: readonly Machine[]): boolean;
  /** Adds the counters that are known only at the end. */
  recordFinalCounters(): void;
}
