import { expect } from 'chai';
import { join } from 'node:path';
import { mock } from 'node:test';
import { KVService } from '../../gen/etcdserverpb/rpc.js';
import { ApplyResponse } from '../../gen/synod/admin/v1/admin.js';
import { failure, put, range } from '../api/etcd/etcd-client.js';
import { runCommand } from '../system/processes/command.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';
import { startLocalCluster, type LocalCluster } from '../support/local-cluster.js';
import { callAt, enableAuth, passwordOf } from '../support/users.js';
import { FakeTerminal, runCommandLine } from './fake-terminal.js';

// Synod stands in for etcd here. test/external/differential/fence.soak.test.ts has the real one.
describe('the refusals of synod migrate', () => {
  let source: LocalCluster;
  let target: LocalCluster;
  const addressOf = ({ endpoints }: LocalCluster) => endpoints[0]!;

  /** Presses Enter if the command asks for it. Returns the exit code and the messages. */
  async function synod(...words: string[]): Promise<string> {
    const terminal = new FakeTerminal('\n');
    terminal.isInteractive = false;
    const { exitCode, stderr } = await runCommandLine(words, terminal);
    return `${exitCode} ${stderr}`;
  }

  const migrate = (...flags: string[]): Promise<string> =>
    synod('migrate', '--from', addressOf(source), '--endpoints', addressOf(target), ...flags);

  beforeEach(
    async () => ([source, target] = await Promise.all([startLocalCluster(1), startLocalCluster(1)])),
  );
  afterEach(() => Promise.all([source.close(), target.close()]));

  it('keep Synod closed if the source cannot be fenced', async () => {
    expect(await migrate('--fence')).to.match(/^3 [^]*corrupt replica[^]*Synod stays closed/);
    expect(await failure(callAt(addressOf(source))(KVService.put, put('a', '')))).to.equal('no error');
    expect(await failure(callAt(addressOf(target))(KVService.put, put('a', '')))).to.include(
      'closed to clients',
    );
  });

  it('leave a cluster alone that is in use', async () => {
    const call = callAt(addressOf(target));
    await call(KVService.put, put('precious', ''));
    expect(await migrate('--abort')).to.match(/^3 .*no migration to abort/);
    expect(await migrate('--confirm')).to.match(/^3 .*nothing to confirm/);
    expect(await migrate('--abort', '--dry-run')).to.match(/^64 /);
    expect((await call(KVService.range, range('precious'))).count).to.equal(1n);
  });

  it('leave Synod empty and open if --from names it', async () => {
    for (const flags of [['--fence'], ['--follow'], ['--dry-run'], ['--fence', '--dry-run']])
      expect(await migrate(...flags, '--from', addressOf(target)), flags.join()).to.match(
        /^3 [^]*--from and --endpoints lead to the same cluster/,
      );
    expect(await failure(callAt(addressOf(target))(KVService.put, put('a', '')))).to.equal('no error');
  });

  it('name the mistake also if Synod is closed, and is one of several addresses', async () => {
    expect(await migrate('--fence')).to.include('Synod stays closed');
    for (const from of [addressOf(target), `${addressOf(source)},${addressOf(target)}`])
      for (const flags of [['--fence'], ['--dry-run']])
        expect(await migrate(...flags, '--from', from), from).to.match(/^3 [^]*lead to the same cluster/);
  });

  it('name an address of --from that rejects the credentials which the others accept', async () => {
    await enableAuth(callAt(addressOf(target)));
    const from = ['--from', `${addressOf(source)},${addressOf(target)}`];
    const login = ['--user', 'root'];
    const words = ['migrate', '--dry-run', ...from, '--endpoints', addressOf(target), ...login];
    const { exit, stderr } = await runCommand(words, { environment: { SYNOD_PASSWORD: passwordOf('root') } });
    expect(`${exit} ${stderr}`)
      .to.match(/^3 /)
      .and.include(`etcd at ${addressOf(target)}: `);
  });

  it('fail a dry run whose login Synod rejects', async () => {
    await enableAuth(callAt(addressOf(target)));
    expect(await migrate('--dry-run')).to.match(/^3 [^]*obstacle: Synod: /);
  });

  it('name the members of different clusters in --from', async () => {
    const other = await startLocalCluster(1);
    try {
      expect(await migrate('--dry-run', '--from', `${addressOf(source)},${addressOf(other)}`))
        .to.match(/^3 .*different clusters/)
        .and.include(addressOf(other));
    } finally {
      await other.close();
    }
  });

  it('stop the way back if --endpoints leads to different clusters', async () => {
    const directory = await temporaryDirectory();
    const flags = ['--to', '127.0.0.1:1', '--endpoints', `${addressOf(source)},${addressOf(target)}`];
    try {
      for (const mode of [['--dry-run'], ['--abort'], ['--snapshot', join(directory.path, 'back.db')]]) {
        const outcome = await synod('migrate-back', ...mode, ...flags);
        expect(outcome, mode[0]).to.match(/^3 .*different clusters.*nothing was changed/);
      }
    } finally {
      await directory.remove();
    }
  });

  it('name the directory in which the way back cannot save its snapshot', async () => {
    const directory = await temporaryDirectory();
    const missing = join(directory.path, 'missing');
    const flags = [
      '--to',
      '127.0.0.1:1',
      '--endpoints',
      addressOf(source),
      '--snapshot',
      join(missing, 'back.db'),
    ];
    try {
      for (const mode of [['--dry-run'], []]) {
        const outcome = await synod('migrate-back', ...mode, ...flags);
        expect(outcome).to.match(/^3 /);
        expect(outcome).to.include(`cannot save a snapshot in ${missing}: no such file or directory`);
      }
    } finally {
      await directory.remove();
    }
  });

  it('refuse a Synod at state version 17, which does not record where its relays lead', async () => {
    const encode = ApplyResponse.encode.bind(ApplyResponse);
    const earlier = mock.method(ApplyResponse, 'encode', (response: ApplyResponse) =>
      encode({ ...response, keepsRoutes: false }),
    ).mock;
    try {
      for (const flag of ['--dry-run', '--fence', '--abort'])
        expect(await migrate(flag), flag).to.match(/^3 [^]*state version 18.*finish-upgrade/);
    } finally {
      earlier.restore();
    }
  });
});
