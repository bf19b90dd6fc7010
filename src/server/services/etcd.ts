import {
  KVService as kvDefinition,
  LeaseService as leaseDefinition,
  PutRequest,
  WatchService as watchDefinition,
  type WatchRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import { ElectionService as electionDefinition } from '../../../gen/v3electionpb/v3election.js';
import { LockService as lockDefinition } from '../../../gen/v3lockpb/v3lock.js';
import { ElectionApi } from '../../api/etcd/election.js';
import { toEtcdError, toLockError } from '../../api/etcd/errors.js';
import { KeyChanges } from '../../api/etcd/key-changes.js';
import { KeyValueApi, type Execute } from '../../api/etcd/kv.js';
import { LeaderRequirement } from '../../api/etcd/leader-requirement.js';
import { KeepAliveStream, LeaseApi, leaseIdOf } from '../../api/etcd/lease.js';
import { LockQueue } from '../../api/etcd/lock-queue.js';
import { LockApi } from '../../api/etcd/lock.js';
import type { EncodedReply } from '../../api/etcd/range-encoding.js';
import { readKeyRequest, readPutRequest } from '../../api/etcd/short-requests.js';
import { readTransactionRequest } from '../../api/etcd/transaction-request.js';
import { encodeWatchReply, type WatchReply } from '../../api/etcd/watch-wire.js';
import { WatchApi } from '../../api/etcd/watch.js';
import type { ReceivedRequest } from '../../state/codec/wire.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import {
  serveReplyStream,
  serveStream,
  serveUnary,
  type CallContext,
  type HandlerHooks,
  type SendReply,
  type ServedMethod,
  type ServedUnaryMethod,
  type StreamHandler,
} from '../../rpc/handlers.js';
import type { Server } from '../../rpc/server.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Random } from '../../runtime/random.js';
import { executeOnce, requestIdOf, type CheckFor, type ExecuteFor } from './execute.js';

/** Names of the services of the etcd API that use keys. */
export const etcdServices = [
  'etcdserverpb.KV',
  'etcdserverpb.Watch',
  'etcdserverpb.Lease',
  'v3lockpb.Lock',
  'v3electionpb.Election',
];

export interface EtcdServiceOptions {
  readonly server: Server;
  readonly backend: ServiceBackend;
  readonly executeFor: ExecuteFor<ReceivedRequest>;
  readonly checkFor: CheckFor;
  readonly clock: Clock;
  readonly random: Random;
  readonly hooks: HandlerHooks;
}

/** Serves the methods of some services alike. */
interface Methods {
  /** @param readKnown as for `serveUnary` */
  readonly unary: <Request, Reply, Known = never>(
    method: ServedUnaryMethod<Request, Reply>,
    handler: (request: Request | Known, execute: Execute, context: CallContext) => Promise<Reply>,
    readKnown?: (message: Buffer) => Known | undefined,
  ) => void;
  readonly replyStream: <Request, Reply>(
    method: ServedMethod<Request, Reply>,
    handler: (request: Request, execute: Execute, signal: CancelSignal) => AsyncIterable<Reply>,
  ) => void;
}

const requiresLeader = ({ call }: CallContext): boolean => call.metadata.get('hasleader') === 'true';

/** Serves the parts of the etcd API that use keys. Returns the watches, for their number. */
export function serveEtcd(options: EtcdServiceOptions): Pick<WatchApi, 'count'> {
  const { server, backend, executeFor, clock, random, hooks } = options;
  const leaderRequirement = new LeaderRequirement(backend, clock);
  /**
   * @param toError translates what a handler throws
   * @param executeCall executes the requests of a unary call
   */
  const methods = (
    toError: (error: unknown) => unknown,
    executeCall: ExecuteFor<ReceivedRequest>,
  ): Methods => ({
    unary: (method, handler, readKnown) =>
      serveUnary(
        server,
        method,
        async (request, context) => {
          if (requiresLeader(context)) leaderRequirement.check();
          try {
            return await handler(request, executeCall(context), context);
          } catch (error) {
            throw toError(error);
          }
        },
        hooks,
        readKnown,
      ),
    replyStream: (method, handler) =>
      serveReplyStream(
        server,
        method,
        async function* (request, context) {
          if (requiresLeader(context)) leaderRequirement.check();
          try {
            yield* handler(request, executeFor(context), context.signal);
          } catch (error) {
            throw toError(error);
          }
        },
        hooks,
      ),
  });

  const ofKeys = methods(toEtcdError, executeOnce(executeFor));
  const leases = new LeaseApi(backend, random);
  serveKeys(ofKeys, backend, clock);
  serveLeases(ofKeys, leases, options);
  const watches = new WatchApi(backend, clock);
  serveWatches(watches, leaderRequirement, options);
  // What a call for a lock has begun must end, also if the client gives up.
  const ofLocks = methods(toLockError, ({ call }) => executeFor({ call, signal: new Cancellation() }));
  serveLocks(ofLocks, leases, backend, clock);
  return watches;
}

