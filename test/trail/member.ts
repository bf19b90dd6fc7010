import type { Change, ListChangesRequest, Revisions } from '../../gen/synod/trail/v1/trail.js';
import { encodeAuthors, type Caller } from '../../src/replicated-log/authors-wire.js';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import { toBinaryString } from '../../src/runtime/bytes.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { seededRandom } from '../../src/runtime/random.js';
import { SimulatedDisk } from '../../src/sim/disk/disk.js';
import { encodeCommand } from '../../src/state/parts/command.js';
import { withBatchSession } from '../../src/state/codec/encoded-write.js';
import { encodeIssuer } from '../../src/state/codec/issuer.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { oneKey, withPrefix } from '../../src/state/mvcc/key-range.js';
import type { TransactionOperation } from '../../src/state/mvcc/transaction.js';
import { clientId, type Command, type Result, type SessionOperation } from '../../src/state/operation.js';
import { spanOf } from '../../src/state/mvcc/spans.js';
import { Trail } from '../../src/trail/trail.js';
import type { WriterOptions } from '../../src/trail/writer.js';
import { FakeClock } from '../support/fake-clock.js';
import { chunksOf } from '../support/key-value-states.js';

export const startMs = Date.parse('2027-01-05T12:00:00Z');
export const deploy: Caller = { user: 'deploy', address: '10.0.3.7' };

export const write = (operation: SessionOperation, requestId?: string): Command => ({
  kind: 'store-write',
  session: undefined,
  operation,
  ...(requestId !== undefined && { requestId }),
});

export const putOf = (key: string, value = 'value', lease?: string): TransactionOperation => ({
  kind: 'put',
  key,
  value,
  lease,
  keepsLease: false,
});

export const transaction = (...success: TransactionOperation[]): Command =>
  write({ kind: 'transaction', transaction: { compares: [], success, failure: [] } });

export const put = (key: string, value?: string): Command => transaction(putOf(key, value));

export type Line = Record<string, unknown> & { type: string; revision: number };

interface Batch {
  readonly commands: readonly Uint8Array[];
  readonly authors: Uint8Array | undefined;
}

/** A state machine with a trail on a simulated disk, and the log that a restart replays. */
export class Member {
  readonly clock = new FakeClock();
  disk = new SimulatedDisk(seededRandom(1));
  machine!: KeyValueStateMachine;
  trail!: Trail;
  readonly log: Batch[] = [];
  #snapshot: Uint8Array[] | undefined;

  private constructor(public options: Partial<WriterOptions>) {}

  static async start(options: Partial<WriterOptions> = {}): Promise<Member> {
    const member = new Member(options);
    await member.restart(member.disk);
    member.apply([{ kind: 'open-session', idOffset: 0 }]);
    return member;
  }

  get revision(): number {
    return this.machine.versions.revision;
  }

  async restart(disk = this.disk.remount()): Promise<void> {
    this.disk = disk;
    this.trail = new Trail({
      disk,
      limitBytes: 2 ** 30,
      queueBytes: 2 ** 24,
      identity: { cluster: 'cluster', member: 1, directory: 'first' },
      logFrame: () => this.log.length,
      recoveredLogFrame: this.log.length,
      clock: this.clock,
      unixTimeMs: () => startMs + this.clock.now(),
      logger: silentLogger,
      ...this.options,
    });
    this.machine = new KeyValueStateMachine({
      sessionParameters: defaultSessionParameters,
      slotObserver: this.trail.recorder,
    });
    if (this.#snapshot !== undefined) this.install(this.#snapshot);
    await this.run(this.trail.open());
    for (const batch of this.log.slice((this.machine.applied ?? -1) + 1)) this.#apply(batch);
  }

  install(chunks: readonly Uint8Array[]): void {
    const builder = this.machine.builder();
    for (const chunk of chunks) builder.take(chunk);
    builder.finish();
    builder.install();
  }

  /** Later restarts begin with the present state. */
  async snapshot(): Promise<void> {
    this.#snapshot = chunksOf(this.machine);
    await this.run(this.trail.sync());
  }

  /** @param timeMs null for a batch without authors */
  apply(
    commands: readonly Command[],
    caller: Caller | null = deploy,
    timeMs: number | null = startMs + this.clock.now(),
  ): Result[] {
    const sequence = this.log.length;
    const session = { clientId: clientId(1), sequence, acknowledgedThrough: sequence - 1 };
    const issuer = encodeIssuer({ fence: this.machine.administration.fence, user: '' });
    const first = commands.findIndex(({ kind }) => kind === 'store-write');
    const batch = {
      commands: commands
        .map((command) => Buffer.concat([issuer, encodeCommand(command)]))
        .map((bytes, index) => (index === first ? withBatchSession(bytes, session) : bytes)),
      authors:
        timeMs === null
          ? undefined
          : encodeAuthors({ timeMs, callers: commands.map(() => caller ?? undefined) }),
    };
    this.log.push(batch);
    return this.#apply(batch);
  }

  async run<Value>(work: Promise<Value>): Promise<Value> {
    let isSettled = false;
    void Promise.allSettled([work]).then(() => (isSettled = true));
    await this.clock.runUntil(() => isSettled, 2 ** 40);
    return work;
  }

  pass(ms: number): Promise<void> {
    return this.run(this.clock.sleep(ms));
  }

  get text(): string {
    return this.disk
      .fileNames()
      .map((name) => Buffer.from(this.disk.fileContent(name)).toString())
      .join('');
  }

  async lines(...types: string[]): Promise<Line[]> {
    await this.run(this.trail.writer.flush());
    const all = this.text
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as Line);
    return all.filter(({ type }) => types.includes(type));
  }

  /** Reads all pages. */
  async search(
    key: string,
    fields: Partial<ListChangesRequest> = {},
  ): Promise<{ changes: Change[]; gaps: Revisions[] }> {
    const found = { changes: [] as Change[], gaps: [] as Revisions[] };
    const spans = [spanOf((fields.isPrefix ? withPrefix : oneKey)(key))];
    for (let toRevision = this.revision; toRevision > 0;) {
      const revisions = { fromRevision: 0, toRevision };
      const request = { key: Buffer.from(key, 'latin1'), isPrefix: false, revisions, limit: 7, ...fields };
      const page = await this.run(this.trail.listChanges({ request, spans }, this.revision));
      found.changes.push(...page.changes);
      found.gaps.push(...page.gaps);
      toRevision = page.fromRevision - 1;
    }
    return found;
  }

  async keysWith(prefix: string): Promise<string[]> {
    const { changes } = await this.search(prefix, { isPrefix: true });
    return changes.toReversed().flatMap(({ keys }) => keys.map(({ key }) => toBinaryString(key)));
  }

  #apply({ commands, authors }: Batch): Result[] {
    const slot = (this.machine.applied ?? -1) + 1;
    const identity = { origin: replicaId(2), incarnation: incarnation('a'.repeat(32)), number: slot };
    return this.machine.apply(slot, commands, { ...identity, ...(authors && { authors }) });
  }
}
