import { Server, ServerCredentials, type handleUnaryCall } from '@grpc/grpc-js';
import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { KVService, MaintenanceService } from '../../gen/etcdserverpb/rpc.js';
import { serveParser, withConfigFile } from '../../src/cli/config/file.js';
import { votingPlan } from '../../src/cli/dev/plan.js';
import { givenFlags } from '../../src/cli/engine-flags.js';
import { serverOf } from '../../src/cli/serve/command.js';
import type { ServeFlags } from '../../src/cli/serve/flags.js';
import { put } from '../api/etcd/etcd-client.js';
import { eventually } from '../api/shards/three-groups.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';
import { Groups } from '../support/groups.js';
import { runClient } from '../support/run-client.js';
import { callAt, enableAuth, passwordOf } from '../support/users.js';
import { FakeTerminal } from './fake-terminal.js';
import { expectDocumented } from './interface-page.js';

const compact = (address: string, ...words: string[]) =>
  runClient(['compact', ...words, '--endpoints', address]);
const compactRevisionAt = async (address: string) =>
  (await callAt(address)(MaintenanceService.hashKv, { revision: 0n })).compactRevision;

describe('synod compact', () => {
  it('succeeds at a server that has only the API of etcd', async () => {
    const server = new Server();
    const compactAny: handleUnaryCall<unknown, object> = (_, respond) => respond(null, {});
    server.addService({ compact: KVService.compact }, { compact: compactAny });
    const port = await promisify(server.bindAsync.bind(server))(
      '127.0.0.1:0',
      ServerCredentials.createInsecure(),
    );
    try {
      expect(await compact(`127.0.0.1:${port}`, '3')).to.include({ exitCode: 0, stderr: '' });
    } finally {
      server.forceShutdown();
    }
  });

  it('compacts up to a revision, can be repeated, and needs the role root', () =>
    Groups.with({ groups: 1, optionsOf: () => ({ bcryptCost: 4 }) }, async (groups) => {
      const address = groups.endpoints(1)[0]!;
      for (const value of 'abc') await callAt(address)(KVService.put, put('key', value));
      expect(await compact(address, '3')).to.include({ stdout: 'compacted the history before revision 3\n' });
      expect(await compactRevisionAt(address)).to.equal(3n);
      const repeated: unknown = JSON.parse((await compact(address, '3', '--json')).stdout);
      expect(repeated).to.deep.equal({ revision: 3, compacted: false });
      expectDocumented(repeated, '`compact`');
      expect(await compact(address, '5')).to.include({ exitCode: 3 });

      await enableAuth(callAt(address));
      const compactAs = async (user: string) => {
        const file = join(groups.directory, user);
        await writeFile(file, passwordOf(user));
        return compact(address, 'current', '--user', user, '--password-file', file);
      };
      expect(await compact(address, 'current')).to.include({ exitCode: 3 });
      expect(await compactAs('shop')).to.include({ exitCode: 3 });
      expect(await compactAs('root')).to.include({
        stdout: 'compacted the history before revision 4\n',
        stderr: '',
      });
    }));

  it('covers the latest writes of all groups, through any of them', () =>
    Groups.with({ groups: 2 }, async (groups) => {
      await groups.allow('t/');
      await groups.join(2);
      await groups.move('t/b/', 2);
      const addresses = groups.numbers.map((group) => groups.endpoints(group)[0]!);
      for (const address of addresses) {
        let revision = 0n;
        for (const value of 'abc')
          revision = (await callAt(address)(KVService.put, put('t/b/key', value))).header!.revision;
        expect(await compact(address, 'current')).to.include({ exitCode: 0, stderr: '' });
        for (const each of addresses)
          await eventually(
            'the group has compacted',
            async () => (await compactRevisionAt(each)) >= revision,
          );
        expect((await compact(address, String(revision))).stdout).to.include('already compacted');
      }
    }));
});

describe('The retention of synod serve', () => {
  const parsed = (words: readonly string[]) => serveParser().parse(words, { from: 'user' });
  const configOf = (command: ReturnType<typeof parsed>) =>
    serverOf(command.opts<ServeFlags>(), givenFlags(command), new FakeTerminal()).config;

  it('comes from the configuration file, and keeps the history unless it is 0', async () => {
    const directory = await temporaryDirectory();
    try {
      const file = join(directory.path, 'synod.yaml');
      await writeFile(file, 'id: 1\npeers: 1=127.0.0.1:7201\nauto-compaction-retention: 2\n');
      const config = configOf(await withConfigFile(parsed([]), file));
      expect(config).to.deep.include({ compaction: { retentionMs: 7_200_000 }, keepsHistory: true });
      const off = configOf(await withConfigFile(parsed(['--auto-compaction-retention', '0']), file));
      expect(off).to.include({ keepsHistory: false }).and.not.to.have.property('compaction');
    } finally {
      await directory.remove();
    }
  });

  it('is passed on by synod dev', () => {
    const plan = votingPlan({
      addresses: ['127.0.0.1:7101'],
      clusterId: 'test',
      engine: 'omnipaxos',
      electionTimeout: 100,
      logLevel: 'warn',
      dataDirectory: undefined,
      rebuild: undefined,
      autoCompactionMode: 'revision',
      autoCompactionRetention: '1000',
    });
    const config = configOf(parsed(plan.serveCommandLine(1, 'first').slice(1)));
    expect(config).to.deep.include({ compaction: { revisions: 1000 } });
  });
});
