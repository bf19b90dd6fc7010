import {
  KVService as keyValues,
  LeaseService as leaseService,
  WatchService as watchService,
} from '../../../gen/etcdserverpb/rpc.js';
import { ElectionService as electionService } from '../../../gen/v3electionpb/v3election.js';
import { LockService as lockService } from '../../../gen/v3lockpb/v3lock.js';
import type { VotingBackend } from '../../replica/service-backend.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Random } from '../../runtime/random.js';
import { defaultRequestLimits } from '../../state/limits.js';
import type { Transaction } from '../../state/mvcc/transaction.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import { lengthenHistory } from '../call/availability.js';
import { rightsOf, type Call } from '../call/call.js';
import type { EncodeStreamed, Traits } from '../call/context.js';
import { Closure } from '../call/closure.js';
import { closedToClients } from '../call/errors.js';
import { LeaderMonitor } from '../call/leader-monitor.js';
import { isClosedTo } from '../call/permissions.js';
import { unchanged, type TaskRunner } from '../call/task.js';
import { duplex, encodedUnary, oneTask, responseStream, unary, type Method } from '../call/method.js';
import { noteRefusal } from '../call/trail-events.js';
import { authMethods, type AuthApi } from './auth.js';
import type { MemberSettings } from './cluster.js';
import { ElectionApi } from './election.js';
import { toEtcdError, toLockError } from './errors.js';
import type { KeyValueApi } from './kv.js';
import type { LeaseApi } from './lease.js';
import { LockCleanup } from './lock-cleanup.js';
import type { LockKeys } from './lock-keys.js';
import { LockQueue } from './lock-queue.js';
import { LockApi } from './lock.js';
import { operatorMethods } from './operator-methods.js';
import { readCancelRequest, readKeyRequest, readRenewalRequest } from './short-requests.js';
import { readPutTransaction, readTransactionRequest } from './transaction-request.js';
import type { WatchSettings } from './watch-settings.js';
import type { WatchApi } from './watch.js';

export interface EtcdSettings extends MemberSettings {
  readonly clock: Clock;
  readonly random: Random;
  readonly watches?: Partial<WatchSettings>;
  /** The size of a write that this replica proposes as the limit. */
  readonly maxRequestBytes?: number | undefined;
  /** The number of election timeouts without a leader after which streams end. Default: as many as last 3 s. */
  readonly toleratedTimeouts?: number;
}

/** The handlers that use keys. A replica that offers shards extends some of them. */
export interface EtcdServices {
  readonly tasks: TaskRunner;
  readonly keyValues: KeyValueApi;
  readonly watches: WatchApi;
  readonly leases: LeaseApi;
  readonly lockKeys: LockKeys;
  readonly auth: AuthApi;
}

/** As in etcd, a message may exceed the limit of a write by this much before the transport rejects it. */
const messageMarginBytes = 512 * 1024;

export function etcdMethods(
  replica: VotingBackend,
  services: EtcdServices,
  settings: EtcdSettings,
): Method[] {
  const common = {
    receiveLimitBytes: (settings.maxRequestBytes ?? defaultRequestLimits.bytes) + messageMarginBytes,
    leader: new LeaderMonitor(replica, replica.sleep, settings.toleratedTimeouts),
    toError: toEtcdError,
  };
  const traits: Traits = { ...common, permission: 'keys', isPatient: true };
  return [
    ...keyMethods(services, traits),
    watchMethod(replica, services, { ...traits, outlastsToken: true }),
    ...leaseMethods(services, traits),
    ...lockMethods(replica, services, { ...traits, toError: toLockError }, settings.clock),
    ...operatorMethods(replica, settings, common),
    ...authMethods(services.auth, traits),
  ];
}

/** For handlers that return encoded responses. */
const encoded = { responseSerialize: unchanged<Uint8Array> };

const ofWrite = (traits: Traits): Traits => ({ ...traits, takesSession: true });

function keyMethods({ tasks, keyValues: kv }: EtcdServices, traits: Traits): Method[] {
  const { replica } = tasks;
  const readTransaction = (message: Buffer): Transaction | undefined =>
    readTransactionRequest(message, replica.requestLimits.operations);
  return [
    oneTask({ ...keyValues.range, readKnown: readKeyRequest }, traits, tasks, (request, call) =>
      'onlyKey' in request ? kv.get(request.onlyKey, call.isPassedOn) : kv.range(request),
    ),
    responseStream({ ...keyValues.rangeStream, ...encoded }, traits, (request, call) =>
      kv.rangeStream(request, (task) => tasks.run(task, call, tasks.groups?.detours.range), call.signal),
    ),
    oneTask({ ...keyValues.put, readKnown: readPutTransaction }, ofWrite(traits), tasks, (request) =>
      kv.put(request),
    ),
    oneTask(keyValues.deleteRange, ofWrite(traits), tasks, (request) => kv.deleteRange(request)),
    oneTask({ ...keyValues.txn, readKnown: readTransaction }, ofWrite(traits), tasks, (request) =>
      'compares' in request ? kv.transact(request) : kv.txn(request, replica.requestLimits.operations),
    ),
    oneTask(keyValues.compact, ofWrite(traits), tasks, (request) => kv.compact(request)),
  ];
}

