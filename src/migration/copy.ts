import { setTimeout as sleep } from 'node:timers/promises';
import { ImportServiceService as importService, type ApplyResponse } from '../../gen/synod/admin/v1/admin.js';
import { inSteps, leasesInSteps } from '../etcd-data/database.js';
import type { Auth } from '../state/auth/auth.js';
import { importStepToWire } from '../state/codec/administration-wire.js';
import type { ImportAction } from '../state/import-steps.js';
import type { ImportedChange } from '../state/mvcc/import.js';
import { initialCounters } from '../state/mvcc/store.js';
import { MigrationError, type Endpoints } from './endpoints.js';
import { compareKeys, grantedSecondsOf, leaseIdsOf, leasesWithKeys, revisionOf } from './reads.js';
import { followChanges, withSnapshot } from './source.js';

type CopyPhase = 'importing' | 'following' | 'comparing' | 'waiting' | 'fencing';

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
  /** Whether the operator has asked for the changeover. */
  readonly isChangeoverDue: () => boolean;
  readonly onProgress: (progress: MigrationProgress) => void;
}

const pollMs = 50;
const backlogLimitBytes = 32 * 1024 * 1024;
const comparisonAttempts = 3;

/** Reads the state of the import linearizably. */
export const importStateOf = (synod: Endpoints): Promise<ApplyResponse> =>
  synod.call(importService.apply, { step: undefined });

/** Returns the state of the import after the step. */
export const sendStep = (
  { synod, run }: Clusters,
  number: number,
  action: ImportAction,
): Promise<ApplyResponse> =>
  synod.call(importService.apply, { step: importStepToWire({ kind: 'import', run, number, action }) });

/** The copy of a running etcd cluster in a closed Synod cluster. Ending the watch is left to the signal of `etcd`. */
export class Copy {
  /** When `catchUp` last returned. */
  caughtUpMs = 0;
  #step: number;
  #revision: number = initialCounters.revision;
  /** What the watch has delivered, and Synod has not received yet. */
  readonly #backlog: ImportedChange[][] = [];
  #backlogBytes = 0;
  #watchFailure: { readonly error: unknown } | undefined;
  /** The granted seconds of the leases in Synod. */
  readonly #leases = new Map<string, number>();
  /** Those that a put has named since they were copied. etcd may have granted their ids again, with another time to live. */
  readonly #usedLeases = new Set<string>();

  constructor(
    private readonly options: MigrationOptions,
    lastStep: number,
  ) {
    this.#step = lastStep;
  }

  /** The revision that Synod has. */
  get revision(): number {
    return this.#revision;
  }

  get leaseCount(): number {
    return this.#leases.size;
  }

