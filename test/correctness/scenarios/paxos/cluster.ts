import { expect } from 'chai';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { CallObserver, InjectFault } from '../../../../src/grpc-server/call.js';
import { withFault } from '../../../../src/grpc-server/fault.js';
import { makePaxosPeer, type PaxosPeer, type RunningPaxosPeer } from '../../../../src/index.js';
import type { Random } from '../../../../src/runtime/random.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { FaultModel } from '../fault-model.js';
import { disturbedMs, type Observed } from '../report.js';
import { diskOptions, drawDisk } from '../variant.js';
import { eventually } from '../wait-until.js';
import { socketDirectory } from '../../../support/socket-directory.js';

export interface PaxosClusterOptions {
  /** Number of peers, which are numbered from 0. */
  readonly peerCount: number;
  /** The peers that are started initially; default: all. */
  readonly made?: readonly number[];
  /** Source of randomness for the faults. */
  readonly random: Random;
}

/** Lost calls fail at once, so none needs a deadline. A peer that waits for a deaf one hangs, which fails the test. */
const roundTimeoutMs = 2 * hangLimitMs;
/** How long a test watches for a decision or a call that must not occur. */
const watchMs = disturbedMs(3000);
/** Exceeds the time for which a peer holds back a decision. */
const heldBackMs = 10;

/** All peers share one event loop, so a message is in its socket for some turns at most, however slow the machine is. */
async function crossSockets(): Promise<void> {
  for (let turn = 0; turn < 20; turn += 1) await nextTurn();
}

const decoder = new TextDecoder();
const encoder = new TextEncoder();

/** Peers of the Paxos library on Unix sockets, behind the fault model. Values are strings. */
export class PaxosCluster implements Observed {
  readonly faults: FaultModel;
  #operationCount = 0;
  #startedCalls = 0;
  #completedCalls = 0;
  readonly #running = new Map<number, RunningPaxosPeer>();
  readonly #hasDisks: boolean;

  private constructor(
    private readonly directory: string,
    private readonly options: PaxosClusterOptions,
  ) {
    this.#hasDisks = drawDisk(options.random);
    this.faults = new FaultModel(options.peerCount, options.random);
  }

  /** Listens on Unix sockets in a new directory, so that clusters cannot interfere. */
  static async start(options: PaxosClusterOptions): Promise<PaxosCluster> {
    const cluster = new PaxosCluster(await socketDirectory('synod-paxos-'), options);
    for (const index of options.made ?? cluster.indices) await cluster.make(index);
    return cluster;
  }

  /** Runs `body` on a new cluster and closes the cluster afterwards. */
  static async with(
    options: PaxosClusterOptions,
    body: (cluster: PaxosCluster) => Promise<void>,
  ): Promise<void> {
    const cluster = await PaxosCluster.start(options);
    try {
      await body(cluster);
    } finally {
      await cluster.close();
    }
  }

  get peerCount(): number {
    return this.options.peerCount;
  }

  get rpcCount(): number {
    return this.faults.rpcCount;
  }

  /** Number of proposals made and decisions awaited. */
  get operationCount(): number {
    return this.#operationCount;
  }

  /** The numbers of all members, started or not. */
  get indices(): readonly number[] {
    return Array.from({ length: this.peerCount }, (_, index) => index);
  }

  /** The started peers. */
  get peers(): readonly PaxosPeer[] {
    return [...this.#running.values()].map(({ peer }) => peer);
  }

  peer(index: number): PaxosPeer {
    const running = this.#running.get(index);
    if (running === undefined) throw new RangeError(`peer ${index} was not started`);
    return running.peer;
  }

  async make(index: number): Promise<void> {
    const running = await makePaxosPeer({
      ...diskOptions(this.directory, index, this.#hasDisks),
      peers: this.indices.map((member) => ({ id: member + 1, address: this.#address(member) })),
      me: index + 1,
      injectFault: this.#countingCalls(this.faults.injectFaultAt(index)),
      roundTimeoutMs,
    });
    this.#running.set(index, running);
  }

  propose(index: number, slot: number, value: string): void {
    this.#operationCount += 1;
    this.peer(index).start(slot, encoder.encode(value));
  }

  /** The decided value of a slot at one peer; undefined if undecided there. */
  decidedValue(index: number, slot: number): string | undefined {
    const status = this.peer(index).status(slot);
    return status.kind === 'decided' ? decoder.decode(status.value) : undefined;
  }

  /**
   * How many peers have the decision of a slot.
   * @throws Error if two of them have different values
   */
  decidedCount(slot: number): number {
    let decided: Uint8Array | undefined;
    let count = 0;
    for (const peer of this.peers) {
      const status = peer.status(slot);
      if (status.kind !== 'decided') continue;
      count += 1;
      decided ??= status.value;
      if (Buffer.compare(decided, status.value) !== 0) {
        const [left, right] = [decoder.decode(decided), decoder.decode(status.value)];
        throw new Error(`slot ${slot} was decided both as "${left}" and as "${right}"`);
      }
    }
    return count;
  }

  /** Waits until at least `count` peers have the decision of a slot. */
  async waitForDecided(slot: number, count: number): Promise<void> {
    this.#operationCount += 1;
    await eventually(
      `${count} peers have the decision of slot ${slot}`,
      () => this.decidedCount(slot) >= count,
    );
  }

  waitForAll(slot: number): Promise<void> {
    return this.waitForDecided(slot, this.peerCount);
  }

  waitForMajority(slot: number): Promise<void> {
    return this.waitForDecided(slot, Math.floor(this.peerCount / 2) + 1);
  }

  /** Waits until `min()` of every peer is `min`. */
  waitForMin(min: number): Promise<void> {
    return eventually(`min() is ${min} at every peer`, () => this.peers.every((peer) => peer.min() === min));
  }

  /** Waits until no call is in flight. */
  async waitForCalls(): Promise<void> {
    await sleep(heldBackMs);
    await crossSockets();
    await eventually('no call is in flight', () => this.#completedCalls === this.#startedCalls);
    await crossSockets();
  }

  /** Checks that no peer starts another call after those in flight. */
  async expectSilence(): Promise<void> {
    await this.waitForCalls();
    const before = this.#startedCalls;
    await sleep(watchMs);
    expect(this.#startedCalls - before, 'calls of idle peers').to.equal(0);
  }

  /** Checks for a while that at most `count` peers learn a decision. */
  async expectAtMost(slot: number, count: number): Promise<void> {
    await sleep(watchMs);
    const decided = this.decidedCount(slot);
    if (decided > count)
      throw new Error(`slot ${slot}: ${decided} peers have a decision, expected at most ${count}`);
  }

  async close(): Promise<void> {
    await Promise.all([...this.#running.values()].map((running) => running.close()));
    await rm(this.directory, { recursive: true, force: true });
  }

  #countingCalls(injectFault: InjectFault): InjectFault {
    const observer: CallObserver = {
      onStart: () => (this.#startedCalls += 1),
      onEnd: () => (this.#completedCalls += 1),
    };
    return (path) => ({ wrap: (handler) => withFault({ ...handler, observer }, injectFault(path) ?? {}) });
  }

  #address(index: number): string {
    return `unix:${join(this.directory, `${index}.sock`)}`;
  }
}
