import { setTimeout as sleep } from 'node:timers/promises';
import {
  ImportServiceService as importService,
  type ApplyResponse,
  type SourceSize,
} from '../../gen/synod/admin/v1/admin.js';
import { inSteps, type EtcdDatabase } from '../etcd-data/database.js';
import type { Auth } from '../state/auth/auth.js';
import { importStepToWire } from '../state/codec/administration-wire.js';
import { importStepProblem, type ImportAction } from '../state/import/steps.js';
import { initialCounters } from '../state/mvcc/store.js';
import { Backlog } from './backlog.js';
import { compareKeys } from './compare.js';
import { MigrationError, Mismatch, Refusal, type Endpoints } from './endpoints.js';
import { gapBytesAfter, gapLimitBytes, sizeOf } from './gap.js';
import { CopiedLeases } from './leases.js';
import { compactRevisionOf, headerOf, isReadable, revisionOf } from './reads.js';
import { changesAfter, compactedEarly, hasAuth, withSnapshot } from './source.js';

type CopyPhase = 'importing' | 'following' | 'comparing' | 'fencing';

export type MigrationProgress =
  | { readonly phase: 'downloading'; readonly bytes: number }
  | { readonly phase: CopyPhase; readonly revision: number; readonly lagRevisions: number };

export interface Clusters {
  readonly etcd: Endpoints;
  /** Its calls must carry the id `run`. */
  readonly synod: Endpoints;
  readonly run: string;
}

export interface MigrationOptions extends Clusters {
  /** Whether the calls to etcd have a client certificate, and those to Synod have none. */
  readonly isEtcdStricter: boolean;
  /** Whether the operator has asked for the changeover. */
  readonly isChangeoverDue: () => boolean;
  readonly onProgress: (progress: MigrationProgress) => void;
}

const pollMs = 50;
const maintenanceIntervalMs = 1000;
const maintenanceBytes = 2 ** 20;
const comparisonAttempts = 3;

/**
 * Reads the state of the import linearizably.
 * @throws Refusal if Synod has an earlier state version, which records neither etcd's users nor where the relays lead
 */
export async function importStateOf(synod: Endpoints): Promise<ApplyResponse> {
  const state = await synod.call(importService.apply, { step: undefined });
  if (!state.keepsRoutes)
    throw new Refusal(
      'this command needs state version 18; use the command of the release that the cluster runs, or run `synod finish-upgrade` on 0.8.0',
    );
  return state;
}

/** Returns the state of the import after the step. */
export const sendStep = (
  { synod, run }: Clusters,
  number: number,
  action: ImportAction,
): Promise<ApplyResponse> =>
  synod.call(importService.apply, { step: importStepToWire({ kind: 'import', run, number, action }) });

/** Whether etcd may refuse clients that Synod admits. */
export const isRestricted = async ({ etcd, isEtcdStricter }: MigrationOptions): Promise<boolean> =>
  isEtcdStricter || hasAuth(etcd);

export interface Claim {
  readonly sourceClusterId: string;
  readonly isMove: boolean;
  readonly isRestricted: boolean;
  readonly hasMismatch: boolean;
}

/** The copy of a running etcd cluster in a closed Synod cluster. Ending the watch is left to the signal of `etcd`. */
export class Copy {
  /** Called when the copy has become restricted, before it gets any further change. */
  onRestricted: (() => void) | undefined;
  /** Awaited before a snapshot is downloaded to close a gap. */
  onLargeGap: (() => Promise<void>) | undefined;
  readonly leases: CopiedLeases;
  readonly #backlog: Backlog;
  /** Resolves with the number of the last step. */
  #lastStep: Promise<number>;
  #revision: number;
  #compactRevision: number;
  #isRestricted: boolean;
  /** The last size of etcd whose revision the copy has reached. */
  #sourceSize: SourceSize | undefined;
  #measuredMs = -Infinity;
  #maintainedMs = 0;
  #unmaintainedBytes = 0;

  private constructor(
    private readonly options: MigrationOptions,
    private readonly claim: Claim,
    private readonly claimed: ApplyResponse,
  ) {
    this.#lastStep = Promise.resolve(claimed.lastStep);
    this.#revision = claimed.copiedRevision;
    this.#compactRevision = claimed.compactRevision;
    this.#isRestricted = claim.isRestricted;
    this.#sourceSize = claimed.source?.contact?.sourceSize;
    this.#backlog = new Backlog(options.etcd);
    this.leases = new CopiedLeases(options, (action) => this.send(action));
  }

