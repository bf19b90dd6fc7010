/**
 * A migration that stops the writes to etcd itself; state/messages/changeover.ts has its replicated half. The order of the steps makes it safe
 * to die anywhere: Synod records the fence before the alarm is raised, and the abort before the alarm is cleared. The step `finish` is the
 * only point of decision. Its outcome can be unknown, so nothing but Synod's response permits clearing the alarm.
 */

import type { ApplyResponse } from '../../gen/synod/admin/v1/admin.js';
import { initialAuth, type Auth } from '../state/auth/auth.js';
import { ChangeoverPhase, hasChangedOver, isFencing, type Changeover } from '../state/messages/changeover.js';
import { checkTwoClusters } from './addresses.js';
import { clearAlarm, foreignAlarm, hasAlarm, raiseAlarm, rejectsWrites } from './alarm.js';
import { authChanges } from './auth-changes.js';
import { accessObstacle, checkSource, silentRelay, type FenceOptions } from './conditions.js';
import { Copy, importStateOf, isRestricted, sendStep } from './copy.js';
import { MigrationError, Mismatch, withOwnSignal, type Endpoints } from './endpoints.js';
import { checkConfirmation, confirmStopped, watchUntilConfirmed } from './hold.js';
import { keepLeasesAlive } from './leases.js';
import type { FoundMember } from './members.js';
import { checkNotFrozen, targetObstacle } from './target.js';
import { clusterIdOf, leaseIdsOf, overdueLeases, respondingClusters, revisionOf } from './reads.js';
import { currentAuth, hasAuthChanged } from './source.js';

export interface Migrated {
  readonly revision: number;
  /** The number that was compared. */
  readonly keys: number;
  readonly leases: number;
  readonly users: number;
  readonly changeoverMs: number;
}

/** What this run knows of the two clusters, for the message of a failure. */
export type Standing =
  /** It has changed nothing in etcd. */
  | 'unchanged'
  /** etcd may have the alarm, and Synod may have opened. */
  | 'undecided'
  /** Synod cannot open, but etcd may still have the alarm. */
  | 'aborted'
  /** Synod cannot open, and the alarm is cleared. */
  | 'cleared'
  /** Synod is open, and holds the imported leases. */
  | 'holding'
  /** The hold has ended. */
  | 'confirmed';

/** The writes stop only once a round of catching up is this short, because the pause has one such round. */
const lagLimitMs = 500;
/** A round makes about this many calls in turn, however little it has to copy. */
const callsPerRound = 6;
/** A shorter pause costs no client its lease, and renewals would prolong it. */
const renewalDelayMs = 1000;
const relayPollMs = 10;

/** A member that does not respond within this time must not prolong the pause. The hold probes it again. */
const probeLimitMs = 1000;

class AuthChanged extends MigrationError {
  /** @param found the present users, if they are known */
  constructor(readonly found: Auth | undefined) {
    super('the users of etcd have changed during the changeover');
  }
}

export class FencedMigration {
  standing: Standing = 'unchanged';
  readonly #warnings = new Set<string>();

  constructor(private readonly options: FenceOptions) {}

  /**
   * Moves the data, and returns when the operator has confirmed that etcd is stopped. After an earlier run has opened Synod, only the
   * revision is known.
   * @param checkNewAttempt can throw before the import, unless this run continues a changeover that has left etcd fenced
   * @throws MigrationError
   */
  async run(checkNewAttempt: () => void): Promise<Migrated | Pick<Migrated, 'revision'>> {
    const state = await unfrozenStateOf(this.options.synod);
    const moved = hasChangedOver(state) ? undefined : await this.#move(state, checkNewAttempt);
    const changeover = moved?.changeover ?? state.changeover;
    if (changeover === undefined) throw new MigrationError('Synod has no record of the fence');
    if (changeover.phase === ChangeoverPhase.HOLDING) {
      this.standing = 'holding';
      await watchUntilConfirmed(this.options, changeover, moved?.auth, () => (this.standing = 'confirmed'));
    } else {
      await this.#checkNoOtherSource(changeover);
      this.standing = 'confirmed';
      await checkConfirmation(this.options, await importStateOf(this.options.synod));
    }
    return moved?.result ?? { revision: changeover.revision };
  }

