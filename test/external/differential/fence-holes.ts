// The holes of etcd's alarm, and the mistakes of an operator that would let a move succeed although it has lost something.

import { expect } from 'chai';
import { existsSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  AuthService,
  KVService,
  MaintenanceService,
} from '../../../gen/etcdserverpb/rpc.js';
import { parseAddress } from '../../../src/rpc/address.js';
import { failure, put } from '../../api/etcd/etcd-client.js';
import { RunningCommand } from '../../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { etcdMembers, type EtcdMembers } from '../../support/etcd-members.js';
import type { EtcdVersion } from '../../support/etcd-versions.js';
import { freePorts } from '../../support/free-ports.js';
import { stopProcesses } from '../../support/process.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { startSlowProxy } from '../../support/slow-proxy.js';
import { until } from '../../support/until.js';
import {
  callAt,
  enableAuth,
  loggedIn,
  newUser,
  passwordOf,
  shopRange,
  type CallMethod,
} from '../../support/users.js';
import { casesOf } from './version-cases.js';

const fastEtcd = ['--heartbeat-interval=50', '--election-timeout=500', '--bcrypt-cost=4'];
const deletion = { key: Buffer.from('first'), rangeEnd: Buffer.alloc(0), prevKv: false };
const urlsOf = (addresses: readonly string[]) => addresses.map((address) => `http://${address}`).join();

