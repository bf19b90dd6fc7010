import { expect } from 'chai';
import type { PaxosPeer } from '../../../../../../src/engines/paxos/peer.js';
import type { RecoveredPaxos } from '../../../../../../src/engines/paxos/recovery.js';
import { paxosEngine } from '../../../../../../src/replica/engine/paxos-engine.js';
import type { Ballot } from '../../../../../../src/replicated-log/ballot.js';
import type { Envelope } from '../../../../../../src/replicated-log/header.js';
import type { ReplicaId, Slot } from '../../../../../../src/replicated-log/ids.js';
import { shuffled } from '../../../random-choices.js';
import { DirectoryBuilder, type IntactDirectory } from '../intact-directory.js';
import { recoverDirectory } from '../recovered-directory.js';
import { appliedAt, identityOf, paxosReplica, peers, victim } from '../simulated-cluster.js';
import { AcceptorHistory } from './acceptor-history.js';
import { PaxosRun } from './live-run.js';

class Builder extends DirectoryBuilder {
  protected override onStarted(id: ReplicaId): void {
    paxosReplica(this.cluster, id).engine.peer.onDecided((slot, value) => this.chosen.set(slot, value));
  }

  async prepare(from: ReplicaId, to: ReplicaId, slot: Slot, ballot: Ballot): Promise<void> {
    const reply = await this.#call(from, to, { slot, ballot }, (paxos, request) =>
      paxos.handlePrepare(request),
    );
    expect(reply.kind).to.equal('promise');
  }

  async accept(from: ReplicaId, to: ReplicaId, slot: Slot, ballot: Ballot, value: Uint8Array): Promise<void> {
    const reply = await this.#call(from, to, { slot, ballot, value }, (paxos, request) =>
      paxos.handleAccept(request),
    );
    expect(reply.kind).to.equal('accept-ok');
  }

  async decide(from: ReplicaId, to: ReplicaId, slot: Slot, value: Uint8Array): Promise<void> {
    const reply = await this.#call(from, to, { slot, value }, (paxos, request) =>
      paxos.handleDecide(request),
    );
    expect(reply.kind).to.equal('decide-ok');
  }

  /** Exchanges a message, whose reply reports the log position of `to` to `from`. */
  async exchangeLogPosition(from: ReplicaId, to: ReplicaId): Promise<void> {
    await this.#call(from, to, { firstSlot: 0, lastSlot: 0 }, (paxos, request) => paxos.handleLearn(request));
  }

  /** Sends a request from one replica to another, and processes the header of the reply. */
  async #call<Request, Reply>(
    from: ReplicaId,
    to: ReplicaId,
    request: Request,
    handle: (paxos: PaxosPeer, request: Envelope<Request>) => Promise<Envelope<Reply>>,
  ): Promise<Reply> {
    const { registry } = paxosReplica(this.cluster, from);
    const { header, body } = await handle(
      paxosReplica(this.cluster, to).engine.peer,
      registry.envelope(to, request),
    );
    registry.acceptHeader(header);
    return body;
  }
}

/** Number of slots of each state at the power cut. */
const slotsPerState = 4;

/**
 * Leaves slots in flight at a power cut. The messages simulate delayed ones, and their rounds are lower than those used
 * after a restart (R4). The lowest slot, which the last proposer has already prepared, stays undecided, so no replica can
 * truncate any of the slots.
 */
class InFlightSlots {
  readonly #builder: Builder;

  constructor(builder: Builder) {
    this.#builder = builder;
  }