  /** Ends any unfinished import, and clears its alarm. Returns the ids of the leases that have run out meanwhile. @throws MigrationError */
  async abort(): Promise<string[]> {
    const { etcd, synod } = this.options;
    this.standing = 'undecided';
    await unfrozenStateOf(synod);
    const state = await sendStep(this.options, 0, { kind: 'abort', alarmId: undefined });
    if (isFencing(state)) throw new MigrationError('another migration has begun meanwhile');
    if (!state.canBegin) {
      this.standing = standingOf(state);
      throw new MigrationError('Synod is open, so there is no migration to abort');
    }
    this.standing = 'aborted';
    const { changeover } = state;
    if (changeover !== undefined) await this.#checkSource(changeover);
    const isFenced = changeover !== undefined && (await hasAlarm(etcd, changeover.alarmId));
    const leases = isFenced ? await leaseIdsOf(etcd) : [];
    if (isFenced) await clearAlarm(etcd, changeover.alarmId);
    this.standing = isFenced ? 'cleared' : 'unchanged';
    await this.#checkNoForeignAlarm();
    return overdueLeases(etcd, leases);
  }

  /** Ends the hold on the imported leases. Returns the revision at which Synod opened. @throws MigrationError */
  async confirm(): Promise<number> {
    const state = await unfrozenStateOf(this.options.synod);
    const { changeover } = state;
    if (changeover === undefined || !hasChangedOver(state))
      throw new MigrationError('there is nothing to confirm: no migration with --fence has opened Synod');
    this.standing = standingOf(state);
    if (changeover.phase === ChangeoverPhase.HOLDING) await confirmStopped(this.options, state);
    else await checkConfirmation(this.options, state);
    return changeover.revision;
  }

