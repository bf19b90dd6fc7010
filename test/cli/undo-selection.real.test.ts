import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { AuthService } from '../../gen/etcdserverpb/rpc.js';
import { Selection } from '../../src/backup/undo/selection.js';
import { exitCodes } from '../../src/cli/errors.js';
import { put, range, remove, type EtcdClient } from '../api/etcd/etcd-client.js';
import { etcdAt } from '../api/shards/three-groups.js';
import { Groups } from '../support/groups.js';
import { runClient } from '../support/run-client.js';
import { callAt, enableAuth, loggedIn, passwordOf } from '../support/users.js';

const undo = (groups: Groups, ...words: string[]) =>
  runClient(['undo', ...words, '--endpoints', groups.endpoints(1).join()]);
const printedCommand = (stdout: string) => runClient(/^ {2}synod (.*)$/m.exec(stdout)![1]!.split(' '));
const allOf = (client: EtcdClient) => client.range(range('\0', '\0'));
const keysOf = async (client: EtcdClient) => (await allOf(client)).kvs.map(({ key }) => String(key));

/** Returns the revision at which the keys existed. */
async function putAndDelete(client: EtcdClient, keys: readonly string[], valueOf = (key: string) => key) {
  for (const key of keys) await client.put(put(key, valueOf(key)));
  const { revision } = (await allOf(client)).header!;
  await Promise.all(keys.map((key) => client.deleteRange(remove(key))));
  return `${revision}`;
}