  /**
   * Imports a snapshot, and follows etcd until the changeover is due. Returns the users of the snapshot.
   * @param checkAuth gets these users before Synod is changed
   */
  async follow(checkAuth?: (auth: Auth) => void): Promise<Auth> {
    const { etcd, isChangeoverDue } = this.options;
    const auth = await this.#importSnapshot(checkAuth);
    followChanges(etcd, this.#revision, (changes) => this.#enqueue(changes)).catch(
      (error: unknown) => (this.#watchFailure = { error }),
    );
    await this.catchUp('importing');
    while (!isChangeoverDue()) {
      await this.catchUp('following');
      await this.pause();
    }
    return auth;
  }

  /** Returns the number of keys. Synod checks each later change against the keys that were compared. */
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

  /**
   * A lease without keys causes no event, so leases are listed instead of followed. Only their difference is read and sent. One that has
   * ended in etcd stays for as long as the copy has keys of it, which would otherwise never expire.
   */
  async copyLeases(): Promise<void> {
    const { etcd, synod } = this.options;
    const listed = await leaseIdsOf(etcd);
    const unknown = [...listed].filter((id) => !this.#leases.has(id) || this.#usedLeases.has(id));
    this.#usedLeases.clear();
    const granted = await grantedSecondsOf(etcd, unknown);
    for (const id of unknown) if (!granted.has(id)) listed.delete(id);
    const ended = [...this.#leases.keys()].filter((id) => !listed.has(id));
    const kept = await leasesWithKeys(synod, ended);
    const changed = [...granted]
      .filter(([id, ttlSeconds]) => this.#leases.get(id) !== ttlSeconds)
      .map(([id, ttlSeconds]) => ({ id, ttlSeconds }));
    const removed = ended.filter((id) => !kept.has(id)).map((id) => ({ id, ttlSeconds: 0 }));
    for (const action of leasesInSteps([...changed, ...removed])) await this.send(action);
    for (const { id, ttlSeconds } of changed) this.#leases.set(id, ttlSeconds);
    for (const { id } of removed) this.#leases.delete(id);
    await this.#compareLeases(changed.map(({ id }) => id));
  }

  /**
   * Returns when Synod has the revision that etcd has now.
   * @param inspect gets whole revisions before Synod does
   */
  async catchUp(
    phase: CopyPhase,
    inspect?: (changes: readonly ImportedChange[]) => Promise<void>,
  ): Promise<void> {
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
      if (this.#revision >= latest) break;
      const changes = this.#backlog.splice(0).flat();
      this.#backlogBytes = 0;
      if (changes.length === 0) {
        await this.pause();
        continue;
      }
      await inspect?.(changes);
      for (const { lease } of changes)
        if (lease !== undefined && this.#leases.has(lease)) this.#usedLeases.add(lease);
      for await (const action of inSteps(changes)) await this.send(action);
    }
    this.caughtUpMs = performance.now();
  }

  /** @throws MigrationError unless a read in Synod returns the revision that was sent */
  async checkRevision(): Promise<void> {
    if ((await revisionOf(this.options.synod)) !== this.#revision)
      throw new MigrationError('the clusters have different revisions');
  }

  async send(action: ImportAction): Promise<ApplyResponse> {
    this.#step += 1;
    const state = await sendStep(this.options, this.#step, action);
    if (action.kind === 'changes') this.#revision = action.changes.at(-1)?.modRevision ?? this.#revision;
    return state;
  }

  pause(ms = pollMs): Promise<void> {
    return sleep(Math.max(0, ms), undefined, { signal: this.options.etcd.signal });
  }

  #importSnapshot(checkAuth: ((auth: Auth) => void) | undefined): Promise<Auth> {
    const { etcd, onProgress } = this.options;
    return withSnapshot(
      etcd,
      (bytes) => onProgress({ phase: 'downloading', bytes }),
      async (database) => {
        const auth = await database.auth();
        checkAuth?.(auth);
        const compactRevision = await database.compactRevision();
        const latest = await revisionOf(etcd);
        await this.send({ kind: 'begin', compactRevision });
        for await (const action of inSteps(database.changes())) {
          await this.send(action);
          onProgress({ phase: 'importing', revision: this.#revision, lagRevisions: latest - this.#revision });
        }
        this.#revision = Math.max(this.#revision, compactRevision);
        return auth;
      },
    );
  }

  async #compareLeases(changed: readonly string[]): Promise<void> {
    const { synod } = this.options;
    const listed = await leaseIdsOf(synod);
    const granted = await grantedSecondsOf(synod, changed);
    const isSame =
      listed.size === this.#leases.size &&
      [...listed].every((id) => this.#leases.has(id)) &&
      changed.every((id) => granted.get(id) === this.#leases.get(id));
    if (!isSame) throw new MigrationError('the clusters have different leases');
  }

  async #enqueue(changes: ImportedChange[]): Promise<void> {
    this.#backlog.push(changes);
    for (const { key, value } of changes) this.#backlogBytes += key.length + value.length;
    while (this.#backlogBytes > backlogLimitBytes) await this.pause();
  }
}
