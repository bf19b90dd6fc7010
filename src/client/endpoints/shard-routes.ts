import type { CancelSignal } from '../../runtime/cancellation.js';
import { withDeadline } from '../../runtime/abort.js';
import { toBinaryString } from '../../runtime/bytes.js';
import type { Clock } from '../../runtime/clock.js';
import type { Operation, Result } from '../../state/operation.js';
import { partAt, pauseAfterMs } from '../../state/shards/search.js';
import type { ClientMap, GroupAddresses, Location } from './endpoint-selector.js';
import { ClerkError } from '../errors.js';
import { textWrite, type GroupClient, type GroupClientOptions, type Write } from '../calls/group-client.js';
import type { Bytes } from '../store/requests.js';

/**
 * Without a group, the client uses the clerk's own endpoints, whose replicas pass its operations on.
 * @param isRelayed the client uses those endpoints too, but has its sessions in the group
 * @throws RangeError
 */
export type OpenGroup<Client = GroupClient> = (
  group?: GroupAddresses,
  isRelayed?: boolean,
  relay?: GroupClientOptions['relay'],
) => Client;

interface Search {
  readonly key: string;
  readonly location: Promise<Location | undefined>;
}

interface Route {
  readonly group?: GroupAddresses;
  /** For writes while the group is not reachable. */
  relayed?: GroupClient;
  /** Undefined if the addresses cannot be used. */
  readonly client: GroupClient | undefined;
  isReachable: boolean;
  checkedMs: number;
  runningCalls: number;
  check?: Promise<void> | undefined;
  /** By the first key of a shard. */
  searches?: Map<string, Search>;
}

/** A write in doubt must stay with its group (S11), so a group that has been silent for this long is checked before it gets one. */
const trustedMs = 2000;
/** A read can start again at any group. */
const readLimitMs = 3000;

/** A relay gives the second reason for a group that was removed. */
export const isNotHere = (error: unknown): boolean =>
  error instanceof ClerkError &&
  (error.reason === 'NOT_HERE' || error.reason === 'WRONG_CLUSTER') &&
  error.outcome === 'not-executed';

const groupOfLeases = 1;

const directClientOf = (route: Route): GroupClient | undefined =>
  route.isReachable ? route.client : undefined;

/** Sends the operations of a clerk to the groups that own their keys. */
export class ShardRoutes {
  /** By cluster id, because the number of a removed group is used again. */
  readonly #routes = new Map<string, Route>();
  readonly #home: Route;
  #homeGroup = 0;
  #map: ClientMap | undefined;
  #indirect: GroupClient | undefined;
  #isClosed = false;

  /** @param home the client for the clerk's own endpoints */
  constructor(
    private readonly home: GroupClient,
    private readonly open: OpenGroup,
    private readonly clock: Clock,
  ) {
    this.#home = { client: home, isReachable: true, checkedMs: -Infinity, runningCalls: 0 };
  }

  /** @throws ClerkError */
  execute(operation: Operation, deadlineMs: number, signal: CancelSignal | undefined): Promise<Result> {
    const send = (route: Route, endMs: number): Promise<Result> => {
      const direct = directClientOf(route);
      if (direct !== undefined) return direct.execute(operation, endMs, signal);
      const passOn = (): Promise<Result> =>
        (this.#indirect ??= this.open()).execute(operation, endMs, signal);
      if (operation.kind === 'get') return passOn();
      return this.#relayed(route).write({ ...textWrite(operation), beforeUpgrade: passOn }, endMs, signal);
    };
    return this.#atOwner(
      operation.key,
      send,
      operation.kind === 'get' ? readLimitMs : Infinity,
      deadlineMs,
      signal,
    );
  }

  /** @throws ClerkError */
  write<Reply>(write: Write<Reply>, deadlineMs: number, signal: CancelSignal | undefined): Promise<Reply> {
    const send = (route: Route): Promise<Reply> =>
      (directClientOf(route) ?? this.#relayed(route)).write(write, deadlineMs, signal);
    return this.#atOwner(write.key, send, Infinity, deadlineMs, signal);
  }

  #relayed(route: Route): GroupClient {
    return (route.relayed ??= this.open(route.group, true));
  }

