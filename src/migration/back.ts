/**
 * The return to etcd; state/import/freeze.ts has its replicated half. The restored etcd starts with the alarm of the freeze, and this
 * command clears it only after Synod has responded that it can never thaw. It is therefore safe to die anywhere.
 */

import { existsSync } from 'node:fs';
import { AuthService, MaintenanceService } from '../../gen/etcdserverpb/rpc.js';
import type { ApplyResponse } from '../../gen/synod/admin/v1/admin.js';
import type { ReadableFile } from '../etcd-data/bolt-reader.js';
import { withFile, writeVerified } from '../etcd-data/file.js';
import { readBack } from '../etcd-data/save.js';
import { streamCall } from '../rpc/channel.js';
import type { OpenFile } from '../runtime/files.js';
import { holdsLeases } from '../state/changeover.js';
import type { FreezeAction } from '../state/import-steps.js';
import { clearAlarm, foreignAlarm, hasAlarm, rejectsWrites } from './alarm.js';
import { compareKeys } from './compare.js';
import { importStateOf, sendStep, type Clusters } from './copy.js';
import { MigrationError, poll, withOwnSignal, type Endpoints } from './endpoints.js';
import { compareLeases, keepLeasesAlive } from './leases.js';
import type { Rehearsal } from './rehearsal.js';
import {
  clusterIdOf,
  grantedSecondsOf,
  headerOf,
  leaseIdsOf,
  overdueLeases,
  respondingClusters,
  revisionOf,
} from './reads.js';
import { withSnapshot } from './source.js';

export interface ReturnOptions extends Clusters {
  /** The member id that this run invents for the alarm, unless Synod is already frozen. */
  readonly alarmId: string;
  readonly onNote: (text: string) => void;
}

/** What this run knows of the two clusters, for the message of a failure. */
export type ReturnStanding = 'open' | 'frozen' | 'undecided' | 'handed-over';

export interface Returned {
  readonly revision: number;
  readonly keys: number;
  readonly leases: number;
  /** Those whose time had run out in etcd before this command could renew them. */
  readonly endedLeases: number;
}

const etcdResponds = 'a server responds at --to; stop it first';

function obstaclesOf(state: ApplyResponse): string[] {
  return [
    ...(state.canFence ? [] : ['a freeze needs state version 16; upgrade all replicas of Synod']),
    ...(state.hasShards
      ? ['a cluster with shards cannot be frozen; cut its clients off, and save a snapshot']
      : []),
    ...(holdsLeases(state) ? ['stop the former etcd, and run `synod migrate --confirm` first'] : []),
  ];
}

const standingOf = ({ freeze }: ApplyResponse): ReturnStanding =>
  freeze === undefined ? 'open' : freeze.successorClusterId === undefined ? 'frozen' : 'handed-over';

async function namesOf(cluster: Endpoints): Promise<string> {
  const { users } = await cluster.call(AuthService.userList, {});
  const { roles } = await cluster.call(AuthService.roleList, {});
  return JSON.stringify([users.toSorted(), roles.toSorted()]);
}

export class Return {
  /** Undefined until Synod has responded. */
  standing: ReturnStanding | undefined;

  constructor(private readonly options: ReturnOptions) {}

  /** Returns when etcd accepts writes. After the handover of an earlier run, only etcd's revision is known. @throws MigrationError */
  async run(path: string): Promise<Returned | Pick<Returned, 'revision'>> {
    const { etcd, synod } = this.options;
    const found = await this.#state();
    if (found.freeze?.successorClusterId !== undefined) {
      await this.#release(found.freeze.alarmId, found.freeze.successorClusterId);
      return { revision: await revisionOf(etcd) };
    }
    const alarmId = await this.#freezeAndSave(found, path);
    const grantedSeconds = await grantedSecondsOf(synod, await leaseIdsOf(synod));
    return withOwnSignal(etcd.signal, async (signal) => {
      await this.#awaitAlarm(etcd, alarmId);
      void keepLeasesAlive(etcd, grantedSeconds, 0, signal);
      for (const member of etcd.members) await this.#awaitAlarm(member, alarmId);
      const { revision, keys, successorClusterId } = await this.#compare(alarmId, grantedSeconds);
      const ended = await overdueLeases(etcd, grantedSeconds.keys());
      await this.#send(0, { kind: 'hand-over', alarmId, successorClusterId });
      await this.#release(alarmId, successorClusterId);
      return { revision, keys, leases: grantedSeconds.size, endedLeases: ended.length };
    });
  }

