import { Client, credentials, Server, ServerCredentials, status, type handleUnaryCall } from '@grpc/grpc-js';
import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { KVServiceService as service } from '../../../gen/synod/kv/v1/kv.js';
import { version } from '../../../src/bootstrap/defaults.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { variantsOfRun } from '../../support/exhaustive.js';
import { freePorts } from '../../support/free-ports.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';

async function shell(commands: string, cwd: string): Promise<string> {
  const env = { ...process.env, PATH: `${process.env['PATH']}:${resolve('node_modules/.bin')}` };
  const { stdout } = await promisify(execFile)('bash', ['-ec', commands], { cwd, env }).catch(
    (error: unknown) => expect.fail(`${String(error)}\n${(error as { stdout: string }).stdout}`),
  );
  return stdout;
}

/** Returns the first code block after a heading, with these endpoints in place of those of `make run`. */
async function codeBlock(page: string, heading: string, endpoints: readonly string[]): Promise<string> {
  const section = (await readFile(page, 'utf8')).split(`\n## ${heading}\n`)[1]!;
  const code = /```\w+\n([^]*?)```/.exec(section)![1]!;
  return code.replace(/127\.0\.0\.1:710(\d)/g, (_address, id) => endpoints[Number(id) - 1]!);
}

/** Starts a proxy that passes calls on to a replica, and loses every reply. */
async function startLosingProxy(endpoint: string) {
  const [server, replica] = [new Server(), new Client(endpoint, credentials.createInsecure())];
  const executed: string[] = [];
  const same = (bytes: Buffer) => bytes;
  for (const { path } of [service.put, service.append, service.get]) {
    const handle: handleUnaryCall<Buffer, Buffer> = ({ request, metadata }, reply) => {
      replica.makeUnaryRequest(path, same, same, request, metadata, (error) => {
        if (error === null) executed.push(path);
        reply({ code: status.UNAVAILABLE });
      });
    };
    server.register(path, handle, same, same, 'unary');
  }
  const port = await promisify(server.bindAsync.bind(server))(
    '127.0.0.1:0',
    ServerCredentials.createInsecure(),
  );
  const close = () => {
    server.forceShutdown();
    replica.close();
  };
  return { address: `127.0.0.1:${port}`, executed, close };
}

describe('the instructions for a first client', function () {
  this.timeout(600_000);
  let cluster: LocalCluster;
  let directory: TemporaryDirectory;

  before(async () => {
    [cluster, directory] = await Promise.all([startLocalCluster(3), temporaryDirectory()]);
    for (const name of ['examples', 'proto', 'buf.yaml']) {
      await cp(name, join(directory.path, name), {
        recursive: true,
        filter: (path) => !path.endsWith('.venv'),
      });
    }
  });
  after(() => Promise.all([cluster.close(), directory.remove()]));

  it('install the package in a folder and for a whole machine, and run the program of docs/reference/clerk.md', async () => {
    const folder = join(directory.path, 'program');
    const install = `npm install --no-audit --prefer-offline ../synod-${version}.tgz`;
    await mkdir(folder);
    // The script `prepare` could replace build/ under other tests. install.test.ts runs it in a clone.
    await shell(`npm pack --ignore-scripts --pack-destination ${directory.path}`, '.');
    await shell(`${install} --prefix . && ${install} --global --prefix ../global`, folder);
    await writeFile(
      join(folder, 'hello.mjs'),
      await codeBlock('docs/reference/clerk.md', 'Example', cluster.endpoints),
    );
    expect(await shell('node hello.mjs', folder)).to.equal('hello, world\nblue\n');
    for (const command of ['node_modules/.bin/synod', '../global/bin/synod'])
      expect(await shell(`${command} --version`, folder)).to.equal(`${version}\n`);
  });

  for (const language of variantsOfRun(['Go', 'Python', 'Java'])) {
    it(`append once in ${language}, with a dead replica and lost replies`, async () => {
      const [deadPort] = await freePorts(1);
      const proxy = await startLosingProxy(cluster.endpoints[1]!);
      const endpoints = [`127.0.0.1:${deadPort}`, proxy.address, cluster.endpoints[2]!];
      const commands = await codeBlock('examples/README.md', language, endpoints);
      expect(await shell(commands, directory.path).finally(proxy.close)).to.match(/hello, world\n$/);
      expect(proxy.executed).to.include(service.append.path);
    });
  }
});
