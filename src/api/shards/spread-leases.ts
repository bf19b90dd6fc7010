import {
  LeaseService as service,
  type LeaseGrantRequest,
  type LeaseGrantResponse,
  type LeaseRevokeRequest,
  type LeaseRevokeResponse,
  type LeaseTimeToLiveRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { TimeSlices, type Steps } from '../../runtime/time-slices.js';
import { everyKey } from '../../state/mvcc/key-range.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { ReadView } from '../../state/reads/read-view.js';
import { rootGroup } from '../../state/shards/map.js';
import { rightsOf, type Call } from '../call/call.js';
import { callerOf } from '../call/caller.js';
import { GroupUnavailable } from '../call/errors.js';
import { stateTask, unchanged } from '../call/task.js';
import { outcomeUnknown } from '../etcd/errors.js';
import { keysIn, timeToLiveTags } from '../etcd/lease-keys.js';
import { LeaseApi, readable, ttlLimitSeconds } from '../etcd/lease.js';
import { sentWithin, type EncodedReply } from '../etcd/range-encoding.js';
import { NotHere } from '../call/placement.js';
import type { SharedLeases } from './shared-leases.js';

/** The Lease service of a replica that offers shards. Group 1 owns all leases, and their keys can be in any group (S13). */
export class SpreadLeases extends LeaseApi {
  constructor(
    private readonly shared: SharedLeases,
    ...base: ConstructorParameters<typeof LeaseApi>
  ) {
    super(...base);
  }

  override async grant(request: LeaseGrantRequest, call: Call): Promise<LeaseGrantResponse> {
    // A client can see the keys of a lease vanish before its id is free.
    if (this.shared.local.hasLanes && request.ID !== 0n && request.TTL <= ttlLimitSeconds) {
      await this.tasks.run(stateTask(unchanged), call);
      if (!(await this.shared.hasEnded(String(request.ID), call.signal)))
        throw new GroupUnavailable('the earlier lease is still ending');
    }
    return super.grant(request, call);
  }

  /** The call for a lock waits at this replica, so only the grant is passed on. */
  override async grantForLock(TTL: bigint, call: Call): Promise<LeaseGrantResponse> {
    try {
      return await super.grantForLock(TTL, call);
    } catch (error) {
      if (!(error instanceof NotHere)) throw error;
      const { router } = this.shared.queries;
      return router.atRoot(
        () => router.call(rootGroup, service.leaseGrant, { TTL, ID: 0n }, { caller: callerOf(call) }),
        call.signal,
      );
    }
  }

  override async revoke(request: LeaseRevokeRequest, call: Call): Promise<LeaseRevokeResponse> {
    const response = await super.revoke(request, call);
    if (!this.shared.local.hasLanes) return response;
    if (!(await this.shared.hasEnded(String(request.ID), call.signal))) throw outcomeUnknown();
    return { header: this.headers.current };
  }

  protected override async describe(
    request: LeaseTimeToLiveRequest,
    view: ReadView,
    call: Call,
  ): Promise<EncodedReply> {
    const { local } = this.shared;
    if (!local.hasLanes || local.number === rootGroup) return super.describe(request, view, call);
    const response = await this.shared.timeToLiveAtRoot(request, call.signal);
    const keys = readable(keysIn([response], timeToLiveTags.keys, 'latin1'), rightsOf(call));
    await new TimeSlices(this.clock).forEach(keys, (key) => key && view.memory?.countKey(key));
    return sentWithin(view.memory?.keep(), { length: response.length, parts: [response] });
  }

  protected override keysOf(id: LeaseId, view: ReadView, signal: CancelSignal): Promise<Steps<string>> {
    return this.shared.local.hasLanes ? this.shared.keysOf(id, signal) : super.keysOf(id, view, signal);
  }

  protected override list(view: ReadView, call: Call): Promise<EncodedReply> {
    const { local } = this.shared;
    if (local.hasLanes) {
      rightsOf(call)?.checkRead([everyKey]);
      if (local.number !== rootGroup) throw new NotHere(rootGroup, true);
    }
    return super.list(view, call);
  }
}
