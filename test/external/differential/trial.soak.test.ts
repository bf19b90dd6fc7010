import { expect } from 'chai';
import { createHash } from 'node:crypto';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { KVService, LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { ImportServiceService } from '../../../gen/synod/admin/v1/admin.js';
import { importStepToWire } from '../../../src/state/codec/administration-wire.js';
import { failure, put, puts, range, txn } from '../../api/etcd/etcd-client.js';
import { RunningCommand } from '../../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { etcdMembers, type EtcdMembers } from '../../support/etcd-members.js';
import { stopProcesses } from '../../support/process.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt, enableAuth, loggedIn, passwordOf } from '../../support/users.js';
import { casesOf, newestEtcd, oldestEtcd } from './version-cases.js';

for (const version of [newestEtcd, oldestEtcd])
  describe(`synod migrate --follow, beside etcd ${version.name}`, function () {
    this.timeout(5 * hangLimitMs);
    const { itOnce, itAlsoOnOldest } = casesOf(version);
    let directory: TemporaryDirectory;
    let etcd: EtcdMembers;
    let synod: EtcdMembers;
    const fresh = (name: string) => join(mkdtempSync(join(directory.path, 'file-')), name);

    async function start(count: number, ...flags: string[]) {
      etcd = await etcdMembers('etcd', fresh('etcd'), 1, ['--bcrypt-cost=4'], version);
      synod = await etcdMembers('synod', fresh('synod'), count, ['--election-timeout=500', ...flags]);
      await Promise.all([etcd.start(), synod.start()]);
      await callAt(etcd.address)(KVService.put, put('secret/a', 'hidden'));
    }
    const command = (line: string, env = {}) =>
      new RunningCommand([...line.split(' '), '--endpoints', synod.addresses.join()], {
        SYNOD_FROM_PASSWORD: passwordOf('root'),
        ...env,
      });
    const follow = (flags = '', env = {}) =>
      command(`migrate --follow --from ${etcd.address} --proof-interval 500ms --timeout 3s${flags}`, env);
    async function metric(name: string) {
      const page = await synod.page(0, '/metrics');
      return Number(new RegExp(`^synod_trial_${name} (.*)$`, 'm').exec(page)?.[1]);
    }
    async function proven(call = callAt(etcd.address)) {
      const revision = Number((await call(KVService.put, put('mark', ''))).header!.revision);
      await until(`revision ${revision} is proven`, hangLimitMs, async () =>
        (await metric('proven_revision')) >= revision ? true : undefined,
      );
      return BigInt(revision);
    }
    const compact = (revision: bigint) =>
      callAt(etcd.address)(KVService.compact, { revision, physical: true });
    const status = async () => (await command('status').exited).stdout.replaceAll(/\s+/g, ' ');
    const pageOfKeys = async (token?: string) => {
      const headers = {
        'content-type': 'application/json',
        'synod-page': '1',
        ...(token && { authorization: `Bearer ${token}` }),
      };
      const body = JSON.stringify({ prefix: '' });
      return (await fetch(`http://${synod.address}/page/read`, { method: 'POST', headers, body })).text();
    };

    beforeEach(async () => (directory = await temporaryDirectory()));
    afterEach(async () => {
      await stopProcesses();
      await directory.remove();
    });

    itOnce('compacts with etcd, resumes after every outage, and passes its copy to the move', async () => {
      await start(3, '--quota-backend-bytes=33554432');
      const call = callAt(etcd.address);
      let trial = follow();
      await proven();
      for (let round = 0; round < 60; round += 1) {
        const { header } = await call(KVService.put, put('long', String(round).padEnd(1e6)));
        await sleep(100);
        if (round % 5 === 4) await compact(header!.revision - 3n);
      }
      await proven();
      expect(trial.stderr).not.to.include('quota');
      expect(await status()).to.match(
        /3 of 3 .*tolerate one failure.* lag \d+, proven equal at revision \d+, mismatches 0\./,
      );
      expect((await command('du').exited).stdout).to.include('secret/');
      expect(await pageOfKeys()).to.include('secret/');
      expect(await failure(callAt(synod.address)(KVService.range, range('mark')))).to.include(
        'closed to clients',
      );

      const imports = await metric('imports_total');
      for (const cluster of [etcd, synod]) {
        const earlierLength = trial.stderr.length;
        await cluster.stop();
        await trial.until('the outage ends an attempt', () =>
          trial.stderr.includes('; retrying', earlierLength),
        );
        await cluster.start();
        await proven();
      }
      const standby = follow();
      await standby.printed('stderr', /another command follows/);
      await trial.stop();
      const last = await proven();
      expect(await metric('imports_total')).to.equal(imports);
      for (const address of synod.addresses)
        await standby.printed('stderr', new RegExp(`proven: Synod at ${address}`));

      expect((await standby.stop('SIGTERM'), standby.exit)).to.equal(0);
      for (const value of ['1', '2', '3']) await call(KVService.put, put('unseen', value));
      await compact(last + 3n);
      trial = follow();
      await proven();
      expect([await metric('imports_total'), await metric('mismatches_total')]).to.deep.equal([
        imports + 1,
        0,
      ]);

      await call(LeaseService.leaseGrant, { ID: 9n, TTL: 9000n });
      const abandoned = command(`migrate --fence --from ${etcd.address}`);
      await abandoned.printed('stderr', /ready for the changeover/);
      await trial.printed('stderr', /a migration has taken the copy over/);
      await abandoned.stop();
      expect((await command(`migrate --abort --from ${etcd.address}`).exited).exit).to.equal(0);
      await proven();
      const move = command(`migrate --fence --from ${etcd.address}`);
      move.write('\n');
      await move.printed('stderr', /Synod is open/);
      expect(move.stderr + abandoned.stderr).not.to.include('downloading');
      expect((await trial.exited).exit, trial.output).to.equal(0);
      const all = range('\0', '\0');
      expect((await callAt(synod.address)(KVService.range, all)).kvs).to.deep.equal(
        (await call(KVService.range, all)).kvs,
      );
      expect((await callAt(synod.address)(LeaseService.leaseLeases, {})).leases).to.deep.equal([{ ID: 9n }]);
    });

    itAlsoOnOldest(
      'finds that etcd has another past, refuses another cluster, and restores a snapshot only with its flag',
      async () => {
        await start(1);
        const call = callAt(etcd.address);
        await etcd.stop('SIGTERM');
        const past = fresh('past');
        cpSync(etcd.directoryOf(0), past, { recursive: true });
        await etcd.start();
        await call(KVService.put, put('fork', 'one'));
        const first = follow();
        await proven();
        await first.stop();
        await etcd.stop();
        rmSync(etcd.directoryOf(0), { recursive: true });
        cpSync(past, etcd.directoryOf(0), { recursive: true });
        await etcd.start();
        await call(KVService.put, put('fork', 'two'));
        await call(KVService.put, put('mark', ''));
        const second = follow();
        await second.printed('stderr', /differ at the key "fork"[^]*proven/);
        expect([await metric('imports_total'), await metric('mismatches_total')]).to.deep.equal([2, 1]);
        expect(await status()).to.include('mismatches 1. Unless etcd was restored');

        const file = fresh('trial.synod');
        expect((await command(`snapshot save ${file}`).exited).exit).to.equal(0);
        await second.stop();
        const other = await etcdMembers('etcd', fresh('other'), 1, [], version);
        await other.start();
        for (const mode of ['--follow', '--fence']) {
          const { exit, stderr } = await command(`migrate ${mode} --from ${other.address}`).exited;
          expect([exit, stderr.includes('copy of another cluster')], stderr).to.deep.equal([3, true]);
        }

        const restored = await etcdMembers('synod', fresh('restored'), 1);
        const peers = `1=${restored.peers[0]!.slice('http://'.length)}`;
        const place = ['--data-dir', fresh('data'), '--id', '1', '--peers', peers];
        const restore = (...flags: string[]) =>
          new RunningCommand(['snapshot', 'restore', file, ...place, ...flags]).exited;
        expect((await restore()).stderr).to.include('--without-users-and-leases');
        const { stdout } = await restore('--without-users-and-leases', '--json');
        const { clusterId } = JSON.parse(stdout) as { clusterId: string };
        const server = new RunningCommand([
          'serve',
          ...place,
          '--cluster-id',
          clusterId,
          '--listen',
          restored.address,
        ]);
        await server.until('it accepts a write', () =>
          callAt(restored.address)(KVService.put, put('new', '')).then(() => true),
        );
        expect(
          (await callAt(restored.address)(KVService.range, range('fork'))).kvs[0]!.value.toString(),
        ).to.equal('two');
      },
    );

    itAlsoOnOldest(
      'ends an earlier watch, and hides the copy if etcd enables authentication between two commands',
      async () => {
        await start(1);
        const watch = command('watch secret/ --prefix');
        await until('the watch is open', hangLimitMs, async () =>
          /^synod_watches 1$/m.test(await synod.page(0, '/metrics')) ? true : undefined,
        );
        const first = follow();
        await proven();
        expect(await synod.page(0, '/metrics')).to.match(/^synod_watches 0$/m);
        expect(watch.stdout).not.to.include('hidden');
        await first.stop();
        await enableAuth(callAt(etcd.address));
        expect((await follow().exited).exit).to.equal(3);
        expect((await command('du').exited).stderr).to.include('etcd restricts access');
      },
    );

    itOnce('reads each value once for a proof, and reports a copy that cannot advance', async () => {
      await start(1, '--quota-backend-bytes=50000000');
      const call = callAt(etcd.address);
      for (let batch = 0; batch < 60; batch += 1)
        await call(
          KVService.txn,
          txn(
            [],
            Array.from({ length: 100 }, (_, index) => puts(`a/${batch}/${index}`, '')),
          ),
        );
      const putLong = async (prefix: string) => {
        for (let index = 0; index < 30; index += 1)
          await call(KVService.put, put(`${prefix}${index}`, 'v'.repeat(1e6)));
      };
      await putLong('b');
      const ofEtcd = async (name: string) =>
        Number(new RegExp(`^etcd_${name} (.*)$`, 'm').exec(await etcd.page(0, '/metrics'))![1]);
      // The size of the snapshot depends on how etcd has batched the writes.
      const readBytes = async (snapshots: number) =>
        (await ofEtcd('network_client_grpc_sent_bytes_total')) -
        snapshots * (await ofEtcd('mvcc_db_total_size_in_bytes'));
      const trial = follow(' --proof-interval 60m');
      await trial.printed('stderr', /proven/);
      expect(await readBytes(1)).to.be.within(30e6, 33e6);
      await command(`migrate --dry-run --from ${etcd.address}`).exited;
      expect(await readBytes(2), 'after a dry run').to.be.within(60e6, 66e6);
      await putLong('c');
      await trial.printed('stderr', /exceeds the quota[^]*exceeds the quota/);
      const stuckSeconds = await metric('contact_timestamp_seconds');
      await trial.printed('stderr', /(exceeds the quota[^]*){3}/);
      expect(await metric('contact_timestamp_seconds')).to.equal(stuckSeconds);

      await enableAuth(call);
      expect((await trial.exited).exit, trial.output).to.equal(3);
      expect((await command('du').exited).stderr).to.include('etcd restricts access');
    });

    itOnce('reports a replica that it cannot compare, until it can', async () => {
      await start(3);
      await synod.daemons[2]!.stop();
      const trial = follow();
      await trial.printed('stderr', /a comparison has failed/);
      const failures = (count: number) =>
        until(`${count} comparisons have failed`, hangLimitMs, async () =>
          (await metric('failed_comparisons')) === count ? true : undefined,
        );
      await failures(1);
      await proven();
      expect(await metric('failed_comparisons')).to.equal(1);
      await synod.start([2]);
      await failures(0);
    });

    itOnce('compares a replica that returns, without waiting for its turn', async () => {
      await start(3);
      await synod.daemons[0]!.stop();
      const trial = command(`migrate --follow --from ${etcd.address} --timeout 3s`);
      await trial.printed('stderr', /a comparison has failed[^]*proven: /);
      await synod.start([0]);
      await trial.printed('stderr', new RegExp(`proven: Synod at ${synod.addresses[0]}`));
    });

    itAlsoOnOldest('shows nothing without an access file once etcd has authentication', async () => {
      await start(1);
      const anonymous = follow();
      await proven();
      await enableAuth(callAt(etcd.address));
      expect((await anonymous.exited).exit, anonymous.output).to.equal(3);
      async function expectHidden() {
        for (const line of ['du', `snapshot save ${fresh('file')}`]) {
          const { exit, stderr } = await command(line).exited;
          expect([exit, stderr.includes('etcd restricts access')], stderr).to.deep.equal([3, true]);
        }
        expect(await pageOfKeys()).to.include('Only an administrator');
      }
      await expectHidden();
      const trial = follow(' --from-user root');
      await proven(await loggedIn(etcd.address, 'root'));
      await expectHidden();
      await trial.stop();

      const call = callAt(synod.address);
      const { lastStep, source, copiedRevision } = await call(ImportServiceService.apply, {
        step: undefined,
      });
      const claim = {
        sourceClusterId: source!.clusterId,
        isMove: true,
        isRestricted: false,
        hasMismatch: false,
      };
      const action = { kind: 'claim', ...claim, isTrusted: true } as const;
      const step = importStepToWire({ kind: 'import', run: 'stranger', number: lastStep + 1, action });
      expect(copiedRevision).to.be.above(1);
      expect((await call(ImportServiceService.apply, { step })).copiedRevision).to.equal(0);
    });

    itOnce(
      'shows the copy of an etcd with authentication to the administrator of an access file, and resumes for it',
      async () => {
        const access = fresh('access.json');
        const tokens = { admin: 'a'.repeat(32), reader: 'r'.repeat(32) };
        const hashOf = (token: string) => createHash('sha256').update(token).digest('hex');
        const userOf = (role: string, token: string) => ({ roles: [role], tokenHashes: [hashOf(token)] });
        const users = { admin: userOf('root', tokens.admin), reader: userOf('all', tokens.reader) };
        writeFileSync(access, JSON.stringify({ users, roles: { all: { read: [''] } } }));
        await start(1, `--access=${access}`);
        await enableAuth(callAt(etcd.address));
        const root = await loggedIn(etcd.address, 'root');
        for (let count = 0; count < 2; count += 1) {
          const trial = follow(' --from-user root', { SYNOD_TOKEN: tokens.admin });
          await proven(root);
          await trial.stop();
        }
        expect(await metric('imports_total')).to.equal(1);
        expect((await command('du', { SYNOD_TOKEN: tokens.admin }).exited).stdout).to.include('secret/');
        expect(await pageOfKeys(tokens.admin)).to.include('secret/');
        expect((await command('du', { SYNOD_TOKEN: tokens.reader }).exited).exit).to.equal(3);
        expect(await pageOfKeys(tokens.reader)).to.include('Only an administrator');
      },
    );
  });
