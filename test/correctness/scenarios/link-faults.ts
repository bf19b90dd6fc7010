import {
  InterceptingCall,
  Metadata,
  status,
  type InterceptingListener,
  type Interceptor,
  type StatusObject,
} from '@grpc/grpc-js';

/** How a new call over a cut link fails: at once, or at its deadline. */
export type CutMode = 'fail-at-once' | 'black-hole';

/**
 * Partitions and deaf servers. Only new calls are affected, not calls in flight. Partitions do not separate clients from
 * servers.
 */
export class LinkFaults {
  mode: CutMode = 'fail-at-once';
  readonly #deaf = new Set<number>();
  #groupOf: ReadonlyMap<number, number> | undefined;

  /** Connects servers within each of the disjoint `groups` only. A server without a group is isolated. */
  partition(groups: readonly (readonly number[])[]): void {
    const groupOf = new Map<number, number>();
    for (const [group, servers] of groups.entries()) {
      for (const server of servers) {
        if (groupOf.has(server)) throw new RangeError(`server ${server} is in two groups`);
        groupOf.set(server, group);
      }
    }
    this.#groupOf = groupOf;
  }

  heal(): void {
    this.#groupOf = undefined;
  }

  /** A deaf server receives no new calls, not even its own. Its calls to others still work. */
  setDeaf(server: number, deaf: boolean): void {
    if (deaf) this.#deaf.add(server);
    else this.#deaf.delete(server);
  }

  /** Whether a new call reaches its destination. Partitions do not affect the link of a server to itself. */
  isOpen(source: number | 'client', destination: number): boolean {
    if (this.#deaf.has(destination)) return false;
    if (source === 'client' || source === destination || this.#groupOf === undefined) return true;
    const group = this.#groupOf.get(source);
    return group !== undefined && group === this.#groupOf.get(destination);
  }

  /** Returns the interceptor for calls from `source` to `destination`. Each call checks the link at its start. */
  interceptor(source: number | 'client', destination: number): Interceptor {
    return (options, nextCall) =>
      this.isOpen(source, destination)
        ? new InterceptingCall(nextCall(options))
        : cutCall(this.mode, Number(options.deadline ?? Infinity));
  }
}

/** Creates a call that never reaches the network. @param deadlineMs since the epoch */
function cutCall(mode: CutMode, deadlineMs: number): InterceptingCall {
  let finish: (outcome: Pick<StatusObject, 'code' | 'details'>) => void = () => undefined;
  return new InterceptingCall({
    start: (_metadata: Metadata, listener?: Partial<InterceptingListener>) => {
      let timer: NodeJS.Timeout | undefined;
      finish = (outcome) => {
        finish = () => undefined;
        clearTimeout(timer);
        // Like grpc-js, reports the status only after the caller has received the call object.
        process.nextTick(() => listener?.onReceiveStatus?.({ ...outcome, metadata: new Metadata() }));
      };
      if (mode === 'fail-at-once') finish({ code: status.UNAVAILABLE, details: 'the link is cut' });
      else if (Number.isFinite(deadlineMs)) {
        timer = setTimeout(
          () => finish({ code: status.DEADLINE_EXCEEDED, details: 'the link is cut' }),
          Math.max(0, deadlineMs - Date.now()),
        );
      }
    },
    cancelWithStatus: (code, details) => finish({ code, details }),
    sendMessageWithContext: () => undefined,
    sendMessage: () => undefined,
    startRead: () => undefined,
    halfClose: () => undefined,
    getPeer: () => 'none',
    getAuthContext: () => null,
  });
}
