import { KVService as service, type TxnRequest } from '../../../gen/etcdserverpb/rpc.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import { GroupUnavailable } from '../call/errors.js';
import type { Detour, TaskRunner } from '../call/task.js';
import { LockKeys, type Changed } from '../etcd/lock-keys.js';
import { requestFor } from '../etcd/range.js';
import type { Visit } from '../etcd/shared-scans.js';
import type { WatchFeed } from '../etcd/watch-feed.js';
import type { GroupQueries } from './queries.js';
import { SpreadRange } from './spread-range.js';

/** The keys of locks and elections, in whichever group they are. A call waits at the replica that has received it. */
export class SpreadLockKeys extends LockKeys {
  constructor(
    private readonly queries: GroupQueries,
    tasks: TaskRunner,
    feed: WatchFeed,
  ) {
    super(tasks, feed);
  }

  protected override detourOf(request: TxnRequest): Detour<Changed> {
    const { router } = this.queries;
    const there = async (group: number): Promise<Changed> => {
      const { header, succeeded } = await router.call(group, service.txn, request);
      return { revision: Number(header?.revision ?? 0), succeeded };
    };
    return (refusal, { task, call }) =>
      router.follow(refusal, { here: () => this.tasks.run(task, call), there }, call.signal);
  }

  /** Waits for groups that are down. */
  override async scan(
    range: KeyRange,
    visit: Visit,
    signal: CancelSignal,
    revision?: number,
  ): Promise<number> {
    const { queries } = this;
    while (queries.local.hasLanes) {
      const share = queries.router.memory.forList(this, signal);
      try {
        const request = {
          ...requestFor({ key: range.key, end: range.end ?? `${range.key}\0` }),
          revision: BigInt(revision ?? 0),
        };
        const selected = await new SpreadRange(queries, request, share).read();
        await new TimeSlices(queries.local.clock).forEach(selected.versions, visit);
        return selected.revision;
      } catch (error) {
        if (!(error instanceof GroupUnavailable) || signal.aborted) throw error;
      } finally {
        share.end();
      }
    }
    return super.scan(range, visit, signal, revision);
  }
}
