import { Metadata } from '@grpc/grpc-js';
import { expect } from 'chai';
import { existsSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  AuthService,
  KVService,
  LeaseService,
  MaintenanceService,
} from '../../../gen/etcdserverpb/rpc.js';
import { LockService } from '../../../gen/v3lockpb/v3lock.js';
import { channelsToEtcd } from '../../../src/cli/migrate/clusters.js';
import { parseAddress } from '../../../src/rpc/address.js';
import { duplexCall, openQuietChannel } from '../../../src/rpc/channel.js';
import { failure, put, range } from '../../api/etcd/etcd-client.js';
import { RunningCommand } from '../../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { forClient, forLoopback, TestAuthority } from '../../support/certificates.js';
import { etcdMembers, type EtcdMembers } from '../../support/etcd-members.js';
import type { EtcdVersion } from '../../support/etcd-versions.js';
import { freePorts } from '../../support/free-ports.js';
import { inTurn } from '../../support/in-turn.js';
import { runningProcesses, stopProcesses } from '../../support/process.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import {
  callAt,
  enableAuth,
  loggedIn,
  newUser,
  passwordOf,
  tokenOf,
  type CallMethod,
} from '../../support/users.js';
import { RelayClients } from './relay-clients.js';

const ttlSeconds = 4;
const around = (...steps: string[]) => steps.flatMap((step) => [`before ${step}`, `after ${step}`]);
const movePoints = around(
  'claim',
  'begin',
  'changes',
  'leases',
  'fence',
  'raise',
  'last changes',
  'last leases',
  'finish',
);
const abortPoints = around('abort', 'clear');
/** A fault after a step also strikes before the next one. */
const isAfterStep = (point: string): boolean => point.startsWith('after');

/** What the command does at a point of stop-at-steps.ts. Default: it continues. */
type Fate = 'die' | 'lose' | undefined;
type AtPoint = (name: string) => Fate | Promise<Fate>;
const diesAt =
  (point: string) =>
  (name: string): Fate =>
    name === point ? 'die' : undefined;

/** Each part has its own file, so that they run side by side. Only the cases of `alarm` depend on the version of etcd. */
type Part = 'killed command' | 'outage' | 'alarm';

