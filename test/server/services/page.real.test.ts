import { expect } from 'chai';
import { IncomingMessage, request } from 'node:http';
import { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { json } from 'node:stream/consumers';
import { Clerk } from '../../../src/client/clerk.js';
import type { Frame, StoreQuery, StoreView } from '../../../src/page/protocol.js';
import { StoreCalls } from '../../../src/page/store-calls.js';
import type { ServiceBackend } from '../../../src/replica/service-backend.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { writeUsers } from '../../support/page-users.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { MethodTable } from '../../../src/api/table.js';

describe('the calls of the live page', () => {
  let directory: TemporaryDirectory;
  let cluster: LocalCluster;
  let clerk: Clerk;
  before(async () => {
    directory = await temporaryDirectory();
    cluster = await startLocalCluster(1, { access: await writeUsers(directory.path) });
    clerk = new Clerk({ endpoints: cluster.endpoints, token: 'root' });
    const query = { prefix: '', openFolders: [], changesAfter: 0 };
    await until(
      'the store has versions',
      hangLimitMs,
      async () => (await statusOf('read', query)) === 200 || undefined,
    );
    const keys = ['config/public/a', 'config/secret', 'secret', 'shop/', 'shop/a', 'shop/b/c', 'shop0secret'];
    await clerk.transaction({ then: keys.map((put) => ({ put, value: 'v' })) });
  });
  after(async () => {
    await clerk.close();
    await cluster.close();
    await directory.remove();
  });

  const as = (user: string) => ({ 'synod-page': '1', authorization: `Bearer ${user}` });
  const send = (name: string, body: unknown, headers: Record<string, string> = as('root')) =>
    new Promise<IncomingMessage>((resolve, reject) => {
      const options = { method: body === undefined ? 'GET' : 'POST', headers, agent: false };
      request(`http://${cluster.endpoints[0]}/page/${name}`, options, resolve)
        .on('error', reject)
        .end(JSON.stringify(body));
    });
  const statusOf = async (...call: Parameters<typeof send>) => (await send(...call)).destroy().statusCode;
  const read = async (query: Partial<StoreQuery>, user = 'root') =>
    (await json(
      await send('read', { prefix: '', openFolders: [], changesAfter: 0, ...query }, as(user)),
    )) as StoreView;
  const write = { key: 'shop/a', value: 'new' };

  it('refuse other sites, rebound names and clients that are no users', async () => {
    for (const [name, body] of [
      ['write', write],
      ['read', {}],
      ['events', undefined],
    ] as const) {
      expect(await statusOf(name, body, { ...as('root'), origin: 'http://other.example' })).to.equal(403);
      expect(await statusOf(name, body, { ...as('root'), host: 'other.example' })).to.equal(403);
      expect(await statusOf(name, body, { authorization: 'Bearer root' })).to.equal(403);
      expect(await statusOf(name, body, { 'synod-page': '1' })).to.equal(401);
      expect(await statusOf(name, body, as('stranger'))).to.equal(401);
    }
    expect(await clerk.get('shop/a')).to.equal('v');
  });

  it('refuse invalid requests, and the actions of dev', async () => {
    for (const body of [null, { ...write, key: '' }, { ...write, value: '€' }, { ...write, ifRevision: -1 }])
      expect(await statusOf('write', body), JSON.stringify(body)).to.equal(400);
    expect(await statusOf('write', {}, { ...as('root'), 'content-length': '9999999' })).to.equal(413);
    expect(await statusOf('dev', { kind: 'kill', id: 1 })).to.equal(404);
  });

  it('refuse writes from other machines if there are no users', async () => {
    const calls = new StoreCalls(
      { serving: true } as ServiceBackend,
      undefined,
      new MethodTable([], undefined),
    );
    const remote = new IncomingMessage(
      Object.defineProperty(new Socket(), 'remoteAddress', { value: '192.0.2.1' }),
    );
    expect(await calls.write(write, remote).catch(String)).to.include('writes from other machines');
  });

  it('reveal and write only the keys of the user', async () => {
    const lock = await clerk.lock('secret-lock');
    const view = await read({ openFolders: ['config/', 'shop/'], key: 'secret' }, 'shop');
    expect(
      view.rows.map((row) => (row.kind === 'folder' ? `${row.key} ${row.count}` : row.key)),
    ).to.deep.equal(['config/ 1', 'config/public/ 1', 'shop/ 3', 'shop/', 'shop/a', 'shop/b/ 1']);
    expect(view).not.to.have.property('keyCount');
    expect((await read({})).keyCount).to.be.above(0);
    expect(JSON.stringify([view, await read({ prefix: 's' }, 'shop')])).not.to.include('secret');
    expect(await statusOf('write', { ...write, key: 'config/public/a' }, as('shop'))).to.equal(403);
    expect(await statusOf('write', write, as('shop'))).to.equal(200);
    await lock.release();
  });

  it('keep the lease of an edited key', async () => {
    const lease = await clerk.lease(600);
    const { revision } = await clerk.transaction({ then: [{ put: 'leased', value: '', leaseId: lease.id }] });
    expect(await statusOf('write', { key: 'leased', value: '\xff', ifRevision: revision })).to.equal(200);
    expect((await read({ key: 'leased' })).detail).to.include({
      value: '\xff',
      lease: BigInt(lease.id).toString(16),
    });
    await lease.end();
  });

  it('bound their replies in a large folder', async () => {
    const { revision } = await read({});
    await Promise.all(Array.from({ length: 1100 }, (_, index) => clerk.put(`many/${index}`, 'v')));
    const view = await read({ openFolders: ['many/'], changesAfter: revision });
    expect(view.rows).to.deep.include({ kind: 'folder', key: 'many/', depth: 0, count: 1000, hasMore: true });
    expect([view.rows.length, view.hasMoreRows]).to.deep.equal([300, true]);
    expect(view.changes).to.deep.equal([
      { kind: 'many', key: 'many/', revision: view.revision, count: 1100 },
    ]);
  });

  it('stream earlier activity, until the user is removed', async () => {
    const response = await send('events', undefined, as('shop'));
    const ended = new Promise((resolve) => response.on('close', resolve));
    await new Promise<void>((resolve) => {
      createInterface(response)
        .on('error', () => undefined)
        .on('line', (line) => {
          if (
            line !== '' &&
            (JSON.parse(line.slice('data:'.length)) as Frame).points.some(({ writes }) => writes > 0)
          )
            resolve();
        });
    });
    await writeUsers(directory.path, ['root']);
    await ended;
  });
});
