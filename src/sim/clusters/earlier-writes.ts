/**
 * This release serves no client below state version 18, so it cannot play an earlier release to clients. These writers put their commands
 * into its log directly, in place of that release's API. They write until its last replica stops, which leaves open votes and different
 * ends of the log. The class then checks the closed phase: it serves no client, adds nothing to the log but the raise, loses no acknowledged
 * write, and takes no time from a lease.
 */

import type { Replica } from '../../replica/replica.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { Random } from '../../runtime/random.js';
import { decodeCommand, encodeCommand } from '../../state/parts/command.js';
import type { StoreOperation } from '../../state/mvcc/operation.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { Command, Result, Session } from '../../state/operation.js';
import { oldestServedVersion, stateVersionOf } from '../../state/versions.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';
import { earlierPrefix } from '../monitors/store-changes.js';
import type { SimulatedApi } from './api.js';
import { replicaOf, type Host, type RunningReplica } from './voting-host.js';

const writerCount = 3;
const writesPerWriter = 60;
const pauseMs = [0, 80] as const;
const attemptMs = 400;
const ttlSeconds = 3;
/** Replicas round the ages that they report. */
const leaseSlackMs = 200;

export interface EarlierWritesOptions {
  readonly simulation: Simulation;
  readonly hosts: readonly Host[];
  readonly stateVersion: number;
  /** The sum of the steps that clocks may take. */
  readonly clockJumpsMs: number;
}

export class EarlierWrites {
  readonly #options: EarlierWritesOptions;
  readonly #process: SimulatedProcess;
  readonly #random: Random;
  /** The encoded commands of the writers. */
  readonly #sent = new Set<string>();
  /** The appends that the earlier release has acknowledged, by their key. */
  readonly #acknowledged = new Map<string, string>();
  /** The acknowledged leases that have not expired. */
  readonly #leases = new Set<LeaseId>();
  #raisedAtMs: number | undefined;
  #hasEnded = false;

  constructor(options: EarlierWritesOptions) {
    this.#options = options;
    this.#process = options.simulation.newProcess('earlier-clients');
    this.#random = options.simulation.randomFor('earlier clients');
    for (let writer = 1; writer <= writerCount; writer += 1)
      this.#process.after(0, () => void this.#write(writer));
  }

  /** Must be called when a restored cluster takes the place of this one. */
  end(): void {
    this.#hasEnded = true;
    this.#process.end();
  }

  get isClosed(): boolean {
    return !this.#hasEnded && this.#raisedAtMs === undefined;
  }

