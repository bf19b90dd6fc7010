import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import type { Clerk } from '../../../src/index.js';
import type { Calls } from '../../../src/page/protocol.js';
import type { ChangeRow, KeyRow, UndoQuery, UndoResult, UndoView } from '../../../src/page/store-protocol.js';
import { fillFolder, useGroups } from '../../support/page-groups.js';
import { rejection } from '../../support/rejection.js';
import { history, synod } from '../../trail/recorded.js';

const folders = { 'bulk/': 4500, 'payroll/': 1000, 'shop/items/': 300, 'shop/orders/': 200 };

describe('the views of the store on the page, with 6,000 keys in two groups', function () {
  this.timeout(120_000);
  const cluster = useGroups();
  let clerk: Clerk;
  let asRoot: string[];
  /** The revision at which root has deleted `shop/orders/`. */
  let deletion: number;

  before(async () => {
    const groups = cluster();
    groups.credentials = { token: 'root' };
    clerk = groups.clerk();
    const tokenFile = join(groups.directory, 'token');
    await writeFile(tokenFile, 'root');
    asRoot = ['--token-file', tokenFile, '--endpoints', groups.endpoints(1).join()];
    await groups.allow('');
    await groups.join(2);
    for (const [prefix, group] of [
      ['bulk/', 1],
      ['payroll/', 1],
      ['shop/', 2],
    ] as const)
      await groups.move(prefix, group);
    for (const [folder, count] of Object.entries(folders)) await fillFolder(clerk, folder, count);
    await clerk.put('config/public/motd', 'hello');
    await clerk.put('config/secret', 'hidden');
  });

  const send = (name: string, body: object, user: string, group = 1): Promise<Response> =>
    fetch(`http://${cluster().endpoints(group).join()}/page/${name}`, {
      method: 'POST',
      headers: { 'synod-page': '1', authorization: `Bearer ${user}` },
      body: JSON.stringify(body),
    });
  async function ask<Name extends keyof Calls>(
    name: Name,
    body: Calls[Name][0],
    user = 'root',
    group = 1,
  ): Promise<Calls[Name][1]> {
    const response = await send(name, body, user, group);
    const text = await response.text();
    if (!response.ok) throw new Error(`${response.status} ${text}`);
    return JSON.parse(text) as Calls[Name][1];
  }
  async function undo(query: UndoQuery, user = 'root'): Promise<UndoView> {
    let view = await ask('undo', query, user);
    while (view.kind === 'running') view = await ask('undo', { job: view.job }, user);
    return view;
  }
  async function allRows(prefix: string, user = 'root', group = 1): Promise<KeyRow[]> {
    const rows: KeyRow[] = [];
    for (let from: string | undefined = ''; from !== undefined;) {
      const page: Calls['read'][1] = await ask('read', { prefix, from }, user, group);
      rows.push(...page.rows);
      from = page.next;
    }
    return rows;
  }
  async function allChanges(key: string, user = 'root'): Promise<ChangeRow[]> {
    const changes: ChangeRow[] = [];
    for (let before: number | undefined = Number.MAX_SAFE_INTEGER; before !== undefined;) {
      const page: Calls['history'][1] = await ask('history', { key, isPrefix: true, before }, user);
      changes.push(...page.changes);
      before = page.earlier;
    }
    return changes;
  }
  const briefly = (rows: readonly KeyRow[]): string[] =>
    rows.map((row) => (row.kind === 'folder' ? `${row.key} ${row.count}` : row.key));
  const listed = async (prefix: string): Promise<string[]> =>
    (await synod('list', prefix, ...asRoot)).split('\n').slice(0, -1);

  it('count and list the keys as `synod list` does, at either group', async () => {
    const counts = await Promise.all(
      ['bulk/', 'config/', 'payroll/', 'shop/'].map(
        async (folder) => `${folder} ${(await listed(folder)).length}`,
      ),
    );
    expect(counts).to.deep.equal(['bulk/ 4500', 'config/ 2', 'payroll/ 1000', 'shop/ 500']);
    for (const group of [1, 2]) {
      expect(briefly(await allRows('', 'root', group))).to.deep.equal(counts);
      expect((await ask('read', { prefix: '' }, 'root', group)).keyCount).to.equal(6002);
      expect(briefly(await allRows('shop/', 'root', group))).to.deep.equal([
        'shop/items/ 300',
        'shop/orders/ 200',
      ]);
    }
    expect(briefly(await allRows('shop/items/'))).to.deep.equal(await listed('shop/items/'));
    expect((await allRows('shop/items/'))[0]).to.include({ preview: 'value of shop/items/0000' });
  });

  it('find a key of the other group that they have just saved, and its lease', async () => {
    const { revision } = await ask('write', { key: 'shop/open', value: 'yes', ifRevision: 0 });
    expect(await ask('value', { key: 'shop/open' })).to.include({ kind: 'value', value: 'yes', revision });
    expect(await synod('get', 'shop/open', ...asRoot)).to.match(/^yes\n?$/);
    expect(await ask('value', { key: 'shop/open', revision: revision - 1 })).to.include({ kind: 'absent' });
    const lock = await clerk.lock('shop/lock');
    for (const group of [1, 2])
      expect((await ask('leases', {}, 'root', group)).leases.map((lease) => lease.lock)).to.deep.equal([
        { name: 'shop/lock', isHeld: true },
      ]);
    await lock.release();
  });

  it('list the changes as `synod history` does, with a deletion as the newest', async () => {
    ({ revision: deletion } = await clerk.transaction({ then: [{ delete: { prefix: 'shop/orders/' } }] }));
    const changes = await allChanges('');
    expect(changes[0]).to.include({
      kind: 'delete',
      key: 'shop/orders/0',
      keyCount: 200,
      revision: deletion,
    });
    const { changes: lines } = await history('', '--prefix', '--limit', '10000', ...asRoot);
    const expected = [...Map.groupBy(lines, ({ revision }) => revision)].map(([revision, own]) => ({
      revision,
      keyCount: own.reduce((sum, { keys }) => sum + keys, 0),
      timeMs: Date.parse(own[0]?.time ?? ''),
      by: own[0]?.by?.lease
        ? `end of lease ${own[0].by.lease}`
        : `${own[0]?.by?.user ?? ''}@${own[0]?.by?.address ?? ''}`,
    }));
    expect(
      changes.map(({ revision, keyCount, timeMs, by }) => ({ revision, keyCount, timeMs, by })),
    ).to.deep.equal(expected);
    expect((await ask('history', { key: '', isPrefix: true, after: deletion - 1 })).changes).to.deep.equal([
      changes[0],
    ]);
    expect((await ask('history', { key: '', isPrefix: true, after: deletion })).changes).to.deep.equal([]);
  });

  it('show a user only its keys, also in counts, and no authors', async () => {
    const { revision } = await clerk.transaction({ then: [{ delete: { prefix: 'config/' } }] });
    const changes = await allChanges('', 'shop');
    expect(changes[0]).to.include({ kind: 'delete', key: 'config/public/motd', keyCount: 1, revision });
    expect(changes[1]).to.include({ keyCount: 200 }).and.to.have.property('timeMs');
    const keys = await ask('read', { prefix: '' }, 'shop');
    expect(keys).to.include({ keyCount: 301, isPartial: true });
    expect(JSON.stringify([changes, keys])).not.to.match(/bulk|payroll|secret|root|"by"/);
    expect(await allChanges('payroll/', 'shop')).to.deep.equal([]);
    expect(await ask('history', { key: 'payroll/', isPrefix: true }, 'shop')).to.include({ isPartial: true });
    expect((await send('value', { key: 'config/secret', revision: revision - 1 }, 'shop')).status).to.equal(
      403,
    );

    const query = {
      key: 'config/',
      isPrefix: true,
      to: revision - 1,
      seen: revision,
      deletesNew: true,
      writes: false,
    };
    expect(await undo(query, 'shop').catch(String)).to.match(/403 .*permission to read/);
    const readable = { ...query, key: 'config/public/' };
    expect(await undo(readable, 'shop')).to.include({
      obstacle: 'You do not have permission to write 1 of these keys.',
    });
    expect(await undo({ ...readable, writes: true }, 'shop').catch(String)).to.match(/403 Not written/);
    expect(await listed('config/')).to.deep.equal([]);
  });

  it('preview what `synod undo` previews, and write only that', async () => {
    await clerk.put('shop/orders/0007', 'written again');
    const query = {
      key: 'shop/orders/',
      isPrefix: true,
      to: deletion - 1,
      seen: deletion,
      deletesNew: true,
      writes: false,
    };
    const preview = (await undo(query, 'shop')) as UndoResult;
    expect(preview.counts).to.deep.equal({ restore: 199, changed: 1 });
    const words = (preview.command ?? '').split(' ').slice(1);
    const { keys } = JSON.parse(await synod(...words, '--json', ...asRoot)) as {
      keys: { key: string; action: string }[];
    };
    expect(keys).to.have.length(200);
    expect(keys).to.include.deep.members(preview.rows.map(({ key, outcome }) => ({ key, action: outcome })));
    expect(await listed('shop/orders/')).to.have.length(1);

    await clerk.put('shop/orders/0008', 'after the preview');
    const written = (await undo({ ...query, writes: true }, 'shop')) as UndoResult;
    expect(written.counts).to.deep.equal({ restore: 198, changed: 2 });
    expect(await clerk.get('shop/orders/0008')).to.equal('after the preview');
    expect(await clerk.get('shop/orders/0199')).to.equal('value of shop/orders/0199');
    expect((await allChanges('shop/orders/0199'))[0]?.by).to.equal('shop@127.0.0.1');
  });

  it('leave a key deleted that the preview has shown as changed', async () => {
    await clerk.put('shop/back/one', 'old');
    await clerk.put('shop/back/two', 'old');
    const { revision } = await clerk.transaction({ then: [{ delete: { prefix: 'shop/back/' } }] });
    await clerk.put('shop/back/one', 'new');
    const query = { key: 'shop/back/', isPrefix: true, to: revision - 1, seen: revision, deletesNew: true };
    const preview = (await undo({ ...query, writes: false })) as UndoResult;
    expect(preview.counts).to.deep.equal({ restore: 1, changed: 1 });
    await clerk.transaction({ then: [{ delete: 'shop/back/one' }] });
    const written = (await undo({ ...query, previewed: preview.present, writes: true })) as UndoResult;
    expect(written.counts).to.deep.equal(preview.counts);
    expect(await listed('shop/back/')).to.deep.equal(['shop/back/two']);
  });

  it('do not count the later changes of other keys against the undo of one change', async () => {
    for (const name of ['one', 'two', 'updated', 'deleted']) await clerk.put(`shop/alone/${name}`, 'old');
    const { revision } = await clerk.transaction({
      then: ['one', 'two'].map((name) => ({ put: `shop/alone/${name}`, value: 'wrong' })),
    });
    for (const name of ['two', 'updated', 'created']) await clerk.put(`shop/alone/${name}`, 'later');
    await clerk.transaction({ then: [{ delete: 'shop/alone/deleted' }] });
    const query = {
      key: 'shop/alone/',
      isPrefix: true,
      to: revision - 1,
      seen: revision,
      deletesNew: true,
      isOneChange: true,
    };
    const preview = (await undo({ ...query, writes: false })) as UndoResult;
    expect(preview.counts).to.deep.equal({ revert: 1, changed: 1 });
    const written = (await undo({ ...query, previewed: preview.present, writes: true })) as UndoResult;
    expect(written.counts).to.deep.equal(preview.counts);
    const names = ['one', 'two', 'updated', 'created', 'deleted'];
    const values = await Promise.all(names.map((name) => clerk.get(`shop/alone/${name}`)));
    expect(values).to.deep.equal(['old', 'later', 'later', 'later', '']);
  });

  it('undo a mass deletion without the deletion in another folder that follows it', async () => {
    await fillFolder(clerk, 'shop/g2/routes/', 60);
    await clerk.put('shop/g2/tokens/revoked', 'secret');
    for (const key of await listed('shop/g2/')) await clerk.delete(key);
    const { key, revision, lastRevision } = (await allChanges('shop/g2/')).find(
      ({ kind, keyCount }) => kind === 'delete' && keyCount > 1,
    )!;
    const all = await undo({
      key: 'shop/g2/',
      isPrefix: true,
      to: revision - 1,
      deletesNew: false,
      writes: false,
    });
    const change = { to: revision - 1, seen: lastRevision, deletesNew: true, isOneChange: true };
    await undo({ key, isPrefix: true, ...change, writes: true });
    expect(await clerk.find('shop/g2/tokens/revoked')).to.equal(undefined);
    expect(await listed('shop/g2/')).to.have.length(60);
    expect((all as UndoResult).folders).to.deep.equal([
      { folder: 'shop/g2/routes/', keyCount: 60, hasSubfolders: false },
      { folder: 'shop/g2/tokens/', keyCount: 1, hasSubfolders: false },
    ]);
  });

  it('write no object of Kubernetes under a running controller manager', async () => {
    const lease = '/registry/leases/kube-system/kube-controller-manager';
    const key = '/registry/pods/shop/a';
    await clerk.put(lease, '');
    await clerk.put(key, 'k8s\0');
    const { revision } = await clerk.transaction({ then: [{ delete: key }] });
    const manager = { isRunning: true };
    const renew = async () => {
      while (manager.isRunning) {
        await clerk.put(lease, '');
        await sleep(100);
      }
    };
    const query = { key, isPrefix: false, to: revision - 1, seen: revision, deletesNew: true, writes: true };
    const attempt = rejection(undo(query), Error).finally(() => (manager.isRunning = false));
    const [, refusal] = await Promise.all([renew(), attempt]);
    expect(refusal.message).to.match(/^409 .*kube-controller-manager is running/);
    expect(await clerk.find(key)).to.equal(undefined);
  });

  it('undo a key that is not text, and leave its neighbours', async () => {
    const key = 'shop/\xff';
    const { revision } = await ask('write', { key, value: '\xfe' });
    await clerk.put('shop/neighbour', 'stays');
    const { seen } = (await undo({
      key,
      isPrefix: false,
      to: revision - 1,
      deletesNew: true,
      writes: false,
    })) as UndoResult;
    const result = await undo({
      key,
      isPrefix: false,
      to: revision - 1,
      seen,
      deletesNew: true,
      writes: true,
    });
    expect(result).to.deep.include({ rows: [{ key, outcome: 'delete' }] });
    expect(await clerk.get('shop/neighbour')).to.equal('stays');
  });

  it('give the command for an undo that is too large, or needs the archive', async () => {
    const value = 'x'.repeat(900_000);
    for (let index = 0; index < 5; index += 1) await clerk.put(`shop/large/${index}`, value);
    const { revision: put } = await ask('write', { key: 'shop/large/0', value: 'short' });
    const revert = { key: 'shop/large/', isPrefix: true, to: put - 1, deletesNew: false, writes: false };
    expect(await undo(revert), 'read in smaller pages').to.deep.include({ counts: { revert: 1 } });
    await undo({ ...revert, seen: put, writes: true });
    const { revision } = await clerk.transaction({ then: [{ delete: { prefix: 'shop/large/' } }] });
    const query = {
      key: 'shop/large/',
      isPrefix: true,
      to: revision - 1,
      seen: revision,
      deletesNew: false,
      writes: true,
    };
    const endpoints = `--endpoints ${cluster().endpoints(1).join()}`;
    expect(await undo(query)).to.deep.equal({
      kind: 'too-large',
      command: `synod undo shop/large/ --to ${revision - 1} --seen ${revision} ${endpoints}`,
    });
    expect(await listed('shop/large/')).to.deep.equal([]);
    await cluster().call(KVService.compact, { revision: BigInt(revision), physical: true });
    expect(await undo(query)).to.deep.equal({
      kind: 'needs-archive',
      command: `synod undo shop/large/ --to ${revision - 1} --archive BACKUP_DIR ${endpoints}`,
    });
    expect(await ask('value', { key: 'shop/large/0', revision: revision - 1 })).to.include({
      kind: 'compacted',
    });
    expect((await allChanges('shop/large/')).map(({ kind }) => kind)).to.have.length(8);
  });
});
