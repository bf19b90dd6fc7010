import { expect } from 'chai';
import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  AuthService,
  KVService,
  LeaseService,
  MaintenanceService,
} from '../../../gen/etcdserverpb/rpc.js';
import { forEachConcurrently } from '../../../src/migration/reads.js';
import { EtcdClient, failure, put, range } from '../../api/etcd/etcd-client.js';
import { RunningCommand } from '../../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { etcdMembers, runProgram, type EtcdMembers } from '../../support/etcd-members.js';
import type { EtcdVersion } from '../../support/etcd-versions.js';
import { freePorts } from '../../support/free-ports.js';
import { stopProcesses } from '../../support/process.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt, enableAuth, loggedIn, passwordOf, shopRange, type CallMethod } from '../../support/users.js';
import { casesOf } from './version-cases.js';

const asRoot = ['--user', 'root', '--to-user', 'root'];

export const describeWayBack = (version: EtcdVersion) =>
  describe(`the way back to etcd ${version.name}`, function () {
    this.timeout(5 * hangLimitMs);
    const { itOnce, itAlsoOnOldest } = casesOf(version);
    let directory: TemporaryDirectory;
    let parent: string;
    let file: string;
    let synod: EtcdMembers;
    let etcd: EtcdMembers;
    let atSynod: CallMethod;
    let synodFlags: string[];

    async function planEtcd(count: number, ...flags: string[]) {
      etcd = await etcdMembers('etcd', join(parent, 'etcd'), count, flags, version);
    }

    async function restartSynod(...flags: string[]) {
      await synod.stop();
      synodFlags = flags;
      await synod.start();
    }

    const start = (flags: readonly string[], to = etcd.addresses, password = passwordOf('root')) =>
      new RunningCommand(
        ['migrate-back', '--to', to.join(), '--endpoints', synod.address, '--timeout', '30s', ...flags],
        { SYNOD_PASSWORD: passwordOf('root'), SYNOD_TO_PASSWORD: password },
      );

    /** Returns the output. */
    async function ended(command: RunningCommand, exit: number): Promise<string> {
      await until('the command ends', hangLimitMs, () => command.exit).catch(() => undefined);
      expect(command.exit, command.output).to.equal(exit);
      return command.output;
    }

    const run = (exit: number, ...flags: string[]) => ended(start(flags), exit);
    const goBack = (exit: number, ...flags: string[]) => run(exit, '--snapshot', file, ...flags);

    async function freeze(flags: readonly string[] = [], to = etcd.addresses) {
      const command = start(['--snapshot', file, ...flags], to);
      await command.printed('stderr', /Synod is frozen/);
      return command;
    }

    /** A fenced etcd is never healthy. */
    async function startEtcd(indexes = [...etcd.addresses.keys()]) {
      void etcd.start(indexes).catch(() => undefined);
      for (const index of indexes)
        await until('etcd serves', hangLimitMs, async () => {
          const read = await failure(callAt(etcd.addresses[index]!)(KVService.range, range('a')));
          return /no error|user name is empty/.test(read) || undefined;
        });
    }

    async function restore(...flags: string[]) {
      await etcd.stop();
      rmSync(join(parent, 'etcd'), { recursive: true, force: true });
      await etcd.restore(file, ...flags);
    }

    /** Leaves a fenced etcd, for which no command waits. */
    async function restoreUnwatched(...flags: string[]) {
      await (await freeze(flags)).stop();
      await restore();
      await startEtcd();
    }

    async function disarm(address = etcd.address) {
      const call = callAt(address);
      const request = { action: AlarmAction.GET, memberID: 0n, alarm: AlarmType.NONE };
      const { alarms } = await call(MaintenanceService.alarm, request);
      for (const alarm of alarms)
        await call(MaintenanceService.alarm, { ...alarm, action: AlarmAction.DEACTIVATE });
      return alarms;
    }

    const accepts = async (call: CallMethod) =>
      (await failure(call(KVService.put, put('probe', '')))) === 'no error';
    const has = async (key: string) =>
      (await callAt(etcd.address)(KVService.range, range(key))).kvs.length === 1;

    before(async () => {
      directory = await temporaryDirectory();
    });

    beforeEach(async () => {
      parent = mkdtempSync(join(directory.path, 'back-'));
      file = join(parent, 'back.db');
      const flags = ['--election-timeout=500', '--bcrypt-cost=4', '--max-request-bytes=8000000'];
      synodFlags = [];
      synod = await etcdMembers('synod', join(parent, 'synod'), 1, flags, { flagsOf: () => synodFlags });
      await synod.start();
      atSynod = callAt(synod.address);
      await atSynod(KVService.put, put('old', ''));
      await planEtcd(1);
    });

    afterEach(stopProcesses);
    after(() => directory.remove());

    itOnce(
      'is aborted once etcd has stopped, even if it has advertised the address of Synod, but not while it is only slow',
      async () => {
        await planEtcd(1, `--advertise-client-urls=http://${synod.address}`);
        await restoreUnwatched();
        await disarm();
        await goBack(3);
        etcd.daemons[0]!.kill('SIGSTOP');
        expect(await run(3, '--abort', '--timeout', '2s')).to.include('may be a member that is slow');
        await etcd.stop();
        await run(0, '--abort');
        expect(await accepts(atSynod)).to.equal(true);
      },
    );

    itOnce('accepts a time to live that etcd raises to its minimum', async () => {
      await planEtcd(1, '--election-timeout=3000');
      await atSynod(LeaseService.leaseGrant, { ID: 4n, TTL: 4n });
      const renewals = new EtcdClient(synod.address);
      await atSynod(LeaseService.leaseGrant, { ID: 1n, TTL: 1n });
      const renew = () => void renewals.leaseKeepAlive([{ ID: 1n }, { ID: 4n }]).catch(() => undefined);
      const timer = setInterval(renew, 100);
      const command = await freeze(['--json']).finally(() => clearInterval(timer));
      renewals.close();
      await restore();
      await startEtcd();
      await ended(command, 0);
      expect(JSON.parse(command.stdout)).to.include({ keys: 1, leases: 2 });
    });

    it("accepts keys beyond etcd's limit for requests, and a compacted last revision", async () => {
      for (const end of ['a', 'b']) await atSynod(KVService.put, put('k'.repeat(3_000_000) + end, ''));
      const request = { key: Buffer.from('old'), rangeEnd: Buffer.alloc(0), prevKv: false };
      const { header } = await atSynod(KVService.deleteRange, request);
      await atSynod(KVService.compact, { revision: header!.revision, physical: true });
      await run(0, '--dry-run');
      await restoreUnwatched();
      expect(await goBack(0)).to.match(/^keys +2$/m);
    });

    itAlsoOnOldest('refuses a login that etcd would reject, in a dry run and before the freeze', async () => {
      await enableAuth(atSynod);
      const logins = [
        [[], passwordOf('root'), 'give --to-user'],
        [['--to-user', 'shop'], passwordOf('shop'), 'no user with the role root'],
        [['--to-user', 'root'], 'wrong', 'password of --to-user root is wrong'],
      ] as const;
      for (const action of [['--dry-run'], ['--snapshot', file]])
        for (const [login, password, text] of logins) {
          const command = start([...action, '--user', 'root', ...login], etcd.addresses, password);
          expect(await ended(command, 3)).to.include(text);
        }
      expect(await accepts(await loggedIn(synod.address, 'root'))).to.equal(true);
      expect(readdirSync(parent)).to.deep.equal(['synod']);
      await run(0, '--dry-run', ...asRoot);
      await restoreUnwatched(...asRoot);
      await goBack(0, ...asRoot);
    });

    itOnce(
      'refuses a cluster that only an access file protects, until stored users are enabled',
      async () => {
        const access = join(parent, 'access.json');
        const tokenHashes = [createHash('sha256').update(passwordOf('root')).digest('hex')];
        writeFileSync(access, JSON.stringify({ users: { admin: { roles: ['root'], tokenHashes } } }));
        await restartSynod('--access', access);
        const asAdmin = ['--user', 'admin', '--to-user', 'root'];
        for (const action of [['--dry-run'], ['--snapshot', file], ['--snapshot', file, '--accept-loss']])
          expect(await run(3, ...action, ...asAdmin)).to.include('etcdctl auth enable');
        await enableAuth(callAt(synod.address, passwordOf('root')));
        await restoreUnwatched(...asAdmin);
        await goBack(0, ...asAdmin);
        expect(await failure(callAt(etcd.address)(KVService.range, range('old')))).to.include(
          'user name is empty',
        );
      },
    );

    itOnce('is refused while a relay leads to another etcd, or to none', async () => {
      const other = await etcdMembers('etcd', join(parent, 'other'), 1, [], version);
      await other.start();
      const [relay = '', nowhere = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
      const relayTo = async (target: string) => {
        await restartSynod(`--relay-listen=http://${relay}`, `--relay-to=http://${target}`);
      };
      for (const target of [other.address, nowhere]) {
        await relayTo(target);
        for (const action of [['--dry-run'], ['--snapshot', file]])
          expect(await run(3, ...action)).to.include(`leads to ${target}`);
      }
      await restartSynod();
      expect(await accepts(atSynod)).to.equal(true);
      await restoreUnwatched();
      await relayTo(other.address);
      expect(await goBack(3)).to.match(/is not the cluster in --to.*Synod stays frozen/);
      await relayTo(etcd.address);
      await goBack(0);
      expect(await accepts(callAt(relay))).to.equal(true);
      expect(await has('probe')).to.equal(true);
    });

    itOnce('checks the path of the snapshot in a dry run', async () => {
      await run(3, '--dry-run', '--snapshot', join(parent, 'missing', 'back.db'));
      expect(await run(3, '--dry-run', '--snapshot', join(parent, 'synod'))).to.include('already exists');
    });

    itOnce('makes no call for each of 10,000 leases', async () => {
      const client = new EtcdClient(synod.address);
      await forEachConcurrently(Array.from({ length: 10_000 }).keys(), async (index) => {
        await client.leaseGrant({ ID: BigInt(index + 1), TTL: 3600n });
      });
      client.close();
      expect(await run(0, '--dry-run')).to.match(/^leases +10000$/m);
      const command = await freeze(['--json']);
      await restore();
      await startEtcd();
      await until('etcd accepts writes', 4 * hangLimitMs, async () => {
        const { alarms } = await callAt(etcd.address)(MaintenanceService.alarm, {
          action: AlarmAction.GET,
          memberID: 0n,
          alarm: AlarmType.NONE,
        });
        return alarms.length === 0 || undefined;
      });
      await ended(command, 0);
      expect(JSON.parse(command.stdout)).to.include({ leases: 10_000, endedLeases: 0 });
      const counts = (await etcd.page(0, '/metrics')).matchAll(
        /^grpc_server_started_total.*Lease.* (\d+)$/gm,
      );
      const calls = [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
      expect(calls).to.be.within(1, 200);
    });

    itAlsoOnOldest(
      'renews the leases on a few streams after a restart, and counts an overdue one',
      async () => {
        const client = new EtcdClient(synod.address);
        await forEachConcurrently(Array.from({ length: 2000 }).keys(), async (index) => {
          await client.leaseGrant({ ID: BigInt(index + 2), TTL: 3600n });
        });
        await client.leaseGrant({ ID: 1n, TTL: 2n });
        const timer = setInterval(() => void client.leaseKeepAlive([{ ID: 1n }]).catch(() => undefined), 100);
        await restoreUnwatched().finally(() => clearInterval(timer));
        client.close();
        await until('the lease is overdue', hangLimitMs, async () => {
          const { TTL } = await callAt(etcd.address)(LeaseService.leaseTimeToLive, { ID: 1n, keys: false });
          return TTL < 0n || undefined;
        });
        expect(
          JSON.parse((await goBack(0, '--json')).split('\n').find((line) => line.startsWith('{'))!),
        ).to.include({
          leases: 2001,
          endedLeases: 1,
        });
        const metrics = await etcd.page(0, '/metrics');
        expect(Number(/^etcd_debugging_lease_renewed_total (\d+)$/m.exec(metrics)![1])).to.be.at.least(2000);
        expect(Number(/^grpc_server_started_total.*LeaseKeepAlive.* (\d+)$/m.exec(metrics)![1])).to.be.below(
          200,
        );
      },
    );

    describe('after etcd was disarmed and written to', () => {
      const writes = 'etcd has all writes of Synod, and also the revisions 3 to 4, which Synod lacks';

      beforeEach(async () => {
        await restoreUnwatched();
        await disarm();
        for (const key of ['new', 'newer']) await callAt(etcd.address)(KVService.put, put(key, ''));
      });

      itOnce('names the writes of each store, and can keep them', async () => {
        expect(await goBack(3))
          .to.include(writes)
          .and.include('--accept-loss');
        expect(await accepts(atSynod)).to.equal(false);
        await goBack(0, '--accept-loss');
        expect([await has('old'), await has('new')]).to.deep.equal([true, true]);
        expect(await run(3, '--abort')).to.include('too late');
      });

      itOnce('aborts only with --accept-loss, also when etcd has stopped', async () => {
        for (const flags of [[], ['--accept-loss']])
          expect(await run(3, '--abort', ...flags)).to.include(writes);
        await etcd.stop();
        expect(await run(3, '--abort')).to.include(writes);
        expect(await accepts(atSynod)).to.equal(false);
        expect(await run(0, '--abort', '--accept-loss'))
          .to.include(writes)
          .and.not.include('delete');
        expect(await accepts(atSynod)).to.equal(true);
      });

      itOnce('does not forget those writes after a new restore', async () => {
        await goBack(3);
        await restore();
        await startEtcd();
        expect(await goBack(3)).to.include('this etcd lacks those writes');
        expect(await goBack(0, '--accept-loss')).to.match(/^keys +1$/m);
      });
    });

    it('notices changed permissions, roles of a user, and passwords', async () => {
      await enableAuth(atSynod);
      await restoreUnwatched(...asRoot);
      const atEtcd = await loggedIn(etcd.address, 'root');
      await atEtcd(AuthService.userGrantRole, { user: 'shop', role: 'root' });
      await atEtcd(AuthService.roleRevokePermission, { role: 'shop', ...shopRange });
      await atEtcd(AuthService.userChangePassword, { name: 'shop', password: 'other', hashedPassword: '' });
      expect(await goBack(3, ...asRoot)).to.include(
        'user "shop" now has the roles "root" "shop" and has another password, role "shop" has other permissions',
      );
    });

    it('does not hand over to a full etcd, and names what it has deleted', async () => {
      await restoreUnwatched();
      const atEtcd = callAt(etcd.address);
      const request = { action: AlarmAction.ACTIVATE, memberID: 1n, alarm: AlarmType.NOSPACE };
      await atEtcd(MaintenanceService.alarm, request);
      const deletion = { key: Buffer.from('old'), rangeEnd: Buffer.alloc(0), prevKv: false };
      const isDeleted = (await failure(atEtcd(KVService.deleteRange, deletion))) === 'no error';
      const output = await goBack(3);
      expect(output).to.include('NOSPACE');
      expect(output.includes('revisions 3 to 3, which Synod lacks')).to.equal(isDeleted);
    });

    itOnce('never hands over to another cluster, and never releases an empty one', async () => {
      await (await freeze()).stop();
      await startEtcd();
      for (const key of ['a', 'b']) await callAt(etcd.address)(KVService.put, put(key, ''));
      for (const flags of [[], ['--accept-loss']])
        expect(await goBack(3, ...flags)).to.include('lacks writes of Synod');
      await restore();
      await startEtcd();
      await goBack(0);
      await etcd.stop();
      rmSync(join(parent, 'etcd'), { recursive: true });
      await startEtcd();
      expect(await goBack(3)).to.include('lacks writes of Synod');
    });

    itAlsoOnOldest(
      'checks the members that --to lacks, before an abort and before the handover',
      async () => {
        await planEtcd(3);
        const first = [etcd.address];
        await (await freeze([], first)).stop();
        await restore();
        await startEtcd([0, 1]);
        const command = await freeze([], first);
        await command.printed('stderr', new RegExp(`${etcd.peers[2]} is not in --to`));
        await command.stop();
        await etcd.daemons[0]!.stop();
        expect(await ended(start(['--abort'], first), 3)).to.include(`${etcd.addresses[1]} responds`);
        await startEtcd([0, 2]);
        await ended(start(['--snapshot', file], first), 0);
      },
    );

    itOnce('refuses members that were restored as separate clusters with equal ids', async () => {
      const others = await etcdMembers('etcd', join(parent, 'other'), 1, [], version);
      const to = [etcd.address, others.address];
      const command = await freeze([], to);
      for (const members of [etcd, others]) {
        await runProgram([
          ...version.restorer,
          'snapshot',
          'restore',
          file,
          '--data-dir',
          members.directoryOf(0),
        ]);
        void members.start().catch(() => undefined);
      }
      expect(await ended(command, 3)).to.include('are in different clusters');
    });
  });
