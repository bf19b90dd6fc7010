import { expect } from 'chai';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AuthService, ClusterService, KVService, type WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import { AccessServiceService } from '../../../gen/synod/admin/v1/admin.js';
import { KVServiceService } from '../../../gen/synod/kv/v1/kv.js';
import { hashToken } from '../../../src/api/access/policy.js';
import { EtcdDatabase } from '../../../src/etcd-data/database.js';
import { withFile } from '../../../src/etcd-data/file.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { EtcdClient, failure, put, range } from '../../api/etcd/etcd-client.js';
import { archivedThrough } from '../../backup/archive/archived-cluster.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt, enableAuth, loggedIn, shopRange, tokenOf } from '../../support/users.js';
import { killCommands, RunningCommand } from './command.js';
import { noDeadPings } from './primary-backup.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

const remedy = 'restart it with --access FILE';

describe('a protected cluster', () => {
  let directory: TemporaryDirectory;
  let addresses: string[];
  let access: string[];
  const running = new Map<number, RunningCommand>();
  const pathOf = (name: string) => join(directory.path, name);
  const at = (id: number) => addresses[id - 1]!;
  const peersOf = (...ids: number[]) => ids.map((id) => `${id}=${peerAddressOf(at(id))}`).join(',');
  const asOperator = (id: number, ...words: string[]) =>
    runClient([...words, '--endpoints', at(id), '--token-file', pathOf('operator.token')]);
  const page = async (id: number, path: string, headers = {}) =>
    (await fetch(`http://${at(id)}${path}`, { headers })).text();

  async function writeAccessFile(name: string, operatorToken: string) {
    const hashOf = (token: string) => [Buffer.from(hashToken(token)).toString('hex')];
    const users = {
      operator: { roles: ['root'], tokenHashes: hashOf(operatorToken) },
      tenant: { roles: ['tenant'], tokenHashes: hashOf('tenant-token') },
    };
    const roles = { tenant: { read: ['tenant/'], write: ['tenant/'] } };
    await writeFile(pathOf(name), JSON.stringify({ users, roles }));
    await writeFile(pathOf('operator.token'), operatorToken);
    return ['--access', pathOf(name)];
  }

  /** Starts or restarts a replica. */
  async function launch(id: number, peers: string, flags: string[], name = `data-${id}`) {
    await running.get(id)?.stop();
    const place = ['--id', String(id), '--peers', peers, '--data-dir', pathOf(name)];
    const replica = new RunningCommand(['serve', ...place, ...flags]);
    running.set(id, replica);
    await replica.printed('stdout', /\n/);
  }

  const untilHealth = (id: number, text: string) =>
    until(`the health of replica ${id} has ${text}`, hangLimitMs, async () => {
      return (await page(id, '/health')).includes(text) || undefined;
    });

  async function startAlone(flags: string[], name?: string) {
    await launch(1, peersOf(1), flags, name);
    await untilHealth(1, '"true"');
  }

  /** The outcome of an anonymous read, once the replica can give one. */
  const anonymousRead = (id: number) =>
    until(`replica ${id} decides a read`, hangLimitMs, async () => {
      const outcome = await failure(callAt(at(id))(KVService.range, range('secret')));
      return /no connection available|no leader/.test(outcome) ? undefined : outcome;
    });

  /** The mark follows the start by a moment, and raises the revision of the users. */
  const untilMarked = (id: number) =>
    until('the cluster has the mark', hangLimitMs, async () => {
      const { authRevision } = await callAt(at(id))(AuthService.authStatus, {});
      return authRevision % 2n === 0n || undefined;
    });

  beforeEach(async () => {
    directory = await temporaryDirectory();
    addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    access = await writeAccessFile('access.json', 'operator-token');
  });
  afterEach(async () => {
    running.clear();
    await killCommands();
    await directory.remove();
  });

  it('serves no client at a replica that lacks the access file, until root opens it', async () => {
    const peers = peersOf(1, 2, 3);
    await Promise.all([1, 2, 3].map((id) => launch(id, peers, access)));
    await untilHealth(1, '"true"');
    expect((await asOperator(1, 'put', 'secret', 'value')).exitCode).to.equal(0);

    await launch(3, peers, []);
    expect(await anonymousRead(3)).to.include(remedy);
    expect(await failure(callAt(at(3))(KVService.put, put('secret', 'changed')))).to.include(remedy);
    const stale = range('secret', '', { serializable: true });
    expect(await failure(callAt(at(3))(KVService.range, stale))).to.include(remedy);
    const body = JSON.stringify({ key: Buffer.from('secret').toString('base64') });
    const gateway = await fetch(`http://${at(3)}/v3/kv/range`, { method: 'POST', body });
    expect(await gateway.text()).to.include(remedy);
    await untilHealth(3, remedy);
    await running.get(3)!.printed('stderr', /protection-missing/);
    const status = JSON.parse((await asOperator(1, 'status', '--json')).stdout) as {
      summary: { severity: string; detail: string };
    };
    expect(status.summary.severity).to.equal('warning');
    expect(status.summary.detail).to.include(remedy);

    // The replica still votes, and clients fail over from it.
    await running.get(2)!.stop();
    const both = ['--endpoints', `${at(3)},${at(1)}`, '--token-file', pathOf('operator.token')];
    expect((await runClient(['put', 'secret', 'later', ...both])).exitCode).to.equal(0);

    await writeFile(pathOf('tenant.token'), 'tenant-token');
    const asTenant = ['--endpoints', at(1), '--token-file', pathOf('tenant.token')];
    expect((await runClient(['unprotect', ...asTenant])).exitCode).to.equal(3);
    expect((await asOperator(1, 'unprotect')).exitCode).to.equal(0);
    await untilHealth(3, '"true"');
    expect(await anonymousRead(3)).to.equal('no error');

    await launch(2, peers, access);
    await untilHealth(3, remedy);
  });

  it('serves no client at a replica that joins without the access file', async () => {
    await startAlone(access);
    await asOperator(1, 'put', 'secret', 'value');
    await untilMarked(1);
    await callAt(at(1), 'operator-token')(ClusterService.memberAdd, {
      peerURLs: [`http://${peerAddressOf(at(2))}`],
      isLearner: true,
    });
    const joiner = new RunningCommand([
      'serve',
      '--join',
      peerAddressOf(at(1)),
      '--listen',
      at(2),
      '--data-dir',
      pathOf('new'),
    ]);
    await joiner.printed('stdout', /\n/);
    expect(await anonymousRead(2)).to.include(remedy);
  });

  it('serves no client at a server of primary-backup that lacks the access file', async () => {
    expect((await runCommandLine(['certs', pathOf('tls')])).exitCode).to.equal(0);
    const tls = (flag: string, name: string) =>
      Object.entries({ cert: `${name}.crt`, key: `${name}.key`, ca: 'ca.crt' }).flatMap(([part, file]) => [
        `${flag}-${part}`,
        pathOf(`tls/${file}`),
      ]);
    await new RunningCommand(['viewd', '--listen', at(3), ...noDeadPings, ...tls('--tls', 'server')]).printed(
      'stdout',
      /\n/,
    );
    const server = (id: number, flags: string[]) =>
      new RunningCommand([
        'serve',
        '--engine',
        'primary-backup',
        '--view-service',
        at(3),
        '--address',
        at(id),
        ...tls('--peer-tls', 'peer'),
        ...flags,
      ]).printed('stdout', /\n/);
    await server(1, access);
    expect((await asOperator(1, 'put', 'secret', 'value')).exitCode).to.equal(0);
    await server(2, []);
    const outcome = await until('the backup decides a read', hangLimitMs, async () => {
      const text = await failure(callAt(at(2))(KVServiceService.get, { key: 'secret' }));
      return text === 'no error' || text.includes(remedy) ? text : undefined;
    });
    expect(outcome).to.include(remedy);
    await untilHealth(2, remedy);
  });

  it('shows in its status that a new version of the access file does not apply', async () => {
    await startAlone(access);
    const untilStatus = (text: string) =>
      until(`the status has ${text}`, hangLimitMs, async () => {
        return (await asOperator(1, 'status', '--json')).stdout.includes(text) || undefined;
      });
    await writeFile(pathOf('access.json'), '{');
    await untilStatus('the previous rules apply');
    await writeAccessFile('access.json', 'operator-token');
    await untilStatus('No action is needed');
  });

  for (const format of ['synod', 'etcd'])
    it(`is restored from a backup in the format of ${format} only for the users of a file, which can be new`, async () => {
      await startAlone(access);
      await asOperator(1, 'put', 'secret', 'value');
      await untilMarked(1);
      expect(
        (await asOperator(1, 'snapshot', 'save', pathOf('backup'), '--format', format)).exitCode,
      ).to.equal(0);
      if (format === 'etcd') {
        const bucket = await withFile(pathOf('backup'), async (file) =>
          (await EtcdDatabase.open(file)).fields('auth'),
        );
        expect(bucket.get('authEnabled'), 'etcd would not start open').to.deep.equal(Buffer.of(1));
      }
      const place = ['--id', '1', '--peers', peersOf(1), '--data-dir', pathOf('restored')];
      const { stderr } = await runCommandLine(['snapshot', 'restore', pathOf('backup'), ...place]);
      const cluster = ['--cluster-id', /--cluster-id (\S+)/.exec(stderr)![1]!];

      await launch(1, peersOf(1), cluster, 'restored');
      expect(await anonymousRead(1)).to.include(remedy);
      expect(stderr).to.include('--access FILE');
      await startAlone([...cluster, ...(await writeAccessFile('new.json', 'new-token'))], 'restored');
      expect((await asOperator(1, 'get', 'secret')).stdout).to.equal('value\n');
    });

  it('serves no client at a replica that has lost --tls-ca, if only certificates protect it', async () => {
    await runCommandLine(['certs', pathOf('tls')]);
    const file = (name: string) => pathOf(`tls/${name}`);
    const open = [
      '--listen',
      at(1).replace('127.0.0.1', '0.0.0.0'),
      '--tls-cert',
      file('server.crt'),
      '--tls-key',
      file('server.key'),
    ];
    const stranger = ['--endpoints', at(1), '--ca', file('ca.crt')];
    const owner = [...stranger, '--cert', file('client.crt'), '--key', file('client.key')];
    await launch(1, peersOf(1), [...open, '--tls-ca', file('ca.crt'), '--trail-dir', pathOf('trail')]);
    await runClient(['put', 'secret', 'value', ...owner]);
    await until('the cluster has the mark', hangLimitMs, async () => {
      const texts = await Promise.all(
        (await readdir(pathOf('trail'))).map((name) => readFile(pathOf(`trail/${name}`), 'utf8')),
      );
      return texts.join().includes('require-certificates') || undefined;
    });

    await launch(1, peersOf(1), open);
    await running.get(1)!.printed('stderr', /restart it with --tls-ca/);
    const refused = await runClient(['get', 'secret', ...stranger, '--timeout', '1s']);
    expect([refused.stdout, refused.exitCode]).to.deep.equal(['', 2]);
    expect((await runClient(['status', '--json', ...stranger])).stdout).to.include(
      'restart it with --tls-ca',
    );
    await launch(1, peersOf(1), [...open, '--insecure']);
    expect((await runClient(['get', 'secret', ...stranger])).stdout).to.equal('value\n');
  });

  it('shows in its status that the access files differ', async () => {
    const other = await writeAccessFile('other.json', 'former-token');
    await writeAccessFile('access.json', 'operator-token');
    await Promise.all([launch(1, peersOf(1, 2), access), launch(2, peersOf(1, 2), other)]);
    await writeFile(pathOf('tenant.token'), 'tenant-token');
    await until('the status names the files', hangLimitMs, async () => {
      const { stdout } = await runClient([
        'status',
        '--endpoints',
        at(1),
        '--token-file',
        pathOf('tenant.token'),
        '--json',
      ]);
      return stdout.includes('The access files differ between replica 1, and replica 2') || undefined;
    });
  });

  it('is protected in a restore to a moment before it got the mark', async () => {
    const backups = ['--backup-dir', pathOf('backups'), '--backup-archive'];
    const restore = (name: string, revision: bigint) =>
      runCommandLine([
        'snapshot',
        'restore',
        pathOf('backups'),
        '--at-revision',
        `${revision}`,
        '--data-dir',
        pathOf(name),
        '--replicas',
        '1',
      ]);
    const archivedPut = async (key: string, token?: string) => {
      const { header } = await callAt(at(1), token)(KVService.put, put(key, 'value'));
      await archivedThrough(pathOf('backups'), header!.revision);
      return header!.revision;
    };
    await startAlone(backups);
    // A write before the archiver has begun has uncertain users.
    await archivedThrough(pathOf('backups'), 1);
    const before = await archivedPut('before');
    await startAlone([...backups, ...access]);
    await untilMarked(1);
    await archivedPut('after', 'operator-token');
    expect((await restore('again', before)).stderr).to.include('--access FILE');
  });

  it('is restored for synod dev, which becomes ready with a file', async () => {
    await startAlone(access);
    await asOperator(1, 'put', 'secret', 'value');
    await untilMarked(1);
    await asOperator(1, 'snapshot', 'save', pathOf('backup'));
    const place = ['--data-dir', pathOf('dev'), '--replicas', '1', '--port', at(3).split(':')[1]!];
    const { stderr } = await runCommandLine(['snapshot', 'restore', pathOf('backup'), ...place]);
    expect(stderr).to.include(`dev ${place.join(' ')} --access FILE`);
    await new RunningCommand(['dev', ...place, ...access]).printed('stdout', /ready/);
    expect((await asOperator(3, 'get', 'secret')).stdout).to.equal('value\n');
  });

  it('needs no file once it has stored users, which root can disable only after it has lifted the mark', async () => {
    await startAlone(access);
    await untilMarked(1);
    await enableAuth(callAt(at(1), 'operator-token'));
    await startAlone([]);
    expect(await anonymousRead(1)).to.include('user name is empty');
    const root = await loggedIn(at(1), 'root');
    expect(await failure(root(AuthService.authDisable, {}))).to.include('synod unprotect');
    expect(await anonymousRead(1)).to.include('user name is empty');
    await root(AccessServiceService.unprotect, {});
    await root(AuthService.authDisable, {});
    expect(await anonymousRead(1)).to.equal('no error');
  });

  it('stays protected if root disables stored users beside the file', async () => {
    await startAlone(access);
    await enableAuth(callAt(at(1), 'operator-token'));
    await callAt(at(1), 'operator-token')(AuthService.authDisable, {});
    await launch(1, peersOf(1), []);
    expect(await anonymousRead(1)).to.include(remedy);
  });

  it('lets only root compact the history', async () => {
    await startAlone(access);
    const tenant = callAt(at(1), 'tenant-token');
    const { header } = await tenant(KVService.put, put('tenant/key', 'value'));
    const request = { revision: header!.revision, physical: false };
    expect(await failure(tenant(KVService.compact, request))).to.include('permission denied');
    await callAt(at(1), 'operator-token')(KVService.compact, request);
  });

  it('names the prefixes in its metrics only to a user who may read all keys', async () => {
    await startAlone(access);
    await asOperator(1, 'quota', 'set', 'acme/', '--keys', '10', '--write-rate', '1MiB');
    await asOperator(1, 'put', 'acme/key', 'value');
    for (const headers of [{}, { authorization: 'Bearer tenant-token' }, { authorization: 'Bearer wrong' }]) {
      const metrics = await page(1, '/metrics', headers);
      expect(metrics).to.not.include('acme');
      expect(metrics).to.include('synod_prefix_quota_limit{prefix="#1",resource="keys"} 10');
    }
    expect(await page(1, '/metrics', { authorization: 'Bearer operator-token' })).to.include(
      'synod_prefix_quota_limit{prefix="acme/",resource="keys"} 10',
    );
  });

  const withdrawals = {
    'is deleted': (root) => root(AuthService.userDelete, { name: 'shop' }),
    'loses its role': (root) => root(AuthService.userRevokeRole, { name: 'shop', role: 'shop' }),
    'gets another password': (root) =>
      root(AuthService.userChangePassword, { name: 'shop', password: 'other', hashedPassword: '' }),
  } satisfies Record<string, (root: ReturnType<typeof callAt>) => Promise<unknown>>;

  for (const [change, withdraw] of Object.entries(withdrawals))
    it(`ends the watch of a stored user who ${change}`, async () => {
      await startAlone([]);
      await enableAuth(callAt(at(1)));
      const root = await loggedIn(at(1), 'root');
      const client = new EtcdClient(at(1), { token: await tokenOf(callAt(at(1)), 'shop') });
      const stream = client.watch();
      const responses = stream.iterator({ destroyOnReturn: false }) as AsyncIterator<WatchResponse>;
      const next = async () => (await responses.next()).value as WatchResponse;
      const settings = { startRevision: 0n, progressNotify: false, filters: [], prevKv: false };
      const value = { ...shopRange, ...settings, watchId: 0n, fragment: false };
      stream.write({ requestUnion: { $case: 'createRequest', value } });
      expect((await next()).created).to.equal(true);
      // Other changes of users leave the watch open.
      await root(AuthService.roleAdd, { name: 'other' });
      await root(KVService.put, put('shop/key', 'shared'));
      expect((await next()).events).to.have.length(1);

      await withdraw(root);
      await root(KVService.put, put('shop/key', 'secret'));
      const { canceled, events } = await next();
      stream.on('error', () => undefined).cancel();
      client.close();
      expect({ canceled, events }).to.deep.equal({ canceled: true, events: [] });
    });
});
