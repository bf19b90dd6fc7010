/**
 * A history is one sequence of revisions. A cluster id does not name it, because a cluster that has lost its data starts again with the same
 * id. The first session of a store carries a random number through the log, every write needs a session, and a restore discards the
 * sessions. That number therefore identifies the history, and is equal on all members.
 */

import { hash64Bytes, Hasher } from '../runtime/hash.js';
import type { Administration } from './administration.js';
import { rootGroup } from './shards/map.js';

export interface HistoryName {
  /** Empty before the first session, in groups other than group 1, and in files that do not record it. */
  readonly id: string;
  /** Of the history from which this one was restored; empty if there is none, or it is unknown. */
  readonly parentId: string;
}

interface SessionCounters {
  readonly firstClientId: number;
}

const idOf = (text: string): string =>
  Buffer.from(hash64Bytes(new Hasher().text(text).finish())).toString('hex');

export const historyIdOf = (sessions: SessionCounters | undefined): string =>
  sessions?.firstClientId ? idOf(`${sessions.firstClientId}`) : '';

/** A data directory belongs to one history, so its incarnation names that history where an earlier release has recorded no id. */
export const historyAliasOf = (incarnation: string): string => idOf(incarnation);

export function historyOf(
  sessions: SessionCounters | undefined,
  { sharding, parentHistoryId = '' }: Administration,
): HistoryName {
  const isRoot = (sharding?.group ?? rootGroup) === rootGroup;
  return isRoot ? { id: historyIdOf(sessions), parentId: parentHistoryId } : { id: '', parentId: '' };
}