function serveKeys({ unary, replyStream }: Methods, backend: ServiceBackend, clock: Clock): void {
  const kv = new KeyValueApi(backend, clock);
  unary(
    { ...kvDefinition.range, responseSerialize: encodedReply },
    (request, execute): Promise<EncodedReply | Uint8Array> =>
      'onlyKey' in request ? kv.get(request.onlyKey, execute) : kv.range(request, execute),
    readKeyRequest,
  );
  replyStream(
    { ...kvDefinition.rangeStream, responseSerialize: (message: Buffer) => message },
    (request, execute) => kv.rangeStream(request, execute),
  );
  unary(
    { ...kvDefinition.put, responseSerialize: asEncoded },
    (request, execute, context) => {
      if (!('write' in request)) return kv.put(request, execute);
      if (kv.acceptsWrites && requestIdOf(context) === undefined) return kv.putWritten(request, execute);
      return kv.put(PutRequest.decode(request.write.fields), execute);
    },
    readPutRequest,
  );
  unary({ ...kvDefinition.deleteRange, responseSerialize: asEncoded }, (request, execute) =>
    kv.deleteRange(request, execute),
  );
  unary(
    { ...kvDefinition.txn, responseSerialize: asEncoded },
    (request, execute) => ('compares' in request ? kv.transact(request, execute) : kv.txn(request, execute)),
    readTransactionRequest,
  );
  unary(kvDefinition.compact, (request, execute) => kv.compact(request, execute));
}

/** A reply up to this length is sent in one piece, which is faster. */
const shortReplyBytes = 16 * 1024;

const encodedReply = (reply: EncodedReply | Uint8Array): Uint8Array | EncodedReply =>
  reply instanceof Uint8Array || reply.length > shortReplyBytes
    ? reply
    : Buffer.concat([...reply.parts], reply.length);

const asEncoded = (reply: Uint8Array): Uint8Array => reply;

function serveLeases(
  { unary }: Methods,
  leases: LeaseApi,
  { server, executeFor, hooks }: EtcdServiceOptions,
): void {
  unary(leaseDefinition.leaseGrant, (request, execute, context) => {
    const requestId = requestIdOf(context);
    // A copy of the call must grant the same lease.
    const ID = request.ID === 0n && requestId !== undefined ? leaseIdOf(requestId) : request.ID;
    return leases.grant({ ...request, ID }, execute);
  });
  unary(leaseDefinition.leaseRevoke, (request, execute) => leases.revoke(request, execute));
  unary(leaseDefinition.leaseTimeToLive, (request, execute) => leases.timeToLive(request, execute));
  unary(leaseDefinition.leaseLeases, (_request, execute) => leases.leases(execute));
  serveStream(
    server,
    leaseDefinition.leaseKeepAlive,
    (send, context) => {
      const stream = new KeepAliveStream(leases, executeFor(context), send);
      return {
        onMessage: (request) => {
          stream.receive(request).catch((error: unknown) => context.end(toEtcdError(error)));
        },
        onHalfClose: () => stream.answered,
      };
    },
    hooks,
  );
}

function serveWatches(
  watches: WatchApi,
  leaderRequirement: LeaderRequirement,
  { server, executeFor, checkFor, hooks }: EtcdServiceOptions,
): void {
  serveStream(
    server,
    { ...watchDefinition.watch, responseSerialize: encodeWatchReply },
    (send: SendReply<WatchReply>, context): StreamHandler<WatchRequest> => {
      if (requiresLeader(context)) leaderRequirement.follow(context.signal, context.end);
      const check = checkFor(context);
      const stream = watches.open({
        send,
        execute: executeFor(context),
        checkRead: (range) => check?.({ kind: 'read', ranges: [range], isSerializable: true }),
      });
      context.signal.addEventListener('abort', () => stream.close());
      return {
        onMessage: (request) => stream.receive(request),
        // A client that has sent all of its requests still receives events.
        onHalfClose: () => new Promise(() => undefined),
      };
    },
    hooks,
  );
}

function serveLocks(
  { unary, replyStream }: Methods,
  leases: LeaseApi,
  backend: ServiceBackend,
  clock: Clock,
): void {
  const changes = new KeyChanges(backend);
  const queue = new LockQueue(backend, changes, clock);
  const locks = new LockApi(backend, queue, leases);
  unary(lockDefinition.lock, (request, execute, { signal }) => locks.lock(request, execute, signal));
  unary(lockDefinition.unlock, (request, execute) => locks.unlock(request, execute));

  const elections = new ElectionApi(backend, queue, changes, leases, clock);
  unary(electionDefinition.campaign, (request, execute, { signal }) =>
    elections.campaign(request, execute, signal),
  );
  unary(electionDefinition.proclaim, (request, execute) => elections.proclaim(request, execute));
  unary(electionDefinition.resign, (request, execute) => elections.resign(request, execute));
  unary(electionDefinition.leader, (request, execute) => elections.leader(request, execute));
  replyStream(electionDefinition.observe, (request, execute, signal) =>
    elections.observe(request, execute, signal),
  );
}
