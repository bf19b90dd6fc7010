import { KVService as service, type TxnRequest, type TxnResponse } from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService as sessionService } from '../../../gen/synod/kv/v1/kv.js';
import type { Caller } from '../../replicated-log/authors-wire.js';
import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import { clientId, type ClientId, type Session } from '../../state/operation.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { groupOf } from '../../state/shards/map.js';
import { callerOf } from '../call/caller.js';
import { GroupUnavailable } from '../call/errors.js';
import type { Detour, TaskRunner } from '../call/task.js';
import { LockKeys, requestOf, type Changed, type Recording } from '../etcd/lock-keys.js';
import { LockSession, lockSessionUser } from '../etcd/lock-session.js';
import { requestFor } from '../etcd/range.js';
import type { Visit } from '../etcd/shared-scans.js';
import type { WatchFeed } from '../etcd/watch-feed.js';
import type { Stub } from '../table.js';
import { NotHere, SessionElsewhere } from '../call/placement.js';
import type { GroupQueries } from './queries.js';
import { SpreadRange } from './spread-range.js';

/** A write whose conditions contradict each other. The etcd API would not log an empty transaction. */
const emptyWrite = requestOf({ key: '\0', createRevision: 0, modRevision: 1 });

const changedIn = ({ header, succeeded }: TxnResponse): Changed => ({
  revision: Number(header?.revision ?? 0),
  succeeded,
});

/** The session has recorded this refusal, so it has taken the sequence of its write (S11). */
const isRecordedNotHere = (error: unknown): boolean =>
  error instanceof CallError && error.reason === 'NOT_HERE';

/** The keys of locks and elections, in whichever group they are. A call waits at the replica that has received it. */
export class SpreadLockKeys extends LockKeys {
  /** By cluster id. */
  readonly #sessions = new Map<string, LockSession>();

  constructor(
    private readonly queries: GroupQueries,
    tasks: TaskRunner,
    feed: WatchFeed,
  ) {
    super(tasks, feed);
  }

  protected override detourOf(request: TxnRequest, recording: Recording | undefined): Detour<Changed> {
    const { router } = this.queries;
    const there = async (group: number, caller: Caller | undefined): Promise<Changed> =>
      recording === undefined
        ? changedIn(await router.call(group, service.txn, request, { caller }))
        : this.#changeRecorded(group, request, recording, caller);
    return (refusal, { task, call }) =>
      router.follow(
        refusal,
        { here: () => this.tasks.run(task, call), there: (group) => there(group, callerOf(call)) },
        call.signal,
      );
  }

  async #changeRecorded(
    number: number,
    request: TxnRequest,
    recording: Recording,
    caller: Caller | undefined,
  ): Promise<Changed> {
    const { local } = this.queries;
    const group = groupOf(mapOf(local.sharding), number);
    if (group === undefined) throw new GroupUnavailable('this replica has no current map');
    const { clusterId } = group;
    const send = async (session: Session): Promise<Changed> =>
      changedIn(await this.#call(clusterId, service.txn, request, session, caller));
    try {
      return await this.#sessionIn(clusterId).write({ ...recording, send, repeat: send });
    } catch (error) {
      // The next attempt looks for the owner again, and has another sequence.
      const isElsewhere = isRecordedNotHere(error) || error instanceof GroupUnavailable;
      throw isElsewhere ? new NotHere(local.number) : error;
    }
  }

  #sessionIn(clusterId: string): LockSession {
    const known = this.#sessions.get(clusterId);
    if (known !== undefined) return known;
    const open = async (): Promise<ClientId> =>
      clientId((await this.#call(clusterId, sessionService.openSession, {})).clientId);
    const writeNothing = (session: Session): Promise<unknown> =>
      this.#call(clusterId, service.txn, emptyWrite, session).catch((error: unknown) => {
        if (!isRecordedNotHere(error)) throw error;
      });
    const session = new LockSession({ open, writeNothing });
    this.#sessions.set(clusterId, session);
    return session;
  }

  /** Calls one group, and no other. @throws CallError */
  async #call<Request, Response>(
    clusterId: string,
    stub: Stub<Request, Response>,
    request: Request,
    session?: Session,
    caller?: Caller,
  ): Promise<Response> {
    const { local, router } = this.queries;
    const group = mapOf(local.sharding).groups.find((other) => other.clusterId === clusterId);
    if (group === undefined) throw new SessionElsewhere(clusterId);
    const outgoing = {
      path: stub.path,
      request: stub.requestSerialize(request),
      session: session && `${session.clientId} ${session.sequence} ${session.acknowledgedThrough}`,
      // A write takes turns with those of other clients. It may use the session of any owner.
      user: session === undefined ? lockSessionUser : undefined,
      isRelayed: true,
      caller,
    };
    try {
      return stub.responseDeserialize(await router.links.call(group, outgoing));
    } catch (error) {
      throw error instanceof NotHere ? new GroupUnavailable(`group ${group.number} is unavailable`) : error;
    }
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
