import {
  KVService as keyValues,
  LeaseService as leaseService,
  WatchService as watchService,
} from '../../../gen/etcdserverpb/rpc.js';
import { ElectionService as electionService } from '../../../gen/v3electionpb/v3election.js';
import { LockService as lockService } from '../../../gen/v3lockpb/v3lock.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { requestIdKey } from '../../rpc/metadata.js';
import type { Clock } from '../../runtime/clock.js';
import type { Random } from '../../runtime/random.js';
import { defaultRequestLimits } from '../../state/limits.js';
import type { Transaction } from '../../state/mvcc/transaction.js';
import type { AccessControl } from '../access/access-control.js';
import { Caller } from '../caller.js';
import { duplex, responseStream, unary, type Method, type MethodContext, type Traits } from '../method.js';
import type { GroupQueries } from '../shards/queries.js';
import { SharedLeases } from '../shards/shared-leases.js';
import { AuthApi, authMethods } from './auth.js';
import type { MemberSettings } from './cluster.js';
import { ElectionApi } from './election.js';
import { toEtcdError, toLockError } from './errors.js';
import { KeyValueApi } from './kv.js';
import { LeaderRequirement, requiresLeader } from './leader-requirement.js';
import { KeepAliveStream, LeaseApi } from './lease.js';
import { LockKeys } from './lock-keys.js';
import { LockQueue } from './lock-queue.js';
import { LockApi } from './lock.js';
import { operatorMethods } from './operator-methods.js';
import type { EncodedReply } from './range-encoding.js';
import { readKeyRequest } from './short-requests.js';
import { readPutTransaction, readTransactionRequest } from './transaction-request.js';
import { defaultWatchSettings, type WatchSettings } from './watch-settings.js';
import { encodeWatchReply } from './watch-wire.js';
import { WatchApi } from './watch.js';

export interface EtcdSettings extends MemberSettings {
  readonly clock: Clock;
  readonly random: Random;
  readonly watches?: Partial<WatchSettings>;
  /** The size of a write that this replica proposes as the limit. */
  readonly maxRequestBytes?: number | undefined;
  /** The number of election timeouts without a leader after which streams end. Default: as many as last 3 s. */
  readonly toleratedTimeouts?: number;
}

/** What the methods of all services share. */
interface Setting {
  readonly replica: ServiceBackend;
  readonly traits: Traits;
  readonly callerOf: (context: MethodContext, writes: Parameters<typeof Caller.of>[3]) => Caller;
}

/** As in etcd, a message may exceed the limit of a write by this much before the transport rejects it. */
const messageMarginBytes = 512 * 1024;

/**
 * A client with `hasleader` or a request id tries another replica by itself. An open stream always waits, because `LeaderRequirement`
 * decides when it ends.
 */
const waitsForLeader = (context: MethodContext, isStream: boolean): boolean =>
  isStream ||
  (!context.isPassedOn && !requiresLeader(context) && context.metadata.get(requestIdKey) === undefined);

export interface EtcdApi {
  readonly methods: Method[];
  readonly keyValues: KeyValueApi;
  readonly watches: WatchApi;
  readonly leases: LeaseApi;
}

export function etcdMethods(
  replica: ServiceBackend,
  access: AccessControl | undefined,
  { clock, random, ...settings }: EtcdSettings,
  queries?: GroupQueries,
): EtcdApi {
  const shared = queries && new SharedLeases(queries);
  const leader = new LeaderRequirement(replica, clock, settings.toleratedTimeouts);
  const receiveLimitBytes = (settings.maxRequestBytes ?? defaultRequestLimits.bytes) + messageMarginBytes;
  const traits = { receiveLimitBytes, toError: toEtcdError };
  const setting: Setting = {
    replica,
    traits: { ...traits, permission: 'keys' },
    callerOf: (context, writes) =>
      Caller.of(
        replica,
        access,
        context,
        writes,
        {
          waitsForLeader: waitsForLeader(context, writes === 'many'),
          waitsForOutcome: context.metadata.get(requestIdKey) === undefined,
        },
        shared,
      ),
  };
  const watches = new WatchApi(replica, clock, { ...defaultWatchSettings, ...settings.watches }, queries);
  const leases = new LeaseApi(replica, clock, random, shared);
  const kv = new KeyValueApi(replica, clock, queries);
  const methods = [
    ...keyMethods(setting, kv),
    watchMethod(setting, watches),
    ...leaseMethods(setting, leases),
    ...lockMethods(setting, leases, new LockKeys(replica, watches.routed, queries), clock),
    ...operatorMethods(replica, access, { ...settings, clock }, traits),
    ...authMethods(
      new AuthApi(replica, access, (context) => setting.callerOf(context, 'one'), queries?.router),
      traits,
    ),
  ];
  return { methods: methods.map((method) => leader.apply(method)), keyValues: kv, watches, leases };
}

