import { join } from 'node:path';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { freePorts } from '../../support/free-ports.js';
import { saveOldState } from '../../support/old-state.js';
import { SynodProcess } from './process.js';
import { Replica } from './replica.js';
import type { Verdict } from './verdict.js';

export interface ClusterSettings {
  readonly checkout: string;
  readonly dataPath: string;
  readonly engine: string;
  readonly logsPath: string;
  /** Whether the first group begins at a high slot and revision. */
  readonly isOld: boolean;
  readonly isInContainer: boolean;
  /** Flags of all replicas. */
  readonly flags: readonly string[];
}

/** Owns all processes of a seed. */
export class Cluster {
  /** The voters of each group. */
  readonly groups: Replica[][] = [];
  readonly #processes: SynodProcess[] = [];
  #ports: number[] = [];

  constructor(
    readonly settings: ClusterSettings,
    private readonly verdict: Verdict,
  ) {}

  get replicas(): Replica[] {
    return this.groups.flat();
  }

  get firstGroup(): Replica[] {
    return this.groups[0] ?? [];
  }

  /** A loopback address that is reserved for this run, with its peer address. */
  async reserveAddress(): Promise<string> {
    if (this.#ports.length === 0) this.#ports = await freePorts(9);
    return `127.0.0.1:${String(this.#ports.shift())}`;
  }

  async startGroup(): Promise<Replica[]> {
    const addresses = [await this.reserveAddress(), await this.reserveAddress(), await this.reserveAddress()];
    const peers = addresses.map((address, index) => `${index + 1}=${peerAddressOf(address)}`).join(',');
    const nameOf = (index: number) => `replica-${this.groups.length + 1}.${index + 1}`;
    const flagsOf = (index: number) => [
      '--id',
      `${index + 1}`,
      '--peers',
      peers,
      '--engine',
      this.settings.engine,
    ];
    if (this.settings.isOld && this.groups.length === 0) {
      const file = this.pathOf('old');
      await saveOldState(file, 2 ** 32 - 100);
      for (const index of addresses.keys())
        await this.run('setup', [
          'snapshot',
          'restore',
          file,
          '--data-dir',
          this.pathOf(nameOf(index)),
          ...flagsOf(index),
        ]);
    }
    const group = addresses.map((address, index) => this.serve(nameOf(index), address, flagsOf(index)));
    this.groups.push(group);
    await Promise.all(group.map((replica) => replica.untilServing()));
    return group;
  }

  /** The name is also that of the data directory and of the log. */
  serve(name: string, address: string, ownFlags: readonly string[]): Replica {
    const words = [
      'serve',
      '--listen',
      address,
      '--data-dir',
      this.pathOf(name),
      ...ownFlags,
      ...this.settings.flags,
    ];
    return new Replica(name, address, this.verdict, () => this.launch(name, words));
  }

  pathOf(name: string): string {
    return join(this.settings.dataPath, name);
  }

  launch(name: string, words: readonly string[]): SynodProcess {
    this.verdict.signal.throwIfAborted();
    const child = new SynodProcess(
      this.settings.checkout,
      words,
      join(this.settings.logsPath, `${name}.log`),
      this.settings.isInContainer,
    );
    this.#processes.push(child);
    return child;
  }

  /** Runs a command that must succeed. */
  async run(name: string, words: readonly string[]): Promise<void> {
    const command = `synod ${words.join(' ')}`;
    this.verdict.note(command);
    const child = this.launch(name, words);
    const { exit } = await this.verdict.until(`${command} exits`, () => child.exited);
    if (exit !== 0) this.verdict.fail(`${command} has exited with ${exit}`, child.lastLines());
    this.verdict.signal.throwIfAborted();
  }

  async killAll(): Promise<void> {
    await Promise.all(this.#processes.map((child) => child.stop()));
  }
}

export const endpointsOf = (replicas: readonly Replica[]): string =>
  replicas.map(({ address }) => address).join(',');
