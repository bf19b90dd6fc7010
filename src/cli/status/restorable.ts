import type { EndpointStatus } from '../../status/report.js';
import { formatTime } from '../archive/time.js';

/** Names the latest moment that the backups of any replica can restore. Revisions decide which that is, because clocks can be wrong. */
export function restorableLines(replicas: readonly EndpointStatus[]): string[] {
  const moments = replicas.flatMap((replica) =>
    replica.reachable && replica.restorable ? { ...replica.restorable, id: replica.id } : [],
  );
  const [latest] = moments.sort((one, other) => other.revision - one.revision || other.timeMs - one.timeMs);
  if (latest === undefined) return [];
  const time = formatTime(1000 * Math.floor(latest.timeMs / 1000));
  return [`Restorable through ${time}, revision ${latest.revision} (replica ${latest.id}).`];
}
