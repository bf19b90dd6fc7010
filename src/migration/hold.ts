// The time between the opening of Synod and the operator's confirmation that etcd is stopped.

import { setTimeout as sleep } from 'node:timers/promises';
import { AuthService } from '../../gen/etcdserverpb/rpc.js';
import type { ApplyResponse } from '../../gen/synod/admin/v1/admin.js';
import type { Auth } from '../state/auth/auth.js';
import {
  ChangeoverPhase,
  possibleLoss,
  type AuthStamp,
  type Changeover,
  type FenceObservation,
} from '../state/messages/changeover.js';
import type { FenceOptions } from './conditions.js';
import { importStateOf, sendStep } from './copy.js';
import { MigrationError, OtherMove, poll } from './endpoints.js';
import { FenceWatch, lostRevisions } from './fence-watch.js';
import { isOfCluster, look, serversAt } from './server.js';
import { mergedLoss, UserWatch } from './user-watch.js';

const wrongConfirmation =
  'etcd still responds after the confirmation, so a lock can get two holders; stop all of its members now';
const lateStop = 'etcd was still running after the confirmation, so a lock may have had two holders';
const givenUp =
  'The alarm stays as it is. If etcd is in service again, stop this Synod cluster, whose data is outdated. To keep Synod and fence etcd again, add --accept-loss';

/** Clients without a relay wait for the announcement that Synod is open. */
const firstCheckLimitMs = 1000;
const firstCheckPollMs = 5;
/** How long a confirmation waits for the watch to record that etcd has stopped. */
const recordLimitMs = 5000;
const recordPollMs = 100;

/** @throws MigrationError if a restore has replaced Synod */
function changeoverOf({ changeover }: ApplyResponse): Changeover {
  if (changeover === undefined) throw new MigrationError('Synod has no record of the fence');
  return changeover;
}

/** Writes to Synod's log what it does not have yet. */
async function record(
  options: FenceOptions,
  state: ApplyResponse,
  seen: FenceObservation,
): Promise<Changeover> {
  const known = changeoverOf(state);
  const loss = mergedLoss(known.loss, seen.loss);
  const isHolding = known.phase === ChangeoverPhase.HOLDING;
  const isSourceStopped = (isHolding ? seen.isSourceStopped : undefined) ?? known.isSourceStopped;
  if (loss === known.loss && isSourceStopped === known.isSourceStopped) return known;
  return changeoverOf(await sendStep(options, 0, { kind: 'observe', ...seen, loss: seen.loss && loss }));
}

/** Waits briefly for the first check, because the operator may stop etcd as soon as the command says so. */
async function announce(
  { synod, onNote }: FenceOptions,
  opened: Changeover,
  watch: FenceWatch,
): Promise<void> {
  const endMs = performance.now() + firstCheckLimitMs;
  while (!watch.isUnbroken && !watch.isGivenUp && performance.now() < endMs)
    await sleep(firstCheckPollMs, undefined, { signal: synod.signal });
  if (watch.isGivenUp) return;
  onNote(
    `Synod is open at revision ${opened.revision}: direct the clients to it, stop etcd for good, and then run \`synod migrate --confirm\`. Leave this command running until then`,
  );
  if (opened.loss !== undefined) onNote(`warning: ${opened.loss}`);
}

/** Before state version 18, a change of Synod's own users before this command counts as one in etcd. */
async function usersAtOpening(
  { synod }: FenceOptions,
  { sourceAuth }: Changeover,
  copied: Auth | undefined,
): Promise<AuthStamp> {
  const known = sourceAuth ?? copied;
  if (known !== undefined) return known;
  const { enabled, authRevision } = await synod.call(AuthService.authStatus, {});
  return { isEnabled: enabled, revision: Number(authRevision) };
}

/**
 * Keeps etcd fenced until the hold has ended.
 * @param copied the users of etcd, if this process has fenced it
 * @throws MigrationError unless the guarantees of the move have held
 */
export async function watchUntilConfirmed(
  options: FenceOptions,
  opened: Changeover,
  copied: Auth | undefined,
  onConfirmed: () => void,
): Promise<void> {
  const { synod, onNote } = options;
  const users = new UserWatch(opened.sourceClusterId, await usersAtOpening(options, opened, copied), copied);
  const watch = new FenceWatch(options, opened, users, copied !== undefined);
  let wasUnbroken = false;
  let recordedLoss = opened.loss;
  let warnedLoss = opened.loss;
  const isOver = async (): Promise<boolean> => {
    const { loss, isStopped, isGivenUp, isUnbroken } = watch;
    if (isUnbroken && !wasUnbroken) onNote('watching the fence until all members of etcd have stopped');
    wasUnbroken = isUnbroken;
    if (loss !== undefined && loss !== warnedLoss && !isGivenUp) onNote(`warning: ${loss}`);
    warnedLoss = loss ?? warnedLoss;
    // Two watches must not overwrite each other's description without end.
    const seen = { loss: loss === recordedLoss ? undefined : loss, isSourceStopped: isStopped };
    const state = await importStateOf(synod);
    const { phase } = await record(options, state, seen);
    recordedLoss = loss;
    return isGivenUp || phase === ChangeoverPhase.CONFIRMED;
  };
  const reporting = announce(options, opened, watch).then(() => poll(isOver, onNote, synod.signal));
  await Promise.race([watch.run(), reporting]);
  if (watch.isGivenUp) throw new OtherMove(`${watch.loss ?? ''}. ${givenUp}`);
  onConfirmed();
  await checkConfirmation(options, await importStateOf(synod), watch.loss);
}

