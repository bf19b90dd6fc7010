import type { AcceptSync, OmnipaxosRecord } from '../../../src/engines/omnipaxos/messages.js';
import { OmnipaxosLog, type OmnipaxosLogOptions } from '../../../src/engines/omnipaxos/omnipaxos-log.js';
import { OmnipaxosPeer, type OmnipaxosPeerOptions } from '../../../src/engines/omnipaxos/peer.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { encodeBatch } from '../../../src/replicated-log/wire.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { FakeClock, turns } from '../../support/fake-clock.js';
import { HeldJournal } from '../../support/held-journal.js';
import { batchOf } from '../../support/log-on-peer.js';
import { ballotOf, textOf } from '../../support/paxos-values.js';
import { registryOf } from '../../support/registries.js';
import { FakeRemote } from './fake-remote.js';
import { acceptSyncOf, prepareOf } from './omnipaxos-machine.js';

export const electionTimeoutMs = 100;

export interface OmnipaxosFixtureOptions {
  readonly peer?: Partial<OmnipaxosPeerOptions>;
  readonly log?: Partial<OmnipaxosLogOptions<string>>;
}

/** Replica 1 of three, with a fake clock and a held journal. Replicas 2 and 3 are scripted. */
export class OmnipaxosPeerFixture {
  readonly clock = new FakeClock();
  readonly journal = new HeldJournal<OmnipaxosRecord>();
  readonly two = new FakeRemote(2, 1);
  readonly three = new FakeRemote(3, 1);
  readonly remotes = [this.two, this.three];
  /** The errors that stopped the peer. */
  readonly failures: unknown[] = [];
  readonly traceEvents: string[] = [];
  readonly peer: OmnipaxosPeer;
  /** Whether records are synced automatically as time passes. */
  syncs = true;

  constructor(changes: Partial<OmnipaxosPeerOptions> = {}) {
    this.peer = new OmnipaxosPeer({
      registry: registryOf(1, 3, this.clock),
      links: new Map(this.remotes.map(({ id, link }) => [replicaId(id), link])),
      journal: this.journal,
      clock: this.clock,
      random: seededRandom(1),
      electionTimeoutMs,
      trace: (event) => this.traceEvents.push(event),
      onFatalError: (error) => this.failures.push(error),
      ...changes,
    });
  }

  /** Advances the clock in steps of 10 ms. */
  async afterMs(ms: number): Promise<void> {
    await this.settle();
    for (let passedMs = 0; passedMs < ms; passedMs += 10) {
      this.clock.advance(Math.min(10, ms - passedMs));
      await this.settle();
    }
  }

  /** Completes all work that does not depend on time. */
  async settle(): Promise<void> {
    for (let turn = 0; turn < 5; turn += 1) {
      this.clock.advance(0);
      if (this.syncs) this.journal.sync();
      await turns();
    }
  }

  /** Starts the peer and waits for its election. */
  async lead(): Promise<void> {
    this.peer.start();
    for (let waitedMs = 0; this.peer.leadership.kind !== 'leading'; waitedMs += 10) {
      if (waitedMs > 20 * electionTimeoutMs) throw new Error(`still ${this.peer.leadership.kind}`);
      await this.afterMs(10);
    }
    await this.settle();
  }

  /** Makes both other replicas refuse the peer because of a promise to replica 3. */
  async depose(): Promise<void> {
    for (const remote of this.remotes) {
      remote.send({ kind: 'not-accepted', promised: { round: 99, replica: replicaId(3) } });
    }
    await this.settle();
  }
}

/** Adds a replicated log whose commands are strings. */
export class OmnipaxosLogFixture extends OmnipaxosPeerFixture {
  readonly log: OmnipaxosLog<string>;
  /** The applied commands, as `slot text`. */
  readonly applied: string[] = [];
  /** Recorded results by command. */
  readonly recorded = new Map<string, string>();
  /** Peers that have truncated missing slots, with their floors. */
  readonly compactedPeers: [number, number][] = [];

  constructor({ peer, log }: OmnipaxosFixtureOptions = {}) {
    super(peer);
    this.log = new OmnipaxosLog<string>({
      peer: this.peer,
      clock: this.clock,
      stateMachine: {
        apply: (slot, commands) =>
          commands.map((command) => {
            this.applied.push(`${slot} ${textOf(command)}`);
            return `${textOf(command)} at ${slot}`;
          }),
        recordedResult: (command) => this.recorded.get(textOf(command)),
      },
      onPeerCompacted: (replica, floor) => this.compactedPeers.push([replica, floor]),
      onFatalError: (error) => this.failures.push(error),
      trace: (event) => this.traceEvents.push(event),
      ...log,
    });
  }

  /** Makes the log follow replica 2 under ballot 5.2, with `count` batches. */
  async follow(count: number, decidedEnd: number, changes: Partial<AcceptSync> = {}): Promise<void> {
    const ballot = ballotOf(5, 2);
    this.two.heartbeat = { ballot, candidate: true, led: true };
    this.peer.start();
    await this.settle();
    this.two.send(prepareOf(ballot, 1));
    await this.settle();
    this.two.send(acceptSyncOf(ballot, 1, 0, [], { values: batches(0, count - 1), decidedEnd, ...changes }));
    await this.settle();
  }
}

/** Batches of replica 2, one per slot, as a leader sends them. */
export const batches = (first: number, last: number): Uint8Array[] =>
  Array.from({ length: last - first + 1 }, (_, index) =>
    encodeBatch(batchOf(2, first + index + 1, `command ${first + index}`)),
  );
