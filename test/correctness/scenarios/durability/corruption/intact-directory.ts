import { expect } from 'chai';
import { encodeCommand } from '../../../../../src/state/parts/command.js';
import type { EngineName, RecoveredEngine } from '../../../../../src/replica/engine/engine.js';
import type { ReplicaId, Slot } from '../../../../../src/replicated-log/ids.js';
import { encodeBatch } from '../../../../../src/replicated-log/wire.js';
import { seededRandom, type Random } from '../../../../../src/runtime/random.js';
import type { SimulatedCluster } from '../../../../support/simulated-cluster.js';
import { imageOf, type Image } from './image-disk.js';
import type { LiveRun } from './live-run.js';
import { recoverDirectory, type EngineRecovery, type RecoveredDirectory } from './recovered-directory.js';
import {
  identityOf,
  newCluster,
  peers,
  put,
  replicaIds,
  restart,
  until,
  victim,
} from './simulated-cluster.js';
import type { StoredCluster } from './stored-cluster.js';

interface RecoveredCluster<Recovered> extends StoredCluster {
  readonly recovered: RecoveredDirectory<Recovered>;
  /** Whether recovery reads a byte. */
  readonly isRead: (file: string, byte: number) => boolean;
  /** Recovers a copy of the victim's directory. @throws StorageDamage */
  readonly recover: (image: Image) => Promise<RecoveredDirectory<Recovered>>;
}

/** The directory that the campaign damages, with the checks of its engine. */
export interface IntactDirectory<Recovered> extends RecoveredCluster<Recovered> {
  /** Compares a recovered state with the promises and votes of the victim. @throws Contradiction */
  readonly checkVotes: (found: RecoveredDirectory<Recovered>) => void;
  readonly newLiveRun: () => LiveRun;
}

/** Higher than the numbers of all batches created by the replicas. */
const firstNumber = 2 ** 50;
const writesBetweenStarts = 12;
const startCount = 2;

/** Runs a simulated cluster to create the directories. Each engine adds the states of its protocol. */
export abstract class DirectoryBuilder {
  readonly cluster: SimulatedCluster;
  readonly random: Random;
  readonly chosen = new Map<Slot, Uint8Array>();
  readonly #entries = new Map<string, string>();
  readonly #logLimits = { slots: 64, bytes: 64 * 1024 };
  #writes = 0;

  constructor(
    private readonly engine: EngineName,
    private readonly seed: number,
  ) {
    this.random = seededRandom(seed);
    this.cluster = newCluster(engine, this.random.below(2 ** 31), this.#logLimits);
  }

  /** Records the decisions of a replica in `chosen`. */
  protected abstract onStarted(id: ReplicaId): void;

  async start(id: ReplicaId): Promise<void> {
    await restart(this.cluster, id);
    this.onStarted(id);
  }

  /** Writes one key. Some values exceed a sector, and some contain all-zero sectors. */
  async writeAt(id: ReplicaId): Promise<void> {
    this.#writes += 1;
    const key = `key ${this.random.below(20)}`;
    const text = this.random.hex(this.random.below(this.#writes % 7 === 0 ? 1800 : 120));
    const value = this.#writes % 23 === 0 ? `${text}${'\0'.repeat(1400)}` : text;
    await put(this.cluster, id, key, value);
    this.#entries.set(key, value);
  }

  /** Writes at random replicas, and waits until all have applied the writes. */
  async write(count: number): Promise<void> {
    for (let write = 0; write < count; write += 1) await this.writeAt(replicaIds[this.random.below(3)]!);
    await until(this.cluster, () => this.cluster.isConverged);
  }

  /** Creates a unique batch that changes the state. */
  valueOf(slot: Slot, origin: ReplicaId): Uint8Array {
    const { incarnation } = this.cluster.replica(origin).registry;
    const commands = Array.from({ length: 1 + (slot % 5) * 40 }, () =>
      encodeCommand({ kind: 'open-session', idOffset: 0 }),
    );
    return encodeBatch({ origin, incarnation, number: firstNumber + slot, commands });
  }

  /** Writes until the victim has a snapshot, and a log of several starts after it. */
  async fillDirectories(): Promise<void> {
    const { cluster } = this;
    await cluster.run(this.#restartAll());
    const hasSnapshot = async () =>
      (await cluster.machine(victim).disk.list()).some((name) => name.startsWith('snapshot-'));
    while (!(await hasSnapshot())) await cluster.run(this.write(10));
    // A second snapshot would replace the log that follows. The limits apply from the next start.
    Object.assign(this.#logLimits, { slots: 2 ** 20, bytes: 2 ** 30 });
    for (let start = 0; start < startCount; start += 1) {
      await cluster.run(this.#restartAll().then(() => this.write(writesBetweenStarts)));
    }
    await cluster.run(this.#restartAll().then(() => this.write(8)));
  }

  /** Ends a replica for good, and keeps everything that it has written. */
  stop(id: ReplicaId): void {
    this.cluster.crash(id, 'kill');
  }

  /** Stops the peers and copies all directories. The victim has crashed, and both peers have persisted its last LSN. */
  async finish<Recovered extends RecoveredEngine>(
    factory: EngineRecovery<Recovered>,
  ): Promise<RecoveredCluster<Recovered>> {
    const { engine, seed, chosen } = this;
    for (const id of peers) this.stop(id);
    const images = new Map<ReplicaId, Image>();
    for (const id of replicaIds) images.set(id, await imageOf(this.cluster.machine(id).disk));
    const image = images.get(victim)!;
    const read = new Map([...image].map(([name, { length }]) => [name, new Uint8Array(length)]));
    const identity = identityOf(engine, victim);
    const recovered = await recoverDirectory(factory, image, identity, (file, offset, length) =>
      read.get(file)!.fill(1, offset, offset + length),
    );
    const peerImages = new Map(peers.map((id) => [id, images.get(id)!]));
    for (const [id, peerImage] of peerImages) {
      const recorded = (await recoverDirectory(factory, peerImage, identityOf(engine, id))).peers.peers;
      const known = recorded.find(({ replica }) => replica === victim)?.log.durableLsn;
      expect(known, `the victim's LSN stored by replica ${id}`).to.equal(recovered.log.lastLsn);
    }
    return {
      ...{ engine, seed, image, peerImages, chosen, entries: this.#entries, recovered },
      isRead: (file, byte) => read.get(file)![byte] === 1,
      recover: (damaged) => recoverDirectory(factory, damaged, identity),
    };
  }

  async #restartAll(): Promise<void> {
    await this.cluster.clock.sleep(1500);
    for (const id of replicaIds) this.cluster.crash(id);
    for (const id of replicaIds) await this.start(id);
    await until(this.cluster, () => this.cluster.isConverged);
  }
}
