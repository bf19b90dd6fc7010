import { expect } from 'chai';
import { generateKeyPairSync, sign } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AuthService, KVService } from '../../gen/etcdserverpb/rpc.js';
import { hashToken } from '../../src/api/access/policy.js';
import { Clerk } from '../../src/client/clerk.js';
import { ClerkError } from '../../src/client/errors.js';
import { openJwt } from '../../src/server/jwt.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { failure, range } from '../api/etcd/etcd-client.js';
import { runCommand } from '../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { startLocalCluster, type LocalCluster } from '../support/local-cluster.js';
import { freePorts } from '../support/free-ports.js';
import { rejection } from '../support/rejection.js';
import { runClient } from '../support/run-client.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { callAt, enableAuth, loggedIn, newUser, passwordOf } from '../support/users.js';

describe('users of the Auth API', () => {
  let directory: TemporaryDirectory;
  let cluster: LocalCluster | undefined;
  const clerks: Clerk[] = [];

  const start = async (options: Parameters<typeof startLocalCluster>[1] = {}) => {
    cluster = await startLocalCluster(1, { bcryptCost: 4, ...options });
    return cluster.endpoints[0]!;
  };
  const clerkOf = (login: { user?: string; password?: string }) => {
    clerks.push(new Clerk({ endpoints: cluster!.endpoints, ...login }));
    return clerks.at(-1)!;
  };
  const saved = async (name: string, content: string | Buffer) => {
    await writeFile(join(directory.path, name), content);
    return join(directory.path, name);
  };

  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    await Promise.all(clerks.splice(0).map((clerk) => clerk.close()));
    await cluster?.close();
    cluster = undefined;
    await directory.remove();
  });

  for (const type of ['simple', 'jwt'])
    it(`a clerk logs in when it has to, and again when its token ends: ${type}`, async () => {
      const address = await start({
        authToken: `${type},sign-method=HS256,priv-key=${await saved('key', 'secret')}`,
      });
      const [shop, stranger] = [clerkOf({ user: 'shop', password: passwordOf('shop') }), clerkOf({})];
      await Promise.all([shop.put('shop/a', ''), stranger.put('other', '')]);
      await enableAuth(callAt(address));
      const endToken = async () =>
        (await loggedIn(address, 'root'))(AuthService.userChangePassword, newUser('shop'));
      await shop.append('shop/a', 'x');
      await endToken();
      const changes = await shop.watch('shop/b');
      await Promise.all([endToken(), ...Array.from({ length: 50 }, () => shop.append('shop/a', 'x'))]);
      expect(await shop.get('shop/a')).to.have.lengthOf(51);
      await endToken();
      expect(await shop.compareAndSet('shop/b', undefined, 'new')).to.equal(true);
      expect((await changes.next()).value).to.include({ kind: 'put' });
      expect(await rejection(shop.put('other', 'x'), ClerkError)).to.include({ reason: 'ACCESS_DENIED' });
      expect(await rejection(stranger.get('other'), ClerkError)).to.include({
        reason: 'INVALID_CREDENTIALS',
      });
      const { message } = await rejection(
        clerkOf({ user: 'shop', password: 'wrong' }).get('shop/a'),
        ClerkError,
      );
      expect(message).to.include('invalid user ID or password');
    });

  it('get a hint if their password file has stray blanks', async () => {
    const address = await start();
    await enableAuth(callAt(address));
    for (const ending of [' \n', '\n\n', 'x\n']) {
      const login = [
        '--user',
        'shop',
        '--password-file',
        await saved('password', passwordOf('shop') + ending),
      ];
      const { stderr } = await runClient(['get', 'shop/a', '--endpoints', address, ...login]);
      expect(stderr).to.include('invalid user ID or password');
      expect(stderr.includes('ends with a space or a line break'), stderr).to.equal(ending !== 'x\n');
    }
  });

  it('have the same permissions in the command, the gateway and the page', async () => {
    const address = await start();
    await enableAuth(callAt(address));
    const password = passwordOf('shop');
    const flags = [
      '--endpoints',
      address,
      '--timeout',
      '2m',
      '--user',
      'shop',
      '--password-file',
      await saved('password', `${password}\r\n`),
    ];
    const post = (path: string, body: object, token?: string) =>
      fetch(`http://${address}/${path}`, {
        method: 'POST',
        headers: {
          'synod-page': '1',
          connection: 'close',
          ...(token && { authorization: `Bearer ${token}` }),
        },
        body: JSON.stringify(body),
      });
    expect((await post('page/login', { name: 'shop', password: 'wrong' })).status).to.equal(401);
    expect((await post('page/write', { key: 'shop/a', value: '' })).status).to.equal(401);
    const { token } = (await (await post('page/login', { name: 'shop', password })).json()) as {
      token: string;
    };
    const outcomes = async (key: string) => [
      (await runCommand(['put', key, 'x', ...flags])).exit,
      (await post('v3/kv/put', { key: btoa(key) }, token)).status,
      (await post('page/write', { key, value: '' }, token)).status,
    ];
    expect(await outcomes('shop/a')).to.deep.equal([0, 200, 200]);
    expect(await outcomes('other')).to.deep.equal([3, 403, 403]);
  });

  it('exist beside an access file, which stays in force and shares no name with them', async () => {
    const admin = { roles: ['root'], tokenHashes: [Buffer.from(hashToken('token')).toString('hex')] };
    const save = (users: object) => saved('access.json', JSON.stringify({ users, roles: {} }));
    const address = await start({ access: await save({ admin }) });
    const [asAdmin, anonymous] = [callAt(address, 'token'), callAt(address)];
    expect(await failure(anonymous(AuthService.userAdd, newUser('root')))).to.include('user name is empty');
    expect(await failure(asAdmin(AuthService.userAdd, newUser('admin')))).to.include('already exists');
    await enableAuth(asAdmin);
    await asAdmin(AuthService.authDisable, {});
    expect(await failure(anonymous(KVService.range, range('shop/a')))).to.include('user name is empty');
    const shop = await loggedIn(address, 'shop');
    const read = () => failure(shop(KVService.range, range('shop/a')));
    expect(await read()).to.equal('no error');
    await save({ admin, shop: { roles: [] } });
    await until(
      'the name is refused',
      hangLimitMs,
      async () => (await read()).includes('permission denied') || undefined,
    );
  });

  for (const isShared of [true, false])
    it(`are ${isShared ? '' : 'not '}warned of peer services if clients ${isShared ? 'share' : 'do not share'} their port`, async () => {
      const warnings: string[] = [];
      const address = await start({
        logger: { ...silentLogger, warn: (event) => warnings.push(event) },
        ...(!isShared && { listen: `127.0.0.1:${(await freePorts(1))[0]}` }),
      });
      const login = ['--user', 'shop', '--password-file', await saved('password', passwordOf('shop'))];
      await enableAuth(callAt(address));
      const { stdout } = await runCommand(['status', '--endpoints', address, '--timeout', '2m', ...login]);
      expect(stdout.includes('peer services')).to.equal(isShared);
      expect(stdout.includes('No action is needed')).to.equal(!isShared);
      const isLogged = () => warnings.includes('peer-services-open');
      await until('the log agrees', hangLimitMs, () => isLogged() === isShared || undefined);
    });

  it('cannot log in if the type of tokens is empty', async () => {
    const address = await start({ authToken: '' });
    await enableAuth(callAt(address));
    expect(await failure(loggedIn(address, 'root'))).to.include('invalid user ID or password');
  });

  for (const keys of ['pub-key', 'priv-key'] as const)
    it(`${keys === 'pub-key' ? 'may' : 'may not'} use a token of a later revision with ${keys}`, async () => {
      const { publicKey, privateKey } = generateKeyPairSync('ed25519');
      const pem =
        keys === 'pub-key'
          ? publicKey.export({ type: 'spki', format: 'pem' })
          : privateKey.export({ type: 'pkcs8', format: 'pem' });
      const address = await start({ authToken: `jwt,sign-method=EdDSA,${keys}=${await saved('key', pem)}` });
      await enableAuth(callAt(address));
      const as = (username: string, revision: number, exp = 2 ** 33) => {
        const text = [{ alg: 'EdDSA' }, { username, revision, exp }]
          .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
          .join('.');
        return callAt(address, `${text}.${sign(null, Buffer.from(text), privateKey).toString('base64url')}`);
      };
      const get = (call: ReturnType<typeof as>, key = 'shop/a') => failure(call(KVService.range, range(key)));
      for (const revision of [1e6, 2 ** 63])
        expect(await get(as('shop', revision))).to.include(
          keys === 'pub-key' ? 'no error' : 'invalid auth token',
        );
      if (keys === 'priv-key') return;
      const [shop, root] = [as('shop', 1e6), as('root', 1e6)];
      expect(await get(shop, 'other')).to.include('permission denied');
      expect(await get(as('shop', 1e6, 1))).to.include('invalid auth token');
      expect(await get(as('shop', 1))).to.include('invalid auth token');
      await root(AuthService.userRevokeRole, { name: 'shop', role: 'shop' });
      expect(await get(shop)).to.include('permission denied');
      await root(AuthService.userDelete, { name: 'shop' });
      expect(await get(shop)).to.include('invalid auth token');
    });

  it('get JSON Web Tokens with each kind of key, which cannot be changed and expire', async () => {
    const keys = {
      RS256: generateKeyPairSync('rsa', { modulusLength: 2048 }),
      ES384: generateKeyPairSync('ec', { namedCurve: 'P-384' }),
      EdDSA: generateKeyPairSync('ed25519'),
    };
    const claim = { user: 'shop', revision: 3 };
    const encoded = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');
    for (const [method, { privateKey }] of Object.entries(keys)) {
      const options = [
        `sign-method=${method}`,
        `priv-key=${await saved('key', privateKey.export({ type: 'pkcs8', format: 'pem' }))}`,
      ];
      const issue = async (ttl: string) =>
        (await openJwt([...options, `ttl=${ttl}`])).issue(claim, () => Promise.resolve());
      const [tokens, token] = [await openJwt(options), await issue('1h')];
      expect(tokens.verifier(token)()).to.deep.equal(claim);
      const asRoot = encoded({ username: 'root', revision: 3, exp: 2 ** 33 });
      for (const forged of [token.replace(/\..*\./, `.${asRoot}.`), `${encoded({ alg: 'none' })}.${asRoot}.`])
        expect(tokens.verifier(forged)()).to.equal(undefined);
      const verify = tokens.verifier(await issue('100ms'));
      await until('the token expires', hangLimitMs, () => verify() === undefined || undefined);
    }
  });
});
