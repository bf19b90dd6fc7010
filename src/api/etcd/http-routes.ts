import { createFileRegistry, fromBinary, type DescMethod } from '@bufbuild/protobuf';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';

export const prefixes = ['/v3/', '/v3beta/'] as const;

const leaseQueries = { revoke: 'LeaseRevoke', timetolive: 'LeaseTimeToLive', leases: 'LeaseLeases' };

/** For each folder below a prefix: its service, and the method at each name. */
const folders: Readonly<Record<string, readonly [string, Readonly<Record<string, string>>]>> = {
  '': ['etcdserverpb.Watch', { watch: 'Watch' }],
  'kv/': [
    'etcdserverpb.KV',
    { range: 'Range', put: 'Put', deleterange: 'DeleteRange', txn: 'Txn', compaction: 'Compact' },
  ],
  'kv/lease/': ['etcdserverpb.Lease', leaseQueries],
  'lease/': ['etcdserverpb.Lease', { grant: 'LeaseGrant', keepalive: 'LeaseKeepAlive', ...leaseQueries }],
  'lock/': ['v3lockpb.Lock', { lock: 'Lock', unlock: 'Unlock' }],
  'election/': [
    'v3electionpb.Election',
    { campaign: 'Campaign', proclaim: 'Proclaim', leader: 'Leader', observe: 'Observe', resign: 'Resign' },
  ],
  'cluster/member/': [
    'etcdserverpb.Cluster',
    {
      list: 'MemberList',
      add: 'MemberAdd',
      remove: 'MemberRemove',
      update: 'MemberUpdate',
      promote: 'MemberPromote',
    },
  ],
  'maintenance/': [
    'etcdserverpb.Maintenance',
    {
      status: 'Status',
      alarm: 'Alarm',
      defragment: 'Defragment',
      hash: 'Hash',
      hashkv: 'HashKV',
      snapshot: 'Snapshot',
      'transfer-leadership': 'MoveLeader',
      downgrade: 'Downgrade',
    },
  ],
  'auth/': [
    'etcdserverpb.Auth',
    { authenticate: 'Authenticate', status: 'AuthStatus', enable: 'AuthEnable', disable: 'AuthDisable' },
  ],
  'auth/user/': [
    'etcdserverpb.Auth',
    {
      add: 'UserAdd',
      get: 'UserGet',
      list: 'UserList',
      delete: 'UserDelete',
      changepw: 'UserChangePassword',
      grant: 'UserGrantRole',
      revoke: 'UserRevokeRole',
    },
  ],
  'auth/role/': [
    'etcdserverpb.Auth',
    {
      add: 'RoleAdd',
      get: 'RoleGet',
      list: 'RoleList',
      delete: 'RoleDelete',
      grant: 'RoleGrantPermission',
      revoke: 'RoleRevokePermission',
    },
  ],
};

export const grpcPathOf = ({ parent, name }: DescMethod): string => `/${parent.typeName}/${name}`;

/** Returns the method at each HTTP path of the JSON gateway. @param descriptors an encoded FileDescriptorSet */
export function routesOf(descriptors: Uint8Array): ReadonlyMap<string, DescMethod> {
  const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, descriptors));
  const routes = new Map<string, DescMethod>();
  for (const [folder, [service, names]] of Object.entries(folders)) {
    for (const [path, name] of Object.entries(names)) {
      const method = registry.getService(service)?.methods.find((each) => each.name === name);
      if (method === undefined) throw new Error(`${service} has no method ${name}`);
      for (const prefix of prefixes) routes.set(prefix + folder + path, method);
    }
  }
  return routes;
}