  /** Takes over what an earlier run has copied. */
  static async take(options: MigrationOptions, found: ApplyResponse, claim: Claim): Promise<Copy> {
    const action = { ...claim, kind: 'claim', isTrusted: false } as const;
    const claimed = await sendStep(options, found.lastStep + 1, action);
    return new Copy(options, claim, claimed);
  }

  /** The last whole revision that Synod has. */
  get revision(): number {
    return this.#revision;
  }

  get sourceSize(): SourceSize | undefined {
    return this.#sourceSize;
  }

  get claimStep(): number | undefined {
    return this.claimed.source?.claimStep;
  }

  /**
   * Whether etcd has all revisions since the last one of the copy. Only a comparison shows that they continue it. If they are many,
   * `catchUp` takes them from a snapshot.
   */
  async canResume(): Promise<boolean> {
    return this.#revision > 0 && isReadable(this.options.etcd, this.#revision);
  }

  /** Replaces the copy by a snapshot, and returns its users. */
  importSnapshot(): Promise<Auth> {
    const { etcd, onProgress } = this.options;
    return this.#withSnapshot(async (database) => {
      const compactRevision = await database.compactRevision();
      const latest = await revisionOf(etcd);
      await this.send({ kind: 'begin', compactRevision });
      this.#revision = initialCounters.revision;
      for await (const action of inSteps(database.changes())) {
        await this.send(action);
        onProgress({ phase: 'importing', revision: this.#revision, lagRevisions: latest - this.#revision });
      }
      this.#revision = Math.max(this.#revision, compactRevision);
      this.#compactRevision = compactRevision;
    });
  }

  async followUntilChangeover(): Promise<void> {
    await this.catchUp('importing');
    while (!this.options.isChangeoverDue()) {
      await this.catchUp('following');
      await this.pause();
    }
  }

