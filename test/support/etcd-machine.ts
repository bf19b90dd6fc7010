import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { MaintenanceService, type Member } from '../../gen/etcdserverpb/rpc.js';
import { EtcdClient } from '../api/etcd/etcd-client.js';
import { programOf, type Product } from './etcd-members.js';
import { freePorts } from './free-ports.js';
import { TestProcess, type ExitedProcess } from './process.js';
import { hangLimitMs } from './run-settings.js';
import { until } from './until.js';

/** The addresses and the directory of one member of etcd or of `synod etcd`, which outlast its processes. */
export class EtcdMachine {
  #process: TestProcess | undefined;
  #clusterFlags: readonly string[] = [];

  constructor(
    readonly product: Product,
    readonly name: string,
    readonly directory: string,
    readonly address: string,
    readonly peerUrl: string,
  ) {}

  /** The process that was started last. */
  get process(): TestProcess {
    return this.#process!;
  }

  get output(): string {
    return this.#process?.output ?? '';
  }

  get clientUrl(): string {
    return `http://${this.address}`;
  }

  /** Sets the flags of all later starts. */
  configure(state: 'new' | 'existing', members: readonly EtcdMachine[], ...flags: string[]): this {
    this.#clusterFlags = [...this.#identity(members), `--initial-cluster-state=${state}`, ...flags];
    return this;
  }

  start(...flags: string[]): this {
    this.#process = new TestProcess([
      ...programOf(this.product, 'etcd'),
      ...this.#clusterFlags,
      `--listen-peer-urls=${this.peerUrl}`,
      `--listen-client-urls=${this.clientUrl}`,
      `--advertise-client-urls=${this.clientUrl}`,
      ...flags,
    ]);
    return this;
  }

  async stop(): Promise<void> {
    await this.#process?.stop();
  }

  async wipe(): Promise<void> {
    await this.stop();
    await rm(this.directory, { recursive: true, force: true });
  }

  /** Replaces the directory, and returns what the command has printed. */
  async restore(file: string, members: readonly EtcdMachine[]): Promise<string> {
    await this.wipe();
    const command = new TestProcess([
      ...programOf(this.product, 'etcdutl'),
      'snapshot',
      'restore',
      file,
      ...this.#identity(members),
    ]);
    if ((await command.exited).exit !== 0) throw new Error(`the restore failed: ${command.output}`);
    this.configure('new', members);
    return command.output;
  }

  save(file: string): Promise<void> {
    return this.call(async (client) => {
      const blobs = [];
      for await (const { blob } of client.stream(MaintenanceService.snapshot, {})) blobs.push(blob);
      await writeFile(file, blobs);
    });
  }

  /** Connects anew, because a channel waits before it calls a restarted process. */
  async call<Result>(use: (client: EtcdClient) => Promise<Result>): Promise<Result> {
    const client = new EtcdClient(this.address);
    try {
      return await use(client);
    } finally {
      client.close();
    }
  }

  async members(): Promise<Member[]> {
    return (await this.call((client) => client.memberList({ linearizable: false }))).members;
  }

  /** Undefined if the process does not listen. */
  isHealthy(): Promise<boolean | undefined> {
    return this.#page('/health').then(
      (text) => text.includes('"true"'),
      () => undefined,
    );
  }

  async metrics(...names: string[]): Promise<number[]> {
    const page = await this.#page('/metrics');
    return names.map((name) => Number(new RegExp(`^${name} (.*)$`, 'm').exec(page)?.[1]));
  }

  serves(): Promise<void> {
    return this.process.until(`${this.name} serves`, async () => (await this.isHealthy()) === true);
  }

  logs(text: string): Promise<void> {
    return this.process.until(`${this.name} logs ${text}`, () => this.output.includes(text));
  }

  async exits(): Promise<ExitedProcess> {
    await until(`${this.name} of ${this.product} exits`, hangLimitMs, () => this.process.exit);
    return this.process.exited;
  }

  async #page(path: string): Promise<string> {
    return (await fetch(`${this.clientUrl}${path}`)).text();
  }

  #identity(members: readonly EtcdMachine[]): string[] {
    return [
      `--name=${this.name}`,
      `--data-dir=${this.directory}`,
      `--initial-advertise-peer-urls=${this.peerUrl}`,
      `--initial-cluster=${members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join()}`,
    ];
  }
}

export type EtcdMachines = readonly [EtcdMachine, EtcdMachine, EtcdMachine, EtcdMachine];

/** Returns the machines `m0` to `m3`. */
export async function etcdMachines(
  product: Product,
  parent: string,
  peerOrigin = 'http://127.0.0.1',
): Promise<EtcdMachines> {
  const ports = await freePorts(8);
  const machine = (index: number) =>
    new EtcdMachine(
      product,
      `m${index}`,
      join(parent, `${product}-${index}`),
      `127.0.0.1:${ports[index]}`,
      `${peerOrigin}:${ports[4 + index]}`,
    );
  return [machine(0), machine(1), machine(2), machine(3)];
}

/** Starts the first machine alone, and adds one voter after the other, as kubeadm does. Only for Synod. */
export async function growCluster(machines: readonly EtcdMachine[], ...flags: string[]): Promise<void> {
  await machines[0]!
    .configure('new', machines.slice(0, 1), ...flags)
    .start()
    .serves();
  for (let count = 2; count <= machines.length; count += 1)
    await addLastVoter(machines.slice(0, count), ...flags);
}

export async function addLastVoter(machines: readonly EtcdMachine[], ...flags: string[]): Promise<void> {
  const added = machines.at(-1)!;
  await machines[0]!.call((client) => client.memberAdd({ peerURLs: [added.peerUrl], isLearner: false }));
  await added
    .configure('existing', machines, ...flags)
    .start()
    .serves();
  for (const machine of machines)
    await machine.process.until(`${added.name} votes`, async () => {
      const [voters, settled] = await machine.metrics('synod_voters', 'synod_voters_settled');
      return voters === machines.length && settled === 1;
    });
}
