import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { EtcdClient, failure, range } from '../../api/etcd/etcd-client.js';
import { RunningCommand } from '../processes/command.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { startPrometheus, type Prometheus } from './prometheus.js';

/** These conditions describe the machine, which can be slow or full. */
export const ofMachine = /Slow|Durations|DiskAlmostFull/;

export interface Member {
  readonly address: string;
  readonly command: RunningCommand;
  readonly client: EtcdClient;
}

export async function addressesOf(count: number): Promise<string[]> {
  const ports = await freePorts(count);
  return ports.map((port) => `127.0.0.1:${port}`);
}

export const serving = (member: Member): Promise<true> =>
  until(
    `${member.address} serves`,
    hangLimitMs,
    async () => (await failure(member.client.range(range('key')))) === 'no error' || undefined,
  );

/** The replicas and the Prometheus of one test of the alerts. */
export class AlertLab {
  readonly directory = mkdtempSync(join(tmpdir(), 'synod-alerts-'));
  /** They run in reverse order, after the replicas have ended. */
  readonly cleanups: (() => unknown)[] = [];
  readonly #tracers: ChildProcess[] = [];
  readonly #commands: RunningCommand[] = [];

  /** Starts a command that ends with the lab. */
  start(commandLine: readonly string[], environment = {}): RunningCommand {
    const command = new RunningCommand(commandLine, environment);
    this.#commands.push(command);
    return command;
  }

  async serve(address: string, flags: readonly string[], environment = {}): Promise<Member> {
    const isPlaced = flags.includes('--data-dir') || flags.includes('--in-memory');
    const place = isPlaced ? [] : ['--data-dir', join(this.directory, address)];
    const command = this.start(['serve', '--listen', address, ...place, ...flags], environment);
    await command.printed('stdout', /\n/);
    const client = new EtcdClient(address);
    this.cleanups.push(() => client.close());
    return { address, command, client };
  }

  /** @param environments of the first replicas */
  async startCluster(
    size: number,
    flags: readonly string[] = [],
    ...environments: object[]
  ): Promise<[Member, ...Member[]]> {
    const addresses = await addressesOf(size);
    const peers = addresses.map((address, index) => `${index + 1}=${peerAddressOf(address)}`).join();
    const [first, ...others] = await Promise.all(
      addresses.map((address, index) =>
        this.serve(address, ['--id', String(index + 1), '--peers', peers, ...flags], environments[index]),
      ),
    );
    if (first === undefined) throw new RangeError('a cluster needs a replica');
    for (const member of [first, ...others]) await serving(member);
    return [first, ...others];
  }

  /** Delays a system call of a replica from now on. The log is synced by `pwrite64`, and the state file by `fdatasync`. */
  async slowDown({ command }: Member, delayMs: number, systemCall = 'pwrite64'): Promise<void> {
    const inject = `-einject=${systemCall}:delay_enter=${delayMs}ms`;
    const strace = spawn('strace', [
      '-f',
      '-o/dev/null',
      `-etrace=${systemCall}`,
      inject,
      `-p${command.pid}`,
    ]);
    this.#tracers.push(strace);
    await once(strace.stderr, 'data');
  }

  /** Each cluster gets its own job, with a name that both our rules and etcd's select. */
  async monitor(...clusters: readonly Member[][]): Promise<Prometheus> {
    const jobs = clusters.map((members, index): [string, string[]] => [
      `synod-etcd-${index + 1}`,
      members.map(({ address }) => address),
    ]);
    const prometheus = await startPrometheus(
      mkdtempSync(join(this.directory, 'prometheus-')),
      Object.fromEntries(jobs),
    );
    this.cleanups.push(() => prometheus.close());
    await prometheus.scraped();
    return prometheus;
  }

  async close(): Promise<void> {
    // A killed process does not end while strace holds one of its threads.
    for (const tracer of this.#tracers) tracer.kill('SIGKILL');
    await Promise.all(this.#commands.map((command) => command.stop()));
    for (const cleanup of this.cleanups.toReversed()) await cleanup();
    rmSync(this.directory, { recursive: true });
  }
}
