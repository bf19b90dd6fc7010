import { expect } from 'chai';
import { cpSync, existsSync, mkdirSync, truncateSync, writeFileSync } from 'node:fs';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { hashToken } from '../../../src/api/access/policy.js';
import { listFiles, suffixes } from '../../../src/backup/archive/names.js';
import { exitCodes } from '../../../src/cli/errors.js';
import { revisionAt } from '../../../src/replica/clock-revision.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { put } from '../../api/etcd/etcd-client.js';
import { archivedThrough } from '../../backup/archive/archived-cluster.js';
import { runClient } from '../../support/run-client.js';
import { callAt, enableAuth, passwordOf } from '../../support/users.js';
import { Pods } from './pods.js';

const all = [1, 2, 3];

describe('a new cluster of seats without TLS', () => {
  let pods: Pods;
  before(async () => (pods = await Pods.create()));
  after(() => pods.close());
  afterEach(async function () {
    if (this.currentTest?.isFailed()) console.error(pods.logs);
    for (const seat of all) await pods.lose(seat, 'data', 'backups');
  });

  const backupsOf = (seat: number) => pods.path(seat, 'backups/synod');
  const client = (seat: number, ...words: string[]) =>
    runClient([...words, '--endpoints', pods.address(seat)]);
  const waits = (seat: number, reason: RegExp) => pods.process(seat).printed('stderr', reason);

  function start(seat: number, flags: readonly string[] = [], environment = {}): void {
    const plain = pods.flags(seat, 3).filter((word) => !/tls[-/]/.test(word));
    pods.run(seat, [...plain, '--auto-join', ...flags], environment);
  }

  describe('after the loss of all data, with seat 1 down since the first write', () => {
    const restore = (seat: number, at: string, ...flags: string[]) =>
      start(seat, ['--restore-from', backupsOf(seat), '--restore-at', at, ...flags]);
    const restorers = () => all.filter((seat) => pods.process(seat).stderr.includes('cluster-restored'));

    async function expectValue(value: string): Promise<void> {
      await pods.ready(...all);
      expect((await client(1, 'get', 'key')).stdout.trim()).to.equal(value);
    }

    before(async () => {
      for (const seat of all) start(seat);
      await pods.ready(...all);
      expect((await client(1, 'put', 'key', 'early')).exitCode).to.equal(0);
      await archivedThrough(backupsOf(1), 2);
      await pods.process(1).stop('SIGTERM');
      for (const value of ['middle', 'last'])
        expect((await client(2, 'put', 'key', value)).exitCode).to.equal(0);
      for (const seat of [2, 3]) await archivedThrough(backupsOf(seat), 4);
      await Promise.all([2, 3].map((seat) => pods.process(seat).stop('SIGTERM')));
      for (const seat of all) {
        await pods.lose(seat, 'data');
        cpSync(backupsOf(seat), pods.path('saved', seat), { recursive: true, preserveTimestamps: true });
      }
    });
    beforeEach(() => {
      for (const seat of all)
        cpSync(pods.path('saved', seat), backupsOf(seat), { recursive: true, preserveTimestamps: true });
    });

    it('is restored by the first seat whose archive ends last, beside an interrupted restore', async () => {
      mkdirSync(pods.path(1, 'data/data'), { recursive: true });
      writeFileSync(pods.path(1, 'data/data/restore-incomplete'), '');
      for (const seat of all) restore(seat, 'latest');
      await expectValue('last');
      expect(restorers()).to.deep.equal([2]);
    });

    it('takes its first revision from the clocks of the majority, and not from that of the seat that restores', async () => {
      const beginMs = Date.now();
      const shift = 'const { now } = Date; Date.now = () => now() - 86_400_000;';
      const slow = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(shift)}` };
      for (const seat of all)
        start(seat, ['--restore-from', backupsOf(seat), '--restore-at', 'latest'], seat === 2 ? slow : {});
      await expectValue('last');
      expect(restorers()).to.deep.equal([2]);
      const { header } = await callAt(pods.address(1))(KVService.put, put('key', 'new'));
      expect(Number(header!.revision)).to.be.above(revisionAt(beginMs));
    });

    it('waits if the named seat lacks the latest moment, and goes back to it on request', async () => {
      for (const seat of all) restore(seat, 'latest', '--restore-on', '1');
      await waits(1, /cluster-restored|has revision 4/);
      expect(pods.process(1).stderr).to.match(/has revision 4 in .* --restore-at 2"/);
      await pods.kill(...all);
      for (const seat of all) restore(seat, '2', '--restore-on', '1');
      await expectValue('early');
    });

    it('waits if a cut archive may have had more than the others', async () => {
      await pods.lose(3, 'backups');
      const { path } = (await listFiles(backupsOf(2), suffixes.revisions)).at(-1)!;
      truncateSync(path, 20);
      for (const seat of all) restore(seat, 'latest');
      await waits(1, /cluster-restored|may have had later/);
      expect(pods.process(1).stderr).to.match(/may have had later revisions.* --restore-at 2"/);
    });

    it('takes a file that the archive continues only on request', async () => {
      const file = (await listFiles(backupsOf(2), suffixes.backup)).at(-1)!.path;
      const flags = ['--restore-from', file, '--restore-on', '2'];
      for (const seat of all) start(seat, flags);
      await waits(2, /cluster-restored|synod: /);
      expect(pods.process(2).stderr)
        .to.include(`--restore-from ${backupsOf(2)} --restore-at latest`)
        .and.include('--restore-ignore-archive');
      expect((await pods.process(2).exited).exit).to.equal(exitCodes.usage);
      start(2, [...flags, '--restore-ignore-archive']);
      await pods.ready(...all);
      expect((await client(1, 'get', 'key')).stdout).not.to.include('last');
    });
  });

  it('begins empty only after a report that there are no backups elsewhere', async () => {
    const report = pods.path('offsite');
    for (const seat of all) start(seat, [], { SYNOD_OFFSITE_REPORT: report });
    await waits(1, /cluster-founded|have not been checked/);
    expect(pods.process(1).stderr).not.to.include('cluster-founded');
    writeFileSync(report, 'the bucket has backups\n');
    await waits(1, /the bucket has backups"/);
    expect(existsSync(pods.path(1, 'data/data'))).to.equal(false);
    writeFileSync(report, '');
    await pods.ready(...all);
  });

  it('forms with an access file, and admits a later replica only with the reservation that it advises', async () => {
    const users = {
      operator: { roles: ['root'], tokenHashes: [Buffer.from(hashToken('secret')).toString('hex')] },
    };
    writeFileSync(pods.path('access.json'), JSON.stringify({ users, roles: {} }));
    writeFileSync(pods.path('token'), 'secret');
    const flags = ['--access', pods.path('access.json')];
    for (const seat of all) start(seat, flags);
    await waits(2, /member reserve|"listening"/);
    expect(pods.process(2).stderr).not.to.include('member reserve');
    await pods.ready(...all);

    await pods.lose(3, 'data');
    start(3, flags);
    await waits(3, /synod member reserve/);
    const advice = ['member', 'reserve', peerAddressOf(pods.address(3))];
    expect(pods.process(3).stderr).to.include(advice.join(' '));
    const reserved = await client(1, ...advice, '--token-file', pods.path('token'));
    expect(reserved.exitCode, reserved.stderr).to.equal(0);
    await pods.ready(3);
  });

  it('forms from a backup with stored users', async () => {
    const file = pods.path('users.synod');
    pods.run(1, ['--id', '1', '--peers', `1=${peerAddressOf(pods.address(1))}`, '--in-memory']);
    await pods.process(1).printed('stdout', /replica 1/);
    expect((await client(1, 'put', 'shop/key', 'value')).exitCode).to.equal(0);
    await enableAuth(callAt(pods.address(1)));
    writeFileSync(pods.path('password'), passwordOf('root'));
    const root = ['--user', 'root', '--password-file', pods.path('password')];
    expect((await client(1, 'snapshot', 'save', file, ...root)).exitCode).to.equal(0);
    await pods.kill(1);
    for (const seat of all) start(seat, ['--restore-from', file]);
    await waits(2, /member reserve|"listening"/);
    expect(pods.process(2).stderr).not.to.include('member reserve');
    await pods.ready(...all);
    expect((await client(3, 'get', 'shop/key', ...root)).stdout).to.include('value');
    expect((await client(3, 'get', 'shop/key')).exitCode).to.equal(exitCodes.refused);
  });
});
