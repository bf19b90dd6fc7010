import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  AuthService as auth,
  KVService as kv,
  LeaseService as lease,
  MaintenanceService,
} from '../../../gen/etcdserverpb/rpc.js';
import type { Stub } from '../../../src/api/table.js';
import { seededRandom, type Random } from '../../../src/runtime/random.js';
import {
  compareValue,
  describeError,
  put,
  puts,
  range,
  reads,
  remove,
  txn,
} from '../../api/etcd/etcd-client.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { variantsOfRun } from '../../support/exhaustive.js';
import { isExhaustive, seed } from '../../support/run-settings.js';
import { callAt, enableAuth, newUser, passwordOf } from '../../support/users.js';
import { startEtcd, startSynod } from './servers.js';

type Step = readonly [Stub<never, unknown>, unknown];
const step = <Request>(stub: Stub<Request, unknown>, request: Request): Step => [stub, request];

const names = ['root', 'shop', 'shop', 'zoë', ''];
/** etcd stores a range twice if another one has the same first key, so each key has one end here. */
const ranges = [
  ['a', 'c'],
  ['c', 'e'],
  ['b', ''],
  ['e', '\0'],
  ['shop/', 'shop0'],
  ['d', 'a'],
  ['', ''],
] as const;

function draw(random: Random): { readonly user: string; readonly request: Step } {
  const pick = <Item>(items: readonly Item[]) => items[random.below(items.length)]!;
  const [name, role, key, ID, flag] = [
    pick(names),
    pick(names),
    pick(['a', 'b', 'd', 'shop/a']),
    pick([1n, 2n]),
    pick([true, false]),
  ];
  const [first, end] = pick(ranges);
  const span = { key: Buffer.from(first), rangeEnd: Buffer.from(end) };
  const growing = [
    step(auth.authEnable, {}),
    step(auth.userAdd, { ...newUser(name), options: { noPassword: name === 'zoë' && flag } }),
    step(auth.userGrantRole, { user: name, role: name === 'root' ? name : pick(names.slice(1)) }),
    step(auth.roleAdd, { name }),
    step(auth.roleGrantPermission, {
      name,
      perm: name === '' && flag ? undefined : { ...span, permType: random.below(3) },
    }),
  ];
  const managing = [
    ...growing,
    ...growing,
    ...growing,
    step(auth.authDisable, {}),
    step(auth.authStatus, {}),
    step(auth.authenticate, { name, password: 'wrong' }),
    step(auth.userChangePassword, newUser(name)),
    step(auth.userDelete, { name }),
    step(auth.userRevokeRole, { name, role }),
    step(auth.userList, {}),
    step(auth.roleDelete, { role }),
    step(auth.roleRevokePermission, { role, ...span }),
    step(auth.roleList, {}),
  ];
  const using = [
    // etcd takes the empty name for that of an anonymous client; see docs/reference/etcd-differences.md.
    step(auth.userGet, { name: name || 'absent' }),
    step(auth.roleGet, { role }),
    step(kv.range, range(key, pick(['', 'z', '\0']))),
    step(kv.range, range('a', 'e')),
    step(kv.put, put(key, 'v', { prevKv: flag, lease: pick([0n, ID]) })),
    step(kv.deleteRange, remove(key, '', flag)),
    step(kv.txn, txn([compareValue(key, '=', 'v')], [puts('b', 'v')], [reads('a')])),
    step(kv.compact, { revision: 99_999n, physical: false }),
    step(lease.leaseGrant, { ID, TTL: 9999n }),
    step(lease.leaseRevoke, { ID }),
    step(MaintenanceService.alarm, { action: 0, memberID: 0n, alarm: 0 }),
  ];
  return random.below(2) === 0
    ? { user: pick(['root', 'root', 'root', pick(names)]), request: pick(managing) }
    : { user: pick(names), request: pick(using) };
}

const show = (value: unknown): string =>
  JSON.stringify(value, (name, field: unknown) =>
    ['clusterId', 'memberId', 'raftTerm'].includes(name)
      ? undefined
      : typeof field === 'bigint'
        ? String(field)
        : field,
  );

/** Returns the responses. A user keeps its simple token for a while, so that changes invalidate it. */
async function responsesOf(address: string, keepsTokens: boolean): Promise<string[]> {
  const [random, tokens, lines] = [seededRandom(seed), new Map<string, string | undefined>(), [] as string[]];
  await enableAuth(callAt(address));
  for (let count = 0; count < (isExhaustive ? 1000 : 400); count += 1) {
    const {
      user,
      request: [stub, request],
    } = draw(random);
    if (!keepsTokens || random.below(3) === 0) {
      const login = callAt(address)(auth.authenticate, { name: user, password: passwordOf(user) });
      tokens.set(
        user,
        await login.then(
          ({ token }) => token,
          () => undefined,
        ),
      );
    }
    const response = await callAt(address, tokens.get(user))(stub, request as never).then(
      show,
      describeError,
    );
    lines.push(`${count}: "${user}" ${stub.path} ${show(request)}: ${response}`);
  }
  return lines;
}

describe('the Auth API responds like that of etcd', () => {
  for (const type of variantsOfRun(['simple', 'jwt']))
    it(`to random requests of several users, with tokens of the type ${type}`, async () => {
      const directory = await temporaryDirectory();
      const key = join(directory.path, 'key');
      await writeFile(key, 'secret');
      const authToken = type === 'jwt' ? `jwt,sign-method=HS256,priv-key=${key}` : type;
      const servers = await Promise.all([
        startEtcd(['--bcrypt-cost=4', `--auth-token=${authToken}`]),
        startSynod({ bcryptCost: 4, authToken }),
      ]);
      try {
        const [expected, actual] = await Promise.all(
          servers.map(({ address }) => responsesOf(address, type === 'simple')),
        );
        const differences = actual!.flatMap((line, index) =>
          line === expected![index] ? [] : [`Synod ${line}\netcd  ${expected![index]}`],
        );
        expect(differences.length, differences.slice(0, 8).join('\n')).to.equal(0);
      } finally {
        await Promise.all([...servers.map((server) => server.close()), directory.remove()]);
      }
    });
});
