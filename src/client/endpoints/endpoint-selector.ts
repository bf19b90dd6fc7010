import type { Request, Result } from '../../state/operation.js';
import type { Call } from '../../rpc/call.js';
import type { EndpointFailure } from '../errors.js';
import type { RetryableFailure } from '../calls/retry-policy.js';
import type { StoreConnection } from '../store/requests.js';

/** Selects the replica for each attempt of a call. */
export interface EndpointSelector {
  /** Failures of endpoints, for error messages. */
  readonly failures: EndpointFailures;
  startCall(): EndpointCursor;
  /** Closes all connections and ends pending waits. */
  close(): void;
}

/** The position of one call in the sequence of endpoints. The returned promises never reject. */
export interface EndpointCursor {
  /** Returns the connection for the next attempt. If no server is known, its calls fail with the reason. */
  connection(): ReplicaConnection | Promise<ReplicaConnection>;
  /** Moves on after a failed attempt. Returns the milliseconds to wait before the next one. */
  onFailure(failure: RetryableFailure): number | Promise<number>;
  /**
   * Selects the endpoint for later calls, after a result or a final refusal: the leader, if the endpoint has named one, or
   * else the current endpoint.
   */
  onAnswer(leader?: string): void;
}

export interface ReplicaConnection {
  readonly address: string;
  /**
   * Rejects with `CallError`.
   * @internal Its types would add the whole state machine to the declarations of the client's package.
   */
  readonly execute: Call<Request, Result>;
  /** Undefined if the engine has none. */
  readonly store?: StoreConnection;
  /** Returns the addresses of all members for clients; undefined for one that the replica does not know yet. */
  readonly listMembers?: Call<void, readonly (string | undefined)[]>;
  readonly locate?: Locate;
  readonly close: () => void;
}

export interface GroupAddresses {
  readonly number: number;
  readonly clusterId: string;
  readonly clientAddresses: readonly string[];
}

/** What a clerk needs of the map of shards. Keys have one code unit for each byte. */
export interface ClientMap {
  readonly version: number;
  readonly groups: readonly GroupAddresses[];
  readonly shards: readonly { readonly start: string; readonly group: number }[];
}

/** See `synod.shard.v1.LocateResponse`. */
export interface Location {
  readonly group: number;
  readonly owner: number;
  readonly map: ClientMap | undefined;
}

export type Locate = Call<{ readonly key: string; readonly version: number | undefined }, Location>;

/** The current view as clients receive it from the view service. */
export interface View {
  /** 0 before the first view. */
  readonly number: number;
  /** The address of the primary; undefined before the first view. */
  readonly primary: string | undefined;
  /** Why the view service cannot start the next view; empty if there is no such reason. */
  readonly unavailableReason: string;
}

export interface ViewServiceConnection {
  readonly address: string;
  readonly getView: Call<void, View>;
  readonly close: () => void;
}

/** The last failure of each endpoint since its last answer. */
export class EndpointFailures {
  readonly #problems = new Map<string, string>();

  /** All failures, in the order in which the endpoints first failed. */
  get all(): readonly EndpointFailure[] {
    return [...this.#problems].map(([endpoint, problem]) => ({ endpoint, problem }));
  }

  problemAt(endpoint: string): string | undefined {
    return this.#problems.get(endpoint);
  }

  record(endpoint: string, problem: string): void {
    this.#problems.set(endpoint, problem);
  }

  remove(endpoint: string): void {
    this.#problems.delete(endpoint);
  }

  clear(): void {
    this.#problems.clear();
  }
}
