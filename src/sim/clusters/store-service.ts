import { RangeResponse, TxnResponse, WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import type { StoreConnection, Watch, WatchedChanges } from '../../client/store.js';
import {
  changesFromWire,
  leaseFromWire,
  pageFromWire,
  queryToWire,
  renewalFromWire,
  transactionFromWire,
  transactionToWire,
  watchToWire,
} from '../../client/store-wire.js';
import { toEtcdError } from '../../api/etcd/errors.js';
import { KeyValueApi, type Execute } from '../../api/etcd/kv.js';
import { LeaderRequirement } from '../../api/etcd/leader-requirement.js';
import { LeaseApi, leaseIdOf } from '../../api/etcd/lease.js';
import { encodeWatchReply } from '../../api/etcd/watch-wire.js';
import { WatchApi } from '../../api/etcd/watch.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { Call, CallOptions, Duplex, DuplexEvents, StreamCall } from '../../rpc/call.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Random } from '../../runtime/random.js';
import { remoteCall, type MethodEnds } from '../network/calls.js';
import { remoteDuplex } from '../network/streams.js';

/** Small enough for slow clients, and for reports of progress between two changes. */
const watchSettings = { progressIntervalMs: 1000, unsentLimitBytes: 600 };
/** Share of replies that the transport does not accept at once, and the longest time until then. */
const slowReplies = { share: 0.2, limitMs: 50 } as const;
/** Streams remain at a replica without a leader for longer than in reality, so that some of them see it install a snapshot. */
const electionTimeouts = 20;

/** The handlers of the versioned store of one replica. */
export class StoreServer {
  readonly kv: KeyValueApi;
  readonly leases: LeaseApi;
  readonly #watches: WatchApi;
  readonly #leaderRequirement: LeaderRequirement;

  constructor(
    readonly backend: ServiceBackend,
    private readonly clock: Clock,
    private readonly random: Random,
  ) {
    this.kv = new KeyValueApi(backend, clock);
    this.leases = new LeaseApi(backend, random);
    this.#watches = new WatchApi(backend, clock, watchSettings);
    this.#leaderRequirement = new LeaderRequirement(
      {
        get hasLeader() {
          return backend.hasLeader;
        },
        electionTimeoutMs: electionTimeouts * backend.electionTimeoutMs,
      },
      clock,
    );
  }

  /** Serves a watch stream as `server/services/etcd.ts` does. */
  accept(stream: Duplex<WatchFrame>): DuplexEvents<WatchFrame> {
    const ended = new Cancellation();
    const end = (error: unknown) => {
      ended.abort();
      stream.end(error instanceof Error ? error : new Error(String(error)));
    };
    try {
      this.#leaderRequirement.follow(ended, end);
      const watches = this.#watches.open({
        send: (reply, onSent) => {
          stream.send({ response: encodeWatchReply(reply) });
          if (onSent !== undefined) this.#accepted(onSent);
        },
        // Only prolongs the history, which stays short in a simulation.
        execute: () => Promise.reject(new Error('the history has a fixed length')),
        checkRead: () => undefined,
      });
      ended.addEventListener('abort', () => watches.close());
      return {
        onMessage: (frame) => {
          if ('request' in frame) watches.receive(watchToWire(frame.request));
        },
        onEnd: () => ended.abort(),
      };
    } catch (error) {
      end(toEtcdError(error));
      return { onMessage: () => undefined, onEnd: () => undefined };
    }
  }

  #accepted(onSent: () => void): void {
    const isSlow = this.random.between(0, 1) < slowReplies.share;
    if (isSlow) this.clock.timer(this.random.between(0, slowReplies.limitMs), onSent);
    else void Promise.resolve().then(onSent);
  }
}

type WatchFrame = { readonly request: Watch } | { readonly response: Uint8Array };

interface StoreCall<Request> extends Pick<CallOptions, 'clusterId' | 'requestId'> {
  readonly request: Request;
}

type Handle<Request, Reply> = (
  server: StoreServer,
  request: Request,
  execute: Execute,
  requestId?: string,
) => Promise<Reply>;

