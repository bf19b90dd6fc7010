import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { cp, mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { version } from '../../../src/bootstrap/defaults.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';

const limitMs = 600_000;
const clients = [
  ['synod', './client'],
  ['synod-client', '.'],
] as const;

/** Compilers and linters print their findings to stdout, so a failure includes it. */
const run = (cwd: string, program: string, ...words: string[]): Promise<string> =>
  new Promise((succeed, fail) => {
    execFile(program, words, { cwd, timeout: limitMs }, (error, stdout) =>
      error ? fail(new Error(`${error.message}\n${stdout}`)) : succeed(stdout),
    );
  });

function programsFor(name: string, endpoints: readonly string[]): Record<string, string> {
  const newClerk = `new Clerk(${JSON.stringify({ endpoints })})`;
  const typed = `
    import { Clerk, type Entry, type Mirror, type Namespace } from '${name}';
    async function main(): Promise<void> {
      await using clerk = ${newClerk};
      const app: Namespace = clerk.namespace('typed/');
      {
        await using lock = await app.lock('lock');
        await using lease = await app.lease(60);
        await app.put('fence', String(lock.fence), { leaseId: lease.id });
      }
      const pair: [Entry | undefined, Entry | undefined] = await app.update(['a', 'b'], ([_a, _b]) => ['works', null]);
      // @ts-expect-error A number is no value.
      await app.update('a', () => pair.length).catch(() => undefined);
      await using mirror: Mirror = await app.mirror();
      console.log([...mirror.values()].map(({ value }) => value).join());
    }
    void main();`;
  return {
    'typed.mts': typed,
    'typed.cts': typed,
    'module.mjs': `
      import { createRequire } from 'node:module';
      import { Clerk } from '${name}';
      const clerk = ${newClerk};
      await clerk.put('module', 'works');
      console.log(await clerk.get('module'), clerk instanceof createRequire(import.meta.url)('${name}').Clerk);
      await clerk.close();`,
    'common.cjs': `
      const { Clerk } = require('${name}');
      const clerk = ${newClerk};
      clerk.put('common', 'works').then(() => clerk.get('common')).then(console.log).then(() => clerk.close());`,
    'clerk.test.js': `
      const { Clerk, ClerkError } = require('${name}');
      const clerk = ${newClerk};
      afterAll(() => clerk[Symbol.asyncDispose]());
      test('a clerk', async () => {
        const mirror = await clerk.mirror('jest');
        const changes = mirror.changes();
        await clerk.put('jest', new Uint8Array([65]));
        expect((await changes.next()).value.entry.value).toBe('A');
        await clerk.append('jest', 'B');
        expect(await clerk.get('jest')).toBe('AB');
        await expect(clerk.put('', '')).rejects.toBeInstanceOf(ClerkError);
        await expect(clerk.leases.renew('1')).rejects.toMatchObject({ reason: 'LEASE_NOT_FOUND' });
      }, ${limitMs});`,
  };
}

async function installationIn(folder: string) {
  const modules = join(folder, 'node_modules');
  const files = await readdir(modules, { recursive: true });
  const sizes = await Promise.all(files.map(async (file) => (await stat(join(modules, file))).size));
  const lock = JSON.parse(await readFile(join(modules, '.package-lock.json'), 'utf8')) as {
    packages: object;
  };
  return {
    files,
    bytes: sizes.reduce((sum, size) => sum + size),
    packages: Object.keys(lock.packages).length,
  };
}

describe('the packages, installed outside the checkout', function () {
  this.timeout(limitMs);
  const npmFlags = ['--prefix', '.', '--no-audit', '--prefer-offline', '--ignore-scripts'];
  let directory: TemporaryDirectory;
  let cluster: LocalCluster;
  const at = (name: string): string => join(directory.path, name);
  const tool = (name: string): string => at(`tools/node_modules/.bin/${name}`);
  const archiveOf = (name: string): string => at(`${name}-${version}.tgz`);

  async function install(name: string, source: string): Promise<void> {
    await mkdir(at(name));
    await run(at(name), 'npm', 'install', ...npmFlags, source);
  }

  before(async () => {
    directory = await temporaryDirectory();
    cluster = await startLocalCluster(1);
    await cp('test/external/interop/package-tools', at('tools'), { recursive: true });
    await run(at('tools'), 'npm', 'ci', ...npmFlags);
    await run(
      '.',
      'npm',
      'pack',
      '--silent',
      '--ignore-scripts',
      '--pack-destination',
      directory.path,
      '.',
      './build/synod-client',
    );
    for (const [name, entryPoint] of clients) {
      await install(name, archiveOf(name));
      for (const [file, text] of Object.entries(programsFor(join(name, entryPoint), cluster.endpoints)))
        await writeFile(join(at(name), file), text);
    }
  });
  after(async () => {
    await cluster.close();
    await directory.remove();
  });

  for (const [name, entryPoint] of clients) {
    describe(join(name, entryPoint), () => {
      const node = (...words: string[]) => run(at(name), process.execPath, ...words);

      it('has the same classes in ES modules and CommonJS', async () => {
        expect(await node('module.mjs')).to.equal('works true\n');
        expect(await node('common.cjs')).to.equal('works\n');
      });

      it('works in Jest without a configuration', async () => {
        await node(tool('jest'), '--cacheDirectory', at('jest-cache'));
      });

      it('works in strict TypeScript, with await using', async () => {
        const flags =
          '--strict --exactOptionalPropertyTypes --module node16 --target es2022 --lib es2022'.split(' ');
        await node(resolve('node_modules/typescript/bin/tsc'), ...flags, 'typed.mts', 'typed.cts');
        for (const file of ['typed.mjs', 'typed.cjs']) expect(await node(file)).to.equal('works\n');
      });

      it('passes publint and attw', async () => {
        await node(tool('publint'), 'run', '--strict', archiveOf(name));
        await node(tool('attw'), archiveOf(name), '--no-definitely-typed', '--entrypoints', entryPoint);
      });
    });
  }

  it('have a server that Jest starts in its global setup', async () => {
    const setup = `import { startReplica } from 'synod/server';
      export default async () => (await startReplica({ id: 1, peers: [{ id: 1, address: 'unix:${at('socket')}' }] })).close();`;
    await writeFile(at('synod/setup.mjs'), setup);
    await run(
      at('synod'),
      tool('jest'),
      '--cacheDirectory',
      at('jest-cache'),
      '--globalSetup',
      './setup.mjs',
    );
  });

  it('have a server that passes attw as ES modules', async () => {
    await run(
      directory.path,
      tool('attw'),
      archiveOf('synod'),
      '--no-definitely-typed',
      '--profile',
      'esm-only',
    );
  });

  it('have a client without native addons that is no larger than etcd3', async () => {
    await install('etcd3', 'etcd3@1.1.2');
    const client = await installationIn(at('synod-client'));
    const etcd3 = await installationIn(at('etcd3'));
    expect(client.files.filter((file) => /\.(node|gyp)$/.test(file))).to.deep.equal([]);
    expect(client.bytes).to.be.at.most(etcd3.bytes);
    expect(client.packages).to.be.at.most(etcd3.packages);
  });
});
