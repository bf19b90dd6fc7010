import { keyOf } from '../../state/codec/encoded-write.js';
import type { Operation } from '../../state/operation.js';
import type { ReceivedRequest } from '../../state/codec/wire.js';
import { oneKey, type KeyRange } from '../../state/mvcc/key-range.js';
import type { StoreOperation } from '../../state/mvcc/operation.js';
import type { Transaction } from '../../state/mvcc/transaction.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import { toBinaryString } from '../../runtime/bytes.js';
import type { KeySet } from './key-set.js';
import type { User } from './policy.js';

/**
 * What a client needs to call a method:
 * - `nothing`: not even credentials
 * - `user`: to be a user
 * - `admin`: the role `root`
 * - `permissions`: see `permits`, which the handler calls for each request
 */
export type Requirement = 'nothing' | 'user' | 'admin' | 'permissions';

const keyValueService = '/synod.kv.v1.KVService/';

const maintenanceMethods = 'Defragment Hash HashKV Snapshot MoveLeader Downgrade';
const memberMethods = 'MemberAdd MemberRemove MemberUpdate MemberPromote';
const userMethods =
  'AuthEnable AuthDisable UserAdd UserGet UserList UserDelete UserChangePassword UserGrantRole UserRevokeRole ' +
  'RoleAdd RoleGet RoleList RoleDelete RoleGrantPermission RoleRevokePermission';

const forAdmins = (service: string, methods: string): [string, Requirement][] =>
  methods.split(' ').map((method) => [service + method, 'admin']);

/** The methods that clients may call. Any other method is refused. */
export const requirements: ReadonlyMap<string, Requirement> = new Map<string, Requirement>([
  [`${keyValueService}Get`, 'permissions'],
  [`${keyValueService}Put`, 'permissions'],
  [`${keyValueService}Append`, 'permissions'],
  [`${keyValueService}PutHash`, 'permissions'],
  [`${keyValueService}Pipeline`, 'permissions'],
  [`${keyValueService}OpenSession`, 'permissions'],
  [`${keyValueService}CloseSession`, 'permissions'],
  ['/etcdserverpb.KV/Range', 'permissions'],
  ['/etcdserverpb.KV/RangeStream', 'permissions'],
  ['/etcdserverpb.KV/Put', 'permissions'],
  ['/etcdserverpb.KV/DeleteRange', 'permissions'],
  ['/etcdserverpb.KV/Txn', 'permissions'],
  ['/etcdserverpb.KV/Compact', 'permissions'],
  ['/etcdserverpb.Watch/Watch', 'permissions'],
  ['/etcdserverpb.Lease/LeaseGrant', 'permissions'],
  ['/etcdserverpb.Lease/LeaseRevoke', 'permissions'],
  ['/etcdserverpb.Lease/LeaseKeepAlive', 'permissions'],
  ['/etcdserverpb.Lease/LeaseTimeToLive', 'permissions'],
  ['/etcdserverpb.Lease/LeaseLeases', 'permissions'],
  ['/v3lockpb.Lock/Lock', 'permissions'],
  ['/v3lockpb.Lock/Unlock', 'permissions'],
  ['/v3electionpb.Election/Campaign', 'permissions'],
  ['/v3electionpb.Election/Proclaim', 'permissions'],
  ['/v3electionpb.Election/Leader', 'permissions'],
  ['/v3electionpb.Election/Observe', 'permissions'],
  ['/v3electionpb.Election/Resign', 'permissions'],
  ...forAdmins('/etcdserverpb.Maintenance/', maintenanceMethods),
  ...forAdmins('/etcdserverpb.Cluster/', memberMethods),
  ...forAdmins('/etcdserverpb.Auth/', userMethods),
  ['/synod.snapshot.v1.SnapshotService/Save', 'admin'],
  ...forAdmins('/synod.members.v1.MembersService/', 'Change SetPolicy'),
  // The status has no keys and no values.
  ['/synod.inspect.v1.InspectService/GetStatus', 'user'],
  ['/etcdserverpb.Maintenance/Status', 'user'],
  ['/etcdserverpb.Maintenance/Alarm', 'user'],
  ['/etcdserverpb.Cluster/MemberList', 'user'],
  ['/grpc.reflection.v1.ServerReflection/ServerReflectionInfo', 'user'],
  ['/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo', 'user'],
  // Clients of etcd log in by them.
  ['/etcdserverpb.Auth/AuthStatus', 'nothing'],
  ['/etcdserverpb.Auth/Authenticate', 'nothing'],
  // Load balancers and supervisors have no credentials.
  ['/grpc.health.v1.Health/Check', 'nothing'],
  ['/grpc.health.v1.Health/List', 'nothing'],
  ['/grpc.health.v1.Health/Watch', 'nothing'],
]);