  /** Undefined once all leases have expired. */
  get pendingReason(): string | undefined {
    if (this.#hasEnded || this.#leases.size === 0) return undefined;
    return `the leases ${[...this.#leases].join(' and ')} of the earlier release have not expired`;
  }

  /** Must be called with each replica when it starts. */
  follow(replica: Replica, { table }: SimulatedApi): void {
    if (this.#hasEnded) return;
    const { state } = replica.group.options;
    table.onResponse = (path) => {
      if (state.stateVersion < oldestServedVersion)
        this.#report(
          'a closed replica serves no client',
          `${path} was served at version ${state.stateVersion}`,
        );
    };
    replica.phase.whenOpen(() => {
      for (const [key, appended] of this.#acknowledged) {
        const found = state.get({ kind: 'get', key });
        const parts = found.kind === 'get' ? found.value.split(' ') : [];
        if (parts.join(' ').startsWith(appended) && new Set(parts).size === parts.length) continue;
        const message = `${key} is "${parts.join(' ')}", but "${appended}" was acknowledged`;
        this.#report('an upgrade keeps each acknowledged write once', message);
      }
    });
  }

  /** Each slot reaches this for the first time after all slots before it. */
  onApplied(commands: readonly Uint8Array[], results: readonly Result[]): void {
    if (this.#hasEnded) return;
    const { time, counters } = this.#options.simulation;
    for (const [index, bytes] of commands.entries()) {
      const command = decodeCommand(bytes);
      if (command.kind === 'expire-lease') this.#onExpiry(command.id, results[index]);
      // The earlier release proposes a read before it saves a backup.
      if (this.#raisedAtMs !== undefined || command.kind === 'get') continue;
      if (command.kind === 'raise-version' && command.stateVersion === oldestServedVersion) {
        this.#raisedAtMs = time.nowMs;
        counters.add('closed phases passed');
      } else if (!this.#sent.has(bytes.toBase64()))
        this.#report('a closed replica proposes only the raise', `the log has a command ${command.kind}`);
    }
  }

  #onExpiry(id: LeaseId, result: Result | undefined): void {
    if (result?.kind === 'refused' || !this.#leases.delete(id)) return;
    const { simulation, clockJumpsMs } = this.#options;
    simulation.counters.add('leases that outlived a closed phase');
    const openMs = simulation.time.nowMs - (this.#raisedAtMs ?? Infinity);
    if (openMs >= (1000 * ttlSeconds) / (1 + simulation.clockDrift) - clockJumpsMs - leaseSlackMs) return;
    const message = `lease ${id} of ${ttlSeconds} s expired ${openMs.toFixed(0)} ms after the raise`;
    this.#report('the lease clock stands still in the closed phase', message);
  }

  async #write(writer: number): Promise<void> {
    const { stateVersion, simulation } = this.#options;
    const version = stateVersionOf(stateVersion);
    const idOffset = version.hasRandomSessionIds ? 1 + this.#random.below(2 ** 30) : 0;
    const opened = await this.send({ kind: 'open-session', idOffset });
    if (opened.kind !== 'session-opened') return;
    let sequence = 0;
    const session = (): Session => {
      sequence += 1;
      return { clientId: opened.clientId, sequence, acknowledgedThrough: sequence - 1 };
    };
    if (version.hasVersionedStore && !(await this.#lease(`${writer}`, session))) return;
    let last: Command | undefined;
    for (let count = 0; count < writesPerWriter; count += 1) {
      // A conversion needs several keys.
      const key = `${earlierPrefix}${writer}-${count % 3}`;
      const value = `${count} `;
      last = { kind: 'write', session: session(), operation: { kind: 'append', key, value } };
      if ((await this.send(last)).kind !== 'append') return;
      // Replicas that are open already have not been checked for a later write.
      if (this.#raisedAtMs !== undefined) break;
      this.#acknowledged.set(key, `${this.#acknowledged.get(key) ?? ''}${value}`);
      simulation.counters.add('writes of an earlier release');
      await this.#process.clock.sleep(this.#random.between(...pauseMs));
    }
    while (this.#raisedAtMs === undefined) await this.#process.clock.sleep(attemptMs);
    // A client whose response was lost repeats its write after the upgrade.
    if (last !== undefined) await this.send(last);
  }

  /** Returns whether a key with a new lease was acknowledged. */
  async #lease(id: LeaseId, session: () => Session): Promise<boolean> {
    const key = `${earlierPrefix}leased-${id}`;
    const put = { kind: 'put', key, value: '', lease: id, keepsLease: false } as const;
    const operations: StoreOperation[] = [
      { kind: 'grant-lease', id, ttlSeconds },
      { kind: 'transaction', transaction: { compares: [], success: [put], failure: [] } },
    ];
    for (const operation of operations) {
      const result = await this.send({ kind: 'store-write', session: session(), operation });
      if (result.kind !== 'stored' || typeof result.outcome === 'string') return false;
    }
    if (this.#raisedAtMs === undefined) this.#leases.add(id);
    return true;
  }

  /** Repeats a command until a replica has applied it. The run ends that. */
  async send(command: Command): Promise<Result> {
    const bytes = encodeCommand(command);
    this.#sent.add(bytes.toBase64());
    for (;;) {
      const result = await this.#attempt(bytes);
      if (result === undefined) continue;
      if (result.kind === 'refused' && result.refusal === 'postponed') continue;
      if (result.kind === 'refused' && result.refusal === 'sequence-reused')
        this.#report('a copy of a write is recognized after an upgrade', result.detail);
      return result;
    }
  }

  async #attempt(bytes: Uint8Array): Promise<Result | undefined> {
    const running = this.#anyServer();
    const ended = new Cancellation();
    let result: Result | undefined;
    running?.process.after(0, () => {
      running.replica.engine.log.propose({ command: bytes, signal: ended }).then(
        (applied) => {
          result = applied;
          ended.abort();
        },
        () => undefined,
      );
    });
    await this.#process.clock.sleep(attemptMs, ended);
    running?.process.after(0, () => ended.abort());
    return result;
  }

  #anyServer(): RunningReplica | undefined {
    const servers = this.#options.hosts
      .flatMap((host) => replicaOf(host) ?? [])
      .filter(({ replica, isEarlier }) => isEarlier || replica.phase.isOpen);
    return servers.length === 0 ? undefined : servers[this.#random.below(servers.length)];
  }

  #report(check: string, message: string): void {
    this.#options.simulation.reportViolation(check, message);
  }
}
