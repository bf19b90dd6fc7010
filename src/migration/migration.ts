import { setTimeout as sleep } from 'node:timers/promises';
import { ImportServiceService as importService } from '../../gen/synod/admin/v1/admin.js';
import { inSteps, leasesInSteps } from '../etcd-data/database.js';
import type { Auth } from '../state/auth/auth.js';
import { importStepToWire } from '../state/codec/administration-wire.js';
import type { ImportAction } from '../state/import-steps.js';
import type { ImportedChange } from '../state/mvcc/import.js';
import { initialCounters } from '../state/mvcc/store.js';
import { MigrationError, type Endpoints } from './endpoints.js';
import { compareKeys, leasesOf, revisionOf } from './reads.js';
import { currentAuth, followChanges, withSnapshot } from './source.js';

export type MigrationProgress =
  | { readonly phase: 'downloading'; readonly bytes: number }
  | {
      readonly phase: 'importing' | 'following' | 'comparing' | 'waiting';
      readonly revision: number;
      readonly lagRevisions: number;
    };

export interface MigrationOptions {
  readonly etcd: Endpoints;
  /** Its calls must carry the id `run`. */
  readonly synod: Endpoints;
  readonly run: string;
  /** Whether the operator has cut the clients off from etcd. */
  readonly isChangeoverDue: () => boolean;
  readonly onProgress: (progress: MigrationProgress) => void;
}

export interface Migrated {
  readonly revision: number;
  /** The number that was compared. */
  readonly keys: number;
  readonly leases: number;
  readonly users: number;
  readonly changeoverMs: number;
}

const pollMs = 50;
/** etcd must have no new revision for this long before Synod opens. */
const quietMs = 1000;
const backlogLimitBytes = 32 * 1024 * 1024;

export const notEmpty =
  'Synod is not empty: it has been written to, or has leases or users. Start a new cluster';

/** Copies a running etcd cluster into an empty Synod cluster. Ending the watch is left to the signal of `etcd`. */
export class Migration {
  /** From then on, a failure leaves it unknown whether Synod is open. */
  isOpening = false;
  #step = 0;
  #revision: number = initialCounters.revision;
  /** What the watch has delivered, and Synod has not received yet. */
  readonly #backlog: ImportedChange[][] = [];
  #backlogBytes = 0;
  #watchFailure: { readonly error: unknown } | undefined;
  #leases = new Map<string, number>();

  constructor(private readonly options: MigrationOptions) {}

  /** @throws MigrationError */
  async run(): Promise<Migrated> {
    const { etcd, synod, isChangeoverDue } = this.options;
    const { lastStep, canBegin } = await synod.call(importService.apply, { step: undefined });
    if (!canBegin) throw new MigrationError(notEmpty);
    this.#step = lastStep;
    const auth = await this.#importSnapshot();
    followChanges(etcd, this.#revision, (changes) => this.#enqueue(changes)).catch(
      (error: unknown) => (this.#watchFailure = { error }),
    );
    await this.#catchUp('importing');
    while (!isChangeoverDue()) {
      await this.#catchUp('following');
      await this.#pause();
    }
    return this.#changeOver(auth);
  }

  #importSnapshot(): Promise<Auth> {
    const { etcd, onProgress } = this.options;
    return withSnapshot(
      etcd,
      (bytes) => onProgress({ phase: 'downloading', bytes }),
      async (database) => {
        const [compactRevision, latest] = [await database.compactRevision(), await revisionOf(etcd)];
        await this.#send({ kind: 'begin', compactRevision });
        for await (const action of inSteps(database.changes())) {
          await this.#send(action);
          onProgress({ phase: 'importing', revision: this.#revision, lagRevisions: latest - this.#revision });
        }
        this.#revision = Math.max(this.#revision, compactRevision);
        return database.auth();
      },
    );
  }

  async #changeOver(known: Auth): Promise<Migrated> {
    const { etcd, synod } = this.options;
    const startMs = performance.now();
    await this.#catchUp('comparing');
    let quietSinceMs = performance.now();
    const keys = await compareKeys(etcd, synod, this.#revision);
    const endMs = performance.now() + etcd.timeoutMs;
    let auth = known;
    // Leases still expire in etcd. Synod checks each later change against the keys that were compared.
    for (;;) {
      auth = await currentAuth(etcd, auth);
      await this.#copyLeases();
      await this.#pause(quietSinceMs + quietMs - performance.now());
      if ((await revisionOf(etcd)) === this.#revision) break;
      if (performance.now() > endMs)
        throw new MigrationError(
          'etcd still receives writes; cut off all of its clients before the changeover',
        );
      await this.#catchUp('waiting');
      quietSinceMs = performance.now();
    }
    if ((await revisionOf(synod)) !== this.#revision)
      throw new MigrationError('the clusters have different revisions');
    this.isOpening = true;
    await this.#send({ kind: 'finish', auth });
    return {
      revision: this.#revision,
      keys,
      leases: this.#leases.size,
      users: auth.users.size,
      changeoverMs: Math.round(performance.now() - startMs),
    };
  }

  /** A lease without keys causes no event, so leases are listed instead of followed. */
  async #copyLeases(): Promise<void> {
    const { etcd, synod } = this.options;
    const leases = await leasesOf(etcd);
    const changed = [...new Set([...leases.keys(), ...this.#leases.keys()])]
      .filter((id) => leases.get(id) !== this.#leases.get(id))
      .map((id) => ({ id, ttlSeconds: leases.get(id) ?? 0 }));
    for (const action of leasesInSteps(changed)) await this.#send(action);
    this.#leases = await leasesOf(synod);
    if (
      this.#leases.size !== leases.size ||
      [...leases].some(([id, seconds]) => this.#leases.get(id) !== seconds)
    )
      throw new MigrationError('the clusters have different leases');
  }

  /** Returns when Synod has the revision that etcd has now. */
  async #catchUp(phase: Exclude<MigrationProgress['phase'], 'downloading'>): Promise<void> {
    const latest = await revisionOf(this.options.etcd);
    if (latest < this.#revision)
      throw new MigrationError('the revision of etcd has fallen; was it restored?');
    for (;;) {
      if (this.#watchFailure !== undefined) throw this.#watchFailure.error;
      this.options.onProgress({
        phase,
        revision: this.#revision,
        lagRevisions: Math.max(0, latest - this.#revision),
      });
      if (this.#revision >= latest) return;
      const changes = this.#backlog.splice(0).flat();
      this.#backlogBytes = 0;
      if (changes.length === 0) await this.#pause();
      else for await (const action of inSteps(changes)) await this.#send(action);
    }
  }

  async #enqueue(changes: ImportedChange[]): Promise<void> {
    this.#backlog.push(changes);
    for (const { key, value } of changes) this.#backlogBytes += key.length + value.length;
    while (this.#backlogBytes > backlogLimitBytes) await this.#pause();
  }

  async #send(action: ImportAction): Promise<void> {
    const { synod, run } = this.options;
    this.#step += 1;
    await synod.call(importService.apply, {
      step: importStepToWire({ kind: 'import', run, number: this.#step, action }),
    });
    if (action.kind === 'changes') this.#revision = action.changes.at(-1)?.modRevision ?? this.#revision;
  }

  #pause(ms = pollMs): Promise<void> {
    return sleep(Math.max(0, ms), undefined, { signal: this.options.etcd.signal });
  }
}
