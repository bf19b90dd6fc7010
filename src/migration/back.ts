/**
 * The return to etcd; state/import/freeze.ts has its replicated half. The restored etcd starts with the alarm of the freeze, and this
 * command clears it only after Synod has responded that it can never thaw. It is therefore safe to die anywhere.
 */

import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { MaintenanceService } from '../../gen/etcdserverpb/rpc.js';
import type { ApplyResponse } from '../../gen/synod/admin/v1/admin.js';
import type { Auth } from '../state/auth/auth.js';
import { holdsLeases } from '../state/messages/changeover.js';
import type { FreezeAction } from '../state/import/steps.js';
import { checkOneSynod } from './addresses.js';
import { clearAlarm, foreignAlarm, hasAlarm, rejectsWrites } from './alarm.js';
import { savedSnapshot, saveSnapshot, trySnapshot, type SnapshotContents } from './back-snapshot.js';
import { compareKeys } from './compare.js';
import { importStateOf, sendStep, type Clusters } from './copy.js';
import {
  isLoginRefusal,
  MigrationError,
  Mismatch,
  poll,
  Refusal,
  withOwnSignal,
  type Endpoints,
} from './endpoints.js';
import { LeaseKeeper } from './leases.js';
import { loginObstacle, type Login } from './login.js';
import { clusterIdOf, leaseIdsOf, overdueLeases, revisionOf } from './reads.js';
import type { Rehearsal } from './rehearsal.js';
import { relayProblem } from './relays.js';
import {
  authDifference,
  checkOneCluster,
  clientUrlsOf,
  leaseDifference,
  lineageOf,
  unnamedMembers,
} from './restored.js';
import { look, serversAt, type EtcdServers } from './server.js';

export interface ReturnOptions extends Clusters {
  /** The member id that this run invents for the alarm, unless Synod is already frozen. */
  readonly alarmId: string;
  readonly acceptsLoss: boolean;
  readonly servers: EtcdServers;
  /** That of the calls to etcd. */
  readonly login: Login;
  /** Whether the calls to Synod have a client certificate. */
  readonly hasSynodCert: boolean;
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

const choices =
  'To keep etcd as it is, run the command with --snapshot and --accept-loss, which hands over without equal stores. To discard its changes, stop etcd, and either restore it again or run --abort --accept-loss';

/** The restored etcd is no longer what the snapshot has. */
class Divergence extends Refusal {}

const recordedLossCharacters = 2000;

const defaultQuotaBytes = 2 * 2 ** 30;

function obstaclesOf(state: ApplyResponse): string[] {
  return [
    ...(state.hasShards
      ? ['a cluster with shards cannot be frozen; cut its clients off, and save a snapshot']
      : []),
    ...(holdsLeases(state) ? ['stop the former etcd, and run `synod migrate --confirm` first'] : []),
  ];
}

/** Describes a protection of Synod that the restored etcd would lack; undefined if there is none. */
function exposure(
  { hasSynodCert, login }: ReturnOptions,
  state: ApplyResponse,
  auth: Auth,
): string | undefined {
  if (auth.isEnabled) return undefined;
  if (state.hasAccessFile)
    return 'only an access file protects Synod, and its users cannot return, so anybody could read and write etcd; add them to Synod with `etcdctl user add`, and run `etcdctl auth enable`';
  return hasSynodCert && login.cert === undefined
    ? 'only client certificates protect Synod, and this command has none for etcd, so anybody might read the keys there; start etcd with --client-cert-auth, and give --to-cert. If Synod admits clients without a certificate, omit --cert'
    : undefined;
}

const standingOf = ({ freeze }: ApplyResponse): ReturnStanding =>
  freeze === undefined ? 'open' : freeze.successorClusterId === undefined ? 'frozen' : 'handed-over';

/** What does not return, and what the restored etcd needs. */
function notesOf(state: ApplyResponse, saved: SnapshotContents | undefined): string[] {
  const notes = [
    "the pause also includes the restore by etcd's tool, and the start of etcd",
    'sessions and login tokens do not return: a write that a client retries across the pause can run twice',
  ];
  if (state.hasAccessFile)
    notes.push('the users of the access file do not return, so etcd rejects their clients');
  if (state.quotaCount > 0) notes.push(`the quotas of ${state.quotaCount} prefixes do not return`);
  if (saved === undefined) return notes;
  if (saved.bytes > defaultQuotaBytes / 2)
    notes.push(`start etcd with a --quota-backend-bytes well above ${saved.bytes}`);
  if (saved.auth.isEnabled)
    notes.push('etcd before 3.5.36 lets any user change users and roles until the handover');
  if (saved.auth.users.size + saved.auth.roles.size > 0)
    notes.push('with etcd 3.4, the pause also includes a download of its snapshot, to compare the users');
  if ([...saved.grantedSeconds.keys()].some((id) => id.startsWith('-')))
    notes.push('etcd 3.4 drops the leases with negative ids; revoke them, or return to a later version');
  return notes;
}

export class Return {
  /** Undefined until Synod has responded. */
  standing: ReturnStanding | undefined;

