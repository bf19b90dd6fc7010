import { RangeRequest } from '../../../gen/etcdserverpb/rpc.js';
import { GroupCall_Hold as Hold } from '../../../gen/synod/group/v1/group.js';
import { KVServiceService } from '../../../gen/synod/kv/v1/kv.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { CallError } from '../../rpc/call-error.js';
import { sessionKey } from '../../rpc/metadata.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import { rootGroup } from '../../state/shards/map.js';
import { footprintOf } from '../../state/shards/ownership.js';
import { rightsOf, type Call } from '../call/call.js';
import type { Reply } from '../call/context.js';
import type { OtherGroups, Task } from '../call/task.js';
import { Headers } from '../etcd/header.js';
import type { RangeReply } from '../call/range-reply.js';
import { encodeRange } from '../etcd/range-encoding.js';
import { rangeOf } from '../etcd/range.js';
import { Elsewhere, NotHere, SessionElsewhere } from '../call/placement.js';
import type { GroupQueries } from './queries.js';
import { holdOfRead, relay } from './relay.js';
import { otherGroupOfSession } from '../call/route.js';
import { RoutedOperations } from './routed-operations.js';
import { SharedLeases } from './shared-leases.js';
import { SpreadRange } from './spread-range.js';

/** Takes the tasks that this group does not serve to the groups that do. */
export class LinkedGroups implements OtherGroups {
  readonly leases: SharedLeases;
  readonly #headers: Headers;

  readonly detours: OtherGroups['detours'] = {
    call: (refusal, { tasks, task, call }) => {
      const gather = async (error: CallError): Promise<Reply> => {
        if (!(error instanceof Elsewhere) || task.kind !== 'read' || !task.isRange) throw error;
        return encodeRange(await this.#gather(call), new TimeSlices(this.queries.local.clock));
      };
      return refusal instanceof NotHere || refusal instanceof SessionElsewhere
        ? this.passOn(refusal, call, () => tasks.run(task, call, gather))
        : gather(refusal);
    },
    // A stream cannot be passed on, even if one group has all of its keys.
    range: (_refusal, { call }) => this.#gather(call),
    text: (refusal, { tasks, task, call }) => {
      if (task.kind !== 'text') throw refusal;
      // The other group has the same rates, but cannot notify the client that they hold a write back.
      if (task.request.kind === 'write')
        for (const { prefix } of tasks.replica.queue.rates.chargesOf(task.request.write, undefined))
          call.onHeld?.(prefix);
      return new RoutedOperations(this.queries.router, tasks, call).follow(refusal, task.request);
    },
    renewal: (refusal, { task, call }) => {
      if (task.kind !== 'renew') throw refusal;
      const { queries } = this;
      return queries.router.atRoot(
        () => queries.ask(rootGroup, { $case: 'renewal', value: task.id }),
        call.signal,
      );
    },
  };

  constructor(
    private readonly replica: ServiceBackend,
    private readonly queries: GroupQueries,
  ) {
    this.leases = new SharedLeases(queries);
    this.#headers = new Headers(replica);
  }

  get exist(): boolean {
    return this.queries.local.hasLanes;
  }

  /** Sends the bytes of a request to its group. Only the replica that the client has called follows keys that move. */
  readonly passOn = (refusal: unknown, call: Call, retry: () => Promise<Reply>): Promise<Reply> => {
    if (call.isPassedOn === true) throw refusal;
    if (refusal instanceof SessionElsewhere) return this.#relay(refusal.group, call);
    const isRead = refusal instanceof NotHere && refusal.isRead;
    // The client continues in a session of the owner (S11).
    if (call.session !== undefined && !isRead) throw refusal;
    const { router } = this.queries;
    const { method, message: request, requestId } = call;
    const here = (): Promise<Reply> => {
      if (call.requiresLeader) method.leader?.check();
      return retry();
    };
    const share = router.memory.forRelay(call.connection, call.signal);
    const there = async (group: number): Promise<Reply> => {
      const hold = isRead ? holdOfRead(share) : Hold.WRITE;
      const response = await router.links.begin(group, {
        path: method.path,
        request,
        requestId,
        hold,
        ...router.clients.of(call),
      });
      return Buffer.isBuffer(response) ? response : relay(response, share, isRead);
    };
    return router.followWithin(share, refusal, { here, there });
  };

  async #relay(group: string, call: Call): Promise<Reply> {
    const { router } = this.queries;
    const { method, message: request, requestId, metadata } = call;
    const outgoing = {
      path: method.path,
      request,
      requestId,
      session: metadata.get(sessionKey),
      hold: Hold.WRITE,
    };
    const response = await router.relay(group, outgoing, call);
    if (Buffer.isBuffer(response)) return response;
    const share = router.memory.forRelay(call.connection, call.signal);
    try {
      return await relay(response, share, false);
    } finally {
      if (!share.isKept) share.end();
    }
  }

  async relayedStateVersion(call: Call): Promise<number | undefined> {
    const group = otherGroupOfSession(call, this.replica, true);
    if (group === undefined) return undefined;
    const request = { wantsHistoryId: false };
    const description = await this.queries.router.relayShort(group, KVServiceService.describe, request, call);
    return description.stateVersion;
  }

  closeNamed(task: Task<unknown>, signal: CancelSignal): Promise<void> | undefined {
    const revision = this.#namedRevision(task);
    return revision > this.queries.local.revision ? this.queries.closeNamed(revision, signal) : undefined;
  }

  publishCompaction(): Promise<void> {
    return this.queries.router.publishCompaction();
  }

  #namedRevision(task: Task<unknown>): number {
    // `SpreadRange` closes the revision of a range.
    if (task.kind === 'read') return task.isRange ? 0 : task.revision;
    if (task.kind !== 'change') return 0;
    const { operation } = task;
    if (operation.kind === 'transaction') return footprintOf(operation.transaction).newestRevision;
    return operation.kind === 'compact' && this.queries.local.number === rootGroup ? operation.revision : 0;
  }

  /** Reads the range of a call from all of its groups. */
  async #gather(call: Call): Promise<RangeReply> {
    const request = RangeRequest.decode(call.message);
    const share = this.queries.router.memory.forList(call.connection, call.signal);
    try {
      const selected = await new SpreadRange(this.queries, request, share).read();
      // Permissions can have changed while the other groups were asked.
      rightsOf(call)?.checkRead([rangeOf(request)]);
      // The response of a stalled client still refers to this array after its share has ended.
      const versions = [...selected.versions];
      share.ended.addEventListener('abort', () => (versions.length = 0));
      share.awaitClient();
      return { ...selected, versions, header: this.#headers.encodedAt(selected.revision), memory: share };
    } catch (error) {
      share.end();
      throw error;
    }
  }
}