/** The keys that a request reads and writes. */
interface Use {
  readonly reads: Iterable<KeyRange>;
  readonly writes: Iterable<KeyRange>;
}

/** Returns the keys of a lease, which end with it. */
export type KeysOfLease = (id: LeaseId) => Iterable<string>;

/** PutHash returns the previous value, so it reads too. */
function useOf(kind: Operation['kind'], key: Uint8Array): Use {
  const range = oneKey(toBinaryString(key));
  const reads = kind === 'get' || kind === 'put-hash' ? [range] : [];
  return { reads, writes: kind === 'get' ? [] : [range] };
}

/** All branches count, whichever is taken. */
function useOfTransaction({ compares, success, failure }: Transaction, keysOf: KeysOfLease): Use {
  const uses = [...success, ...failure].map((operation): Use => {
    switch (operation.kind) {
      case 'put': {
        const { key, lease } = operation;
        // A lease shares its end with all of its keys.
        const leased = lease === undefined ? [] : Array.from(keysOf(lease), oneKey);
        return { reads: [], writes: [oneKey(key), ...leased] };
      }
      case 'delete':
        return { reads: [], writes: [operation.range] };
      case 'read':
        return { reads: [operation.range], writes: [] };
      case 'transaction':
        return useOfTransaction(operation.transaction, keysOf);
    }
  });
  return {
    reads: [...compares.map(({ range }) => range), ...uses.flatMap(({ reads }) => [...reads])],
    writes: uses.flatMap(({ writes }) => [...writes]),
  };
}

function isCovered(set: KeySet, ranges: Iterable<KeyRange>): boolean {
  for (const range of ranges) if (!set.covers(range)) return false;
  return true;
}

const covers = (user: User, { reads, writes }: Use): boolean =>
  isCovered(user.read, reads) && isCovered(user.write, writes);

/** Who uses a lease can delete all of its keys, or keep them. */
const permitsLease = (user: User, id: LeaseId, keysOf: KeysOfLease): boolean =>
  !user.write.isEmpty && isCovered(user.write, Array.from(keysOf(id), oneKey));

/** Whether a user may execute a request to the key/value store. */
export function permits(user: User, request: ReceivedRequest, keysOf: KeysOfLease): boolean {
  switch (request.kind) {
    case 'write':
      return covers(user, useOf(request.write.kind, keyOf(request.write)));
    case 'operation': {
      const { kind, key } = request.operation;
      // Clerks ask for the empty key, which does not exist, to learn the cluster of a replica.
      return key === '' || covers(user, useOf(kind, Buffer.from(key)));
    }
    case 'read':
      // Some requests of users read no key, but the leases or the revision of the store.
      return !(user.read.isEmpty && user.write.isEmpty) && isCovered(user.read, request.ranges);
    case 'run': {
      const { operation, reveals } = request;
      return isCovered(user.read, reveals) && permitsOperation(user, operation, keysOf);
    }
    case 'renew-lease':
      return permitsLease(user, request.id, keysOf);
    case 'open-session':
    case 'close-session':
      return !user.write.isEmpty;
  }
}

function permitsOperation(user: User, operation: StoreOperation, keysOf: KeysOfLease): boolean {
  switch (operation.kind) {
    case 'transaction':
      return covers(user, useOfTransaction(operation.transaction, keysOf));
    case 'revoke-lease':
      return permitsLease(user, operation.id, keysOf);
    // They belong to no key.
    case 'grant-lease':
    case 'compact':
      return !user.write.isEmpty;
  }
}
