import type { ReplicaId } from '../../../../../../src/replicated-log/ids.js';
import type { StoredCluster } from '../stored-cluster.js';
import { LiveRun } from '../live-run.js';
import { omnipaxosPeer, victim } from '../simulated-cluster.js';
import { onDecisions } from './decisions.js';
import { checkMessage, onMessages, withMessage, type SentHistory } from './sent-history.js';

/** The peers at the power cut. */
export interface PeerRoles {
  /** The only peer that has the victim's last entries. */
  readonly leader: ReplicaId;
  readonly lagging: ReplicaId;
}

/** Twenty election timeouts, in simulated time. */
const withoutLeaderMs = 2000;

/** Compares every message of the victim with the promises and votes that it had sent before its start. */
export class OmnipaxosRun extends LiveRun {
  #sent: SentHistory;
  #sentBeforeStart: SentHistory;

  constructor(
    stored: StoredCluster,
    sent: SentHistory,
    private readonly roles: PeerRoles,
  ) {
    super(stored);
    this.#sent = sent;
    this.#sentBeforeStart = sent;
    onMessages(this.cluster, (from, _to, message) => {
      if (from !== victim) return;
      this.recording(() => checkMessage(this.#sentBeforeStart, message));
      this.#sent = withMessage(this.#sent, message);
    });
  }

  protected override get isRepaired(): boolean {
    return omnipaxosPeer(this.cluster, victim).core.log.isIntact;
  }

  /** The victim and the lagging peer are a majority. If they used a log with a gap, they would lose chosen entries. */
  protected override async startReplicas(): Promise<void> {
    const { leader, lagging } = this.roles;
    await this.start(lagging);
    await this.start(victim);
    await this.cluster.clock.sleep(withoutLeaderMs);
    await this.start(leader);
  }

  protected override watch(id: ReplicaId): void {
    if (id === victim) this.#sentBeforeStart = this.#sent;
    onDecisions(omnipaxosPeer(this.cluster, id), (slot, value) =>
      this.recording(() => this.checkDecision(slot, value)),
    );
  }
}