export const describeHoles = (version: EtcdVersion) =>
  describe(`the holes in a fence of etcd ${version.name}`, function () {
    this.timeout(3 * hangLimitMs);
    const { itOnce, itAlsoOnOldest } = casesOf(version);
    const isWeak = version.name < '3.6';
    let directory: TemporaryDirectory;
    let etcd: EtcdMembers;
    let synod: EtcdMembers;
    let login: string[];

    async function startEtcd(name: string, count: number, flags: string[] = []) {
      const members = await etcdMembers(
        'etcd',
        join(directory.path, name),
        count,
        [...fastEtcd, ...flags],
        version,
      );
      await members.start();
      await callAt(members.address)(KVService.put, put('first', ''));
      return members;
    }
    async function startSynod(flags: string[] = []) {
      synod = await etcdMembers('synod', join(directory.path, 'synod'), 1, flags);
      await synod.start();
    }
    async function startBoth(count = 1, flags: string[] = []) {
      [etcd] = await Promise.all([startEtcd('etcd', count, flags), startSynod()]);
    }

    function start(flags: string, environment = {}) {
      const words = ['migrate', '--from', urlsOf(etcd.addresses), '--endpoints', synod.address, ...login];
      const passwords = { SYNOD_FROM_PASSWORD: passwordOf('root'), SYNOD_PASSWORD: passwordOf('root') };
      const command = new RunningCommand([...words, '--timeout', '3s', ...flags.split(' ')], {
        ...passwords,
        ...environment,
      });
      command.write('\n');
      return command;
    }
    /** Returns the exit code and the output. A move that opens Synod instead of ending counts as `open`. */
    async function run(flags: string): Promise<string> {
      const command = start(flags);
      const hasMoved = () =>
        /^fencing[^]*Synod is open/m.test(command.stderr) || command.stderr.includes('raised again');
      await until(`${flags} ends`, hangLimitMs, () => command.exit !== undefined || hasMoved() || undefined);
      return command.exit === undefined
        ? `open ${command.output}`
        : `${(await command.exited).exit} ${command.output}`;
    }
    async function open(flags = '--fence') {
      const command = start(flags);
      await command.printed('stderr', /Synod is open/);
      return command;
    }
    /** Also waits until the command has checked the fence. */
    async function watch(flags = '--fence') {
      const command = await open(flags);
      await command.printed('stderr', /watching the fence/);
      return command;
    }

    const alarm = (action: AlarmAction, memberID = 0n, type = AlarmType.NONE) =>
      callAt(etcd.address)(MaintenanceService.alarm, { action, memberID, alarm: type });
    async function disarm() {
      for (const found of (await alarm(AlarmAction.GET)).alarms)
        await alarm(AlarmAction.DEACTIVATE, found.memberID, found.alarm);
    }
    const putAtEtcd = (value = '') => failure(callAt(etcd.address)(KVService.put, put('late', value)));
    const startFenced = () => {
      // A fenced etcd never becomes healthy.
      etcd.start().catch(() => undefined);
      return until('etcd responds', hangLimitMs, () => alarm(AlarmAction.GET).catch(() => undefined));
    };
    async function withUsers() {
      await enableAuth(callAt(etcd.address));
      login = ['--from-user', 'root', '--user', 'root'];
    }

    /** Runs a move, and calls `meddle` when the command has raised its alarm. See stop-at-steps.ts. */
    async function moveWith(meddle: (command: RunningCommand) => Promise<unknown>) {
      const points = directory.path;
      const preload = `--import=${new URL('stop-at-steps.js', import.meta.url).href}`;
      const command = start('--fence --accept-auth-risk', { NODE_OPTIONS: preload, POINTS: points });
      for (let point = 1; ; point += 1) {
        const line = new RegExp(`^point ${point} (.*)\n`, 'm');
        const name = await until('the next point', hangLimitMs, () =>
          command.exit !== undefined || command.stderr.includes('Synod is open')
            ? ''
            : line.exec(command.stderr)?.[1],
        );
        if (name === '') return command;
        if (name === 'after raise') await meddle(command);
        writeFileSync(join(points, 'next'), '');
        renameSync(join(points, 'next'), join(points, String(point)));
      }
    }

    beforeEach(async () => {
      directory = await temporaryDirectory();
      login = [];
    });
    afterEach(async () => {
      await stopProcesses();
      await directory.remove();
    });

    it('needs a flag exactly if a user can become root under the alarm, but not to resume or confirm', async () => {
      await startBoth();
      await withUsers();
      const [asRoot, asShop] = await Promise.all([
        loggedIn(etcd.address, 'root'),
        loggedIn(etcd.address, 'shop'),
      ]);
      const fence = (action: AlarmAction) =>
        asRoot(MaintenanceService.alarm, { action, memberID: 7n, alarm: AlarmType.CORRUPT });
      await fence(AlarmAction.ACTIVATE);
      const outcome = await failure(asShop(AuthService.roleAdd, { name: 'smuggled' }));
      await fence(AlarmAction.DEACTIVATE);
      expect(outcome === 'no error', outcome).to.equal(isWeak);

      const refusal = /^3 [^]*upgrade etcd to 3.5.36 or later, or give --accept-auth-risk/;
      expect(await run('--fence --dry-run')).to.match(isWeak ? refusal : /^0 /);
      if (isWeak)
        expect(await run('--fence'))
          .to.match(refusal)
          .and.include('etcd is unchanged');
      expect(await run('--fence --dry-run --accept-auth-risk')).to.match(/^0 /);
      await moveWith((command) => command.stop());
      await (await open()).stop();
      const command = await watch();
      await etcd.stop();
      expect(await run('--confirm')).to.match(/^0 /);
      expect((await command.exited).exit, command.output).to.equal(0);
    });

    itAlsoOnOldest(
      'aborts if users or roles have changed under the alarm, and names the changes',
      async () => {
        await startBoth();
        await withUsers();
        const command = await moveWith(async () => {
          const call = await loggedIn(etcd.address, isWeak ? 'shop' : 'root');
          await call(AuthService.userGrantRole, { user: 'shop', role: 'root' });
        });
        expect(command.exit, command.output).to.equal(3);
        expect(command.output)
          .to.include('user "shop" now has the roles "root" "shop"')
          .and.include('Synod stays closed');
        expect(
          await failure((await loggedIn(etcd.address, 'root'))(KVService.put, put('late', ''))),
        ).to.equal('no error');
      },
    );

    describe('after a change of users or roles during the hold', () => {
      const password = (name: string) => ({ name, password: 'other', hashedPassword: '' });
      const changes: [text: string, change: (call: CallMethod) => Promise<unknown>][] = [
        ['user "shop" was deleted', (call) => call(AuthService.userDelete, { name: 'shop' })],
        [
          'user "shop" has another password',
          (call) => call(AuthService.userChangePassword, password('shop')),
        ],
        [
          'role "shop" has other permissions',
          (call) => call(AuthService.roleRevokePermission, { role: 'shop', ...shopRange }),
        ],
        ['authentication was disabled', (call) => call(AuthService.authDisable, {})],
      ];
      const hold = () => watch('--fence --accept-auth-risk');

      async function expectRefusal(command: RunningCommand, text: string) {
        await command.until('the command reports the change', () => command.stderr.includes(text));
        await etcd.stop();
        await command.printed('stderr', /etcd has stopped/);
        expect(await run('--confirm'))
          .to.match(/^3 /)
          .and.include(text);
        expect(await run('--confirm --accept-loss')).to.match(/^0 /);
        expect((await command.exited).exit, command.output).to.equal(3);
      }

      beforeEach(() => startBoth());

      for (const [text, change] of changes)
        itAlsoOnOldest(`is not confirmed: ${text}`, async () => {
          await withUsers();
          const command = await hold();
          await change(await loggedIn(etcd.address, 'root'));
          await expectRefusal(command, text);
        });

      itAlsoOnOldest('is not confirmed if the change locks the command out', async () => {
        await withUsers();
        const command = await hold();
        await (
          await loggedIn(etcd.address, 'root')
        )(AuthService.userChangePassword, password('root'));
        await expectRefusal(command, 'users or roles of etcd have changed');
      });

      itAlsoOnOldest('is not confirmed if authentication was enabled', async () => {
        const call = callAt(etcd.address);
        await call(AuthService.userAdd, newUser('root'));
        await call(AuthService.userGrantRole, { user: 'root', role: 'root' });
        const command = await hold();
        await call(AuthService.authEnable, {});
        await expectRefusal(command, 'users or roles of etcd have changed');
      });

      itOnce('is not confirmed if no command was running, and Synod has had as many changes', async () => {
        await withUsers();
        await (await hold()).stop();
        await (
          await loggedIn(etcd.address, 'root')
        )(AuthService.userDelete, { name: 'shop' });
        await (
          await loggedIn(synod.address, 'root')
        )(AuthService.userAdd, newUser('new'));
        await expectRefusal(await watch(), 'users or roles of etcd have changed');
      });

      itAlsoOnOldest('is confirmed if only Synod has the change', async () => {
        await withUsers();
        await (await hold()).stop();
        await (
          await loggedIn(synod.address, 'root')
        )(AuthService.userDelete, { name: 'shop' });
        await watch();
        await etcd.stop();
        expect(await run('--confirm')).to.match(/^0 /);
      });
    });

    itAlsoOnOldest(
      'moves users without credentials if authentication is off, as its dry run says',
      async () => {
        await startBoth();
        await callAt(etcd.address)(AuthService.userAdd, newUser('unused'));
        expect(await run('--fence --dry-run')).to.match(/^0 /);
        expect(await run('--fence')).to.match(/^open /);
      },
    );

    it('is refused near the quota exactly if NOSPACE can end it', async () => {
      await startBoth(1, [`--quota-backend-bytes=${8 * 2 ** 20}`]);
      expect(await run('--fence --dry-run')).to.match(/^0 /);
      const sizeBytes = async () =>
        Number((await callAt(etcd.address)(MaintenanceService.status, {})).dbSize);
      await until('the database is nearly full', hangLimitMs, async () => {
        expect(await putAtEtcd('x'.repeat(100_000))).to.equal('no error');
        return (await sizeBytes()) > 6 * 2 ** 20 || undefined;
      });
      const refusal = /^3 [^]*near its quota of 8388608/;
      expect(await run('--fence --dry-run')).to.match(isWeak ? refusal : /^0 /);
      expect(await run('--fence')).to.match(isWeak ? refusal : /^open /);
    });

    it('holds again after NOSPACE, which counts as a loss wherever it has ended the fence', async () => {
      await startBoth(3);
      const command = await watch();
      await alarm(AlarmAction.ACTIVATE, 9n, AlarmType.NOSPACE);
      if (isWeak) await command.printed('stderr', /has ended the fence, and the alarm is now raised again/);
      for (const address of etcd.addresses)
        expect(await failure(callAt(address)(KVService.deleteRange, deletion))).to.include('corrupt cluster');
      await etcd.stop();
      expect(await run('--confirm')).to.match(isWeak ? /^3 [^]*such as NOSPACE[^]*--accept-loss/ : /^0 /);
    });

    itOnce('remembers a loss, which each command must accept', async () => {
      await startBoth();
      const command = await watch();
      command.kill('SIGSTOP');
      await disarm();
      expect(await putAtEtcd()).to.equal('no error');
      command.kill('SIGCONT');
      await command.printed('stderr', /Synod lacks its revisions 3 to 3/);
      await command.printed('stderr', /raised again/);
      await etcd.stop();
      await command.printed('stderr', /etcd has stopped/);
      const lost = /^3 [^]*Synod lacks its revisions 3 to 3[^]*--accept-loss/;
      expect(await run('--confirm')).to.match(lost);
      await Promise.all([command.stop(), synod.stop()]);
      await synod.start();
      expect(await run('--confirm')).to.match(lost);
      expect(await run('--confirm --accept-loss')).to.match(/^0 [^]*warning: .*Synod lacks/);
      for (const flag of ['--confirm', '--fence']) expect(await run(flag)).to.match(lost);
      expect(await run('--fence --accept-loss')).to.match(/^0 /);
    });

    itOnce('sees a write that etcd has accepted just before it stopped', async () => {
      await startBoth();
      const command = await watch();
      command.kill('SIGSTOP');
      await disarm();
      expect(await putAtEtcd()).to.equal('no error');
      await etcd.stop('SIGTERM');
      command.kill('SIGCONT');
      expect(await run('--confirm')).to.match(/^3 [^]*Synod lacks its revisions 3 to 3/);
    });

    itOnce('is confirmed if etcd is stopped as soon as the command says so', async () => {
      await startBoth();
      const command = await open();
      await etcd.stop();
      expect(await run('--confirm')).to.match(/^0 /);
      expect((await command.exited).exit, command.output).to.equal(0);
    });

    itOnce('leaves an etcd in service for which Synod was given up', async () => {
      await startBoth();
      await (await open()).stop();
      await disarm();
      expect(await run('--fence')).to.match(
        /^3 [^]*was disarmed[^]*To keep Synod and fence etcd again, add --accept-loss/,
      );
      expect(await putAtEtcd()).to.equal('no error');
      expect(await run('--fence --accept-loss')).to.include('raised again');
      expect(await putAtEtcd()).to.include('corrupt cluster');
    });

    itOnce(
      'is not confirmed if etcd has stopped unwatched, until a command has seen its fence again',
      async () => {
        await startBoth();
        await (await open()).stop();
        await etcd.stop();
        const command = await open();
        expect(await run('--confirm')).to.match(
          /^3 [^]*no command has watched the fence[^]*start etcd again/,
        );
        await startFenced();
        await command.printed('stderr', /watching the fence/);
        await etcd.stop();
        expect(await run('--confirm')).to.match(/^0 /);
        expect((await command.exited).exit, command.output).to.equal(0);
      },
    );

    itOnce('is not confirmed while a member runs that --from omits, mistypes, or finds slow', async () => {
      await startBoth(3);
      const one = `--from ${urlsOf([etcd.address])}`;
      const command = await watch(`--fence ${one}`);
      await etcd.daemons[0]!.stop();
      for (const from of [one, `--from http://127.0.0.1:${(await freePorts(1))[0]}`])
        expect(await run(`--confirm ${from}`)).to.match(/^3 [^]*etcd still responds/);
      await etcd.daemons[1]!.stop();
      etcd.daemons[2]!.kill('SIGSTOP');
      for (const flags of [`--confirm ${one}`, '--confirm', '--confirm --accept-loss'])
        expect(await run(flags), flags).to.match(/^3 [^]*may be a member that is slow/);
      await etcd.stop();
      expect(await run(`--confirm ${one}`)).to.match(/^0 /);
      expect((await command.exited).exit, command.output).to.equal(0);
    });

    itOnce('needs the address of a member that is down', async () => {
      await startBoth(3);
      await etcd.daemons[2]!.stop();
      await until(
        'etcd has a leader',
        hangLimitMs,
        async () => (await putAtEtcd()) === 'no error' || undefined,
      );
      const one = `--from ${urlsOf([etcd.address])}`;
      for (const flags of ['--fence --dry-run', '--fence'])
        expect(await run(`${flags} ${one}`)).to.match(/^3 [^]*do not respond.*: m2 \(http/);
      expect(await run(`--fence --dry-run --accept-loss ${one}`)).to.match(/^0 /);
      expect(await run('--fence')).to.match(/^open /);
    });

    itOnce('is refused if wrong addresses stand for a majority that runs', async () => {
      const ports = await freePorts(3);
      const flagsOf = () => [`--advertise-client-urls=http://127.0.0.1:${ports[0]}`];
      etcd = await etcdMembers('etcd', join(directory.path, 'etcd'), 3, fastEtcd, { ...version, flagsOf });
      await Promise.all([etcd.start(), startSynod()]);
      const from = `--from ${urlsOf([etcd.address, ...ports.slice(1).map((port) => `127.0.0.1:${port}`)])}`;
      for (const flags of ['--fence --dry-run', '--fence'])
        expect(await run(`${flags} ${from}`)).to.match(/^3 [^]*do not respond/);
    });

    async function fromProxy(roundTripMs: number): Promise<string> {
      const { proxy, address } = await startSlowProxy(parseAddress(etcd.address), roundTripMs);
      proxy.unref();
      return `--from http://127.0.0.1:${address.port}`;
    }

    itOnce('moves a distant etcd', async () => {
      await startBoth();
      expect(await run(`--fence ${await fromProxy(400)}`)).to.match(/^open /);
    });

    itOnce('is confirmed through a load balancer that outlives etcd', async () => {
      await startBoth();
      const from = await fromProxy(0);
      const command = await watch(`--fence ${from}`);
      await etcd.stop();
      expect(await run(`--confirm ${from}`)).to.match(/^0 /);
      expect((await command.exited).exit, command.output).to.equal(0);
    });

    itOnce('is refused if the users of etcd would lock the command out of Synod', async () => {
      await startBoth();
      await withUsers();
      for (const flags of ['--fence --dry-run', '--fence'])
        expect(await run(`${flags} --accept-auth-risk --user shop`)).to.match(
          /^3 [^]*--user shop is no user with the role root/,
        );
    });

    itOnce('finds all members after their tokens have expired at the prompt', async () => {
      await startBoth(3, ['--auth-token-ttl=1']);
      await withUsers();
      const file = join(directory.path, 'go');
      const command = start(
        `--fence --accept-auth-risk --changeover-file ${file} --from ${urlsOf([etcd.address])}`,
      );
      await command.printed('stderr', /ready for the changeover/);
      await sleep(3000);
      writeFileSync(file, '');
      await command.printed('stderr', /Synod is open/);
    });

    itOnce('moves past a first member that is suspended', async () => {
      await startBoth(3);
      etcd.daemons[0]!.kill('SIGSTOP');
      await until(
        'etcd has a leader',
        hangLimitMs,
        async () =>
          (await failure(callAt(etcd.addresses[1]!)(KVService.put, put('late', '')))) === 'no error' ||
          undefined,
      );
      expect(await run('--fence --dry-run')).to.match(/^0 /);
      expect(await run('--fence')).to.match(/^open /);
    });

    itOnce('is refused if a relay leads to another etcd, or to none', async () => {
      const [other, source] = await Promise.all([startEtcd('other', 1), startEtcd('etcd', 1)]);
      etcd = source;
      const [relay, nowhere] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
      const relayTo = async (target: string) => {
        const data = join(directory.path, 'synod');
        if (existsSync(data)) await synod.stop();
        rmSync(data, { recursive: true, force: true });
        synod = await etcdMembers('synod', data, 1, [
          `--relay-listen=http://${relay}`,
          `--relay-to=http://${target}`,
        ]);
        await synod.start();
        await synod.daemons[0]!.printed('stderr', /on to etcd/);
      };
      for (const [target, refusal] of [
        [other.address, /^3 [^]*which is not the cluster in --from/],
        [nowhere!, /^3 [^]*but no etcd responds at/],
      ] as const) {
        await relayTo(target);
        for (const flags of ['--fence --dry-run', '--fence'])
          expect(await run(flags), flags).to.match(refusal);
      }
      await relayTo(etcd.address.replace('127.0.0.1', 'localhost'));
      expect(await run('--fence')).to.match(/^open /);
    });
  });