function watchMethod(replica: VotingBackend, { tasks, watches }: EtcdServices, traits: Traits): Method {
  const closure = new Closure(replica, isClosedTo);
  return duplex(
    {
      ...watchService.watch,
      readKnown: readCancelRequest,
      responseSerialize: (encode: EncodeStreamed) => encode(),
    },
    traits,
    (send, call) => {
      if (isClosedTo(call, replica.administration)) throw closedToClients(replica.administration);
      lengthenHistory(tasks, call)?.catch(() => undefined);
      // The stream ends only in a later turn than that in which the store closes.
      const sendIfOpen: typeof send = (response, onSent, expectedBytes) => {
        if (!isClosedTo(call, replica.administration)) send(response, onSent, expectedBytes);
      };
      const onRefusal = (error: unknown): void => noteRefusal(call, error);
      const stream = watches.open(sendIfOpen, () => rightsOf(call), { ...call, onRefusal });
      call.signal.addEventListener('abort', () => stream.close());
      const ended = new Promise<void>((resolve) => call.signal.addEventListener('abort', resolve));
      closure.race(call, ended).catch(call.end);
      return {
        onMessage: (request) => stream.receive(request),
        // A client that has sent all of its requests still receives events.
        onHalfClose: () => new Promise(() => undefined),
      };
    },
  );
}

const keepAlive = {
  ...encoded,
  path: leaseService.leaseKeepAlive.path,
  readKnown: readRenewalRequest,
  requestDeserialize: (bytes: Buffer): LeaseId =>
    String(leaseService.leaseKeepAlive.requestDeserialize(bytes).ID),
};

const leaseMethods = ({ leases }: EtcdServices, traits: Traits): Method[] => [
  unary(leaseService.leaseGrant, ofWrite(traits), (request, call) => leases.grant(request, call)),
  unary(leaseService.leaseRevoke, ofWrite(traits), (request, call) => leases.revoke(request, call)),
  encodedUnary(leaseService.leaseTimeToLive, traits, (request, call) => leases.timeToLive(request, call)),
  encodedUnary(leaseService.leaseLeases, traits, (_request, call) => leases.leases(call)),
  duplex(keepAlive, traits, (send, call) => leases.keepAlive(send, call)),
];

/** A write that was abandoned could create the key of a claim after its removal. One request id cannot name several writes. */
const uncancelled = (call: Call): Call => ({ ...call, signal: new Cancellation(), requestId: undefined });

function lockMethods(
  replica: VotingBackend,
  { leases, lockKeys }: EtcdServices,
  traits: Traits,
  clock: Clock,
): Method[] {
  const { closing } = replica.group.options;
  const cleanupBytes = replica.memoryPlan.bytesFor('lockCleanup');
  const queue = new LockQueue(lockKeys, new LockCleanup(clock, closing, cleanupBytes));
  const locks = new LockApi(replica, queue, leases);
  const elections = new ElectionApi(replica, queue, leases);
  const closure = new Closure(replica, isClosedTo);
  // The key of a claim cannot be removed during a freeze, so its call waits for a thaw.
  const handover = new Closure(replica, (_, { freeze }) => freeze?.successorClusterId !== undefined);
  return [
    unary(lockService.lock, traits, (request, call) =>
      handover.race(call, locks.lock(request, uncancelled(call), call.signal)),
    ),
    unary(lockService.unlock, traits, (request, call) => locks.unlock(request, uncancelled(call))),
    unary(electionService.campaign, traits, (request, call) =>
      handover.race(call, elections.campaign(request, uncancelled(call), call.signal)),
    ),
    unary(electionService.proclaim, traits, (request, call) =>
      elections.proclaim(request, uncancelled(call)),
    ),
    unary(electionService.resign, traits, (request, call) => elections.resign(request, uncancelled(call))),
    encodedUnary(electionService.leader, traits, (request, call) => elections.leader(request, call)),
    responseStream(electionService.observe, traits, (request, call) =>
      closure.each(call, elections.observe(request, call, call.signal)),
    ),
  ];
}
