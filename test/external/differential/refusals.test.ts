import { expect } from 'chai';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  DowngradeRequest_DowngradeAction as DowngradeAction,
  MaintenanceService,
  WatchCreateRequest,
  type WatchResponse,
} from '../../../gen/etcdserverpb/rpc.js';
import { hashToken } from '../../../src/api/access/policy.js';
import { EtcdClient, failure, put, puts, range, remove, txn } from '../../api/etcd/etcd-client.js';
import { base64, httpClient } from '../../gateway/http-client.js';
import { send } from './calls.js';
import { etcdctl, startEtcd, startSynod, type Server } from './servers.js';

const password = 'secret';

/** The same user in both forms. */
const accessFile = {
  compact: 'root',
  users: { shop: { roles: ['shop'], tokenHashes: [Buffer.from(hashToken(password)).toString('hex')] } },
  roles: { shop: { read: ['shop/'], write: ['shop/'] } },
};
const etcdCommands = [
  `user add root:${password}`,
  `user add shop:${password}`,
  'role add shop',
  'role grant-permission shop --prefix readwrite shop/',
  'user grant-role shop shop',
  'auth enable',
];

type Calls = Record<string, (client: EtcdClient) => Promise<string>>;

const forAnyUser: Calls = {
  Status: (client) => failure(client.status({})),
  Alarm: (client) => failure(client.alarm({ action: AlarmAction.GET, memberID: 0n, alarm: AlarmType.NONE })),
  MemberList: (client) => failure(client.memberList({ linearizable: false })),
};

const forOtherUsers: Calls = {
  Range: (client) => failure(client.range(range('other'))),
  RangeStream: async (client) => {
    const { response } = await send(client, { method: 'rangeStream', request: range('other') });
    return typeof response === 'string' ? response : 'no error';
  },
  Put: (client) => failure(client.put(put('other', 'v'))),
  DeleteRange: (client) => failure(client.deleteRange(remove('other'))),
  Txn: (client) => failure(client.txn(txn([], [puts('other', 'v')]))),
  Compact: (client) => failure(client.compact({ revision: 1n, physical: false })),
  Defragment: (client) => failure(client.defragment({})),
  Hash: (client) => failure(client.hash({})),
  HashKV: (client) => failure(client.hashKv({ revision: 0n })),
  Snapshot: (client) => failure(client.stream(MaintenanceService.snapshot, {}).next()),
  MoveLeader: (client) => failure(client.moveLeader({ targetID: 1n })),
  Downgrade: (client) => failure(client.downgrade({ action: DowngradeAction.CANCEL, version: '' })),
  MemberRemove: (client) => failure(client.memberRemove({ ID: 1n })),
  MemberPromote: (client) => failure(client.memberPromote({ ID: 1n })),
  UserList: (client) => failure(client.userList({})),
  Watch: cancelReasonOfWatch,
};

async function cancelReasonOfWatch(client: EtcdClient): Promise<string> {
  const call = client.watch().on('error', () => undefined);
  const value = { ...WatchCreateRequest.decode(Buffer.alloc(0)), key: Buffer.from('other') };
  call.write({ requestUnion: { $case: 'createRequest', value } });
  const [{ cancelReason }] = (await once(call, 'data')) as [WatchResponse];
  call.cancel();
  return cancelReason;
}

describe('Synod and etcd with access control', () => {
  const servers: Server[] = [];
  let directory: string;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'synod-differential-'));
    const access = join(directory, 'access.json');
    await writeFile(access, JSON.stringify(accessFile));
    servers.push(await startEtcd());
    for (const command of etcdCommands) await etcdctl(servers[0]!.address, command);
    servers.push(await startSynod({ access }));
  });
  after(async () => {
    await Promise.all(servers.map((server) => server.close()));
    await rm(directory, { recursive: true });
  });

  it('identify and refuse the same clients of the JSON gateway', async () => {
    const [ofEtcd, ofSynod] = await Promise.all(
      servers.map(async ({ address }) => {
        const client = httpClient(address);
        const login = await client.call('/v3/auth/authenticate', { name: 'shop', password });
        const token = String(login.body['token']);
        const outcomes = [];
        for (const headers of [
          {},
          { authorization: 'wrong' },
          { authorization: token },
          { authorization: `Bearer ${token}` },
          { 'grpc-metadata-token': token },
        ]) {
          for (const [key, value] of [
            ['shop/1', ''],
            ['shop/1', 'v'.repeat(100_000)],
            ['other', ''],
          ] as const) {
            const { status, body } = await client.call('/v3/kv/put', { key: base64(key), value }, headers);
            outcomes.push([status, body['code'], body['message']]);
          }
        }
        return outcomes;
      }),
    );
    expect(ofSynod).to.deep.equal(ofEtcd);
  });

  /** Expects the same text from both servers for each call, and the code that Synod documents. */
  async function expectRefusals(
    calls: Calls,
    code: string,
    metadataFor: (server: Server) => Record<string, string> | Promise<Record<string, string>>,
  ): Promise<void> {
    const [ofEtcd, ofSynod] = await Promise.all(
      servers.map(async (server) => {
        const client = new EtcdClient(server.address, await metadataFor(server));
        const errors: string[] = [];
        for (const [method, call] of Object.entries(calls)) errors.push(`${method}: ${await call(client)}`);
        client.close();
        return errors;
      }),
    );
    expect(ofSynod).to.deep.equal(ofEtcd!.map((error) => error.replace(/: [A-Z_]+ /, `: ${code} `)));
  }

  it('refuse a client without credentials with the same texts', () =>
    expectRefusals({ ...forAnyUser, ...forOtherUsers }, 'UNAUTHENTICATED', () => ({})));

  it('refuse an invalid token with the same texts', () =>
    expectRefusals({ ...forAnyUser, ...forOtherUsers }, 'UNAUTHENTICATED', () => ({ token: 'wrong' })));

  it('refuse a user without the permission with the same texts', () =>
    expectRefusals(forOtherUsers, 'PERMISSION_DENIED', async (server) => {
      const { token } = await server.client(0).authenticate({ name: 'shop', password });
      return { token };
    }));
});