describe('the keys of synod undo', () => {
  it('return in the order of their creation, in one transaction for each row of one unit', () =>
    Groups.with({ groups: 1 }, async (groups) => {
      await groups.allow('t/');
      const client = etcdAt(groups)(1);
      const keys = ['t/z/2', 't/z/1', 't/z/3', 't/a/2', 't/a/1', 't/z/0'];
      await undo(groups, 't/', '--to', await putAndDelete(client, keys), '--yes');
      const { kvs } = await allOf(client);
      const revisions = keys.map((key) => Number(kvs.find((kv) => String(kv.key) === key)!.modRevision));
      const distinct = [...new Set(revisions)].sort((one, other) => one - other);
      expect(revisions.map((revision) => distinct.indexOf(revision))).to.deep.equal([0, 0, 0, 1, 1, 2]);
    }));

  it('return within low request limits, except one that only a plain put can carry', () =>
    Groups.with(
      { groups: 1, optionsOf: () => ({ maxTxnOps: 3, maxRequestBytes: 65_536 }) },
      async (groups) => {
        const client = etcdAt(groups)(1);
        const keys = Array.from({ length: 40 }, (_, index) => `k/${10 + index}`);
        const longest = `k/${'0'.repeat(98)}`;
        const valueOf = (key: string) => 'x'.repeat(key === longest ? 65_400 : key < 'k/35' ? 30_000 : 1);
        const to = await putAndDelete(client, [longest, ...keys], valueOf);
        const { stdout, stderr, exitCode } = await undo(groups, 'k/', '--to', to, '--yes');
        expect(stdout).to.include('40 keys restored, 1 key skipped because of the request limit');
        expect(stderr).to.include('--max-request-bytes');
        expect([exitCode, await keysOf(client)]).to.deep.equal([exitCodes.refused, keys]);
      },
    ));

  it('return to a full quota, after the deletions and the shorter values have made room', () =>
    Groups.with({ groups: 1 }, async (groups) => {
      const client = etcdAt(groups)(1);
      const quota = (...words: string[]) =>
        runClient(['quota', 'set', 'k/', ...words, '--endpoints', groups.endpoints(1).join()]);
      const clerk = groups.clerk();
      const fill = async (prefix: string, count: number) => {
        for (let start = 0; start < count; start += 100)
          await clerk.transaction({
            then: Array.from({ length: 100 }, (_, index) => ({
              put: `${prefix}${start + index}`,
              value: '',
            })),
          });
      };
      await quota('--keys', '1000');
      await fill('k/old/', 600);
      const keys = await keysOf(client);
      const to = `${(await allOf(client)).header!.revision}`;
      await clerk.transaction({ then: [{ delete: { prefix: 'k/' } }] });
      await fill('k/new/', 1000);
      const kept = await undo(groups, 'k/', '--to', to, '--yes');
      expect([kept.exitCode, (await keysOf(client)).length]).to.deep.equal([exitCodes.refused, 1000]);
      const { stdout, stderr } = await undo(groups, 'k/', '--to', to, '--delete-new', '--yes');
      expect(stdout, stderr).to.include('600 keys restored, 1000 keys deleted');
      expect(await keysOf(client)).to.deep.equal(keys);
      const hundreds = [...stdout.matchAll(/restore "k.old.(\d)00"/g)].map(([, digit]) => digit);
      expect(hundreds.join(''), 'the order of creation').to.equal('12345');

      await quota('--bytes', '6000');
      await clerk.transaction({ then: [{ delete: { prefix: 'k/' } }] });
      await client.put(put('k/old/599', 'x'.repeat(5900)));
      expect((await undo(groups, 'k/', '--to', to, '--yes')).stdout).to.include(
        '599 keys restored, 1 key reverted',
      );
    }));

  it('are those of several prefixes and exact keys, for a user who may read no others', () =>
    Groups.with({ groups: 2, optionsOf: () => ({ bcryptCost: 4 }) }, async (groups) => {
      await groups.allow('shop/');
      await groups.join(2);
      await groups.move('shop/b/', 2);
      const keys = ['shop/a/1', 'shop/a/x/1', 'shop/c', 'shop/c-old', 'shop/b/1', 'shop/b/2'];
      const to = await putAndDelete(etcdAt(groups)(1), keys);
      expect((await undo(groups, '--to', to)).exitCode).to.equal(exitCodes.usage);
      await enableAuth(callAt(groups.endpoints(1)[0]!));
      const passwordFile = join(groups.directory, 'password');
      await writeFile(passwordFile, passwordOf('shop'));
      const login = ['--user', 'shop', '--password-file', passwordFile];
      const names = ['shop/b/', 'shop/a/x/', 'shop/a/', '--exact', 'shop/c', '--exact', 'shop/a/1'];
      const preview = await undo(groups, ...names, '--to', to, ...login);
      expect(preview.stderr).to.equal('');
      for (const key of ['shop/a/1', 'shop/b/2'])
        await runClient(['put', key, 'later', ...login, '--endpoints', groups.endpoints(1).join()]);
      expect((await printedCommand(preview.stdout)).stdout).to.include(
        '3 keys restored, 2 keys skipped because of a later',
      );
      const rest = await undo(groups, 'shop/c', '--allow-partial-name', '--to', to, '--json', ...login);
      expect(JSON.parse(rest.stdout)).to.deep.include({
        to: Number(to),
        isWritten: false,
        keys: [{ key: 'shop/c-old', action: 'restore' }],
      });
    }));

  it('include a longer name only on request', () =>
    Groups.with({ groups: 1 }, async (groups) => {
      const client = etcdAt(groups)(1);
      const keys = ['users/ann', 'users/ann/mail', 'users/anna', 'users/bob', 'users/bob/mail'];
      const to = await putAndDelete(client, keys);
      const refusal = await undo(groups, 'users/ann', '--to', to, '--yes');
      expect([refusal.exitCode, await keysOf(client)]).to.deep.equal([exitCodes.refused, []]);
      expect(refusal.stderr).to.include('"users/anna"').and.include('--exact');
      expect(await undo(groups, 'users/bob', '--to', to, '--yes')).to.include({ exitCode: 0, stderr: '' });
      await printedCommand((await undo(groups, 'users/ann', '--allow-partial-name', '--to', to)).stdout);
      expect(await keysOf(client)).to.deep.equal(keys);
    }));

  it('are never those of a lock or an election', () =>
    Groups.with({ groups: 1 }, async (groups) => {
      const client = etcdAt(groups)(1);
      const clerk = groups.clerk();
      const leaseId = await clerk.leases.grant(600);
      const released = [`app/lock/${BigInt(leaseId).toString(16)}`, `app/vote/${leaseId}`];
      for (const key of [...released, 'app/worker']) await clerk.put(key, '', { leaseId });
      const leader = await clerk.elect('app/leader', 'old');
      const to = `${(await allOf(client)).header!.revision}`;
      for (const key of [...released, 'app/worker']) await clerk.delete(key);
      await leader.update('new');
      await clerk.lock('app/held');
      const held = (await clerk.holder('app/held'))!.key;

      const preview = await undo(groups, 'app/', '--to', to, '--delete-new');
      const written = await printedCommand(preview.stdout);
      const free = await clerk.tryLock('app/lock');
      expect(free, 'the released lock').not.to.equal(undefined);
      expect(await clerk.tryLock('app/held'), 'the held lock').to.equal(undefined);
      expect((await clerk.holder('app/leader'))?.value).to.equal('new');
      for (const { stdout } of [preview, written]) {
        expect(stdout).to.include('1 key restored, 4 keys skipped as part of a lock or an election');
        for (const key of [...released, held]) expect(stdout).to.include(`(lock or election) "${key}"`);
      }
      expect(written.exitCode).to.equal(exitCodes.refused);
    }));

  it('are counted by folder in a preview', () =>
    Groups.with({ groups: 1 }, async (groups) => {
      const routes = Array.from({ length: 60 }, (_, index) => `g2/routes/${index}/target`);
      const to = await putAndDelete(etcdAt(groups)(1), ['g2/owner', ...routes, 'g2/tokens/revoked']);
      expect((await undo(groups, 'g2/', '--to', to)).stdout).to.include(
        [
          'would write in these folders:',
          '  1 key in "g2/"',
          '  60 keys in "g2/routes/" and its subfolders',
          '  1 key in "g2/tokens/"',
          'would leave 62 keys restored',
        ].join('\n'),
      );
    }));

  it('stay away from Kubernetes while the controller manager renews its lease', () =>
    Groups.with({ groups: 1 }, async (groups) => {
      const client = etcdAt(groups)(1);
      const leases = ['/clusters/b/', '/registry/'].map(
        (root) => `${root}leases/kube-system/kube-controller-manager`,
      );
      const objects = ['/registry/namespaces/shop', '/registry/pods/shop/a', '/clusters/b/pods/shop/a'];
      const to = await putAndDelete(client, [...objects, '/app/a'], (key) =>
        key === '/app/a' ? '' : 'k8s\0',
      );
      const restore = (...words: string[]) => undo(groups, ...words, '--to', to, '--yes');
      const selections = [
        ['--kubernetes-namespace', 'shop'],
        ['/registry/pods/shop/'],
        ['--exact', '/registry/pods/shop/a'],
        ['/reg', '--allow-partial-name'],
        ['', '--allow-empty-prefix'],
        ['/clusters/b/pods/'],
      ];
      for (const lease of leases) await client.put(put(lease, ''));
      const manager = { isRunning: true };
      const renew = async () => {
        while (manager.isRunning) {
          for (const lease of leases) await client.put(put(lease, ''));
          await sleep(100);
        }
      };
      const attempts = Promise.all(selections.map((words) => restore(...words)));
      const [, refusals] = await Promise.all([renew(), attempts.finally(() => (manager.isRunning = false))]);
      expect(await keysOf(client)).to.deep.equal(leases);
      for (const { exitCode, stderr } of refusals) {
        expect(exitCode).to.equal(exitCodes.refused);
        expect(stderr).to.include('kube-controller-manager is running');
      }
      expect(await restore('/app/')).to.include({ exitCode: 0, stderr: '' });
      expect((await undo(groups, '/', '--to', to)).stderr).to.include('must be stopped');
      expect((await restore('/')).stdout).to.include('3 keys restored');
    }));

  it('include objects of Kubernetes only for a user who can see whether the manager runs', () =>
    Groups.with({ groups: 1, optionsOf: () => ({ bcryptCost: 4 }) }, async (groups) => {
      const keys = ['/registry/pods/shop/a', '/registry/pods/other-program'];
      const to = await putAndDelete(etcdAt(groups)(1), keys, (key) => (key === keys[0] ? 'k8s\0' : ''));
      const address = groups.endpoints(1)[0]!;
      await enableAuth(callAt(address));
      const asRoot = await loggedIn(address, 'root');
      const perm = {
        permType: 2,
        key: Buffer.from('/registry/pods/'),
        rangeEnd: Buffer.from('/registry/pods0'),
      };
      await asRoot(AuthService.roleGrantPermission, { name: 'shop', perm });
      const passwordFile = join(groups.directory, 'password');
      await writeFile(passwordFile, passwordOf('shop'));
      const flags = ['--to', to, '--yes', '--user', 'shop', '--password-file', passwordFile];
      const refusal = await undo(groups, '/registry/pods/', ...flags);
      expect(refusal).to.include({ exitCode: exitCodes.refused, stdout: '' });
      expect(refusal.stderr).to.include('may read /registry/leases/kube-system/kube-controller-manager');
      expect((await undo(groups, '--exact', keys[1]!, ...flags)).stdout).to.include('1 key restored');
    }));

  it('are those of a Kubernetes namespace, and none that only resembles them', () =>
    Groups.with({ groups: 1 }, async (groups) => {
      const client = etcdAt(groups)(1);
      const inRegistry = (names: string) => names.split(' ').map((name) => `/registry/${name}`);
      const own = inRegistry('example.com/carts/shop/a namespaces/shop pods/shop/a services/specs/shop/a');
      const others = inRegistry(
        'namespaces/shop-old pods/shop-old/a pods/default/shop minions/shop example.com/shop/a example.com/malls/shop health',
      );
      const all = [...own, ...others];
      const to = await putAndDelete(client, all, (key) => (key.endsWith('-old') ? '\n\vTerminating' : ''));
      const preview = await undo(groups, '--kubernetes-namespace', 'shop', '--to', to);
      expect(preview.stderr).to.include('kube-controller-manager');
      expect((await printedCommand(preview.stdout)).stdout).to.match(
        /^restore "\/registry\/namespaces\/shop"/,
      );
      for (const [name, problem] of [
        ['shpo', 'did not exist'],
        ['shop-old', 'was already being deleted'],
      ] as const)
        expect((await undo(groups, '--kubernetes-namespace', name, '--to', to, '--yes')).stderr).to.include(
          problem,
        );
      expect(await keysOf(client)).to.deep.equal(own);
      // This selects them in an archive.
      expect(all.filter((key) => new Selection([], [], ['shop']).includes(key))).to.deep.equal(own);
    }));
});
