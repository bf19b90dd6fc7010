import { majorityOfVoters } from '../replicated-log/membership.js';
import type { PeerRegistry } from '../replicated-log/peer-registry.js';
import type { VoteGuard } from '../replicated-log/vote-guard.js';
import type { Engine } from './engine/engine.js';
import type { DiskHealth } from './health/disk-health.js';
import type { MemberDisks } from './health/member-disks.js';
import type { UpgradePhase } from './membership/closed-phase.js';
import type { HelloProtocol } from './membership/handshake.js';
import type { RunState } from './run-state.js';
import type { LocalGroup } from './shards/local-group.js';

export interface ParticipationOptions {
  readonly run: Pick<RunState, 'closing' | 'isSuspended'>;
  readonly phase: UpgradePhase;
  readonly registry: PeerRegistry;
  readonly engine: Pick<Engine, 'isReady'>;
  readonly voteGuard: Pick<VoteGuard, 'canVote'>;
  readonly helloProtocol: Pick<HelloProtocol, 'contactLimitMs'>;
  readonly diskHealth: Pick<DiskHealth, 'isHanging' | 'isWithdrawn'>;
  readonly disks: MemberDisks;
  readonly group: Pick<LocalGroup, 'exclusion'>;
}

/**
 * Whether a replica takes part in a cluster that can execute requests. Its own duties need no more, and go on if reads are slow.
 * `Readiness` adds what clients need.
 */
export class Participation {
  constructor(private readonly options: ParticipationOptions) {}

  readonly participates = (): boolean => {
    const { run, diskHealth, voteGuard } = this.options;
    if (run.closing.aborted || run.isSuspended) return false;
    if (diskHealth.isHanging) return false;
    return voteGuard.canVote && this.outage() === '';
  };

  /** Whether writes can be agreed on, as far as this replica knows. */
  readonly hasLeader = (): boolean => {
    const { diskHealth, engine, registry, helloProtocol } = this.options;
    if (diskHealth.isWithdrawn) return false;
    return engine.isReady && registry.hasActiveMajority(helloProtocol.contactLimitMs);
  };

  /** Why the cluster cannot execute requests, as far as this replica can see; empty if it can. */
  outage(): string {
    const { phase, registry, group, helloProtocol, engine, disks } = this.options;
    if (!phase.isOpen) return phase.trouble;
    const { exclusion } = group;
    if (exclusion !== undefined) return exclusion;
    if (!registry.hasActiveMajority(helloProtocol.contactLimitMs))
      return 'no contact with a majority of the replicas';
    if (!engine.isReady) return 'no leader that can commit';
    const epoch = registry.epochs.current;
    let writable = 0;
    for (const { id } of registry.members)
      if (epoch.voters.includes(id) && !disks.cannotWrite(id)) writable += 1;
    if (writable >= majorityOfVoters(epoch)) return '';
    const condition = epoch.voters.some((id) => disks.isHanging(id)) ? 'hang or are full' : 'are full';
    return `the disks of a majority of the replicas ${condition}`;
  }
}
