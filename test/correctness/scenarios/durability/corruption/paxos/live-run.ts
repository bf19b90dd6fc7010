import type { PaxosPeer } from '../../../../../../src/engines/paxos/peer.js';
import type { PaxosEngine } from '../../../../../../src/replica/engine/paxos-engine.js';
import type { Replica } from '../../../../../../src/replica/replica.js';
import type { Ballot } from '../../../../../../src/replicated-log/ballot.js';
import type { Envelope } from '../../../../../../src/replicated-log/header.js';
import type { ReplicaId, Slot } from '../../../../../../src/replicated-log/ids.js';
import { Contradiction } from '../contradiction.js';
import type { StoredCluster } from '../stored-cluster.js';
import { LiveRun } from '../live-run.js';
import { isStopped, paxosReplica, peers, until, victim } from '../simulated-cluster.js';
import type { AcceptorHistory } from './acceptor-history.js';

/** Compares every response of the victim with its earlier promises and votes. */
export class PaxosRun extends LiveRun {
  constructor(
    stored: StoredCluster,
    private readonly history: AcceptorHistory,
  ) {
    super(stored);
  }

  get #victim(): Replica<PaxosEngine> {
    return paxosReplica(this.cluster, victim);
  }

  protected override get isRepaired(): boolean {
    return this.#victim.engine.peer.abstention === undefined;
  }

  protected override async startReplicas(): Promise<void> {
    // The victim needs its peers before its first vote.
    for (const id of [...peers, victim]) await this.start(id);
    await until(this.cluster, () => isStopped(this.cluster, victim) || this.#victim.serving);
    if (!isStopped(this.cluster, victim)) await this.#probe();
  }

  protected override watch(id: ReplicaId): void {
    const { peer } = paxosReplica(this.cluster, id).engine;
    peer.onDecided((slot, value) => this.recording(() => this.checkDecision(slot, value)));
    if (id === victim) this.#watchVictim(peer);
    else this.#watchPeer(peer);
  }

  /**
   * Sends Prepare requests to the victim before new decisions: with its lowest ballot, which must be rejected where the
   * victim has promised, and with the highest, whose reply must contain the victim's vote.
   */
  async #probe(): Promise<void> {
    const [proposer] = peers as [ReplicaId];
    const { registry } = paxosReplica(this.cluster, proposer);
    const high = this.history.highestRound + 1000;
    const prepare = (slot: Slot, ballot: Ballot) =>
      this.#victim.engine.peer.handlePrepare(registry.envelope(victim, { slot, ballot }));
    for (const { slot } of this.history.promisesFrom(0)) {
      await prepare(slot, { round: 1, replica: proposer });
      await prepare(slot, { round: high, replica: proposer });
    }
    await this.#victim.engine.peer.handleReach(registry.envelope(victim, undefined));
  }

  #watchVictim(paxos: PaxosPeer): void {
    const { history } = this;
    const prepare = paxos.handlePrepare.bind(paxos);
    paxos.handlePrepare = this.#checked(prepare, (request, reply) => {
      history.checkPrepareReply(request, reply);
      if (reply.kind === 'decided') this.checkDecision(request.slot, reply.value);
    });
    const accept = paxos.handleAccept.bind(paxos);
    paxos.handleAccept = this.#checked(accept, (request, reply) => {
      history.checkAcceptReply(request, reply);
      if (reply.kind === 'decided') this.checkDecision(request.slot, reply.value);
    });
    const learn = paxos.handleLearn.bind(paxos);
    paxos.handleLearn = this.#checked(learn, (_request, { decided }) => {
      for (const { slot, value } of decided) this.checkDecision(slot, value);
    });
    const reach = paxos.handleReach.bind(paxos);
    paxos.handleReach = this.#checked(reach, (_request, reply) => {
      if ((reply.highestAccepted ?? -1) < history.lastVote) {
        throw new Contradiction(
          `the highest accepted slot is ${reply.highestAccepted}, below the vote for slot ${history.lastVote}`,
        );
      }
    });
  }

  #watchPeer(paxos: PaxosPeer): void {
    const prepare = paxos.handlePrepare.bind(paxos);
    paxos.handlePrepare = (request) => {
      const { header, body } = request;
      this.recording(() => {
        if (header.from === victim && body.ballot.round <= this.history.highestRound)
          throw new Contradiction(`slot ${body.slot}: round ${body.ballot.round} is used again`);
      });
      return prepare(request);
    };
  }

  #checked<Request, Reply>(
    handle: (request: Envelope<Request>) => Promise<Envelope<Reply>>,
    check: (request: Request, reply: Reply) => void,
  ) {
    return async (request: Envelope<Request>): Promise<Envelope<Reply>> => {
      const reply = await handle(request);
      this.recording(() => check(request.body, reply.body));
      return reply;
    };
  }
}
