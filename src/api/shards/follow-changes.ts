import type { FollowChanges } from '../../replica/change-follower.js';
import { everyKey } from '../../state/mvcc/key-range.js';
import { lengthenHistory } from '../call/availability.js';
import { internalCall } from '../call/call.js';
import type { TaskRunner } from '../call/task.js';
import { ChangesCompacted } from '../etcd/large-revision.js';
import { batchLimitBytes, type Watcher } from '../etcd/watch-feed.js';
import { hashAllGroups } from './backup.js';
import type { GroupQueries } from './queries.js';
import type { RoutedFeed } from './routed-feed.js';

const retryMs = 1000;

/** Lets the replica itself watch all keys, as a client would. */
export const followChanges =
  (tasks: TaskRunner, feed: RoutedFeed, queries: GroupQueries): FollowChanges =>
  async (after, receiver, signal) => {
    const barrier = (): Promise<{ readonly revision: number }> =>
      tasks.replica.frontend.read(false, { signal });
    await barrier();
    // After a restart, the changes since the last one that was received come from the history.
    await lengthenHistory(tasks, internalCall());
    const start = await feed.prepare(everyKey, after === undefined ? 0 : after + 1, signal);
    const { revision, compactRevision } = start ?? tasks.replica.view();
    const afterRevision = after ?? revision;
    let isClosed = false;
    const resumeAfter = async (reading: Promise<void>, largeRevision: number): Promise<void> => {
      try {
        await reading;
      } catch (error) {
        feed.delete(watcher);
        if (error instanceof ChangesCompacted) {
          receiver.onCompacted();
          return;
        }
        // The keys have moved, or their group is unavailable. The feed looks for the revision again.
        watcher.next = largeRevision;
        await queries.local.clock.sleep(retryMs, signal);
      }
      if (!isClosed && !signal.aborted) feed.add(watcher);
    };
    const watcher: Watcher = {
      range: everyKey,
      next: afterRevision + 1,
      accepts: () => true,
      receive: (events, through) => receiver.receive(events, through),
      large: {
        limitBytes: batchLimitBytes,
        receive(large): boolean {
          const reading = receiver.receiveLarge(large.pages(true), large.revision);
          if (reading !== undefined) void resumeAfter(reading, large.revision);
          return reading !== undefined;
        },
      },
      onCompacted: () => receiver.onCompacted(),
    };
    if (watcher.next < compactRevision) receiver.onCompacted();
    else if (!signal.aborted) feed.add(watcher);
    return {
      afterRevision,
      resume: () => feed.add(watcher),
      hashAt: (at) => hashAllGroups(queries, at, signal),
      close(): void {
        isClosed = true;
        feed.delete(watcher);
      },
      async confirm(onConfirmed): Promise<void> {
        await barrier();
        feed.requestProgress([watcher], (revision) => onConfirmed(revision));
      },
    };
  };