/** Creates a unary method, which is served as `server/services/etcd.ts` does. */
function storeCall<Request, Reply>(
  ends: MethodEnds,
  server: () => StoreServer,
  name: string,
  handle: Handle<Request, Reply>,
): Call<Request, Reply> {
  const send = remoteCall<StoreCall<Request>, Reply>({
    ...ends,
    name,
    handle: async ({ request, clusterId, requestId }, signal) => {
      const called = server();
      const execute: Execute = (stored) => {
        const named = stored.kind === 'run' && requestId !== undefined ? { ...stored, requestId } : stored;
        return called.backend.execute(named, signal, clusterId);
      };
      try {
        return await handle(called, request, execute, requestId);
      } catch (error) {
        throw toEtcdError(error);
      }
    },
    mayDuplicate: false,
  });
  return (request, options) => {
    const { clusterId, requestId } = options;
    const named = {
      ...(clusterId !== undefined && { clusterId }),
      ...(requestId !== undefined && { requestId }),
    };
    return send({ request, ...named }, options);
  };
}

/** Compacts the history at a revision, as operators of etcd do. */
export const simulatedCompaction = (ends: MethodEnds, server: () => StoreServer): Call<number, void> =>
  storeCall(ends, server, 'compact', async ({ kv }, revision, execute) => {
    await kv.compact({ revision: BigInt(revision), physical: false }, execute);
  });

/** The versioned store of a replica, over the simulated network. */
export function simulatedStore(ends: MethodEnds, server: () => StoreServer): StoreConnection {
  const call = <Request, Reply>(name: string, handle: Handle<Request, Reply>) =>
    storeCall(ends, server, name, handle);
  return {
    query: call('range', async ({ kv }, query, execute) => {
      const { parts } = await kv.range(queryToWire(query), execute);
      return pageFromWire(RangeResponse.decode(Buffer.concat([...parts])));
    }),
    transact: call('txn', async ({ kv }, transaction, execute) =>
      transactionFromWire(TxnResponse.decode(await kv.txn(transactionToWire(transaction), execute))),
    ),
    grantLease: call('grant-lease', async ({ leases }, ttlSeconds, execute, requestId = '') => {
      const request = { TTL: BigInt(ttlSeconds), ID: leaseIdOf(requestId) };
      return String((await leases.grant(request, execute)).ID);
    }),
    revokeLease: call('revoke-lease', async ({ leases }, id, execute) => {
      await leases.revoke({ ID: BigInt(id) }, execute);
    }),
    renewLease: call('renew-lease', async ({ leases }, id, execute) =>
      renewalFromWire(await leases.keepAlive({ ID: BigInt(id) }, execute)),
    ),
    findLease: call('time-to-live', async ({ leases }, id, execute) =>
      leaseFromWire(await leases.timeToLive({ ID: BigInt(id), keys: true }, execute)),
    ),
    listLeases: call('leases', async ({ leases }, _request, execute) =>
      (await leases.leases(execute)).leases.map(({ ID }) => String(ID)),
    ),
    watch: watchOver(ends, server),
  };
}

const watchOver = (ends: MethodEnds, server: () => StoreServer): StreamCall<Watch, WatchedChanges> =>
  async function* (request, { signal }) {
    for await (const response of responses(ends, server, request, signal)) {
      const changes = changesFromWire(WatchResponse.decode(response));
      if (changes !== undefined) yield changes;
    }
  };

async function* responses(
  ends: MethodEnds,
  server: () => StoreServer,
  request: Watch,
  signal: CancelSignal,
): AsyncGenerator<Uint8Array> {
  const received: Uint8Array[] = [];
  let end: { readonly error: Error | undefined } | undefined;
  let wake: () => void = () => undefined;
  const finish = (error: Error | undefined) => {
    end ??= { error };
    wake();
  };
  const abort = () => finish(undefined);
  const stream = remoteDuplex<WatchFrame>({
    ...ends,
    name: 'watch',
    accept: (opened) => server().accept(opened),
    loss: 'stream',
    hasPings: true,
  })({
    onMessage: (frame) => {
      if ('response' in frame) received.push(frame.response);
      wake();
    },
    onEnd: finish,
  });
  signal.addEventListener('abort', abort);
  stream.send({ request });
  try {
    for (;;) {
      yield* received.splice(0);
      if (received.length > 0) continue;
      if (end?.error !== undefined) throw end.error;
      if (end !== undefined || signal.aborted) return;
      await new Promise<void>((resolve) => (wake = resolve));
    }
  } finally {
    signal.removeEventListener('abort', abort);
    stream.end();
  }
}
