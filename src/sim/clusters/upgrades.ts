import type { Replica } from '../../replica/replica.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { Result } from '../../state/operation.js';
import { stateVersions } from '../../state/versions.js';
import type { Machine } from '../core/machine.js';
import type { Simulation } from '../core/simulation.js';
import { replicaOf, type Host } from './voting-host.js';

const commandIntervalMs = 300;

export interface UpgradesOptions {
  readonly simulation: Simulation;
  readonly hosts: readonly Host[];
  readonly waitMs: number;
  /** The sum of the steps that clocks take in the run. */
  readonly clockJumpsMs: number;
  /** Whether an operator asks for the raise from the start, and relies on the refusals of the cluster. */
  readonly isFinishedByCommand: boolean;
}

/** Follows the upgrade of a cluster, and checks that the latest state version comes neither early nor never. */
export class Upgrades {
  /** When each machine began to run the latest release, without a rollback since. */
  readonly #upgradedAtMs = new Map<Machine, number>();
  #isRaised = false;

  constructor(private readonly options: UpgradesOptions) {
    if (options.isFinishedByCommand) this.#command(0);
  }

  onStart(machine: Machine, maximumStateVersion: number): void {
    if (maximumStateVersion < stateVersions.maximum) this.#upgradedAtMs.delete(machine);
    else if (!this.#upgradedAtMs.has(machine))
      this.#upgradedAtMs.set(machine, this.options.simulation.time.nowMs);
  }

  onApplied(results: readonly Result[]): void {
    const raises = (result: Result): boolean =>
      result.kind === 'version-raised' && result.stateVersion === stateVersions.maximum;
    if (this.#isRaised || !results.some(raises)) return;
    this.#isRaised = true;
    const { simulation, hosts, waitMs, clockJumpsMs, isFinishedByCommand } = this.options;
    simulation.counters.add(
      isFinishedByCommand ? 'upgrades finished by command' : 'upgrades finished by waiting',
    );
    const lastMs = Math.max(...hosts.map(({ machine }) => this.#upgradedAtMs.get(machine) ?? Infinity));
    // The clock of a replica can run fast, and jump.
    const shortestWaitMs = Math.max(0, waitMs / (1 + simulation.clockDrift) - clockJumpsMs);
    const dueMs = lastMs + (isFinishedByCommand ? 0 : shortestWaitMs);
    if (simulation.time.nowMs >= dueMs) return;
    simulation.reportViolation(
      'the state version is not raised early',
      `it was raised at ${simulation.time.nowMs.toFixed(0)} ms, and was due at ${dueMs.toFixed(0)} ms`,
    );
  }

  /** Why the upgrade is still to be finished by these replicas; undefined if it is finished, or a member prevents that. */
  pendingReason(replicas: readonly Replica[]): string | undefined {
    const { hosts } = this.options;
    const isPossible = replicas.length === hosts.length && this.#upgradedAtMs.size === hosts.length;
    const isBehind = replicas.some((replica) => replica.status().stateVersion < stateVersions.maximum);
    return isPossible && isBehind ? 'the state version has not been raised' : undefined;
  }

  #command(turn: number): void {
    const { simulation, hosts } = this.options;
    if (this.#isRaised) return;
    const host = hosts[turn % hosts.length];
    // An earlier release lacks the method.
    const running = host && this.#upgradedAtMs.has(host.machine) ? replicaOf(host) : undefined;
    running?.process.after(0, () => {
      // The API rejects the command while the replica is closed.
      if (running.replica.phase.isOpen)
        running.replica.upgrade.finish(false, new Cancellation()).catch(() => undefined);
    });
    simulation.time.schedule(simulation.time.nowMs + commandIntervalMs, () => this.#command(turn + 1));
  }
}