  async #move(
    found: ApplyResponse,
    checkNewAttempt: () => void,
  ): Promise<{ result: Migrated; auth: Auth; changeover: Changeover | undefined }> {
    const { etcd, synod } = this.options;
    const { state, wasFenced } = await this.#endEarlierAttempt(found);
    if (!wasFenced) checkNewAttempt();
    const obstacle = targetObstacle(state);
    if (obstacle !== undefined) throw new MigrationError(obstacle);
    await checkTwoClusters(this.options);
    await this.#checkNoForeignAlarm();
    const sourceClusterId = await clusterIdOf(etcd);
    // The attempt that this run resumes has already taken the risk.
    const acceptsAuthRisk = this.options.acceptsAuthRisk || wasFenced || isFencing(found);
    const checkConditions = (): Promise<readonly FoundMember[]> =>
      this.#checkConditions(sourceClusterId, acceptsAuthRisk);
    await checkConditions();
    const claim = { sourceClusterId, isMove: true, isRestricted: await isRestricted(this.options) };
    const copy = await Copy.take(this.options, state, { ...claim, hasMismatch: false });
    const { keys, auth, members } = await this.#prepare(copy, checkConditions).catch(
      async (error: unknown) => {
        if (!(error instanceof Mismatch)) throw error;
        // The next run must not continue this copy.
        await Copy.take(this.options, await importStateOf(synod), { ...claim, hasMismatch: true });
        throw new MigrationError(`${error.message}, so the copy is discarded`);
      },
    );
    const startMs = performance.now();
    const changeover = await withOwnSignal(etcd.signal, (signal) => {
      void keepLeasesAlive(etcd, copy.leases.grantedSeconds, renewalDelayMs, signal);
      return this.#changeOver(copy, { clusterId: sourceClusterId, members }, auth);
    }).catch(async (error: unknown) => {
      if (!(error instanceof AuthChanged)) throw error;
      // The snapshot that shows the difference must not prolong the pause.
      const changes = authChanges(auth, error.found ?? (await currentAuth(etcd, auth)));
      throw new MigrationError(
        `${error.message}: ${changes ?? 'the change was undone'}. Check who has done that`,
      );
    });
    const users = auth.users.size;
    const changeoverMs = Math.round(performance.now() - startMs);
    return {
      auth,
      changeover,
      result: { revision: copy.revision, keys, leases: copy.leases.grantedSeconds.size, users, changeoverMs },
    };
  }

  /** Clients must not wait for a new comparison, so etcd accepts writes again first. */
  async #endEarlierAttempt(found: ApplyResponse): Promise<{ state: ApplyResponse; wasFenced: boolean }> {
    if (found.changeover === undefined) return { state: found, wasFenced: false };
    const { etcd, onNote } = this.options;
    const { alarmId } = found.changeover;
    if (isFencing(found)) {
      this.standing = 'undecided';
      await this.#checkSource(found.changeover);
    }
    const state = isFencing(found) ? await sendStep(this.options, 0, { kind: 'abort', alarmId }) : found;
    if (!canClear(state, alarmId)) throw new MigrationError('another run has opened Synod meanwhile');
    this.standing = 'aborted';
    const wasFenced = await hasAlarm(etcd, alarmId);
    if (wasFenced) {
      await clearAlarm(etcd, alarmId);
      onNote('the earlier attempt is aborted, and etcd accepts writes again');
    }
    this.standing = 'cleared';
    return { state, wasFenced };
  }

  /** Returns the members of etcd. @throws MigrationError */
  async #checkConditions(clusterId: string, acceptsAuthRisk: boolean): Promise<readonly FoundMember[]> {
    const { synod, onNote } = this.options;
    const options = { ...this.options, acceptsAuthRisk };
    const { obstacles, warnings, members } = await checkSource(
      options,
      await importStateOf(synod),
      clusterId,
    );
    if (obstacles.length > 0) throw new MigrationError(obstacles.join('. Also, '));
    for (const warning of warnings) {
      if (!this.#warnings.has(warning)) onNote(`warning: ${warning}`);
      this.#warnings.add(warning);
    }
    return members;
  }

  /** Does all that can be done before the pause. */
  async #prepare(
    copy: Copy,
    checkConditions: () => Promise<readonly FoundMember[]>,
  ): Promise<{ keys: number; auth: Auth; members: readonly FoundMember[] }> {
    const { etcd, synod } = this.options;
    const known = (await copy.canResume())
      ? await currentAuth(etcd, initialAuth)
      : await copy.importSnapshot();
    await this.#checkAccess(known);
    await copy.followUntilChangeover();
    const keys = await copy.compare();
    // The operator may have waited for days.
    const members = await checkConditions();
    const auth = await currentAuth(etcd, known);
    await this.#checkAccess(auth);
    await this.#checkNoForeignAlarm();
    await this.#shortenLag(copy);
    const [silent] = (await importStateOf(synod)).silentRelays;
    if (silent !== undefined) throw new MigrationError(silentRelay(silent));
    return { keys, auth, members };
  }

  async #checkAccess(auth: Auth): Promise<void> {
    const obstacle = await accessObstacle(this.options, await importStateOf(this.options.synod), auth);
    if (obstacle !== undefined) throw new MigrationError(obstacle);
  }

  async #shortenLag(copy: Copy): Promise<void> {
    await copy.leases.update();
    await copy.catchUp('comparing');
    const endMs = performance.now() + this.options.etcd.timeoutMs;
    let roundTripMs = Infinity;
    for (;;) {
      await copy.leases.update();
      const askedMs = performance.now();
      await copy.sourceRevision();
      const startMs = performance.now();
      roundTripMs = Math.min(roundTripMs, startMs - askedMs);
      await copy.catchUp('comparing');
      if (performance.now() - startMs <= lagLimitMs + callsPerRound * roundTripMs) return;
      if (performance.now() > endMs)
        throw new MigrationError('Synod does not keep up with the writes to etcd');
    }
  }

  /** The pause. Any failure aborts the attempt, unless Synod responds that it has opened. */
  async #changeOver(
    copy: Copy,
    source: { readonly clusterId: string; readonly members: readonly FoundMember[] },
    known: Auth,
  ): Promise<Changeover | undefined> {
    const { etcd, alarmId } = this.options;
    const sourceUrls = source.members.map(({ server }) => server.url);
    try {
      this.standing = 'undecided';
      await this.#awaitRelays(
        copy,
        await copy.send({ kind: 'fence', sourceClusterId: source.clusterId, alarmId, sourceUrls }),
      );
      await raiseAlarm(etcd, alarmId);
      await copy.catchUp('fencing');
      await copy.leases.update();
      const auth = await this.#finalAuth(known);
      await copy.checkRevision();
      await this.#checkFence(copy.revision, source.members);
      const { changeover } = await copy.send({ kind: 'finish', auth });
      return changeover;
    } catch (error) {
      etcd.signal.throwIfAborted();
      const changeover = await this.#abortOwn().catch((failure: unknown) => {
        if (!(failure instanceof MigrationError)) throw failure;
      });
      if (changeover === undefined) throw error;
      return changeover;
    }
  }

  /** The clients of a closed relay wait, and so never see the errors of the alarm. */
  async #awaitRelays(copy: Copy, fenced: ApplyResponse): Promise<void> {
    const { synod } = this.options;
    const endMs = performance.now() + synod.timeoutMs;
    for (let [open] = fenced.relays; open !== undefined; [open] = (await importStateOf(synod)).relays) {
      if (performance.now() > endMs) throw new MigrationError(silentRelay(open));
      await copy.pause(relayPollMs);
    }
  }

  /** A snapshot would prolong the pause, so one is taken only if etcd cannot report whether its users have changed. */
  async #finalAuth(known: Auth): Promise<Auth> {
    const { etcd } = this.options;
    const hasChanged = await hasAuthChanged(etcd, known);
    if (hasChanged === true) throw new AuthChanged(undefined);
    const found = hasChanged === false ? known : await currentAuth(etcd, known);
    if (authChanges(known, found) !== undefined) throw new AuthChanged(found);
    return found;
  }

  async #checkFence(revision: number, members: readonly FoundMember[]): Promise<void> {
    const { etcd, alarmId } = this.options;
    await this.#checkNoForeignAlarm(alarmId);
    const running = members.filter(({ response }) => response !== undefined);
    const rejections = await Promise.all([
      hasAlarm(etcd, alarmId),
      rejectsWrites(etcd),
      ...running.map(({ server }) =>
        rejectsWrites(server.calls.until(etcd.signal, probeLimitMs)).catch(() => true),
      ),
    ]);
    const holds = rejections.every(Boolean) && (await revisionOf(etcd)) === revision;
    if (!holds) throw new MigrationError('the alarm has not stopped the writes to etcd; was it disarmed?');
  }

  /** Returns the record instead if this attempt has finished. */
  async #abortOwn(): Promise<Changeover | undefined> {
    const { etcd, alarmId } = this.options;
    const state = await sendStep(this.options, 0, { kind: 'abort', alarmId });
    if (hasChangedOver(state) && state.changeover?.alarmId === alarmId) return state.changeover;
    if (!canClear(state, alarmId)) return undefined;
    this.standing = 'aborted';
    await clearAlarm(etcd, alarmId);
    // A run that has replaced this one may have its own alarm.
    this.standing = state.changeover?.alarmId === alarmId ? 'cleared' : 'unchanged';
    return undefined;
  }

  async #checkSource({ sourceClusterId }: Changeover): Promise<void> {
    if ((await clusterIdOf(this.options.etcd)) !== sourceClusterId)
      throw new MigrationError(`--from does not lead to the fenced cluster, whose id is ${sourceClusterId}`);
  }

  /** A complete migration is no success for a command that names another running cluster. */
  async #checkNoOtherSource({ sourceClusterId }: Changeover): Promise<void> {
    const own = await clusterIdOf(this.options.synod);
    const ids = await respondingClusters(this.options.etcd);
    if (ids.some((id) => id !== sourceClusterId && id !== own))
      throw new MigrationError('Synod is not empty: it has the data of another cluster. Start a new one');
  }

  async #checkNoForeignAlarm(alarmId?: string): Promise<void> {
    const problem = await foreignAlarm(this.options.etcd, alarmId);
    if (problem !== undefined) throw new MigrationError(problem);
  }
}

async function unfrozenStateOf(synod: Endpoints): Promise<ApplyResponse> {
  const state = await importStateOf(synod);
  checkNotFrozen(state);
  return state;
}

/** Whether the attempt with this alarm can never finish. Only an abort lets another attempt replace its record. */
const canClear = ({ changeover }: ApplyResponse, alarmId: string): boolean =>
  changeover !== undefined &&
  (changeover.alarmId !== alarmId || changeover.phase === ChangeoverPhase.ABORTED);

function standingOf({ changeover }: ApplyResponse): Standing {
  if (changeover?.phase === ChangeoverPhase.HOLDING) return 'holding';
  return changeover?.phase === ChangeoverPhase.CONFIRMED ? 'confirmed' : 'unchanged';
}
