import { expect } from 'chai';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { MembersReport } from '../../../src/cli/member/members.js';
import { Clerk } from '../../../src/index.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { type CommandResult } from '../../cli/fake-terminal.js';
import { partOf } from '../../correctness/scenarios/report.js';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands, RunningCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

/** Replicas that were removed end with this code. */
export const removedCode = 79;

/** The engines for a test of members. A short run takes one of them. */
export const enginesFor = (test: string): readonly string[] => partOf(test, ['paxos', 'omnipaxos']);

/** Appends numbers to a key until it is stopped. */
class Writer {
  readonly #clerk: Clerk;
  readonly #done: Promise<void>;
  #isStopped = false;
  #written = 0;

  constructor(
    endpoints: readonly string[],
    private readonly key: string,
    private readonly onAnswer: () => void,
  ) {
    this.#clerk = new Clerk({ endpoints });
    this.#done = this.#write();
  }

  async #write(): Promise<void> {
    for (; !this.#isStopped; this.#written += 1) {
      await this.#clerk.append(this.key, `${this.#written},`, { timeoutMs: hangLimitMs });
      this.onAnswer();
      // Leaves the processor to the replicas.
      await sleep(10);
    }
  }

  /** Has no effect after `finish`. */
  async close(): Promise<void> {
    this.#isStopped = true;
    await this.#clerk.close();
    await this.#done.catch(() => undefined);
  }

  /** Checks that each answered write was executed once, and in order. */
  async finish(endpoints: readonly string[]): Promise<void> {
    await Promise.race([
      this.#done,
      until('writes are answered', hangLimitMs, () => this.#written > 50 || undefined),
    ]);
    this.#isStopped = true;
    await this.#done;
    const clerk = new Clerk({ endpoints });
    const value = await clerk.get(this.key, { timeoutMs: hangLimitMs }).finally(() => clerk.close());
    expect(value).to.equal(Array.from({ length: this.#written }, (_, number) => `${number},`).join(''));
  }
}

/** Founders under load, each a process with a directory, and replicas that join them. The clerks are given only the founders. */
export class MemberCluster {
  readonly #processes = new Map<number, RunningCommand>();
  #writers: readonly Writer[] = [];
  #isAnswered = false;

  private constructor(
    private readonly engine: string,
    private readonly directory: TemporaryDirectory,
    private readonly addresses: string[],
    private readonly founders: readonly number[],
  ) {}

  static async start(engine: string, { founders = 3, clerks = 1 } = {}): Promise<MemberCluster> {
    const addresses = (await freePorts(7)).map((port) => `127.0.0.1:${port}`);
    const ids = Array.from({ length: founders }, (_, index) => index + 1);
    const cluster = new MemberCluster(engine, await temporaryDirectory(), addresses, ids);
    try {
      for (const founder of ids.map((id) => cluster.startFounder(id))) await founder.printed('stdout', /\n/);
      await cluster.serves(...ids);
      cluster.#writers = Array.from(
        { length: clerks },
        (_, index) =>
          new Writer(addresses.slice(0, founders), `numbers ${index}`, () => (cluster.#isAnswered = true)),
      );
      await until('a write is answered', hangLimitMs, () => cluster.#isAnswered || undefined);
      return cluster;
    } catch (error) {
      await cluster.close();
      throw error;
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#writers.map((writer) => writer.close()));
    await killCommands();
    await this.directory.remove();
  }

  processOf(id: number): RunningCommand {
    return this.#processes.get(id)!;
  }

  async kill(...ids: number[]): Promise<void> {
    for (const id of ids) this.processOf(id).kill('SIGKILL');
    for (const id of ids) await this.processOf(id).exited;
  }

  /** Gives a replica an unused address for its next start. */
  move(id: number): void {
    this.addresses[id - 1] = this.addresses.pop()!;
  }

  dataOf(id: number): string {
    return join(this.directory.path, `data-${id}`);
  }

  /** The address for clients. */
  addressOf(id: number): string {
    return this.addresses[id - 1]!;
  }

  founderFlags(id: number): string[] {
    const peers = this.founders.map((peer) => `${peer}=${peerAddressOf(this.addressOf(peer))}`).join(',');
    return ['--id', String(id), '--peers', peers, '--engine', this.engine, '--data-dir', this.dataOf(id)];
  }

  startFounder(id: number): RunningCommand {
    return this.#serve(id, this.founderFlags(id));
  }

  #serve(id: number, flags: readonly string[]): RunningCommand {
    this.#processes.set(id, new RunningCommand(['serve', ...flags, '--log-level', 'silent']));
    return this.processOf(id);
  }

  /** Starts a replica that joins by the address of a member, and gets `id`. */
  async join(id: number, member: string, address = this.addressOf(id)): Promise<RunningCommand> {
    const replica = this.#serve(id, ['--join', member, '--listen', address, '--data-dir', this.dataOf(id)]);
    const [, joined] = await replica.printed('stdout', /^replica (\d+) /);
    expect(Number(joined)).to.equal(id);
    return replica;
  }

  /** Runs `synod member`. */
  member(...words: string[]): Promise<CommandResult> {
    return runClient(['member', ...words, '--endpoints', this.addresses.join(',')]);
  }

  /** Runs a `synod member` that must succeed, and returns its output. */
  async changes(...words: string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await this.member(...words);
    expect(exitCode, stderr).to.equal(0);
    return stdout;
  }

  async list(): Promise<MembersReport> {
    return JSON.parse(await this.changes('list', '--json')) as MembersReport;
  }

  async refuses(reason: RegExp, ...words: string[]): Promise<void> {
    const { exitCode, stdout, stderr } = await this.member(...words);
    expect(stderr).to.match(reason);
    expect([exitCode, stdout]).to.deep.equal([3, '']);
  }

  /** Waits until these replicas serve. */
  async serves(...ids: number[]): Promise<void> {
    const endpoints = ids.map((id) => this.addressOf(id)).join(',');
    await until(`replicas ${ids.join(', ')} serve`, hangLimitMs, async () => {
      const { stdout } = await runClient(['status', '--json', '--endpoints', endpoints]);
      const { replicas = [] } = JSON.parse(stdout) as { replicas?: { serving?: boolean }[] };
      return (replicas.length > 0 && replicas.every((replica) => replica.serving)) || undefined;
    });
  }

  /** Stops the load, and checks that each answered write was executed once. */
  async checkWrites(): Promise<void> {
    await Promise.all(this.#writers.map((writer) => writer.finish(this.addresses)));
  }
}