  /** Returns the last slot. */
  async createFrom(first: Slot): Promise<Slot> {
    const states: ((slot: Slot) => Promise<unknown>)[] = [
      (slot) => this.#decided(slot),
      (slot) => this.#chosen(slot),
      (slot) => this.#learned(slot),
      (slot) => this.#votedAlone(slot),
      (slot) => this.#votedTwice(slot),
      (slot) => this.#promised(slot),
    ];
    const { random } = this.#builder;
    let slot = first;
    for (const create of shuffled(Array.from({ length: slotsPerState }, () => states).flat(), random)) {
      slot += 1;
      // In a third of the cases, the records of two slots share a frame.
      const isShared = random.below(3) === 0;
      if (isShared) await Promise.all([create(slot), this.#decided(slot + 1)]);
      else await create(slot);
      if (isShared) slot += 1;
    }
    const last = slot + 2;
    await this.#promised(last);
    return last;
  }

  /** The victim and a peer have voted for the same value, but no replica has learned the decision. */
  async #chosen(slot: Slot): Promise<Uint8Array> {
    const [proposer, voter] = shuffled(peers, this.#builder.random) as [ReplicaId, ReplicaId];
    const value = this.#builder.valueOf(slot, proposer);
    // Above the ballot with which the live run tests the promises.
    const ballot = { round: 2, replica: proposer };
    for (const to of [victim, voter]) {
      await this.#builder.prepare(proposer, to, slot, ballot);
      await this.#builder.accept(proposer, to, slot, ballot, value);
    }
    this.#builder.chosen.set(slot, value);
    return value;
  }

  /** The victim has voted and learned the decision. */
  async #decided(slot: Slot): Promise<void> {
    const value = await this.#chosen(slot);
    await this.#builder.decide(peers[0]!, victim, slot, value);
  }

  /** Both peers have voted for a value, and the victim has learned the decision without voting. */
  async #learned(slot: Slot): Promise<void> {
    const [second, third] = peers as [ReplicaId, ReplicaId];
    const value = this.#builder.valueOf(slot, second);
    await this.#builder.accept(second, third, slot, { round: 1, replica: second }, value);
    await this.#builder.accept(third, second, slot, { round: 2, replica: third }, value);
    this.#builder.chosen.set(slot, value);
    await this.#builder.decide(second, victim, slot, value);
  }

  /** Only the victim has voted, and has then promised a higher ballot. */
  async #votedAlone(slot: Slot): Promise<void> {
    const [second, third] = peers as [ReplicaId, ReplicaId];
    await this.#builder.accept(
      second,
      victim,
      slot,
      { round: 1, replica: second },
      this.#builder.valueOf(slot, second),
    );
    await this.#builder.prepare(third, victim, slot, { round: 2, replica: third });
  }

  async #votedTwice(slot: Slot): Promise<void> {
    const [second, third] = peers as [ReplicaId, ReplicaId];
    const value = this.#builder.valueOf(slot, second);
    await this.#builder.accept(second, victim, slot, { round: 1, replica: second }, value);
    await this.#builder.accept(third, victim, slot, { round: 2, replica: third }, value);
  }

  async #promised(slot: Slot): Promise<void> {
    await this.#builder.prepare(peers[0]!, victim, slot, { round: 2, replica: peers[0]! });
  }
}

/** Crashes the victim. Both peers have persisted the victim's last LSN. */
async function cutPower(builder: Builder): Promise<void> {
  const [second, third] = peers as [ReplicaId, ReplicaId];
  const first = appliedAt(builder.cluster, victim) + 1;
  const above = (await new InFlightSlots(builder).createFrom(first)) + 1;
  for (const peer of peers) await builder.exchangeLogPosition(peer, victim);
  builder.stop(victim);
  // The peers persist the victim's LSN with their next frames.
  await builder.prepare(second, third, above, { round: 2, replica: second });
  await builder.prepare(third, second, above + 1, { round: 2, replica: third });
}

/** Runs three replicas until the victim's directory contains every kind of data that can be damaged. */
export async function intactPaxosDirectory(seed: number): Promise<IntactDirectory<RecoveredPaxos>> {
  const builder = new Builder('paxos', seed);
  const { cluster } = builder;
  await builder.fillDirectories();
  await cluster.run(cluster.clock.sleep(1500).then(() => cutPower(builder)));
  const stored = await builder.finish(paxosEngine);
  for (const [id, image] of stored.peerImages) {
    const { start } = await recoverDirectory(paxosEngine, image, identityOf('paxos', id));
    expect(start.recovered.highestRound, 'rounds used by the peers').to.be.at.least(2);
  }
  const instances = [...stored.recovered.start.recovered.instances.values()];
  const open = instances.filter(({ phase }) => phase === 'open');
  expect(open.length, 'slots with promises and votes').to.be.at.least(16);
  const history = new AcceptorHistory(stored.recovered);
  return {
    ...stored,
    checkVotes: (found) => history.checkRecovered(found),
    newLiveRun: () => new PaxosRun(stored, history),
  };
}