  constructor(private readonly options: ReturnOptions) {}

  /**
   * Returns when etcd accepts writes. After the handover of an earlier run, and if the stores differ, only etcd's revision is known.
   * @throws MigrationError
   */
  async run(path: string): Promise<Returned | Pick<Returned, 'revision'>> {
    const { etcd, synod } = this.options;
    await checkOneSynod(synod);
    const found = await this.#state();
    if (found.freeze?.successorClusterId !== undefined)
      return this.#finish(found.freeze.alarmId, found.freeze.successorClusterId, path);
    await this.#checkBeforeFreeze(found, path);
    // etcd starts each lease anew, and cannot do that before the freeze.
    const freshMs = found.freeze === undefined ? performance.now() : -Infinity;
    const { alarmId, saved } = await this.#freezeAndSave(found, path);
    const keeper = new LeaseKeeper(etcd, saved.grantedSeconds, freshMs);
    return withOwnSignal(synod.signal, async (signal) => {
      await this.#awaitRestore(alarmId, saved, () => Promise.resolve([etcd]));
      void keeper.run(0, signal);
      const members = await this.#awaitRestore(alarmId, saved, () => this.#allMembers(alarmId));
      await checkOneCluster(members);
      const keys = await this.#compareOrAccept(members, alarmId, saved);
      const revision = await revisionOf(etcd);
      const successorClusterId = await clusterIdOf(etcd);
      const [wrongRelay] = await this.#relayObstacles(await this.#state(), successorClusterId);
      if (wrongRelay !== undefined) throw new MigrationError(wrongRelay);
      await this.#send(0, { kind: 'hand-over', alarmId, successorClusterId });
      await this.#release(alarmId, successorClusterId, keys === undefined ? undefined : saved.auth);
      if (keys === undefined) return { revision };
      // The pause has ended, and these calls take a time that grows with the leases.
      await keeper.renewDue(signal);
      const ended = await overdueLeases(etcd, keeper.doubtful());
      return { revision, keys, leases: saved.grantedSeconds.size, endedLeases: ended.length };
    });
  }

  /** Opens Synod again. Returns its revision, and the loss that the operator has accepted. @throws MigrationError */
  async abort(): Promise<{ revision: number; loss: string | undefined }> {
    const { synod, acceptsLoss } = this.options;
    await checkOneSynod(synod);
    const found = await this.#state();
    if (this.standing === 'handed-over') throw new MigrationError('it is too late to abort');
    const { urls = [], loss } = found.freeze?.restored ?? {};
    if (found.freeze !== undefined) {
      await this.#checkStopped(urls, found.freeze.alarmId);
      if (loss !== undefined && !acceptsLoss)
        throw new Refusal(`an earlier command has found that ${loss}. ${choices}`);
      await this.#thaw(found.freeze.alarmId);
    }
    return { revision: await revisionOf(synod), loss };
  }