  /** Returns the number of keys. Synod checks each later change against the keys that were compared. @throws Mismatch */
  async compare(): Promise<number> {
    const { etcd, synod } = this.options;
    for (let attempt = 1; ; attempt += 1) {
      await this.catchUp('comparing');
      try {
        return await compareKeys(etcd, synod, this.#revision);
      } catch (error) {
        const isCompacted = error instanceof MigrationError && error.code === 'OUT_OF_RANGE';
        if (!isCompacted || attempt === comparisonAttempts) throw error;
      }
    }
  }

  /** etcd's present revision. @throws MigrationError if that cannot continue the copy */
  async sourceRevision(): Promise<number> {
    const { clusterId, revision } = await headerOf(this.options.etcd);
    if (String(clusterId) !== this.claim.sourceClusterId)
      throw new MigrationError('--from now leads to another cluster');
    return Number(revision);
  }

  /** Returns when Synod has the revision that etcd has now. */
  async catchUp(phase: CopyPhase): Promise<void> {
    // A snapshot would prolong a pause of the clients, who then cause no gap.
    const isPause = phase === 'fencing';
    const size = isPause ? undefined : await this.#measureSource();
    const latest = await this.sourceRevision();
    if (latest < this.#revision)
      throw new MigrationError('the revision of etcd has fallen; was it restored?');
    const hadWatch = !this.#backlog.needsWatch;
    let watchedBytes = 0;
    for (;;) {
      if (this.#backlog.needsWatch) {
        this.#backlog.waitsForRoom = isPause || (await this.#shortenGap()) > gapLimitBytes;
        this.#backlog.startAfter(this.#revision);
      }
      const lagRevisions = Math.max(0, latest - this.#revision);
      this.options.onProgress({ phase, revision: this.#revision, lagRevisions });
      const batch = lagRevisions === 0 ? undefined : await this.#backlog.take();
      if (!isPause && this.#needsMaintenance(batch !== undefined)) await this.#maintain();
      if (lagRevisions === 0) break;
      if (batch === undefined) continue;
      this.leases.noteUses(batch.changes);
      for await (const action of inSteps(batch.changes)) await this.send(action);
      this.#unmaintainedBytes += batch.bytes;
      watchedBytes += batch.bytes;
    }
    // A short round shows that the watch has closed its gap.
    if (hadWatch && watchedBytes <= gapLimitBytes / 2) this.#backlog.waitsForRoom = false;
    if (size !== undefined && size.revision >= (this.#sourceSize?.revision ?? 0)) this.#sourceSize = size;
  }

  /** @throws MigrationError unless a read in Synod returns the revision that was sent */
  async checkRevision(): Promise<void> {
    if ((await revisionOf(this.options.synod)) !== this.#revision)
      throw new MigrationError('the clusters have different revisions');
  }

  /** Hides the copy from clients that no access file identifies. */
  async restrict(): Promise<void> {
    if (this.#isRestricted) return;
    await this.send({ kind: 'report', isRestricted: true });
    this.#isRestricted = true;
    this.onRestricted?.();
  }

  /** Steps wait for their turn. After one has failed, all do. */
  send(action: ImportAction): Promise<ApplyResponse> {
    const number = this.#lastStep.then((last) => last + 1);
    const response = number.then((next) => this.#apply(next, action));
    this.#lastStep = response.then(() => number);
    this.#lastStep.catch(() => undefined);
    return response;
  }

  pause(ms = pollMs): Promise<void> {
    return sleep(Math.max(0, ms), undefined, { signal: this.options.etcd.signal });
  }

  /** Returns what etcd must read for the next watch. Each snapshot has to halve that, so steady writes cannot cause them forever. */
  async #shortenGap(): Promise<number> {
    for (let formerBytes = Infinity; ;) {
      const bytes = await gapBytesAfter(this.options.etcd, this.#revision, this.#sourceSize);
      if (bytes <= gapLimitBytes || bytes > formerBytes / 2) return bytes;
      formerBytes = bytes;
      await this.onLargeGap?.();
      await this.#withSnapshot((database) => this.#continueFrom(database));
    }
  }

  /** Keeps the copy, and adds the later changes of a snapshot. */
  async #continueFrom(database: EtcdDatabase): Promise<void> {
    const { etcd, onProgress } = this.options;
    const compactRevision = await database.compactRevision();
    if (compactRevision > this.#revision) throw compactedEarly(compactRevision);
    await this.#followCompaction(compactRevision);
    const latest = await revisionOf(etcd);
    for await (const action of inSteps(changesAfter(database, this.#revision))) {
      if (action.kind === 'changes') this.leases.noteUses(action.changes);
      await this.send(action);
      onProgress({ phase: 'importing', revision: this.#revision, lagRevisions: latest - this.#revision });
    }
  }

  /** @param copy must bring the copy to the last revision of the snapshot */
  async #withSnapshot(copy: (database: EtcdDatabase) => Promise<void>): Promise<Auth> {
    const { etcd, onProgress } = this.options;
    const compactRevision = await compactRevisionOf(etcd, 0, await revisionOf(etcd));
    const size = await sizeOf(etcd, compactRevision);
    return withSnapshot(
      etcd,
      (bytes) => onProgress({ phase: 'downloading', bytes }),
      async (database) => {
        const auth = await database.auth();
        if (auth.isEnabled) await this.restrict();
        await copy(database);
        this.#sourceSize = size;
        return auth;
      },
    );
  }

  /** Returns undefined if the last size is recent. */
  async #measureSource(): Promise<SourceSize | undefined> {
    if (performance.now() - this.#measuredMs < maintenanceIntervalMs) return undefined;
    this.#measuredMs = performance.now();
    return sizeOf(this.options.etcd, this.#compactRevision);
  }

  async #apply(number: number, action: ImportAction): Promise<ApplyResponse> {
    if (action.kind !== 'changes') return sendStep(this.options, number, action);
    // A step with a very long value would not even reach Synod.
    const problem = importStepProblem({ kind: 'import', run: this.options.run, number, action });
    if (problem !== undefined) throw new Refusal(`${problem}; change or delete that key, and compact etcd`);
    const state = await sendStep(this.options, number, action).catch((error: unknown) => {
      const isRejected = error instanceof MigrationError && error.code === 'FAILED_PRECONDITION';
      throw isRejected && /revision \d/.test(error.message) ? new Mismatch(error.message) : error;
    });
    const last = action.changes.at(-1)?.modRevision ?? 0;
    this.#revision = Math.max(this.#revision, action.isComplete ? last : last - 1);
    return state;
  }

  /** A trial shows its data, so it checks etcd's authentication before each batch. */
  #needsMaintenance(hasBatch: boolean): boolean {
    if (hasBatch && !this.claim.isMove) return true;
    const isDue = performance.now() - this.#maintainedMs >= maintenanceIntervalMs;
    return isDue || this.#unmaintainedBytes >= maintenanceBytes;
  }

  /** Follows what causes no event: authentication, and compactions. */
  async #maintain(): Promise<void> {
    const { etcd } = this.options;
    if (!this.#isRestricted && (await hasAuth(etcd))) await this.restrict();
    await this.#followCompaction(await compactRevisionOf(etcd, this.#compactRevision, this.#revision));
    this.#maintainedMs = performance.now();
    this.#unmaintainedBytes = 0;
  }

  async #followCompaction(revision: number): Promise<void> {
    if (revision <= this.#compactRevision) return;
    await this.send({ kind: 'compact', revision });
    this.#compactRevision = revision;
  }
}
