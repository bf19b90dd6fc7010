import type { ReplicaId } from '../../replicated-log/ids.js';
import { majorityOfVoters, type Epoch } from '../../replicated-log/membership.js';

/** A new sample moves the mean by this share of their difference. */
const weight = 1 / 8;
/** A sample counts with at most this multiple of the mean, so that a single stall changes little. */
const outlierFactor = 4;
/** Covers the delay of a decision, and short stalls of a process. */
const slackMs = 15;
/** Prepare, Accept, and the way of the decision. */
const responsesPerProposal = 3;
/** Smaller differences between voters are noise. */
const noiseMs = 2;

/** How long each voter usually takes to answer a Prepare or an Accept of this replica. A voter that falls silent keeps its last time. */
export class VoterTimes {
  readonly #meanMs = new Map<ReplicaId, number>();
  #majorityPeer: ReplicaId | undefined;

  constructor(private readonly currentEpoch: () => Epoch) {}

  add(voter: ReplicaId, responseMs: number): void {
    const meanMs = this.#meanMs.get(voter) ?? responseMs;
    const sampleMs = Math.min(responseMs, outlierFactor * meanMs + 1);
    this.#meanMs.set(voter, meanMs + weight * (sampleMs - meanMs));
  }

  /** To be called after each response to a request. @param responders this replica, and then the peers in the order of their responses */
  addOrder(responders: readonly ReplicaId[]): void {
    const epoch = this.currentEpoch();
    const voters = responders.filter((id) => epoch.voters.includes(id));
    if (voters.length === majorityOfVoters(epoch) && voters.at(-1) === responders.at(-1))
      this.#majorityPeer = voters.at(-1);
  }

  /** The peer whose response has last completed a majority, even if the slot was decided already. */
  get majorityPeer(): ReplicaId | undefined {
    return this.#majorityPeer;
  }

  /** Of the voters that have ever answered; infinite until one has. */
  get slowestMs(): number {
    return this.#ascending().findLast(Number.isFinite) ?? Infinity;
  }

  /** The time in which even the slowest voter completes a proposal, unless it has failed. */
  get proposalMs(): number {
    return slackMs + responsesPerProposal * this.slowestMs;
  }

  /** Whether one response of the slowest voter takes no longer than the full protocol with the quickest majority. */
  get areEven(): boolean {
    const times = this.#ascending();
    const majorityMs = times[majorityOfVoters(this.currentEpoch()) - 1] ?? 0;
    return Math.max(...times) <= responsesPerProposal * majorityMs + noiseMs;
  }

  #ascending(): number[] {
    const times = this.currentEpoch().voters.map((voter) => this.#meanMs.get(voter) ?? Infinity);
    return times.sort((one, other) => one - other);
  }
}