export const describeFence = (version: EtcdVersion, selected: Part) =>
  describe(`a move with a fence and its way back, beside etcd ${version.name}`, function () {
    this.timeout(10 * hangLimitMs);
    const itIn = (part: Part) => (part === selected ? it : () => undefined);
    let directory: TemporaryDirectory;
    let authority: TestAuthority;
    let clientTls: { ca: string; cert: string; key: string };
    let serverFlags: string[];
    let relays: string[];
    let moved: RelayClients | undefined;
    let etcd: EtcdMembers;
    let synod: EtcdMembers;
    let atEtcd: CallMethod;
    let token: string;
    /** The keys whose put either store has acknowledged. */
    let acknowledged: string[];
    let count = 0;
    /** A client that is never redirected: it writes to etcd, and holds a lock there. */
    let overlooked: { lease: bigint; lock: Buffer; renewedMs: number; isOver: boolean; loop?: Promise<void> };

    const rootAt = (address: string) => loggedIn(address, 'root').catch(() => callAt(address));
    const atSynod = () => rootAt(synod.addresses[synod.daemons.findIndex(({ exit }) => exit === undefined)]!);
    const alarm = (action: AlarmAction, memberID = 0n, type = AlarmType.CORRUPT) =>
      atEtcd(MaintenanceService.alarm, { action, memberID, alarm: type });
    const alarms = async () => (await alarm(AlarmAction.GET, 0n, AlarmType.NONE)).alarms;
    async function disarm() {
      for (const found of await alarms()) await alarm(AlarmAction.DEACTIVATE, found.memberID, found.alarm);
    }
    async function logIn() {
      token = await tokenOf(callAt(etcd.address), 'root');
      atEtcd = callAt(etcd.address, token);
    }

    async function accepts(call: CallMethod): Promise<boolean> {
      const key = `written/${(count += 1)}`;
      const isAccepted = (await failure(call(KVService.put, put(key, '')))) === 'no error';
      if (isAccepted) acknowledged.push(key);
      return isAccepted;
    }

    /** Returns the store that accepts writes. In etcd, it also leaves a new lease for the next step. */
    async function writable(): Promise<string> {
      const isSynod = await accepts(await atSynod());
      // A restored etcd does not know the token.
      const isEtcd =
        (await accepts(atEtcd)) ||
        (await logIn().then(
          () => accepts(atEtcd),
          () => false,
        ));
      expect(isSynod && isEtcd, 'both stores accept writes').to.equal(false);
      if (isEtcd) await atEtcd(LeaseService.leaseGrant, { ID: 0n, TTL: 9000n });
      return isSynod ? 'Synod' : isEtcd ? 'etcd' : 'neither';
    }

    async function renew(ID: bigint, timeoutMs = 1000): Promise<boolean> {
      const channel = openQuietChannel(parseAddress(etcd.address));
      const metadata = new Metadata();
      metadata.set('token', token);
      try {
        for await (const { TTL } of duplexCall(
          channel,
          LeaseService.leaseKeepAlive,
          [{ ID }],
          metadata,
          undefined,
          timeoutMs,
        ))
          return TTL > 0n;
        return false;
      } finally {
        channel.close();
      }
    }

    function start(flags: readonly string[], login = ['--user', 'root']) {
      const points = mkdtempSync(join(directory.path, 'points-'));
      const isBack = flags[0] === 'back';
      const side = isBack ? '--to' : '--from';
      const urls = etcd.tlsAddresses.map((address) => `https://${address}`).join();
      const risk = !isBack && version.name === '3.4' ? ['--accept-auth-risk'] : [];
      const command = new RunningCommand(
        [
          isBack ? 'migrate-back' : 'migrate',
          `${side}=${urls}`,
          ...Object.entries({ ...clientTls, user: 'root' }).map(
            ([name, value]) => `${side}-${name}=${value}`,
          ),
          '--endpoints',
          synod.addresses.join(),
          ...login,
          ...risk,
          '--timeout',
          '30s',
          '--json',
          ...flags.slice(Number(isBack)),
        ],
        {
          SYNOD_FROM_PASSWORD: passwordOf('root'),
          SYNOD_TO_PASSWORD: passwordOf('root'),
          SYNOD_PASSWORD: passwordOf('root'),
          NODE_OPTIONS: `--import=${new URL('stop-at-steps.js', import.meta.url).href}`,
          POINTS: points,
        },
      );
      command.write('\n');
      const passed: string[] = [];
      /** Leads the command through its points, until it exits or prints `end`. */
      async function drive(atPoint: AtPoint = () => undefined, end = /^$./) {
        for (;;) {
          const next = new RegExp(`^point ${passed.length + 1} (.*)\n`, 'm');
          const name = await until(`the next point after ${passed.join()}`, hangLimitMs, () => {
            const found = next.exec(command.stderr)?.[1];
            return command.exit !== undefined || (found === undefined && end.test(command.stderr))
              ? ''
              : found;
          });
          if (name === '') return;
          passed.push(name);
          // Synod is an ordinary empty store until the first import begins.
          if (name !== 'before claim' && !name.endsWith('confirm')) await writable();
          const fate = await atPoint(name);
          if (fate === 'die') return command.stop();
          writeFileSync(join(points, 'next'), fate ?? '');
          renameSync(join(points, 'next'), join(points, String(passed.length)));
        }
      }
      return { command, passed, drive, points };
    }

    async function run(flags: string, exit: number | string, atPoint?: AtPoint) {
      const { command, passed, drive } = start(flags.split(' '));
      await drive(atPoint);
      expect(command.exit, command.output).to.equal(exit);
      return { passed, output: command.output, stdout: command.stdout };
    }

    async function open(atPoint?: AtPoint) {
      const started = start(['--fence']);
      await started.drive(atPoint, /Synod is open/);
      expect(started.command.exit, started.command.output).to.equal(undefined);
      await started.command.printed('stderr', /watching the fence/);
      expect(await writable()).to.equal('Synod');
      return started;
    }

    async function expectNoLoss(final?: CallMethod) {
      const call = final ?? (await atSynod());
      await moved?.expectLinearizable(call);
      // A restored etcd keeps accepting writes during the read.
      const expected = [...acknowledged];
      const { kvs } = await call(KVService.range, range('written/', 'written0'));
      const present = new Set(kvs.map(({ key }) => key.toString()));
      expect(expected.filter((key) => !present.has(key))).to.deep.equal([]);
      expect(acknowledged.length).to.be.above(10);
    }

    const isHolding = async () => /^synod_leases_held 1$/m.test(await synod.page(0, '/metrics'));

    /** Checks that the lock gets its next holder only a time to live after the confirmation. */
    async function expectOneHolder(confirm: () => Promise<unknown>) {
      const call = await atSynod();
      const { ID } = await call(LeaseService.leaseGrant, { ID: 0n, TTL: 9000n });
      let lockedMs: number | undefined;
      const locking = call(LockService.lock, { name: overlooked.lock, lease: ID }).then(
        () => (lockedMs = performance.now()),
      );
      const sinceMs = performance.now();
      await until(
        'etcd has renewed the lease for longer than its time to live',
        hangLimitMs,
        () => overlooked.renewedMs > sinceMs + 1500 * ttlSeconds || undefined,
      );
      expect(lockedMs, 'the lock has a second holder').to.equal(undefined);
      expect(await isHolding()).to.equal(true);
      expect((await run('--confirm', 3)).output).to.include('etcd still responds');
      for (const wrong of [`http://${etcd.tlsAddresses[0]}`, `http://${synod.address}`])
        expect((await run(`--confirm --from ${wrong}`, 3)).output).to.match(/etcd still responds/);
      await etcd.stop();
      const stoppedMs = performance.now();
      await confirm();
      expect(await locking).to.be.above(stoppedMs + 1000 * ttlSeconds);
      expect(await isHolding()).to.equal(false);
    }

    before(async () => {
      directory = await temporaryDirectory();
      authority = new TestAuthority();
      const server = authority.issue('etcd', { ...forLoopback, usages: ['server', 'client'] }).identity;
      const client = authority.issue('operator', forClient).identity;
      clientTls = { ca: authority.ca, cert: client.cert, key: client.key };
      serverFlags = [
        `--cert-file=${server.cert}`,
        `--key-file=${server.key}`,
        `--trusted-ca-file=${authority.ca}`,
      ];
      etcd = await etcdMembers(
        'etcd',
        join(directory.path, 'etcd'),
        3,
        [...serverFlags, '--client-cert-auth', '--bcrypt-cost=4'],
        { ...version, hasTls: true },
      );
      await etcd.start();
      await callAt(etcd.address)(KVService.put, put('first', ''));
      await enableAuth(callAt(etcd.address));
    });

    beforeEach(async function () {
      const hasRelays = !this.currentTest!.title.includes('without relays');
      relays = (await freePorts(3)).map((port) => `https://127.0.0.1:${port}`);
      const relayFlags = (index: number) => [
        ...serverFlags,
        `--relay-listen=${relays[index]}`,
        `--relay-to=https://${etcd.tlsAddresses[index]}`,
      ];
      const parent = mkdtempSync(join(directory.path, 'synod-'));
      synod = await etcdMembers('synod', parent, 3, ['--election-timeout=500'], {
        flagsOf: (index) => (hasRelays ? relayFlags(index) : []),
      });
      const starting = [
        synod.start(),
        etcd.start([0, 1, 2].filter((index) => etcd.daemons[index]!.exit !== undefined)),
      ];
      await until('etcd has no alarm', hangLimitMs, () =>
        logIn()
          .then(disarm)
          .then(
            () => true,
            () => undefined,
          ),
      );
      await Promise.all(starting);
      const passwordFile = join(parent, 'password');
      writeFileSync(passwordFile, passwordOf('root'));
      const login = { side: 'to', urls: relays.join(), ...clientTls, user: 'root', passwordFile } as const;
      moved = hasRelays ? new RelayClients(await channelsToEtcd(login)) : undefined;
      await moved?.allWrite();
      acknowledged = [];
      const { ID } = await atEtcd(LeaseService.leaseGrant, { ID: 0n, TTL: BigInt(ttlSeconds) });
      const client: typeof overlooked = {
        lease: ID,
        lock: Buffer.from(`lock-${ID}`),
        renewedMs: 0,
        isOver: false,
      };
      overlooked = client;
      await atEtcd(LockService.lock, { name: client.lock, lease: ID });
      client.loop = (async () => {
        while (!client.isOver) {
          if (await renew(ID).catch(() => false)) client.renewedMs = performance.now();
          await accepts(atEtcd);
          await sleep(100);
        }
      })();
    });

    afterEach(async () => {
      overlooked.isOver = true;
      await Promise.all([overlooked.loop, moved?.stop()]);
      for (const child of runningProcesses()) if (!etcd.daemons.includes(child)) await child.stop();
    });

    after(async () => {
      await stopProcesses();
      await Promise.all([directory.remove(), authority.remove()]);
    });

    itIn('killed command')(
      'finishes after the command was killed at every step of a move and of its confirmation',
      async () => {
        for (const point of movePoints.slice(0, -1).filter(isAfterStep))
          await run('--fence', 'SIGKILL', diesAt(point));
        expect(await writable()).to.equal('neither');
        expect((await run('--dry-run', 3)).output).to.include('run the command with --fence or --abort');
        await run('--fence', 'SIGKILL', diesAt('after finish'));
        expect((await run('--abort', 3)).output).to.include('Synod is open');
        expect((await run('--fence --dry-run', 3)).stdout)
          .to.include('Synod serves')
          .and.not.include('alarm CORRUPT');
        const { command } = await open();
        await expectOneHolder(async () => {
          for (const point of around('confirm')) await run('--confirm', 'SIGKILL', diesAt(point));
          await run('--confirm', 0);
        });
        expect((await command.exited).exit, command.output).to.equal(0);
        expect((await run('--fence', 0)).stdout).to.equal(command.stdout);
        await expectNoLoss();
      },
    );

    itIn('killed command')(
      'finishes after the command was killed at every step of an abort, also of the one that begins a rerun',
      async () => {
        for (const point of abortPoints.filter(isAfterStep)) {
          await run('--fence', 'SIGKILL', diesAt('after raise'));
          expect(await writable()).to.equal('neither');
          await run('--abort', 'SIGKILL', diesAt(point));
          await run('--abort', 0);
          expect(await writable()).to.equal('etcd');
        }
        await run('--fence', 'SIGKILL', diesAt('after raise'));
        // The file of the interrupted changeover is accepted for as long as etcd is fenced.
        const rerun = `--fence --changeover-file ${authority.ca}`;
        for (const point of abortPoints) await run(rerun, 'SIGKILL', diesAt(point));
        expect((await run(rerun, 64)).output).to.include('already exists');
        expect(await writable()).to.equal('etcd');
        // The leases are copied before the pause, and one of their ids is granted again after that.
        await atEtcd(LeaseService.leaseGrant, { ID: 77n, TTL: 1000n });
        await open(async (name) => {
          if (name !== 'after fence') return undefined;
          await atEtcd(LeaseService.leaseRevoke, { ID: 77n });
          await atEtcd(LeaseService.leaseGrant, { ID: 77n, TTL: 2000n });
          await atEtcd(KVService.put, put('again', '', { lease: 77n }));
          return undefined;
        });
        const lease = await (await atSynod())(LeaseService.leaseTimeToLive, { ID: 77n, keys: false });
        expect(lease.grantedTTL).to.equal(2000n);
        await expectNoLoss();
      },
    );

    /** A fence needs every relay, so a member that has one starts again at once. */
    const killMember: AtPoint = async (name) => {
      if (!isAfterStep(name)) return undefined;
      const restart = () =>
        synod.start([0, 1, 2].filter((index) => synod.daemons[index]!.exit !== undefined));
      await restart();
      await synod.daemons[await synod.leader()]!.stop();
      if (moved !== undefined) await restart();
      return 'lose';
    };

    for (const variant of inTurn(['with relays', 'without relays']))
      itIn('outage')(
        `finishes although a member of Synod is killed at every step, and every response is lost, ${variant}`,
        async () => {
          await run('--fence', 'SIGKILL', diesAt('after raise'));
          expect((await run('--abort', 0, killMember)).passed).to.deep.equal(abortPoints);
          expect(await writable()).to.equal('etcd');
          const { command, passed } = await open(killMember);
          expect(passed).to.deep.equal(movePoints);
          await synod.stop();
          await synod.start();
          await expectOneHolder(() =>
            run('--confirm', 0, (name) => (name === 'after confirm' ? 'lose' : undefined)),
          );
          const { exit, stdout } = await command.exited;
          expect(exit, command.output).to.equal(0);
          expect(JSON.parse(stdout)).to.have.all.keys('revision', 'keys', 'leases', 'users', 'changeoverMs');
          await expectNoLoss();
        },
      );

    itIn('alarm')(
      'leaves etcd in service after a refusal or a failure, and reports what an operator has caused',
      async () => {
        const anonymous = await start(['--fence'], []).command.exited;
        expect([anonymous.exit, anonymous.stdout.includes('give --user')]).to.deep.equal([3, true]);
        // The fence would hold the calls of the command itself, and all clients with them.
        for (const flags of ['--fence', '--fence --dry-run']) {
          const { stdout, passed } = await run(
            `${flags} --from https://${etcd.tlsAddresses[0]},${relays[1]}`,
            3,
          );
          expect([stdout.includes(`${relays[1]!.replace('https://', '')} is a relay`), passed]).to.deep.equal(
            [true, []],
          );
        }
        await alarm(AlarmAction.ACTIVATE, 5n);
        for (const flags of [['--fence'], ['--fence', '--dry-run']])
          expect((await start(flags).command.exited).stdout).to.include('alarm CORRUPT for member 5');
        await disarm();

        const meddling =
          (point: string, meddle: () => Promise<unknown>): AtPoint =>
          async (name) => {
            if (name === point) await meddle();
            return undefined;
          };
        const failures: [string, AtPoint][] = [
          ['was it disarmed?', meddling('after last leases', disarm)],
          ['the import was aborted', meddling('before finish', () => run('--abort', 0))],
          // The alarm arrives after the abort has found none.
          ['the import was aborted', meddling('before raise', () => run('--abort', 0))],
        ];
        const addUser = meddling('after raise', () => atEtcd(AuthService.userAdd, newUser('late')));
        failures.push(['the users of etcd have changed', addUser]);
        for (const [cause, atPoint] of failures) {
          expect((await run('--fence', 3, atPoint)).stdout)
            .to.include(cause)
            .and.include('Synod stays closed');
          expect([await writable(), await alarms()]).to.deep.equal(['etcd', []]);
        }

        // A signal clears no alarm. The abort follows after more than a time to live.
        const interrupted = start(['--fence']);
        await interrupted.drive(async (name) => {
          if (name === 'before fence')
            await atEtcd(LeaseService.leaseGrant, { ID: 0xabcn, TTL: BigInt(ttlSeconds) });
          if (name === 'after raise') interrupted.command.kill('SIGTERM');
          return undefined;
        });
        expect(interrupted.command.stdout).to.include('Do not disarm');
        await sleep(1000 * (ttlSeconds + 2));
        expect(await writable()).to.equal('neither');
        const { endedLeaseIds } = JSON.parse((await run('--abort', 0)).stdout) as { endedLeaseIds: string[] };
        expect(endedLeaseIds).to.include('abc').and.not.include(overlooked.lease.toString(16));

        const { command } = await open();
        await loggedIn(synod.address, 'late');
        await expectNoLoss();
        command.kill('SIGSTOP');
        await disarm();
        expect(await accepts(atEtcd)).to.equal(true);
        command.kill('SIGCONT');
        await command.printed('stderr', /raised again/);
        await command.printed('stderr', /Synod lacks its revisions/);
        expect(await writable()).to.equal('Synod');

        // The first address leads to Synod by now.
        command.kill('SIGSTOP');
        await disarm();
        const mixed = start([
          '--fence',
          '--accept-loss',
          `--from=${relays[0]},https://${etcd.tlsAddresses[0]}`,
        ]);
        // `drive` would check the stores while the alarm is still disarmed.
        for (const point of ['1', '2', '3', '4']) writeFileSync(join(mixed.points, point), '');
        await mixed.command.printed('stderr', /raised again/);
        expect(await writable()).to.equal('Synod');
        mixed.command.kill('SIGKILL');
        command.kill('SIGCONT');

        await etcd.stop();
        await run('--confirm', 3);
        await run('--confirm --accept-loss', 0);
        const { exit, stdout } = await command.exited;
        expect([exit, stdout.includes('etcd has accepted writes')]).to.deep.equal([3, true]);
      },
    );

    itIn('outage')('fails if etcd responds again after the confirmation', async () => {
      const { command } = await open();
      await run(`--confirm --from https://127.0.0.1:${(await freePorts(1))[0]}`, 3);
      await etcd.stop();
      await run('--confirm', 0);
      expect((await command.exited).exit, command.output).to.equal(0);
      etcd.start().catch(() => undefined);
      await until('etcd responds', hangLimitMs, () =>
        logIn().then(
          () => true,
          () => undefined,
        ),
      );
      const unverified = start(['--confirm', `--from-ca=${clientTls.cert}`]);
      await unverified.drive();
      expect(unverified.command.output).to.include('etcd may still be running');
      for (const flag of ['--confirm', '--fence'])
        expect((await run(flag, 3)).stdout).to.include('etcd still responds');
      await etcd.stop();
      expect((await run('--confirm', 3)).stdout).to.include('may have had two holders');
      expect((await run('--confirm --accept-loss', 0)).output).to.not.include('may still be running');
    });

    itIn('outage')('stays closed while a relay that may pass clients on does not respond', async () => {
      const member = synod.daemons[2]!;
      const hangsAt =
        (point: string): AtPoint =>
        (name) => {
          if (name === point) member.kill('SIGSTOP');
          return undefined;
        };
      const { stdout } = await run('--fence --timeout 4s', 3, hangsAt('before fence'));
      expect(stdout).to.match(/replica \d of Synod may relay.*Synod stays closed/);
      expect([await writable(), await alarms()]).to.deep.equal(['etcd', []]);
      const refused = await run('--fence --timeout 4s', 3);
      expect(refused.passed).not.to.include('before fence');
      member.kill('SIGCONT');
      await moved!.allWrite();
      await open();
      await expectNoLoss();
    });

    describe('from Synod', () => {
      let file: string;
      let back: string;
      /** A fenced etcd is not healthy, so its start ends only with the handover. */
      const startFenced = (indexes?: number[]) => void etcd.start(indexes).catch(() => undefined);

      async function restoreEtcd() {
        await etcd.stop();
        rmSync(join(directory.path, 'etcd'), { recursive: true });
        await etcd.restore(file);
      }
      async function freeze(atPoint?: AtPoint) {
        const started = start(back.split(' '));
        await started.drive(atPoint, /Synod is frozen/);
        expect(started.command.exit, started.command.output).to.equal(undefined);
        expect(await writable()).to.equal('neither');
        return started;
      }

      beforeEach(async () => {
        file = join(mkdtempSync(join(directory.path, 'back-')), 'back.db');
        back = `back --snapshot ${file}`;
        const { command } = await open();
        expect((await run(back, 3)).stdout).to.include('--confirm');
        await etcd.stop();
        await run('--confirm', 0);
        await command.exited;
        await moved!.allWrite();
      });

      itIn('killed command')(
        'returns after the command was killed at every step of a return and of its abort',
        async () => {
          expect(JSON.parse((await run('back --dry-run', 0)).stdout)).to.include.keys(
            'keys',
            'saveMs',
            'compareMs',
          );
          expect((await run('back --snapshot /missing/back.db', 3)).stdout).to.include('Synod is not frozen');
          expect(await writable()).to.equal('Synod');
          for (const point of around('thaw')) {
            for (const earlier of around('freeze')) await run(back, 'SIGKILL', diesAt(earlier));
            await run('back --abort', 'SIGKILL', diesAt(point));
            await run('back --abort', 0);
            expect(await writable()).to.equal('Synod');
          }

          // An etcd from the snapshot of an aborted attempt never accepts writes.
          await (await freeze()).command.stop();
          await restoreEtcd();
          await run('back --abort', 0);
          expect((await run(back, 3)).stdout).to.include('already exists');
          rmSync(file);
          const waiting = await freeze();
          expect((await run('--abort', 3)).stdout).to.match(/has frozen Synod; [^;]*"/);
          startFenced();
          await waiting.command.printed('stderr', /was not restored from this snapshot/);
          expect(await writable()).to.equal('neither');
          await waiting.command.stop();

          await restoreEtcd();
          startFenced();
          await run(back, 'SIGKILL', diesAt('before handOver'));
          expect((await run('back --abort', 3)).stdout).to.include('stop it first');
          for (const point of ['after handOver', ...around('clear')])
            await run(back, 'SIGKILL', diesAt(point));
          await run(back, 0);
          expect((await run('back --abort', 3)).stdout).to.include('too late');
          for (const flag of ['--follow', '--fence', '--abort', '--confirm'])
            expect((await run(flag, 3)).stdout, flag).to.match(/handed over to etcd.*start a new cluster"/);
          expect(await writable()).to.equal('etcd');
          await expectNoLoss(atEtcd);
        },
      );

      itIn('alarm')(
        'returns although a member of Synod is killed at every step, and keeps a lease beyond its time to live',
        async () => {
          const grant = async (name: string) => {
            if (name !== 'before freeze') return;
            const fresh = await atSynod();
            await fresh(LeaseService.leaseGrant, { ID: 0xbacn, TTL: 12n });
            await fresh(KVService.put, put('leased', '', { lease: 0xbacn }));
          };
          const { command, passed, drive } = await freeze(async (name) => {
            const fate = await killMember(name);
            await grant(name);
            return fate;
          });
          await restoreEtcd();
          startFenced([0, 1]);
          await sleep(16_000);
          expect([await writable(), existsSync(file)]).to.deep.equal(['neither', true]);
          startFenced([2]);
          // The command cannot renew while it is stopped at a point, so the test takes over. That does not revive an overdue lease.
          const renewals = setInterval(() => void renew(0xbacn).catch(() => false), 500);
          await drive(async (name) => (name.endsWith('handOver') ? killMember(name) : undefined)).finally(
            () => clearInterval(renewals),
          );
          expect(command.exit, command.output).to.equal(0);
          expect(passed).to.deep.equal(around('freeze', 'observeRestored', 'handOver', 'clear'));
          expect(await renew(0xbacn, hangLimitMs), 'the lease is alive').to.equal(true);
          expect(await writable()).to.equal('etcd');
          await expectNoLoss(atEtcd);
        },
      );
    });
  });