  /** Times the steps that the command takes within the pause. Changes neither cluster. */
  async rehearse(path: string | undefined): Promise<Rehearsal> {
    const { synod } = this.options;
    await checkOneSynod(synod);
    const state = await this.#state();
    if (state.freeze !== undefined) {
      const obstacles = [...obstaclesOf(state), 'Synod is already frozen'];
      return { figures: {}, obstacles, notes: notesOf(state, undefined) };
    }
    const obstacles = await this.#obstacles(state, path);
    if (state.hasShards) return { figures: {}, obstacles, notes: notesOf(state, undefined) };
    const startMs = performance.now();
    const saved = await trySnapshot(synod, path === undefined ? tmpdir() : dirname(path));
    const savedMs = performance.now();
    const revision = await revisionOf(synod);
    const keys = await compareKeys(synod, synod, revision);
    const leases = (await leaseIdsOf(synod)).size;
    const saveMs = Math.round(savedMs - startMs);
    const compareMs = Math.round(performance.now() - savedMs);
    const refusal = await this.#accessObstacle(state, saved.auth);
    if (refusal !== undefined) obstacles.push(refusal);
    const figures = { revision, keys, leases, snapshotBytes: saved.bytes, saveMs, compareMs };
    return { figures, obstacles, notes: notesOf(state, saved) };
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

  /** What forbids a freeze of an open Synod. */
  async #obstacles(state: ApplyResponse, path: string | undefined): Promise<string[]> {
    const obstacles = obstaclesOf(state);
    if (path !== undefined && existsSync(path)) obstacles.push(`${path} already exists; choose another name`);
    const sightings = await Promise.all(this.options.servers.named.map((server) => look(server)));
    if (sightings.some(({ kind }) => kind !== 'absent')) obstacles.push(etcdResponds);
    return [...obstacles, ...(await this.#relayObstacles(state, undefined))];
  }

  /**
   * After the handover, each relay leads its clients to its target again.
   * @param clusterId of the restored etcd; undefined before it has started
   */
  async #relayObstacles(state: ApplyResponse, clusterId: string | undefined): Promise<string[]> {
    const { servers, acceptsLoss } = this.options;
    const target = { flag: '--to', clusterId, members: servers.named } as const;
    const problems = await Promise.all(
      state.relayRoutes.map((route) => relayProblem(servers, target, route)),
    );
    return problems.flatMap((problem) => {
      if (problem === undefined) return [];
      if (problem.isCertain) return problem.text;
      return acceptsLoss ? [] : `${problem.text}, or give --accept-loss to return without that check`;
    });
  }

  async #accessObstacle(state: ApplyResponse, auth: Auth): Promise<string | undefined> {
    return exposure(this.options, state, auth) ?? loginObstacle(this.options.login, auth);
  }

  /** Makes the checks of a dry run. Only a snapshot shows the users that etcd will have, and whether the disk has room. */
  async #checkBeforeFreeze(found: ApplyResponse, path: string): Promise<void> {
    if (found.freeze !== undefined) return;
    const [obstacle] = await this.#obstacles(found, path);
    if (obstacle !== undefined) throw new MigrationError(obstacle);
    const { auth } = await trySnapshot(this.options.synod, dirname(path));
    const refusal = await this.#accessObstacle(found, auth);
    if (refusal !== undefined) throw new MigrationError(refusal);
  }

