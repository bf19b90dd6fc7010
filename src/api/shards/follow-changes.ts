import type { FollowChanges } from '../../replica/change-follower.js';
import { everyKey } from '../../state/mvcc/key-range.js';
import { lengthenHistory } from '../call/availability.js';
import { internalCall } from '../call/call.js';
import type { TaskRunner } from '../call/task.js';
import type { Watcher } from '../etcd/watch-feed.js';
import type { RoutedFeed } from './routed-feed.js';

/** Lets the replica itself watch all keys, as a client would. */
export const followChanges =
  (tasks: TaskRunner, feed: RoutedFeed): FollowChanges =>
  async (after, receiver, signal) => {
    const barrier = (): Promise<{ readonly revision: number }> =>
      tasks.replica.frontend.read(false, { signal });
    await barrier();
    // After a restart, the changes since the last one that was received come from the history.
    await lengthenHistory(tasks, internalCall());
    const start = await feed.prepare(everyKey, after === undefined ? 0 : after + 1, signal);
    const { revision, compactRevision } = start ?? tasks.replica.view();
    const afterRevision = after ?? revision;
    const watcher: Watcher = {
      range: everyKey,
      next: afterRevision + 1,
      accepts: () => true,
      receive: (events, through) => receiver.receive(events, through),
      onCompacted: () => receiver.onCompacted(),
    };
    if (watcher.next < compactRevision) receiver.onCompacted();
    else if (!signal.aborted) feed.add(watcher);
    return {
      afterRevision,
      resume: () => feed.add(watcher),
      close: () => feed.delete(watcher),
      async confirm(onConfirmed): Promise<void> {
        await barrier();
        const spread = feed.spread.get(watcher);
        spread?.requestProgress(onConfirmed);
        const reached = spread === undefined ? feed.progressOf([watcher]) : undefined;
        if (reached !== undefined) onConfirmed(reached);
      },
    };
  };
