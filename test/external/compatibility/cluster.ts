import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../../src/runtime/errors.js';
import { stateVersions } from '../../../src/state/versions.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import type { EndpointStatus, ReachableStatus } from '../../../src/status/report.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { freePorts } from '../../support/free-ports.js';
import type { ExitedProcess, TestProcess } from '../../support/process.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import type { Software } from './software.js';

const founders = [1, 2, 3];
/** A few MiB are enough for snapshots and truncations with these limits. */
export const shortLog = ['--log-limit-slots', '64', '--log-limit-bytes', '2MiB'];

export async function finishUpgrade(endpoints: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await runClient(['finish-upgrade', '--endpoints', endpoints.join()]);
  if (exitCode !== 0) throw new Error(`synod finish-upgrade: ${exitCode}: ${stderr}`);
}

/** Replica processes, each of any release, with the same command lines for all releases. */
export class MixedCluster {
  /** The current voters. Those beyond the founders have joined. */
  ids: readonly number[] = founders;
  /** The flags that only one replica gets, at each of its starts. */
  readonly ownFlags = new Map<number, readonly string[]>();
  readonly #running = new Map<number, TestProcess>();

  private constructor(
    readonly engine: string,
    readonly path: string,
    private readonly ports: readonly number[],
    private readonly flags: readonly string[],
  ) {}

  /** @param path contains the data directories, which are named after the ids */
  static async at(path: string, engine: string, flags = shortLog): Promise<MixedCluster> {
    return new MixedCluster(engine, path, await freePorts(founders.length + 1), flags);
  }

  /** The value of `--peers`. */
  get peers(): string {
    return founders.map((id) => `${id}=${this.#peerAddress(id)}`).join(',');
  }

  /** The addresses that the running replicas have printed. Release 489e8bd prints the one in `--peers`. */
  get endpoints(): string[] {
    return [...this.#running.keys()].map((id) => this.endpointOf(id));
  }

  endpointOf(id: number): string {
    return / (\S+)\n/.exec(this.processOf(id).stdout)![1]!;
  }

  processOf(id: number): TestProcess {
    return this.#running.get(id)!;
  }

  dataOf(id: number): string {
    return join(this.path, String(id));
  }

  /** Starts a process that the other methods neither wait for nor stop. */
  launch(software: Software, id: number, ...flags: string[]): TestProcess {
    const identity = founders.includes(id)
      ? ['--id', String(id), '--peers', this.peers, '--engine', this.engine]
      : ['--join', founders.map((one) => this.#peerAddress(one)).join(), '--listen', this.#address(id)];
    const allFlags = [...this.flags, ...(this.ownFlags.get(id) ?? []), ...flags];
    return software.start('serve', ...identity, '--data-dir', this.dataOf(id), ...allFlags);
  }

  /** Starts a replica that must exit by itself. */
  async startUntilExit(software: Software, id: number): Promise<ExitedProcess> {
    const replica = this.launch(software, id);
    await this.until(`replica ${id} exits`, () => replica.exit !== undefined).finally(() => replica.stop());
    return await replica.exited;
  }

  /** Starts replicas, and waits until all running ones serve. */
  async start(software: Software, ids = this.ids, ...flags: string[]): Promise<void> {
    for (const id of ids) this.#running.set(id, this.launch(software, id, ...flags));
    await this.until('the replicas listen', () =>
      ids.every((id) => this.processOf(id).stdout.includes('\n')),
    );
    const isReady = ({ id, serving }: ReachableStatus) => serving || !this.ids.includes(id);
    await this.untilStatus('the replicas serve', (all) => all.every(isReady));
  }

  async stop(signal: NodeJS.Signals, ids = [...this.#running.keys()]): Promise<void> {
    const stopped = ids.map((id) => this.processOf(id).stop(signal));
    for (const id of ids) this.#running.delete(id);
    await Promise.all(stopped);
  }

  /** Waits until a condition holds. @throws Error if a replica exits meanwhile */
  async until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    const check = async () => {
      this.#checkProcesses();
      return (await holds()) || undefined;
    };
    try {
      await until(what, hangLimitMs, check);
    } catch (error) {
      const logs = [...this.#running].map(([id, { stderr }]) => `replica ${id}:\n${stderr.slice(-3000)}`);
      throw new Error([errorMessage(error), ...logs].join('\n'), { cause: error });
    }
  }

  /** Waits until all running replicas respond, and the condition holds for their responses. */
  async untilStatus(
    what: string,
    holds: (all: readonly ReachableStatus[]) => boolean | Promise<boolean>,
  ): Promise<readonly ReachableStatus[]> {
    let all: ReachableStatus[] = [];
    await this.until(what, async () => {
      // Asking without a pause would take the CPU from the replicas.
      if (all.length > 0) await sleep(100);
      const { endpoints } = this;
      const { stdout } = await runCommandLine(['status', '--json', '--endpoints', endpoints.join()]);
      const { replicas = [] } = JSON.parse(stdout) as { replicas?: EndpointStatus[] };
      all = replicas.filter((one) => one.reachable).filter(({ endpoint }) => endpoints.includes(endpoint));
      return all.length === endpoints.length && (await holds(all));
    });
    return all;
  }

  async stateVersion(): Promise<number> {
    const all = await this.untilStatus('the replicas respond', () => true);
    return Math.max(...all.map(({ stateVersion }) => stateVersion));
  }

  async untilStateVersion(expected: number): Promise<void> {
    await this.untilStatus(`the state version is ${expected}`, (all) =>
      all.every(({ stateVersion }) => stateVersion === expected),
    );
  }

  /** Raises the state version to the latest one. All members must run the current release. */
  async finishUpgrade(): Promise<void> {
    await this.watching(finishUpgrade(this.endpoints));
    await this.untilStateVersion(stateVersions.maximum);
  }

  async untilDigestsAgree(): Promise<void> {
    await this.untilStatus(
      'the digests are equal',
      (all) => new Set(all.map(({ digest }) => digest)).size === 1,
    );
  }

  /** Rejects with the error of a replica that exits, because `work` might wait for that replica forever. */
  async watching<Value>(work: Promise<Value>): Promise<Value> {
    const exits = [...this.#running.values()].map(async ({ exited }) => {
      await exited;
      this.#checkProcesses();
      return await work;
    });
    return await Promise.race([work, ...exits]);
  }

  #checkProcesses(): void {
    for (const [id, { exit, stderr }] of this.#running)
      if (exit !== undefined) throw new Error(`replica ${id} exited with ${exit}: ${stderr.slice(-1000)}`);
  }

  #address(id: number): string {
    return `127.0.0.1:${this.ports[id - 1]}`;
  }

  #peerAddress(id: number): string {
    return peerAddressOf(this.#address(id));
  }
}
