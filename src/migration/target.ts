// What the state of Synod forbids a trial or a move.

import type { ApplyResponse } from '../../gen/synod/admin/v1/admin.js';
import { hasChangedOver, isFencing } from '../state/messages/changeover.js';
import { OtherMove } from './endpoints.js';

/** Describes a return to etcd; undefined if there is none. */
function wayBack({ freeze }: ApplyResponse): string | undefined {
  if (freeze === undefined) return undefined;
  return freeze.successorClusterId === undefined
    ? '`synod migrate-back` has frozen Synod; finish or abort that command'
    : '`synod migrate-back` has handed over to etcd; for another move, start a new cluster';
}

/** @throws OtherMove */
export function checkNotFrozen(state: ApplyResponse): void {
  const problem = wayBack(state);
  if (problem !== undefined) throw new OtherMove(problem);
}

function otherMove(state: ApplyResponse): string | undefined {
  if (isFencing(state))
    return 'an unfinished migration has fenced etcd; run the command with --fence or --abort';
  const opened = 'a migration has already moved the data, and Synod serves';
  return wayBack(state) ?? (hasChangedOver(state) ? opened : undefined);
}

/** Describes why a new import cannot begin; undefined if it can. */
export function targetObstacle(state: ApplyResponse): string | undefined {
  const isUsed = 'Synod is not empty: it has been written to, or has leases or users. Start a new cluster';
  return otherMove(state) ?? (state.canBegin ? undefined : isUsed);
}

/** Describes why a copy that an earlier run has left must not be replaced; undefined if there is no such copy. */
export function otherSource({ source }: ApplyResponse, clusterId: string): string | undefined {
  if (source === undefined || source.clusterId === clusterId) return undefined;
  return `Synod has a copy of another cluster, whose id is ${source.clusterId}. Correct --from, or start a new Synod cluster`;
}
