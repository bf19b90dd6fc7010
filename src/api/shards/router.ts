import type { Group } from '../../../gen/synod/shard/v1/state.js';
import { ShardDuties } from '../../replica/shards/duties.js';
import type { LocalGroup } from '../../replica/shards/local-group.js';
import { CallError } from '../../rpc/call-error.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Login } from '../../state/administration.js';
import { loginToWire } from '../../state/codec/administration-wire.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { rootGroup } from '../../state/shards/map.js';
import { pauseAfterMs } from '../../state/shards/search.js';
import type { Call } from '../call/call.js';
import { GroupUnavailable } from '../call/errors.js';
import type { Stub } from '../table.js';
import { NoRoom, type CopyMemory, type CopyShare } from '../call/copy-memory.js';
import { whole, type Outgoing } from './group-stream.js';
import { GroupLinks, type ConnectToGroup } from './links.js';
import type { LongResponse } from './long-response.js';
import { NotHere, SessionElsewhere } from '../call/placement.js';
import { ClientNumbers } from './remote-clients.js';

export const searchLimitMs = 2000;
const broadcastLimitMs = 1000;

export interface Attempts<Response> {
  readonly here: () => Promise<Response>;
  readonly there: (group: number) => Promise<Response>;
}

/** Brings requests to the group that serves them. */
export class Router {
  readonly links: GroupLinks;
  readonly clients = new ClientNumbers();
  readonly #duties: ShardDuties;

  constructor(
    readonly local: LocalGroup,
    connect: ConnectToGroup,
    readonly memory: CopyMemory,
  ) {
    this.links = new GroupLinks(local, connect);
    this.#duties = new ShardDuties(local, this.links.applyIn);
  }

  /** A group outside the cluster cannot say which others exist, or what they hold. @throws CallError */
  checkInCluster(): void {
    const { absence } = this.local;
    if (absence !== undefined) throw new GroupUnavailable(absence);
  }

  /**
   * Continues a request that has failed here. A write is tried again only if it was certainly not executed.
   * @param hadAuth whether Auth was enabled when the client was checked
   * @throws CallError
   */
  async follow<Response>(
    failure: unknown,
    { here, there }: Attempts<Response>,
    signal: CancelSignal,
    hadAuth = this.links.hasAuth,
  ): Promise<Response> {
    if (!(failure instanceof NotHere)) throw failure;
    const { local } = this;
    this.checkInCluster();
    const { clock } = local.options.settings;
    const startMs = clock.now();
    local.counts.passedOn += 1;
    let { owner } = failure;
    let problem = 'the keys are moving to another group';
    for (let hop = 0; !signal.aborted && clock.now() - startMs < searchLimitMs; hop += 1) {
      const isLocal = owner === local.number;
      if (isLocal || hop > 1) await clock.sleep(pauseAfterMs(clock.now() - startMs), signal);
      // The other group would take the client for one that was checked.
      if (this.links.hasAuth && !hadAuth) throw new GroupUnavailable('authentication was enabled meanwhile');
      try {
        return await (isLocal ? here() : there(owner));
      } catch (error) {
        if (error instanceof NotHere) owner = error.owner;
        else if (
          !isLocal &&
          error instanceof CallError &&
          (error.reason === 'NOT_PROPOSED' || (error.reason === 'OUTCOME_UNKNOWN' && failure.isRead))
        ) {
          problem = `group ${owner} is unavailable`;
          // The map can have changed meanwhile.
          owner = local.number;
        } else throw error;
      }
    }
    throw new GroupUnavailable(problem);
  }

  /** As `follow`, for attempts that can throw `NoRoom`. It ends the share unless the response keeps it. */
  async followWithin<Response>(
    share: CopyShare,
    failure: unknown,
    attempts: Attempts<Response>,
  ): Promise<Response> {
    const { hasAuth } = this.links;
    try {
      // Permissions can change during a wait, so the next attempt begins here.
      for (let refusal = failure; ; refusal = new NotHere(this.local.number, true)) {
        try {
          return await this.follow(refusal, attempts, share.signal, hasAuth);
        } catch (error) {
          if (!(error instanceof NoRoom)) throw error;
          await share.waitFor(error.neededBytes);
        }
      }
    } finally {
      if (!share.isKept) share.end();
    }
  }

  /** Sends a call to the group of its session, and to no other. @param group its cluster id @throws CallError */
  async relay(group: string, outgoing: Outgoing, call: Call): Promise<Buffer | LongResponse> {
    const { local } = this;
    this.checkInCluster();
    const target = mapOf(local.sharding).groups.find(({ clusterId }) => clusterId === group);
    if (target === undefined) throw new SessionElsewhere(group);
    local.counts.passedOn += 1;
    try {
      return await this.links.begin(target, { ...outgoing, isRelayed: true, ...this.clients.of(call) });
    } catch (error) {
      // The session has not recorded this refusal, so the client must not take the write elsewhere.
      throw error instanceof NotHere ? new GroupUnavailable(`group ${target.number} is unavailable`) : error;
    }
  }

  /** As `relay`, for a method with a short response. */
  async relayShort<Request, Response>(
    group: string,
    stub: Stub<Request, Response>,
    request: Request,
    call: Call,
  ): Promise<Response> {
    const outgoing = { path: stub.path, request: stub.requestSerialize(request) };
    return stub.responseDeserialize(whole(await this.relay(group, outgoing, call)));
  }

  /** Calls a method for which this replica has checked the rights. @throws CallError */
  async call<Request, Response>(
    group: number,
    stub: Stub<Request, Response>,
    request: Request,
    client?: Pick<Outgoing, 'user' | 'caller'>,
  ): Promise<Response> {
    return stub.responseDeserialize(
      await this.links.call(group, { path: stub.path, request: stub.requestSerialize(request), ...client }),
    );
  }

  /** Makes a call that is safe to repeat to group 1, and retries it during an election there. @throws CallError */
  atRoot<Response>(call: () => Promise<Response>, signal: CancelSignal): Promise<Response> {
    if (this.local.number === rootGroup) return call();
    const failure = new NotHere(rootGroup, true);
    return this.follow(failure, { here: () => Promise.reject(failure), there: call }, signal);
  }

  /** In group 1, after a change of the map or the users. A group that is not reached gets them later. */
  publish(): Promise<void> {
    return this.#toOthers((group) => this.#duties.copies.send(group));
  }

  /** In group 1, after a Compact. A group that is not reached gets it with the level. */
  publishCompaction(): Promise<void> {
    const value = {
      revision: this.local.revision,
      compacted: this.local.sharding?.compacted ?? 0,
      wantsLoads: false,
    };
    return this.#toOthers((group) => this.links.send(group, { $case: 'level', value }));
  }

  /** Makes a token valid in the other groups. At one that is not reached, its client logs in again. */
  announce(login: Login): Promise<void> {
    return this.#toOthers((group) =>
      this.links.request(group, { $case: 'login', value: loginToWire(login) }),
    );
  }

  async #toOthers(send: (group: Group) => Promise<unknown>): Promise<void> {
    const { sharding, options } = this.local;
    const others = mapOf(sharding).groups.filter(({ number }) => number !== sharding?.group);
    if (others.length === 0) return;
    const done = new Cancellation();
    void Promise.allSettled(others.map(send)).then(() => done.abort());
    await options.settings.clock.sleep(broadcastLimitMs, done);
  }
}