  /** Opens Synod again, and returns its revision. @throws MigrationError */
  async abort(): Promise<number> {
    const { freeze } = await this.#state();
    if (this.standing === 'handed-over') throw new MigrationError('it is too late to abort');
    if (freeze !== undefined) {
      // A fenced etcd still serves reads and renews leases, and someone may have disarmed it.
      await this.#checkNoEtcd();
      await this.#thaw(freeze.alarmId);
    }
    return revisionOf(this.options.synod);
  }

  /** Times the steps that the command takes within the pause. Changes neither cluster. */
  async rehearse(): Promise<Rehearsal> {
    const { etcd, synod } = this.options;
    const state = await this.#state();
    const obstacles = obstaclesOf(state);
    if (state.freeze !== undefined) obstacles.push('Synod is already frozen');
    else if ((await respondingClusters(etcd, true)).length > 0) obstacles.push(etcdResponds);
    const notes = [
      "the pause also includes the restore by etcd's tool, and the start of etcd",
      'sessions and login tokens do not return: a write that a client retries across the pause can run twice',
      ...(state.hasAccessFile
        ? ['the users of the access file do not return, and etcd admits their clients by its own rules']
        : []),
      ...(state.quotaCount > 0 ? [`the quotas of ${state.quotaCount} prefixes do not return`] : []),
    ];
    if (state.hasShards || state.freeze !== undefined) return { figures: {}, obstacles, notes };
    const startMs = performance.now();
    const snapshotBytes = await withSnapshot(
      synod,
      () => undefined,
      ({ bolt }) => Promise.resolve(bolt.usedBytes),
    );
    const savedMs = performance.now();
    const revision = await revisionOf(synod);
    const keys = await compareKeys(synod, synod, revision);
    const leases = (await grantedSecondsOf(synod, await leaseIdsOf(synod))).size;
    const times = {
      saveMs: Math.round(savedMs - startMs),
      compareMs: Math.round(performance.now() - savedMs),
    };
    return { figures: { revision, keys, leases, snapshotBytes, ...times }, obstacles, notes };
  }