interface Survey {
  /** The highest revision of the members that respond; undefined if none does. */
  readonly revision: number | undefined;
  /** Describes a server that may be a member; undefined if there is none. */
  readonly doubt: string | undefined;
  /** Whether the only such servers have addresses that the operator has not named. */
  readonly isDoubtUnnamed: boolean;
  /** Without recorded addresses, another cluster in `--from` shows that it is wrong. */
  readonly hasOtherCluster: boolean;
}

/** Relies on the addresses that the fence has recorded, because `--from` may be mistyped or incomplete, or name a load balancer. */
async function survey(
  { servers }: FenceOptions,
  { sourceClusterId, sourceUrls }: Changeover,
): Promise<Survey> {
  const recorded = serversAt(servers, sourceUrls);
  const members = recorded.length > 0 ? recorded : servers.named;
  const all = [...new Set([...members, ...servers.named])];
  const sightings = await Promise.all(all.map((server) => look(server)));
  const listening = members.filter((_, index) => sightings[index]?.kind === 'listens');
  const revisions = sightings
    .filter((seen) => isOfCluster(seen, sourceClusterId))
    .map(({ revision }) => revision);
  return {
    revision: revisions.length === 0 ? undefined : Math.max(...revisions),
    doubt: sightings.slice(0, members.length).find((seen) => seen.kind === 'listens')?.problem,
    isDoubtUnnamed: !listening.some((server) => servers.named.includes(server)),
    hasOtherCluster: recorded.length === 0 && sightings.some(({ kind }) => kind === 'responds'),
  };
}

/** @throws MigrationError unless the operator accepts it */
function checkNoLoss({ acceptsLoss, onNote }: FenceOptions, changeover: Changeover, remedy: string): void {
  const loss = possibleLoss(changeover);
  if (loss === undefined) return;
  if (!acceptsLoss) throw new MigrationError(`${loss}; ${remedy}`);
  onNote(`warning: ${loss}`);
}

/**
 * A command that finds the migration confirmed must not repeat a success that it knows or can see to be false.
 * @param seenLoss what the watch of this command has found
 */
export async function checkConfirmation(
  options: FenceOptions,
  state: ApplyResponse,
  seenLoss?: string,
): Promise<void> {
  const found = changeoverOf(state);
  const { revision, doubt } = await survey(options, found);
  const known = seenLoss ?? found.loss;
  const loss = revision === undefined ? known : (lostRevisions(found, revision) ?? known ?? lateStop);
  const changeover = await record(options, state, { loss });
  if (revision !== undefined)
    throw new MigrationError(loss === lateStop ? wrongConfirmation : `${loss ?? ''}; ${wrongConfirmation}`);
  // A server that refuses the call can be Synod, which may have taken over the addresses.
  if (doubt !== undefined) options.onNote(`warning: etcd may still be running: ${doubt}`);
  checkNoLoss(options, changeover, 'with --accept-loss, this command succeeds nevertheless');
}

async function awaitRecordedStop({ synod }: FenceOptions): Promise<Changeover> {
  const endMs = performance.now() + recordLimitMs;
  for (;;) {
    const changeover = changeoverOf(await importStateOf(synod));
    const isSettled = changeover.loss !== undefined || possibleLoss(changeover) === undefined;
    if (isSettled || performance.now() > endMs) return changeover;
    await sleep(recordPollMs, undefined, { signal: synod.signal });
  }
}

/** A member that has left its address may just be restarting, so only the operator can confirm. One that is there proves the operator wrong. */
export async function confirmStopped(options: FenceOptions, state: ApplyResponse): Promise<void> {
  const { acceptsLoss } = options;
  const found = changeoverOf(state);
  const { revision, doubt, isDoubtUnnamed, hasOtherCluster } = await survey(options, found);
  if (revision !== undefined) {
    const { loss } = await record(options, state, {
      loss: lostRevisions(found, revision),
      isSourceStopped: false,
    });
    const running = 'etcd still responds; stop all of its members first';
    throw new MigrationError(loss === undefined ? running : `${running}. Note that ${loss}`);
  }
  if (doubt !== undefined && !(acceptsLoss && isDoubtUnnamed))
    throw new MigrationError(
      `a server accepts connections at an address of etcd, and may be a member that is slow (${doubt}); stop it, or correct the flags for TLS`,
    );
  if (hasOtherCluster)
    throw new MigrationError(
      'another cluster responds at --from, so nothing shows that etcd is stopped; name addresses that only etcd has had',
    );
  const changeover = await awaitRecordedStop(options);
  const remedy =
    changeover.loss === undefined
      ? 'start etcd again, and stop it while `synod migrate --fence` runs. If you know that its alarm was never cleared, add --accept-loss instead'
      : "repeat in Synod what you need of etcd's changes, and then add --accept-loss";
  checkNoLoss(options, changeover, remedy);
  await sendStep(options, 0, { kind: 'confirm', acceptsLoss });
}
