import type { JoinedCluster } from '../../replica/membership/operations.js';
import type { Incarnation, ReplicaId } from '../../replicated-log/ids.js';
import type { LogEvent, Logger } from '../../runtime/logger.js';
import type { Machine } from '../core/machine.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';
import type { VotingMonitor } from '../monitors/monitor.js';
import type { TrailMonitor } from '../monitors/trail.js';
import type { SimulatedReplica } from './simulated-engine.js';
import type { SimulatedApi } from './api.js';

export interface RunningReplica extends SimulatedReplica {
  readonly process: SimulatedProcess;
  readonly api: SimulatedApi;
  /** Whether it plays a release that cannot apply the oldest version which this one serves; see earlier-writes.ts. */
  readonly isEarlier: boolean;
}

/** An earlier release is closed in the simulator too. It names that cause only when nothing keeps it from voting. */
export const isUp = ({ replica, isEarlier }: RunningReplica): boolean =>
  isEarlier ? replica.status().trouble === replica.phase.trouble : replica.serving;

/** A machine of this cluster, and its replica once that is open. */
export interface Host {
  /** Changes when the replica is replaced. */
  id: ReplicaId;
  readonly machine: Machine;
  /** Undefined for a founder. */
  joined: { readonly cluster: JoinedCluster; readonly directory: Incarnation } | undefined;
  /** While its replica is replaced. */
  replacement: { begin(): void; cancel(): void } | undefined;
  running: RunningReplica | undefined;
  /** Events until the next check of the persisted state. */
  checksUntilStateCheck: number;
}

/** The replica that listens on a host; undefined while it starts or is down. Connections are refused then. */
export const replicaOf = ({ running, machine }: Host): RunningReplica | undefined =>
  running?.process === machine.process ? running : undefined;

/** Retires a replica that had joined the cluster and has lost its directory: it would have to join again. */
export function staysDown({ joined, replacement, machine }: Host): boolean {
  const isLost = joined !== undefined && replacement === undefined;
  if (isLost && machine.injectedFaults.has('lost-directory'))
    machine.retiredReason ??= 'it has lost its directory';
  return machine.retiredReason !== undefined;
}

/** Why the replicas on these hosts do not all serve the same state; undefined if they do. */
export function differenceBetween(hosts: readonly Host[]): string | undefined {
  const states = hosts.map((host) => {
    const { machine } = host;
    const running = replicaOf(host);
    if (running === undefined) return `${machine.host} is not up`;
    const { serving, log, digest, trouble } = running.replica.status();
    if (!serving) return `${machine.host} is not serving${trouble === '' ? '' : `: ${trouble}`}`;
    return { host: machine.host, text: `slot ${log.applied ?? 'none'} digest ${digest}` };
  });
  const [first] = states;
  for (const state of states) {
    if (typeof state === 'string') return state;
    if (typeof first === 'object' && state.text !== first.text) {
      return `${first.host} is at ${first.text}, ${state.host} at ${state.text}`;
    }
  }
  return undefined;
}

/** Passes what the replica on a host logs to counters, trace and monitor. */
export function hostLogger(
  host: Host,
  { counters, trace }: Simulation,
  monitor: VotingMonitor,
  onSuspended: () => void,
  trails?: TrailMonitor,
): Logger {
  const { id, machine } = host;
  const record = (event: LogEvent) => {
    if (event === 'snapshot-installed' || event === 'backlog-applied') host.checksUntilStateCheck = 0;
    if (event === 'replica-suspended') onSuspended();
    trails?.onEvent(machine, event);
    counters.add(event);
    trace?.add(`${machine.host} logs ${event}`);
  };
  return {
    debug: (event, _message, details = {}) => {
      monitor.onEvent(id, event, details);
      trails?.onEvent(machine, event);
      if (event === 'leadership' && details['kind'] === 'leading') counters.add('elections');
      else if (event === 'submitted') counters.add('batches submitted to a leader');
      else if (event === 'floor-synced') counters.add('log cuts');
    },
    info: record,
    warn: record,
    error: record,
  };
}

/** The replica that receives a message on this host. */
export function runningAt(host: Host): RunningReplica {
  const running = replicaOf(host);
  if (running === undefined) throw new RangeError(`no replica is running at ${host.machine.host}`);
  return running;
}