  async #state(): Promise<ApplyResponse> {
    const state = await importStateOf(this.options.synod);
    this.standing = standingOf(state);
    return state;
  }

  async #send(number: number, action: FreezeAction): Promise<ApplyResponse> {
    this.standing = 'undecided';
    try {
      const state = await sendStep(this.options, number, action);
      this.standing = standingOf(state);
      return state;
    } catch (error) {
      if (error instanceof MigrationError && error.code === 'FAILED_PRECONDITION') await this.#state();
      throw error;
    }
  }

  /** Returns the id of the alarm. If the first snapshot fails, no etcd can have it, so Synod thaws. */
  async #freezeAndSave(found: ApplyResponse, path: string): Promise<string> {
    const { synod, alarmId: ownId, onNote } = this.options;
    const [obstacle] = obstaclesOf(found);
    if (obstacle !== undefined) throw new MigrationError(obstacle);
    if (found.freeze === undefined) {
      if (existsSync(path)) throw new MigrationError(`${path} already exists; choose another name`);
      await this.#checkNoEtcd();
    }
    const { freeze } = await this.#send(found.lastStep + 1, { kind: 'freeze', alarmId: ownId });
    if (freeze === undefined) throw new MigrationError('another command has thawed Synod');
    try {
      await this.#save(path, freeze.alarmId);
    } catch (error) {
      if (freeze.alarmId === ownId && !synod.signal.aborted) await this.#thaw(ownId);
      throw error;
    }
    onNote(`Synod is frozen: restore ${path} with etcd's own etcdutl on each member, and start etcd`);
    return freeze.alarmId;
  }

  /** Keeps the file of an earlier run, which may already be restored. */
  async #save(path: string, alarmId: string): Promise<void> {
    const { synod } = this.options;
    const { signal } = synod;
    const verify = async (file: ReadableFile): Promise<void> => {
      const { database } = await readBack(file, signal);
      if (!(await database.alarmIds()).includes(alarmId))
        throw new MigrationError(`${path} is not a snapshot of this freeze`);
    };
    if (existsSync(path)) return withFile(path, verify);
    return synod.retry(async (channel) => {
      // The call for a snapshot reports an expired token less clearly.
      await headerOf(synod);
      const write = async (handle: OpenFile): Promise<void> => {
        for await (const { blob } of streamCall(channel, MaintenanceService.snapshot)({}, { signal }))
          await handle.appendFile(blob);
      };
      await writeVerified(path, write, verify);
    });
  }

  /** Only a member that was restored from a snapshot of this freeze has its alarm. */
  async #awaitAlarm(etcd: Endpoints, alarmId: string): Promise<void> {
    const { synod, onNote } = this.options;
    const isThawed = async (): Promise<boolean> => (await this.#state()).freeze?.alarmId !== alarmId;
    const check = async (): Promise<boolean> => {
      if ((await isThawed()) || (await hasAlarm(etcd, alarmId))) return true;
      throw new MigrationError(`${etcd.name} was not restored from this snapshot, or its alarm was disarmed`);
    };
    await poll(check, (text) => onNote(`waiting: ${text}`), synod.signal);
    if (await isThawed()) throw new MigrationError('another command has thawed Synod');
  }

  /** A restore can bump the revision, so each cluster is read at its own. */
  async #compare(
    alarmId: string,
    grantedSeconds: ReadonlyMap<string, number>,
  ): Promise<{ revision: number; keys: number; successorClusterId: string }> {
    const { etcd, synod } = this.options;
    const { clusterId, revision } = await headerOf(etcd);
    if (revision < (await revisionOf(synod)))
      throw new MigrationError('etcd has a lower revision than Synod');
    const keys = await compareKeys(etcd, synod, 0);
    await compareLeases(etcd, grantedSeconds, [...grantedSeconds.keys()]);
    if ((await namesOf(synod)) !== (await namesOf(etcd)))
      throw new MigrationError('the clusters have different users or roles');
    for (const member of etcd.members) {
      const header = await headerOf(member);
      if (header.clusterId !== clusterId || header.revision !== revision)
        throw new MigrationError('the members of etcd differ; restore all with the same flags');
    }
    const problem = await foreignAlarm(etcd, alarmId);
    if (problem !== undefined) throw new MigrationError(problem);
    if (!(await rejectsWrites(etcd)))
      throw new MigrationError('etcd accepts writes; was its alarm disarmed?');
    return { revision: Number(revision), keys, successorClusterId: String(clusterId) };
  }

  async #release(alarmId: string, successorClusterId: string): Promise<void> {
    const { etcd } = this.options;
    if ((await clusterIdOf(etcd)) !== successorClusterId)
      throw new MigrationError(
        `--to does not lead to the cluster of the handover, whose id is ${successorClusterId}`,
      );
    await clearAlarm(etcd, alarmId);
    const problem = await foreignAlarm(etcd);
    if (problem !== undefined) throw new MigrationError(problem);
  }

  async #thaw(alarmId: string): Promise<void> {
    await this.#send(0, { kind: 'thaw', alarmId });
    if (this.standing !== 'open') throw new MigrationError('another command has frozen Synod again');
  }

  async #checkNoEtcd(): Promise<void> {
    if ((await respondingClusters(this.options.etcd, true)).length > 0)
      throw new MigrationError(etcdResponds);
  }
}
