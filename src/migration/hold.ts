// The time between the opening of Synod and the operator's confirmation that etcd is stopped.

import { ChangeoverPhase, type Changeover } from '../state/changeover.js';
import { hasAlarm, raiseAlarm } from './alarm.js';
import { importStateOf, sendStep, type Clusters } from './copy.js';
import { MigrationError, poll, type Endpoints } from './endpoints.js';
import { clusterIdOf, clustersAt, headerOf, respondingClusters } from './reads.js';

type OnNote = (text: string) => void;

const wrongConfirmation =
  'etcd still responds after the confirmation, so a lock can get two holders; stop all of its members now';

/** An address can lead to Synod by now, while etcd still runs at the others. @throws MigrationError */
async function fencedCluster(from: Endpoints, changeover: Changeover): Promise<Endpoints> {
  if ((await clusterIdOf(from)) === changeover.sourceClusterId) return from;
  const { members } = from;
  const isFenced = await Promise.all(members.map((member) => stillResponds(member, changeover)));
  const member = members.find((_, index) => isFenced[index]);
  if (member !== undefined) return member;
  throw new MigrationError('--from no longer leads to the fenced cluster, so its alarm is not watched');
}

/** Raises the alarm again if someone has disarmed it. Describes the writes that etcd has accepted; undefined if there are none. */
async function keepFence(
  from: Endpoints,
  changeover: Changeover,
  onNote: OnNote,
): Promise<string | undefined> {
  const { sourceClusterId, alarmId, revision } = changeover;
  const etcd = await fencedCluster(from, changeover);
  if (!(await hasAlarm(etcd, alarmId))) {
    await raiseAlarm(etcd, alarmId);
    onNote("warning: etcd's alarm was disarmed, and is now raised again");
  }
  const header = await headerOf(etcd);
  return String(header.clusterId) === sourceClusterId && Number(header.revision) > revision
    ? `etcd has accepted writes while its alarm was disarmed: Synod lacks its revisions ${revision + 1} to ${header.revision}`
    : undefined;
}

/** Keeps etcd fenced until the hold has ended. Describes what has broken the guarantees of the move; undefined if nothing has. */
export async function watchUntilConfirmed(
  { etcd, synod, onNote }: Clusters & { readonly onNote: OnNote },
  changeover: Changeover,
): Promise<string | undefined> {
  onNote(
    `Synod is open at revision ${changeover.revision}: direct the clients to it, stop etcd for good, and then run \`synod migrate --confirm\``,
  );
  let loss: string | undefined;
  const watchEtcd = async (): Promise<boolean> => {
    const found = await keepFence(etcd, changeover, onNote);
    if (found !== undefined && found !== loss) onNote(`warning: ${found}`);
    loss = found ?? loss;
    return false;
  };
  const isConfirmed = async (): Promise<boolean> =>
    (await importStateOf(synod)).changeover?.phase === ChangeoverPhase.CONFIRMED;
  // A call to a stopped etcd takes until its timeout, so neither check waits for the other. The signal of `etcd` ends the first.
  await Promise.race([poll(watchEtcd, onNote, etcd.signal), poll(isConfirmed, onNote, synod.signal)]);
  // A confirmation with a mistyped --from finds no etcd, but this command has reached etcd at its addresses.
  if (!(await stillResponds(etcd, changeover))) return loss;
  return loss === undefined ? wrongConfirmation : `${loss}; ${wrongConfirmation}`;
}

const stillResponds = async (etcd: Endpoints, { sourceClusterId }: Changeover): Promise<boolean> =>
  (await clustersAt(etcd)).includes(sourceClusterId);

/** A command that finds the migration confirmed must not repeat a success that it can see to be false. */
export async function checkConfirmation(
  { etcd, onNote }: Clusters & { readonly onNote: OnNote },
  changeover: Changeover,
): Promise<void> {
  if (await stillResponds(etcd, changeover)) throw new MigrationError(wrongConfirmation);
  // A server that refuses the call can be Synod, which may have taken over the addresses.
  await respondingClusters(etcd, true).catch((error: unknown) => {
    if (!(error instanceof MigrationError)) throw error;
    onNote(`warning: etcd may still be running: ${error.message}`);
  });
}

/** A member that does not respond may just be restarting, so only the operator can confirm. One that responds proves the operator wrong. */
export async function confirmStopped(clusters: Clusters, { sourceClusterId }: Changeover): Promise<void> {
  const ids = await respondingClusters(clusters.etcd, true);
  if (ids.includes(sourceClusterId))
    throw new MigrationError('etcd still responds; stop all of its members first');
  if (ids.length > 0)
    throw new MigrationError(
      'another cluster responds at --from, so nothing shows that etcd is stopped; name addresses that only etcd has had',
    );
  await sendStep(clusters, 0, { kind: 'confirm' });
}
