import { shareable } from '../runtime/abort.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import type { Operation, Result } from '../state/operation.js';
import { operationProblem } from '../state/validate.js';
import * as check from './arguments.js';
import { invalid } from './checks.js';
import type { EndpointSelector } from './endpoints/endpoint-selector.js';
import { GroupClient, unexpected, type GroupClientOptions, type Write } from './calls/group-client.js';
import type { CallLimits, RetryLoop } from './calls/retry-loop.js';
import { isNotHere, ShardRoutes, type OpenGroup } from './endpoints/shard-routes.js';

export interface BaseClerkOptions extends GroupClientOptions {
  /** Of a call that has no timeout of its own. Default: none. */
  readonly timeoutMs?: number;
  /** For a cluster with shards; see `OpenGroup`. */
  readonly selectorFor?: OpenGroup<EndpointSelector> | undefined;
}

/**
 * A client of the key/value store. Concurrent calls have no defined order. Each write executes at most once, even if several
 * attempts were sent (R8).
 */
export class BaseClerk {
  readonly #options: BaseClerkOptions;
  readonly #home: GroupClient;
  /** Undefined until a key turns out to be in another group. */
  #routes: ShardRoutes | undefined;

  constructor(options: BaseClerkOptions) {
    this.#options = options;
    this.#home = new GroupClient(options);
  }

  /** All calls of a clerk share one loop, so that they all slow down when the cluster is overloaded. */
  get retryLoop(): RetryLoop {
    return this.#home.retryLoop;
  }

  /** Returns the value of a key, or "" if the key is missing. @throws ClerkError */
  async get(key: string, limits?: CallLimits): Promise<string> {
    const result = await this.#execute({ kind: 'get', key }, limits);
    return result.kind === 'get' ? result.value : unexpected(result);
  }

  /** Returns the value of a key, or undefined if the key is missing. @throws ClerkError */
  async find(key: string, limits?: CallLimits): Promise<string | undefined> {
    const result = await this.#execute({ kind: 'get', key }, limits);
    if (result.kind !== 'get') return unexpected(result);
    return result.found ? result.value : undefined;
  }

  /** Replaces the value of a key. @throws ClerkError */
  async put(key: string, value: string, limits?: CallLimits): Promise<void> {
    await this.#execute({ kind: 'put', key, value }, limits);
  }

  /** Appends to the value of a key. Creates a missing key. @throws ClerkError */
  async append(key: string, value: string, limits?: CallLimits): Promise<void> {
    await this.#execute({ kind: 'append', key, value }, limits);
  }

  /**
   * Stores the 32-bit FNV-1a hash of the previous value followed by `value`, as decimal text. Returns the previous value.
   * @throws ClerkError
   */
  async putHash(key: string, value: string, limits?: CallLimits): Promise<string> {
    const result = await this.#execute({ kind: 'put-hash', key, value }, limits);
    return result.kind === 'put-hash' ? result.previousValue : unexpected(result);
  }

  /** Ends the session and all running calls. Later calls fail. */
  async close(): Promise<void> {
    await this.#home.close();
    await this.#routes?.close();
  }

  #execute(operation: Operation, limits: CallLimits | undefined): Promise<Result> {
    check.limits(limits, 'limits');
    return this.execute(operation, limits);
  }

  /** The caller must have checked `limits`. */
  execute(operation: Operation, limits: CallLimits = {}): Promise<Result> {
    checkOperation(operation);
    const [deadlineMs, signal] = [this.#deadline(limits), limits.signal && shareable(limits.signal)];
    if (this.#routes !== undefined) return this.#routes.execute(operation, deadlineMs, signal);
    return this.#home
      .execute(operation, deadlineMs, signal)
      .catch((error: unknown) => this.#routesAfter(error).execute(operation, deadlineMs, signal));
  }

  /** Executes a write of the etcd API in a session of the group that owns it. @throws ClerkError */
  write<Reply>(write: Write<Reply>, deadlineMs: number, signal: CancelSignal | undefined): Promise<Reply> {
    if (this.#routes !== undefined) return this.#routes.write(write, deadlineMs, signal);
    return this.#home
      .write(write, deadlineMs, signal)
      .catch((error: unknown) => this.#routesAfter(error).write(write, deadlineMs, signal));
  }

  /** Rethrows the error unless it shows that the cluster has shards. */
  #routesAfter(error: unknown): ShardRoutes {
    const { selectorFor, clock } = this.#options;
    if (selectorFor === undefined || !isNotHere(error)) throw error;
    const open: OpenGroup = (group, isRelayed, relay) =>
      new GroupClient({ ...this.#options, selector: selectorFor(group, isRelayed), relay });
    return (this.#routes ??= new ShardRoutes(this.#home, open, clock));
  }

  #deadline({ timeoutMs = this.#options.timeoutMs ?? Infinity }: CallLimits): number {
    return this.#options.clock.now() + timeoutMs;
  }
}

/** @throws ClerkError of the kind `invalid` */
export function checkOperation(operation: Operation): void {
  const problem = argumentProblem(operation) ?? operationProblem(operation);
  if (problem !== undefined) throw invalid(problem);
}

/** Describes an argument that is no text. Callers without TypeScript can pass anything. */
function argumentProblem({ kind: _, ...texts }: Operation): string | undefined {
  const wrong = Object.entries<unknown>(texts).find(([, text]) => typeof text !== 'string');
  return wrong && `the ${wrong[0]} must be a string, not ${typeof wrong[1]}`;
}
