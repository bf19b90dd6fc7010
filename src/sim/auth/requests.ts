import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  AuthService as auth,
  ClusterService as cluster,
  KVService as keyValues,
  LeaseService as leases,
  MaintenanceService as maintenance,
  RangeRequest,
  WatchCreateRequest,
  WatchService as watches,
} from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService as texts } from '../../../gen/synod/kv/v1/kv.js';
import { MembersServiceService as members } from '../../../gen/synod/members/v1/members.js';
import { QuotaServiceService as quotas } from '../../../gen/synod/quota/v1/quota.js';
import { ShardServiceService as shards } from '../../../gen/synod/shard/v1/shard.js';
import { ElectionService as elections } from '../../../gen/v3electionpb/v3election.js';
import { LockService as locks } from '../../../gen/v3lockpb/v3lock.js';
import type { Stub } from '../../api/table.js';
import { transactionToWire } from '../../client/store/wire.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { mapOf } from '../../state/shards/map-versions.js';

/** The keys that root writes are those of an election, so that `Leader` and `Observe` can reveal them too. */
const secretName = 'secret';
export const secretKey = `${secretName}/key`;
export const secretValue = 'for root only';
/** The stranger tries to renew and to revoke this lease of root. */
export const rootLease = 665n;

/** Everything that the stranger tries to create has this name or this number. */
const name = 'stranger';
const number = 666;
const key = Buffer.from(name);
const address = `${name}:${number}`;

const noBytes = Buffer.alloc(0);
const secrets = { key: Buffer.from(`${secretName}/`), rangeEnd: Buffer.from(`${secretName}0`) };
const localRange = { ...RangeRequest.decode(noBytes), ...secrets, serializable: true };
const text = { key: name, value: '', session: undefined };

const encoded = <Request>(stub: Stub<Request, unknown>, request: Request): [string, Buffer] => [
  stub.path,
  stub.requestSerialize(request),
];

/** Requests that reveal a secret, by the paths of their methods. */
export const reads: ReadonlyMap<string, Buffer> = new Map([
  encoded(keyValues.range, localRange),
  encoded(keyValues.rangeStream, localRange),
  encoded(watches.watch, {
    requestUnion: { $case: 'createRequest', value: { ...WatchCreateRequest.decode(noBytes), ...secrets } },
  }),
  encoded(texts.get, { key: secretKey }),
  encoded(elections.leader, { name: Buffer.from(secretName) }),
  encoded(elections.observe, { name: Buffer.from(secretName) }),
]);

/** Requests that leave a trace, by the paths of their methods. */
export const changes: ReadonlyMap<string, Buffer> = new Map([
  encoded(keyValues.put, {
    key,
    value: key,
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  }),
  encoded(keyValues.txn, transactionToWire({ then: [{ put: name, value: '' }] })),
  encoded(keyValues.deleteRange, { ...secrets, prevKv: true }),
  encoded(texts.put, text),
  encoded(texts.append, text),
  encoded(texts.putHash, text),
  encoded(leases.leaseGrant, { ID: BigInt(number), TTL: 3600n }),
  encoded(leases.leaseRevoke, { ID: rootLease }),
  encoded(leases.leaseKeepAlive, { ID: rootLease }),
  encoded(locks.lock, { name: key, lease: rootLease }),
  encoded(elections.campaign, { name: key, lease: rootLease, value: key }),
  encoded(auth.roleAdd, { name }),
  encoded(auth.userAdd, { name, password: '', hashedPassword: '', options: { noPassword: true } }),
  encoded(maintenance.alarm, {
    action: AlarmAction.ACTIVATE,
    memberID: BigInt(number),
    alarm: AlarmType.NOSPACE,
  }),
  encoded(cluster.memberAdd, { peerURLs: [`http://${address}`], isLearner: true }),
  encoded(members.setPolicy, { replaceAfterMs: number * 1000 }),
  encoded(shards.allow, { prefix: key, depth: 1 }),
  encoded(quotas.set, { prefix: key }),
]);

/** These can respond from a state before Auth, because they work without a majority. */
export const localMethods: ReadonlySet<string> = new Set(
  [
    keyValues.range,
    keyValues.rangeStream,
    watches.watch,
    cluster.memberList,
    maintenance.status,
    maintenance.hash,
    maintenance.hashKv,
    maintenance.defragment,
    maintenance.downgrade,
    maintenance.snapshot,
    shards.locate,
  ].map(({ path }) => path),
);

/** Whether group 1 executes a method, whichever group receives the call. */
export const belongsToRootGroup = (path: string): boolean =>
  /^\/etcdserverpb\.(Auth\/(UserAdd|RoleAdd|AuthDisable)|Lease\/Lease(Grant|KeepAlive))|ShardService|QuotaService\/(Set|Remove)/.test(
    path,
  );

/** Describes what one of `changes` has left in the state of a replica; undefined if there is nothing. */
export function traceIn(replica: ServiceBackend): string | undefined {
  const view = replica.view();
  const { auth: users, sharding, quotas: table } = view.administration;
  if (users.users.has(name) || users.roles.has(name)) return 'a user or a role';
  if (view.leases.get(String(number)) !== undefined) return 'a lease';
  if ([name, `${name}/${rootLease.toString(16)}`].some((own) => view.get(own) !== undefined)) return 'a key';
  if (replica.space.limits?.alarms.includes(String(number)) === true) return 'an alarm';
  if (mapOf(sharding).rules.some(({ prefix }) => prefix === name)) return 'a rule for shards';
  if (table?.entries.some(({ prefix }) => prefix === name) === true) return 'a quota';
  const membership = replica.voting?.membership;
  if (membership?.replaceAfterMs === number * 1000) return 'a policy for members';
  return membership?.replicas.some((member) => member.address === address) === true ? 'a member' : undefined;
}
