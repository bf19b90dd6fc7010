import { expect } from 'chai';
import type { PaxosPeer } from '../../../../src/engines/paxos/peer.js';
import { encodeCommand } from '../../../../src/kv/command.js';
import type { Ballot } from '../../../../src/replicated-log/ballot.js';
import type { Envelope } from '../../../../src/replicated-log/header.js';
import type { ReplicaId, Slot } from '../../../../src/replicated-log/ids.js';
import { encodeBatch } from '../../../../src/replicated-log/wire.js';
import { seededRandom, type Random } from '../../../../src/runtime/random.js';
import type { SimulatedCluster } from '../../../support/simulated-cluster.js';
import { shuffled } from '../../random-choices.js';
import { AcceptorHistory } from './acceptor-history.js';
import { imageOf, type Image } from './image-disk.js';
import { recoverDirectory, type RecoveredDirectory } from './recovered-directory.js';
import {
  appliedAt,
  replicaIds,
  replaceDisk,
  peers,
  newCluster,
  paxosReplica,
  put,
  restart,
  until,
  victim,
} from './simulated-cluster.js';

/** Directories of three replicas after a power cut, and the expected state of the first one. */
export interface IntactDirectory {
  readonly seed: number;
  readonly image: Image;
  readonly peerImages: ReadonlyMap<ReplicaId, Image>;
  readonly recovered: RecoveredDirectory;
  /** Whether recovery reads a byte. */
  readonly isRead: (file: string, byte: number) => boolean;
  readonly history: AcceptorHistory;
  /** All chosen values, including those whose decision no replica has learned. */
  readonly chosen: ReadonlyMap<Slot, Uint8Array>;
  /** Last value of each key. */
  readonly entries: ReadonlyMap<string, string>;
}

/** Higher than the numbers of all batches created by the replicas. */
const firstNumber = 2 ** 50;
const writesBetweenStarts = 12;
const startCount = 2;

const names = async (cluster: SimulatedCluster, id: ReplicaId): Promise<string[]> =>
  await cluster.machine(id).disk.list();

class Builder {
  readonly entries = new Map<string, string>();
  readonly chosen = new Map<Slot, Uint8Array>();
  #writes = 0;

  constructor(
    readonly cluster: SimulatedCluster,
    readonly random: Random,
  ) {}

  /** Writes at random replicas. Some values exceed a sector, and some contain all-zero sectors. */
  async write(count: number): Promise<void> {
    for (let write = 0; write < count; write += 1) {
      this.#writes += 1;
      const key = `key ${this.random.below(20)}`;
      const text = this.random.hex(this.random.below(this.#writes % 7 === 0 ? 1800 : 120));
      const value = this.#writes % 23 === 0 ? `${text}${'\0'.repeat(1400)}` : text;
      await put(this.cluster, replicaIds[this.random.below(3)]!, key, value);
      this.entries.set(key, value);
    }
    await until(this.cluster, () => this.cluster.isConverged);
  }

  /** Crashes and restarts all replicas. */
  async restartAll(): Promise<void> {
    await this.cluster.clock.sleep(1500);
    for (const id of replicaIds) this.cluster.crash(id);
    for (const id of replicaIds) await restart(this.cluster, id);
    for (const id of replicaIds) this.recordDecisions(paxosReplica(this.cluster, id).engine.peer);
    await until(this.cluster, () => this.cluster.isConverged);
  }

  recordDecisions(paxos: PaxosPeer): void {
    paxos.onDecided((slot, value) => this.chosen.set(slot, value));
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

  /** Creates a unique batch that changes the state. */
  valueOf(slot: Slot, origin: ReplicaId): Uint8Array {
    const { incarnation } = paxosReplica(this.cluster, origin).registry;
    const commands = Array.from({ length: 1 + (slot % 5) * 40 }, () =>
      encodeCommand({ kind: 'open-session', idOffset: 0 }),
    );
    return encodeBatch({ origin, incarnation, number: firstNumber + slot, commands });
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
const slotsPerState = 3;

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
    const ballot = { round: 1, replica: proposer };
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
  builder.cluster.crash(victim);
  // The peers persist the victim's LSN with their next frames.
  await builder.prepare(second, third, above, { round: 2, replica: second });
  await builder.prepare(third, second, above + 1, { round: 2, replica: third });
}

/** Runs three replicas until the victim's directory contains every kind of data that can be damaged. */
export async function makeIntactDirectory(seed: number): Promise<IntactDirectory> {
  const random = seededRandom(seed);
  const cluster = newCluster(random.below(2 ** 31));
  const builder = new Builder(cluster, random);
  await cluster.run(builder.restartAll());
  const isSnapshot = (name: string) => name.startsWith('snapshot-');
  while (!(await names(cluster, victim)).some(isSnapshot)) await cluster.run(builder.write(10));
  for (let start = 0; start < startCount; start += 1) {
    await cluster.run(builder.restartAll().then(() => builder.write(writesBetweenStarts)));
  }
  await cluster.run(cluster.clock.sleep(1500));
  for (const id of replicaIds) cluster.crash(id);
  const disks = new Map<ReplicaId, Awaited<ReturnType<typeof replaceDisk>>>();
  for (const id of replicaIds) {
    disks.set(id, await replaceDisk(cluster, id, await imageOf(cluster.machine(id).disk)));
  }
  await cluster.run(Promise.all(replicaIds.map((id) => restart(cluster, id))));
  await cluster.run(until(cluster, () => cluster.isConverged).then(() => builder.write(8)));
  await cluster.run(cluster.clock.sleep(1500).then(() => cutPower(builder)));
  for (const id of peers) cluster.crash(id);
  const images = new Map<ReplicaId, Image>();
  for (const [id, disk] of disks) images.set(id, await imageOf(disk.crash('everything')));
  return await describeDirectory(seed, images, builder);
}

async function describeDirectory(
  seed: number,
  images: ReadonlyMap<ReplicaId, Image>,
  { chosen, entries }: Builder,
): Promise<IntactDirectory> {
  const image = images.get(victim)!;
  const read = new Map([...image].map(([name, { length }]) => [name, new Uint8Array(length)]));
  const recovered = await recoverDirectory(image, victim, (file, offset, length) =>
    read.get(file)!.fill(1, offset, offset + length),
  );
  const isRead = (file: string, byte: number) => read.get(file)![byte] === 1;
  const history = new AcceptorHistory(recovered);
  const peerImages = new Map(peers.map((id) => [id, images.get(id)!]));
  for (const [id, peerImage] of peerImages) {
    const { start, peers } = await recoverDirectory(peerImage, id);
    expect(start.recovered.highestRound, 'rounds used by the peers').to.be.at.least(2);
    const known = peers.peers.find(({ replica }) => replica === victim)?.log.durableLsn;
    expect(known, `the victim's LSN stored by replica ${id}`).to.equal(recovered.log.lastLsn);
  }
  return { seed, image, peerImages, recovered, isRead, history, chosen, entries };
}
