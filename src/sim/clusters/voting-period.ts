import type { EngineName } from '../../replica/engine/engine.js';
import type { Replica } from '../../replica/replica.js';
import type { ReplicaId } from '../../replicated-log/ids.js';
import type { Member } from '../../replicated-log/peer-registry.js';
import type { Simulation } from '../core/simulation.js';
import type { Impostor } from '../faults/impostor.js';
import { AgreementMonitor } from '../monitors/agreement.js';
import { ApplyOrder } from '../monitors/apply-order.js';
import { QuotaMonitor } from '../monitors/quota.js';
import type { SentWrites } from '../monitors/sent-writes.js';
import { StoreChanges } from '../monitors/store-changes.js';
import { TrailMonitor } from '../monitors/trail.js';
import { Voters } from '../monitors/voters.js';
import type { Period } from '../periods.js';
import { newSimulatedEngine, type SimulatedEngine } from './simulated-engine.js';

export interface VotingPeriodOptions extends Pick<Period, 'initial' | 'revisionBump'> {
  /** Default: 0. */
  readonly firstSlot?: number;
  readonly clusterId: string;
  readonly engine: EngineName;
  readonly members: readonly Member[];
  readonly changeDistanceSlots: number;
  /** The id of the replica that runs on a host. */
  readonly replicaAt: (host: string) => ReplicaId | undefined;
  /** The replicas start from copies of disks. The monitors have not seen the votes on those, so they cannot judge agreement. */
  readonly isCopy?: boolean;
  readonly impostor?: Impostor | undefined;
  readonly sentWrites?: SentWrites | undefined;
}

/** One cluster of a `VotingCluster`, with its monitors. */
export class VotingPeriod implements Period {
  readonly beginMs: number;
  readonly initial: Period['initial'];
  readonly revisionBump: number;
  readonly clusterId: string;
  readonly applyOrder = new ApplyOrder();
  readonly voters: Voters;
  readonly storeChanges: StoreChanges;
  readonly engine: SimulatedEngine;
  readonly agreement: AgreementMonitor;
  readonly trails: TrailMonitor | undefined;
  readonly #quota: QuotaMonitor;

  constructor(simulation: Simulation, options: VotingPeriodOptions) {
    const { initial, clusterId, engine, members, changeDistanceSlots, replicaAt, impostor } = options;
    this.beginMs = simulation.time.nowMs;
    this.storeChanges = new StoreChanges(() => simulation.time.nowMs);
    this.trails = options.sentWrites && new TrailMonitor(simulation, options.sentWrites);
    if (this.trails !== undefined) this.storeChanges.applied.add(this.trails.onChange);
    this.#quota = new QuotaMonitor(simulation);
    this.initial = initial;
    this.revisionBump = options.revisionBump ?? 0;
    this.clusterId = clusterId;
    const reportViolation = (check: string, message: string): void => {
      if (options.isCopy !== true) simulation.reportViolation(check, message);
    };
    const founders = members.map(({ id }) => id);
    this.voters = new Voters(founders, changeDistanceSlots, reportViolation);
    const monitorOptions = { voters: this.voters, reportViolation };
    this.engine = newSimulatedEngine(engine, monitorOptions, impostor);
    this.agreement = new AgreementMonitor({
      firstSlot: options.firstSlot ?? 0,
      reportViolation,
      onApplied: (host, slot, value) => {
        const replica = replicaAt(host);
        if (replica !== undefined) this.engine.monitor.onApplied(replica, slot, value);
      },
    });
  }

  /** Must be called with each replica when it starts. */
  follow(replica: Replica): void {
    this.storeChanges.follow(replica);
    this.#quota.follow(replica);
  }
}
