import type { GetStatusResponse } from '../../../gen/synod/inspect/v1/inspect.js';

/** What the sender of a message knows about the cluster: everything in the status of the replicas. */
export interface Facts {
  /** By the order of ids. */
  readonly statuses: readonly GetStatusResponse[];
  /** The replica in whose name the message is sent, and the one that receives it. */
  readonly from: GetStatusResponse;
  readonly to: GetStatusResponse;
}

/** The round of the leader that a replica follows; 0 without one. */
export const roundOf = ({ leader }: GetStatusResponse): number => Number(leader?.ballot.split('.')[0] ?? 0);

/**
 * Streams of a peer replace each other, so a stream in the name of a replica interrupts its real one. Connections of the leader stay
 * intact: the cluster must serve meanwhile.
 */
export function pairAwayFromLeader(
  statuses: readonly GetStatusResponse[],
): Pick<Facts, 'from' | 'to'> | undefined {
  const leader = statuses.find(({ leader }) => leader?.replicaId !== undefined)?.leader?.replicaId;
  const [from, to] = statuses.filter(({ replicaId }) => replicaId !== leader);
  return from === undefined || to === undefined ? undefined : { from, to };
}