  /** @param limitMs after which the request starts again */
  async #atOwner<Reply>(
    keyBytes: Bytes | undefined,
    send: (route: Route, endMs: number) => Promise<Reply>,
    limitMs: number,
    deadlineMs: number,
    signal: CancelSignal | undefined,
  ): Promise<Reply> {
    const { clock } = this;
    const [key, startMs] = [toBinaryString(Buffer.from(keyBytes ?? '')), clock.now()];
    const ended = (reason: 'aborted' | 'timed-out'): Error =>
      this.home.retryLoop.incompleteCallError(reason, 'no');
    let owner: number | undefined;
    for (;;) {
      if (this.#isClosed || signal?.aborted) throw ended('aborted');
      if (clock.now() >= deadlineMs) throw ended('timed-out');
      if (keyBytes === undefined) owner = groupOfLeases;
      const route = this.#routeTo(owner ?? (this.#map && partAt(this.#map.shards, key).group));
      const check =
        clock.now() - route.checkedMs > trustedMs ? (route.check ??= this.#check(route)) : undefined;
      if (check !== undefined && route.isReachable) {
        await withDeadline(check, { clock, deadlineMs, signal }, ended);
        continue;
      }
      const { isReachable } = route;
      const endMs = Math.min(deadlineMs, clock.now() + limitMs);
      route.runningCalls += 1;
      try {
        const result = await send(route, endMs);
        if (isReachable) route.checkedMs = clock.now();
        return result;
      } catch (error) {
        const isCutShort = endMs < deadlineMs && error instanceof ClerkError && error.kind === 'timed-out';
        if (!isNotHere(error) && !isCutShort) throw error;
        const pauseMs = pauseAfterMs(clock.now() - startMs);
        owner = isCutShort
          ? undefined
          : await withDeadline(
              this.#findOwner(isReachable ? route : this.#home, key, pauseMs),
              { clock, deadlineMs, signal },
              ended,
            );
      } finally {
        route.runningCalls -= 1;
      }
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const clients = [
      this.#indirect,
      ...[...this.#routes.values()].flatMap(({ client, relayed }) => [client, relayed]),
    ];
    await Promise.all(clients.map(async (client) => client?.close()));
  }

  #routeTo(number: number | undefined): Route {
    const group =
      number === this.#homeGroup ? undefined : this.#map?.groups.find((one) => one.number === number);
    if (group === undefined) return this.#home;
    const route = this.#routes.get(group.clusterId) ?? {
      group,
      client: this.#tryOpen(group),
      isReachable: true,
      checkedMs: -Infinity,
      runningCalls: 0,
    };
    this.#routes.set(group.clusterId, route);
    return route;
  }

  #tryOpen(group: GroupAddresses): GroupClient | undefined {
    try {
      return this.open(group, false, () => this.#relayAfterFailure(group));
    } catch {
      // An address is not valid, or the credentials must not be sent there.
      return undefined;
    }
  }

  #relayAfterFailure({ clusterId }: GroupAddresses): GroupClient | undefined {
    const route = this.#routes.get(clusterId);
    if (route === undefined || this.#isClosed) return undefined;
    if (this.clock.now() - route.checkedMs > trustedMs) route.check ??= this.#check(route);
    const isRemoved = this.#map?.groups.every((group) => group.clusterId !== clusterId) === true;
    return route.isReachable || isRemoved ? undefined : this.#relayed(route);
  }

  /** If a group is gone, any other one knows where its keys are now. */
  async #check(route: Route): Promise<void> {
    const isReachable = (await this.#locate(route, '')) !== undefined;
    if (!isReachable && !this.#isClosed) {
      const others = new Set([this.#home, this.#routeTo(this.#map?.groups[0]?.number)]);
      for (const other of others) if (other !== route && (await this.#locate(other, ''))) break;
    }
    Object.assign(route, {
      isReachable: isReachable || route === this.#home,
      checkedMs: this.clock.now(),
      check: undefined,
    });
  }

  /** The calls that wait for a shard share one request, because one for each would take longer than the move. */
  async #findOwner(route: Route, key: string, pauseMs: number): Promise<number | undefined> {
    const searches = (route.searches ??= new Map<string, Search>());
    const shard = this.#shardOf(key);
    const search = searches.get(shard) ?? {
      key,
      location: this.clock
        .sleep(pauseMs)
        .then(() => (this.#isClosed ? undefined : this.#locate(route, key)))
        .finally(() => searches.delete(shard)),
    };
    searches.set(shard, search);
    const location = await search.location;
    // The response can bring a map that separates the two keys.
    return this.#shardOf(search.key) === this.#shardOf(key) ? location?.owner : undefined;
  }

  #shardOf(key: string): string {
    return this.#map === undefined ? '' : partAt(this.#map.shards, key).start;
  }

  async #locate(route: Route, key: string): Promise<Location | undefined> {
    const location = await route.client?.locate({ key, version: this.#map?.version });
    if (location === undefined) return undefined;
    const { group, map } = location;
    if (route === this.#home) this.#homeGroup = group;
    // A cluster that has taken the place of this one counts the versions anew.
    const isReplaced = route === this.#home && map?.groups[0]?.clusterId !== this.#map?.groups[0]?.clusterId;
    if (map !== undefined && (isReplaced || map.version > (this.#map?.version ?? -1))) this.#map = map;
    if (map !== undefined) this.#closeUnused();
    return location;
  }

  /** A client would try to connect to a removed group for ever. */
  #closeUnused(): void {
    const used = new Set(this.#map?.groups.map(({ clusterId }) => clusterId));
    for (const [clusterId, { client, relayed, runningCalls }] of this.#routes) {
      if (used.has(clusterId) || runningCalls > 0) continue;
      this.#routes.delete(clusterId);
      void client?.close();
      void relayed?.close();
    }
  }
}