/** A response up to this length is sent in one piece, which is faster. */
const shortResponseBytes = 16 * 1024;

const joinedIfShort = (response: EncodedReply | Uint8Array): EncodedReply | Uint8Array =>
  response instanceof Uint8Array || response.length > shortResponseBytes
    ? response
    : Buffer.concat([...response.parts], response.length);

/** For handlers that return encoded responses. */
const encoded = { responseSerialize: (response: Uint8Array): Uint8Array => response };

function keyMethods({ replica, traits, callerOf }: Setting, kv: KeyValueApi): Method[] {
  const readTransaction = (message: Buffer): Transaction | undefined =>
    readTransactionRequest(message, replica.requestLimits.operations);
  return [
    unary(
      { ...keyValues.range, readKnown: readKeyRequest, responseSerialize: joinedIfShort },
      traits,
      (request, context): Promise<EncodedReply | Uint8Array> => {
        const caller = callerOf(context, 'one');
        return 'onlyKey' in request ? kv.get(request.onlyKey, caller) : kv.range(request, caller);
      },
    ),
    responseStream({ ...keyValues.rangeStream, ...encoded }, traits, (request, context) =>
      kv.rangeStream(request, callerOf(context, 'many')),
    ),
    unary(
      {
        ...keyValues.put,
        ...encoded,
        readKnown: readPutTransaction,
      },
      traits,
      (request, context) => kv.put(request, callerOf(context, 'one')),
    ),
    unary({ ...keyValues.deleteRange, responseSerialize: joinedIfShort }, traits, (request, context) =>
      kv.deleteRange(request, callerOf(context, 'one')),
    ),
    unary(
      { ...keyValues.txn, responseSerialize: joinedIfShort, readKnown: readTransaction },
      traits,
      (request, context) => {
        const caller = callerOf(context, 'one');
        return 'compares' in request ? kv.transact(request, caller) : kv.txn(request, caller);
      },
    ),
    unary(keyValues.compact, traits, (request, context) => kv.compact(request, callerOf(context, 'one'))),
  ];
}

const watchMethod = ({ traits, callerOf }: Setting, watches: WatchApi): Method =>
  duplex({ ...watchService.watch, responseSerialize: encodeWatchReply }, traits, (send, context) => {
    const caller = callerOf(context, 'many');
    caller.checkOpen();
    const stream = watches.open(send, caller, context.flow);
    context.signal.addEventListener('abort', () => stream.close());
    return {
      onMessage: (request) => stream.receive(request),
      // A client that has sent all of its requests still receives events.
      onHalfClose: () => new Promise(() => undefined),
    };
  });

const leaseMethods = ({ traits, callerOf }: Setting, leases: LeaseApi): Method[] => [
  unary(leaseService.leaseGrant, traits, (request, context) =>
    leases.grant(request, callerOf(context, 'one')),
  ),
  unary(leaseService.leaseRevoke, traits, (request, context) =>
    leases.revoke(request, callerOf(context, 'one')),
  ),
  unary(leaseService.leaseTimeToLive, traits, (request, context) =>
    leases.timeToLive(request, callerOf(context, 'one')),
  ),
  unary(leaseService.leaseLeases, traits, (_request, context) => leases.leases(callerOf(context, 'one'))),
  duplex(leaseService.leaseKeepAlive, traits, (send, context) => {
    const stream = new KeepAliveStream(leases, callerOf(context, 'many'), send, context.flow);
    return {
      onMessage: (request) => {
        stream.receive(request).catch((error: unknown) => context.end(toEtcdError(error)));
      },
      onHalfClose: () => stream.answered,
    };
  }),
];

function lockMethods(setting: Setting, leases: LeaseApi, keys: LockKeys, clock: Clock): Method[] {
  const { replica, callerOf } = setting;
  const traits = { ...setting.traits, toError: toLockError };
  const queue = new LockQueue(keys, clock);
  const locks = new LockApi(replica, queue, leases);
  const elections = new ElectionApi(replica, queue, leases);
  // A write that was abandoned could create the key of a claim after its removal.
  const caller = (context: MethodContext): Caller => callerOf(context, 'uncancelled');
  return [
    unary(lockService.lock, traits, (request, context) =>
      locks.lock(request, caller(context), context.signal),
    ),
    unary(lockService.unlock, traits, (request, context) => locks.unlock(request, caller(context))),
    unary(electionService.campaign, traits, (request, context) =>
      elections.campaign(request, caller(context), context.signal),
    ),
    unary(electionService.proclaim, traits, (request, context) =>
      elections.proclaim(request, caller(context)),
    ),
    unary(electionService.resign, traits, (request, context) => elections.resign(request, caller(context))),
    unary(electionService.leader, traits, (request, context) =>
      elections.leader(request, callerOf(context, 'one')),
    ),
    responseStream(electionService.observe, traits, (request, context) =>
      elections.observe(request, callerOf(context, 'many'), context.signal),
    ),
  ];
}
