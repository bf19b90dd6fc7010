/**
 * A migration with a fence stops the writes to etcd by an alarm, and only then opens this store. The log decides whether such an attempt
 * finishes or is aborted, and the alarm is cleared only after an abort, so the two stores never both accept writes.
 *
 *     (none) or ABORTED --fence--> FENCING --finish--> HOLDING --confirm--> CONFIRMED
 *                                  FENCING --abort--> ABORTED
 *
 * The alarm does not stop keep-alives. A client that still uses etcd therefore believes that it has its lease and its locks, so no
 * imported lease may expire here until the operator confirms that etcd is stopped.
 *
 * Nor does it stop reads. A replica that relays its clients to etcd therefore registers in the log first, and the store opens only after
 * each such replica has stated that its relay is closed.
 *
 * The alarm can be cleared behind the command's back. The command therefore watches etcd until it has stopped, and records what it has
 * seen. A confirmation is refused after a lapse of the fence, or without such a record, unless it accepts the loss. The alarm does not stop
 * changes of users either, so the record has their revision at the opening, with which each command compares etcd's.
 */

import { ChangeoverPhase, type Changeover, type Relays } from '../../../gen/synod/admin/v1/admin.js';
import type { Membership } from '../../replicated-log/membership.js';
import type { Lease } from '../mvcc/leases.js';

export { ChangeoverPhase, type Changeover, type Relays };
export type {
  AuthStamp,
  FenceObservation,
  Freeze,
  ImportClaim,
  ImportReport,
  ImportSource,
  RelayRoute,
  RestoredEtcd,
} from '../../../gen/synod/admin/v1/admin.js';

interface WithChangeover {
  readonly changeover?: Changeover | undefined;
}

/** Whether etcd may be fenced for an import that can still finish. */
export const isFencing = ({ changeover }: WithChangeover): boolean =>
  changeover?.phase === ChangeoverPhase.FENCING;

export const holdsLeases = ({ changeover }: WithChangeover): boolean =>
  changeover?.phase === ChangeoverPhase.HOLDING;

/** Whether an import with a fence has opened the store. */
export const hasChangedOver = (state: WithChangeover): boolean =>
  holdsLeases(state) || state.changeover?.phase === ChangeoverPhase.CONFIRMED;

/** Describes why the store may lack writes that its source has acknowledged after the fence; undefined if it cannot. */
export function possibleLoss({ loss, sourceUrls, isSourceStopped }: Changeover): string | undefined {
  const isUnwatched = sourceUrls.length > 0 && !isSourceStopped;
  return loss ?? (isUnwatched ? 'no command has watched the fence until etcd had stopped' : undefined);
}

/** A held lease neither expires nor gets a new renewal number, so its number distinguishes it from the leases that were granted here. */
export const isHeld = (state: WithChangeover, { renewal }: Lease): boolean =>
  holdsLeases(state) && renewal <= (state.changeover?.lastRenewal ?? 0);

/** The members whose relays may be open. A removed replica exits, so its removal closes its relay. */
export const openRelays = (
  { relays }: { readonly relays?: Relays | undefined },
  { replicas }: Pick<Membership, 'replicas'>,
): number[] => (relays?.replicaIds ?? []).filter((id) => replicas.some((member) => member.id === id));
