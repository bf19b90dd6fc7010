import { expect } from 'chai';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Clerk } from '../../../src/client/clerk.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { FakeKubernetes } from '../../support/fake-kubernetes.js';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands, RunningCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

const seats = [1, 2, 3, 4, 5];

/** Runs the processes of `--auto-join` with the flags of the chart. The test takes the part of the StatefulSet controller. */
export class Pods {
  readonly kubernetes = new FakeKubernetes();
  readonly #processes = new Map<number, RunningCommand>();

  private constructor(
    private readonly directory: TemporaryDirectory,
    private readonly ports: readonly number[],
    private readonly probePorts: readonly number[],
  ) {}

  static async create(): Promise<Pods> {
    const pods = new Pods(
      await temporaryDirectory(),
      await freePorts(seats.length),
      await freePorts(seats.length),
    );
    await pods.kubernetes.listen();
    expect((await runCommandLine(['certs', pods.path('tls')])).exitCode).to.equal(0);
    return pods;
  }

  path(...names: (string | number)[]): string {
    return join(this.directory.path, ...names.map(String));
  }

  address(seat: number): string {
    return `127.0.0.1:${this.ports[seat - 1]}`;
  }

  process(seat: number): RunningCommand {
    return this.#processes.get(seat)!;
  }

  scale(members: number, replicas = members): void {
    const metadata = { annotations: { 'synod/members': String(members) } };
    this.kubernetes.objects.set('statefulsets/synod', { metadata, spec: { replicas } });
  }

  /** The flags that all ways to start share. */
  flags(seat: number, count: number): string[] {
    const peers = seats.slice(0, count).map((id) => `${id}=${peerAddressOf(this.address(id))}`);
    const settings = {
      id: String(seat),
      peers: peers.join(),
      'metrics-listen': `127.0.0.1:${this.probePorts[seat - 1]}`,
      'data-dir': this.path(seat, 'data', 'data'),
      'backup-dir': this.path(seat, 'backups', 'synod'),
      'trail-dir': this.path(seat, 'backups', 'trail'),
      'tls-cert': this.path('tls/server.crt'),
      'tls-key': this.path('tls/server.key'),
      'tls-ca': this.path('tls/ca.crt'),
      'peer-tls-cert': this.path('tls/peer.crt'),
      'peer-tls-key': this.path('tls/peer.key'),
      'peer-tls-ca': this.path('tls/ca.crt'),
    };
    return ['--backup-archive', ...Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value])];
  }

  run(seat: number, flags: readonly string[], environment: Record<string, string> = {}): void {
    this.#processes.set(seat, new RunningCommand(['serve', ...flags], environment));
  }

  start(started: readonly number[], ...more: string[]): void {
    const { flags, environment } = this.kubernetes;
    for (const seat of started)
      this.run(
        seat,
        [...this.flags(seat, seats.length), '--auto-join', '--stateful-set', 'synod', ...flags, ...more],
        environment,
      );
  }

  /** Starts the hook `preStop` of a pod. */
  prepareStop(seat: number): RunningCommand {
    return new RunningCommand([
      'member',
      'prepare-stop',
      ...this.#clientFlags(peerAddressOf(this.address(seat)), 'peer'),
    ]);
  }

  /** Ends a pod as the kubelet does. */
  async terminate(seat: number, hook = this.prepareStop(seat)): Promise<void> {
    await Promise.race([hook.exited, this.process(seat).exited]);
    await Promise.all([hook.stop(), this.process(seat).stop('SIGTERM')]);
  }

  async kill(...killed: number[]): Promise<void> {
    await Promise.all(killed.flatMap((seat) => this.#processes.get(seat)?.stop() ?? []));
  }

  async lose(seat: number, ...volumes: ('data' | 'backups')[]): Promise<void> {
    await this.kill(seat);
    for (const volume of volumes) await rm(this.path(seat, volume), { recursive: true, force: true });
  }

  async probe(seat: number, path = '/health?voter=true'): Promise<boolean> {
    const response = await fetch(`http://127.0.0.1:${this.probePorts[seat - 1]}${path}`).catch(
      () => undefined,
    );
    await response?.arrayBuffer();
    return response?.ok === true;
  }

  async ready(...awaited: number[]): Promise<void> {
    for (const seat of awaited)
      await this.process(seat).until(`seat ${seat} is ready`, () => this.probe(seat));
  }

  client(seat: number, ...words: string[]) {
    return runClient([...words, ...this.#clientFlags(this.address(seat), 'client')]);
  }

  /** Waits until the cluster has exactly these members, all of them voters. */
  async expectMembers(seat: number, ids: readonly number[]): Promise<void> {
    await until(`the members are ${ids.join()}`, hangLimitMs, async () => {
      const { stdout } = await this.client(seat, 'member', 'list', '--json');
      return (stdout.includes(`"ids":[${ids.join()}]`) && !stdout.includes('"learner"')) || undefined;
    });
  }

  clerk(): Clerk {
    const tls = {
      ca: this.path('tls/ca.crt'),
      cert: this.path('tls/client.crt'),
      key: this.path('tls/client.key'),
    };
    return new Clerk({ endpoints: [1, 2, 3].map((seat) => this.address(seat)), tls, timeoutMs: hangLimitMs });
  }

  get logs(): string {
    return Array.from(this.#processes, ([seat, { output }]) => `seat ${seat}:\n${output.slice(-3000)}`).join(
      '\n',
    );
  }

  async close(): Promise<void> {
    await killCommands();
    await this.kubernetes.close();
    await this.directory.remove();
  }

  #clientFlags(endpoint: string, name: string): string[] {
    const [cert, key] = [this.path(`tls/${name}.crt`), this.path(`tls/${name}.key`)];
    return ['--endpoints', endpoint, '--ca', this.path('tls/ca.crt'), '--cert', cert, '--key', key];
  }
}