  /** If the first snapshot fails, no etcd can have it, so Synod thaws. */
  async #freezeAndSave(
    found: ApplyResponse,
    path: string,
  ): Promise<{ alarmId: string; saved: SnapshotContents }> {
    const { synod, alarmId: ownId, onNote } = this.options;
    const { freeze } = await this.#send(found.lastStep + 1, { kind: 'freeze', alarmId: ownId });
    if (freeze === undefined) throw new MigrationError('another command has thawed Synod');
    const { alarmId } = freeze;
    if (alarmId === ownId)
      await this.#record(
        alarmId,
        this.options.servers.named.map(({ url }) => url),
      );
    const saved = await saveSnapshot(synod, path, alarmId).catch(async (error: unknown) => {
      if (alarmId === ownId && !synod.signal.aborted) await this.#thaw(ownId);
      throw error;
    });
    // An earlier release may have frozen Synod, and `auth disable` may have come between the check and the freeze.
    const exposed = exposure(this.options, found, saved.auth);
    if (exposed !== undefined) throw new MigrationError(exposed);
    const refusal = alarmId === ownId ? undefined : await loginObstacle(this.options.login, saved.auth);
    if (refusal !== undefined && !this.options.acceptsLoss) throw new MigrationError(refusal);
    onNote(`Synod is frozen: restore ${path} with etcd's own etcdutl on each member, and start etcd`);
    return { alarmId, saved };
  }

  /** Lets a later command know the restored etcd, with any `--to`, and although that etcd has stopped. */
  async #record(alarmId: string, seenUrls: readonly string[], seenLoss?: string): Promise<void> {
    const { freeze } = await this.#state();
    const urls = new Set(freeze?.restored?.urls);
    const knownCount = urls.size;
    for (const url of seenUrls) if (this.options.servers.at(url)?.suitsFlags === true) urls.add(url);
    if (urls.size === knownCount && seenLoss === undefined) return;
    const restored = { urls: [...urls], loss: seenLoss?.slice(0, recordedLossCharacters) };
    await sendStep(this.options, 0, { kind: 'observe-restored', alarmId, restored });
  }

  /** A fenced etcd still serves reads and renews leases, and someone may have disarmed it. @throws MigrationError */
  async #checkStopped(recordedUrls: readonly string[], alarmId: string): Promise<void> {
    const { servers, synod, acceptsLoss } = this.options;
    // etcd can have advertised an address that leads to Synod.
    const { header } = await synod.call(MaintenanceService.status, {});
    const all = [...new Set([...servers.named, ...serversAt(servers, recordedUrls)])];
    const sightings = await Promise.all(all.map(async (server) => ({ server, seen: await look(server) })));
    for (const { server, seen } of sightings) {
      if (seen.kind === 'responds' && seen.clusterId !== String(header?.clusterId))
        await this.#refuseAbort(server.calls, alarmId);
      const isNamed = servers.named.includes(server);
      if (seen.kind === 'listens' && (isNamed || !acceptsLoss))
        throw new Refusal(
          `a server accepts connections at an address of etcd, and may be a member that is slow (${seen.problem}); stop it, or correct the flags for etcd${isNamed ? '' : '. If it is no member, add --accept-loss'}`,
        );
    }
  }

  async #allMembers(alarmId: string): Promise<Endpoints[]> {
    const { etcd, servers } = this.options;
    // A member announces its URLs only when it has started.
    await this.#record(alarmId, await clientUrlsOf(etcd));
    return [...etcd.members, ...(await unnamedMembers(etcd, servers))];
  }

  /**
   * Waits until each member has the alarm, which only a snapshot of this freeze contains, or accepts writes. An etcd that another alarm
   * fences does no harm, so the operator can replace it meanwhile.
   */
  async #awaitRestore(
    alarmId: string,
    saved: SnapshotContents,
    find: () => Promise<Endpoints[]>,
  ): Promise<Endpoints[]> {
    const { synod, onNote } = this.options;
    let members: Endpoints[] = [];
    let refusal: MigrationError | undefined;
    const check = async (): Promise<boolean> => {
      try {
        await this.#checkFrozen(alarmId);
        members = await find();
        for (const member of members)
          if (!(await hasAlarm(member, alarmId)) && (await rejectsWrites(member)))
            throw new MigrationError(`${member.name} was not restored from this snapshot`);
      } catch (error) {
        if (!(error instanceof MigrationError)) throw error;
        if (!(error instanceof Refusal) && !isLoginRefusal(error)) throw error;
        refusal = error;
      }
      return true;
    };
    await poll(check, (text) => onNote(`waiting: ${text}`), synod.signal);
    if (refusal !== undefined) throw refusal;
    if (!this.options.acceptsLoss) await this.#checkFenced(members, alarmId, saved);
    return members;
  }

  async #checkFrozen(alarmId: string): Promise<void> {
    const { freeze } = await this.#state();
    if (freeze?.alarmId !== alarmId) throw new Refusal('another command has thawed Synod');
    if (freeze.successorClusterId !== undefined) throw new Refusal('another command has handed over');
  }

  /** On older versions of etcd, the alarm NOSPACE replaces the effect of the listed one. @throws Refusal if a member accepts writes */
  async #checkFenced(members: readonly Endpoints[], alarmId: string, saved: SnapshotContents): Promise<void> {
    for (const member of members) {
      if (await rejectsWrites(member)) continue;
      await this.#checkFrozen(alarmId);
      const cause = (await hasAlarm(member, alarmId))
        ? 'the alarm NOSPACE has replaced its fence, so it needs a higher --quota-backend-bytes'
        : 'its alarm was disarmed';
      throw await this.#divergence(member, alarmId, saved.revision, `etcd accepts writes, because ${cause}`);
    }
  }

  /** Records the writes that only etcd has. @throws Refusal if that etcd is not restored from this freeze at all */
  async #divergence(
    member: Endpoints,
    alarmId: string,
    frozenRevision: number,
    cause: string,
  ): Promise<Divergence> {
    const { hasOwnWrites, text } = await lineageOf(member, this.options.synod, frozenRevision);
    await this.#record(alarmId, await clientUrlsOf(member), hasOwnWrites ? text : undefined);
    return new Divergence(`${cause}; ${text}. ${choices}`);
  }

  /** Returns the number of keys; undefined if the operator accepts that the stores differ. @throws MigrationError */
  async #compareOrAccept(
    members: readonly Endpoints[],
    alarmId: string,
    saved: SnapshotContents,
  ): Promise<number | undefined> {
    const { synod, acceptsLoss, onNote } = this.options;
    try {
      const keys = await this.#compare(members, alarmId, saved);
      const loss = (await this.#state()).freeze?.restored?.loss;
      if (loss === undefined || acceptsLoss) return keys;
      throw new Refusal(
        `an earlier command has found that ${loss}; this etcd lacks those writes. Start the earlier one again, or discard them with --accept-loss`,
      );
    } catch (error) {
      if (!(error instanceof Divergence) || !acceptsLoss) throw error;
      // The flag does not accept a member that provably lacks writes of Synod.
      for (const member of members) await lineageOf(member, synod, saved.revision);
      onNote(`warning: ${error.message.replace(`. ${choices}`, '')}`);
      return undefined;
    }
  }

  /** Returns the number of keys. @throws MigrationError */
  async #compare(members: readonly Endpoints[], alarmId: string, saved: SnapshotContents): Promise<number> {
    const { etcd, synod } = this.options;
    const revision = await revisionOf(etcd);
    const diverged = (cause: string): Promise<Refusal> =>
      this.#divergence(etcd, alarmId, saved.revision, cause);
    if (revision < saved.revision) throw await diverged('etcd has a lower revision than Synod');
    // A restore can bump the revision, so each cluster is read at its own.
    const keys = await compareKeys(etcd, synod, 0).catch(async (error: unknown) => {
      throw error instanceof Mismatch ? await diverged(error.message) : error;
    });
    const difference = (await leaseDifference(etcd, saved)) ?? (await authDifference(etcd, saved.auth));
    await this.#checkFenced(members, alarmId, saved);
    if (difference !== undefined) throw await diverged(difference);
    for (const member of members)
      if ((await revisionOf(member)) !== revision)
        throw new MigrationError('the members of etcd differ; restore all with the same flags');
    const problem = await foreignAlarm(etcd, alarmId);
    if (problem !== undefined) throw new MigrationError(problem);
    return keys;
  }

  /** Continues after the handover of an earlier run. Any etcd with the same peers has the id of the successor, even an empty one. */
  async #finish(
    alarmId: string,
    successorClusterId: string,
    path: string,
  ): Promise<Pick<Returned, 'revision'>> {
    const { etcd, acceptsLoss } = this.options;
    const frozenRevision = await this.#frozenRevision();
    for (const member of etcd.members) {
      if ((await clusterIdOf(member)) !== successorClusterId)
        throw new MigrationError(
          `--to does not lead to the cluster of the handover, whose id is ${successorClusterId}`,
        );
      if ((await revisionOf(member)) < frozenRevision)
        throw new MigrationError(`${member.name} lacks writes of Synod; restore it from the snapshot`);
    }
    const checksUsers = !acceptsLoss && (await hasAlarm(etcd, alarmId));
    const saved = checksUsers ? await savedSnapshot(path, alarmId, etcd.signal) : undefined;
    await this.#release(alarmId, successorClusterId, saved?.auth);
    return { revision: await revisionOf(etcd) };
  }

  /** @param expected the users, which could still change between the comparison and the end of the alarm */
  async #release(alarmId: string, successorClusterId: string, expected: Auth | undefined): Promise<void> {
    const { etcd } = this.options;
    if ((await clusterIdOf(etcd)) !== successorClusterId)
      throw new MigrationError(
        `--to does not lead to the cluster of the handover, whose id is ${successorClusterId}`,
      );
    await clearAlarm(etcd, alarmId);
    const problem = await foreignAlarm(etcd);
    if (problem !== undefined) throw new MigrationError(problem);
    const difference = expected && (await authDifference(etcd, expected));
    if (difference !== undefined)
      throw new MigrationError(`during the handover, ${difference}. Check etcd's users and roles`);
  }

  async #thaw(alarmId: string): Promise<void> {
    await this.#send(0, { kind: 'thaw', alarmId });
    if (this.standing !== 'open') throw new MigrationError('another command has frozen Synod again');
  }

  /** Only the run of the last freeze can read Synod's keys. */
  async #frozenRevision(): Promise<number> {
    const { header } = await this.options.synod.call(MaintenanceService.status, {});
    return Number(header?.revision ?? 0n);
  }

  /** Says what would be lost with a responding etcd. @throws MigrationError always */
  async #refuseAbort(member: Endpoints, alarmId: string): Promise<never> {
    const responds = `${member.name} responds`;
    // A member without a majority cannot be read, and its status has what it has applied.
    const { header } = await member.call(MaintenanceService.status, {});
    const frozenRevision = await this.#frozenRevision();
    if (Number(header?.revision ?? 0n) <= frozenRevision) throw new Refusal(`${responds}; stop it first`);
    const { lastStep, freeze } = await this.#state();
    if (freeze?.alarmId !== alarmId) throw new Refusal('another command has thawed Synod');
    await this.#send(lastStep + 1, { kind: 'freeze', alarmId });
    const isFenced = (await hasAlarm(member, alarmId)) && (await rejectsWrites(member));
    const divergence = await this.#divergence(member, alarmId, frozenRevision, responds);
    const hasLoss = (await this.#state()).freeze?.restored?.loss !== undefined;
    throw isFenced && !hasLoss ? new Refusal(`${responds}; stop it first`) : divergence;
  }
}
