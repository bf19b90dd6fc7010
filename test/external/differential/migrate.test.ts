import { Metadata } from '@grpc/grpc-js';
import { expect } from 'chai';
import { join } from 'node:path';
import {
  AuthService,
  ClusterService,
  KVService,
  LeaseService,
  MaintenanceService,
  WatchService,
} from '../../../gen/etcdserverpb/rpc.js';
import { ImportServiceService } from '../../../gen/synod/admin/v1/admin.js';
import { channelsToEtcd } from '../../../src/cli/migrate/clusters.js';
import { Endpoints, MigrationError } from '../../../src/migration/endpoints.js';
import { compareKeys } from '../../../src/migration/compare.js';
import { parseAddress } from '../../../src/rpc/address.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { duplexCall, openQuietChannel } from '../../../src/rpc/channel.js';
import { initialAuth } from '../../../src/state/auth/auth.js';
import { importStepToWire } from '../../../src/state/codec/administration-wire.js';
import type { ImportAction } from '../../../src/state/import/steps.js';
import { failure, put, range, remove } from '../../api/etcd/etcd-client.js';
import { runCommand, RunningCommand } from '../../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { forClient, forLoopback, TestAuthority } from '../../support/certificates.js';
import { etcdMembers, type EtcdMembers } from '../../support/etcd-members.js';
import { stopProcesses } from '../../support/process.js';
import { rejection } from '../../support/rejection.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt, enableAuth, loggedIn, newUser, passwordOf } from '../../support/users.js';
import { contentOf, fill } from './contents.js';
import { itWhenExhaustive } from '../../support/exhaustive.js';

describe('synod migrate', () => {
  let directory: TemporaryDirectory;
  let etcd: EtcdMembers;
  let synod: EtcdMembers;

  const migrate = (...flags: string[]) =>
    new RunningCommand(
      [
        'migrate',
        '--from',
        `http://${etcd.address}`,
        '--from-user',
        'root',
        '--endpoints',
        synod.addresses.join(),
        '--user',
        'root',
        '--timeout',
        '1m',
        '--json',
        ...flags,
      ],
      { SYNOD_FROM_PASSWORD: passwordOf('root'), SYNOD_PASSWORD: passwordOf('root') },
    );
  async function start(replicas: number) {
    directory = await temporaryDirectory();
    etcd = await etcdMembers('etcd', join(directory.path, 'etcd'), 1, ['--bcrypt-cost=4']);
    synod = await etcdMembers('synod', join(directory.path, 'synod'), replicas, ['--election-timeout=1000']);
    await Promise.all([etcd.start(), synod.start()]);
  }

  afterEach(async () => {
    await stopProcesses();
    await directory.remove();
  });

  it('never opens Synod beside an etcd that accepts writes', async () => {
    await start(1);
    await callAt(etcd.address)(KVService.put, put('first', ''));
    const plain = migrate();
    plain.write('\n');
    const { exit, stdout } = await plain.exited;
    expect(`${exit} ${stdout}`).to.match(/^64 .*--fence/);
    expect((await callAt(synod.address)(KVService.range, range('first'))).count).to.equal(0n);
    expect(await failure(callAt(etcd.address)(KVService.put, put('late', '')))).to.equal('no error');
  });

  it('continues the move of an earlier release that has no fence, which cannot finish', async () => {
    await start(1);
    await callAt(etcd.address)(KVService.put, put('first', ''));
    const send = (number: number, action: ImportAction) =>
      failure(
        callAt(synod.address)(ImportServiceService.apply, {
          step: importStepToWire({ kind: 'import', run: 'earlier', number, action }),
        }),
      );
    const { header } = await callAt(etcd.address)(MaintenanceService.status, {});
    const flags = { isMove: true, isRestricted: false, isTrusted: false, hasMismatch: false };
    const first = {
      key: 'first',
      value: '',
      createRevision: 2,
      modRevision: 2,
      version: 1,
      lease: undefined,
    };
    const steps: ImportAction[] = [
      { kind: 'claim', sourceClusterId: String(header?.clusterId), ...flags },
      { kind: 'begin', compactRevision: 0 },
      { kind: 'changes', changes: [first], isComplete: true },
    ];
    for (const [index, action] of steps.entries()) expect(await send(index + 1, action)).to.equal('no error');
    await synod.stop();
    await synod.start();
    expect(await send(4, { kind: 'finish', auth: initialAuth })).to.include('--fence');
    await callAt(etcd.address)(KVService.put, put('late', ''));
    const move = migrate('--fence');
    move.write('\n');
    await move.printed('stderr', /Synod is open/);
    expect((await callAt(synod.address)(KVService.range, range('a', 'z'))).count).to.equal(2n);
  });

  it('runs again after a kill, and follows through failures of both clusters', async () => {
    await start(3);
    await fill(etcd.address);
    const before = await contentOf(etcd.address);
    expect(JSON.parse((await migrate('--dry-run').exited).stdout)).to.deep.include({
      revision: 40,
      leases: 3,
      users: 2,
      obstacles: [],
    });
    const first = migrate('--fence');
    await first.printed('stderr', /importing/);
    first.kill('SIGKILL');
    await first.exited;
    expect(await contentOf(etcd.address)).to.deep.equal(before);
    for (const call of synod.addresses.map((address) => callAt(address))) {
      expect(await failure(call(KVService.range, range('k0/1')))).to.include('closed to clients');
      expect(await failure(call(KVService.put, put('stray', '')))).to.include('closed to clients');
    }

    const second = migrate('--fence');
    await second.printed('stderr', /ready for the changeover/);
    const leader = await synod.leader();
    await Promise.all([etcd.stop(), synod.daemons[leader]!.stop()]);
    await etcd.start();
    const call = await loggedIn(etcd.address, 'root');
    await call(AuthService.userAdd, newUser('late'));
    await call(LeaseService.leaseGrant, { ID: 5n, TTL: 7000n });
    await call(LeaseService.leaseRevoke, { ID: 1n });
    // The deletion of these keys is one revision, in several fragments and steps.
    for (let index = 0; index < 8; index += 1)
      await call(KVService.put, put(`long${index}`.padEnd(400_000), ''));
    await call(KVService.deleteRange, remove('long', 'lonh'));
    await synod.start([leader]);
    const expected = await contentOf(etcd.address);
    second.write('\n');
    await second.printed('stderr', /Synod is open/);
    for (const address of synod.addresses) expect(await contentOf(address)).to.deep.equal(expected);
    expect(await failure((await loggedIn(synod.address, 'shop'))(KVService.put, put('shop/a', '')))).to.equal(
      'no error',
    );
  });

  it('moves no keys that only client certificates protect to a store without them, in either direction', async () => {
    directory = await temporaryDirectory();
    const authority = new TestAuthority();
    try {
      const server = authority.issue('server', { ...forLoopback, usages: ['server', 'client'] }).identity;
      const { cert, key } = authority.issue('operator', forClient).identity;
      const tls = [`--cert-file=${server.cert}`, `--key-file=${server.key}`, '--client-cert-auth'];
      const flags = [...tls, `--trusted-ca-file=${authority.ca}`];
      etcd = await etcdMembers('etcd', join(directory.path, 'etcd'), 1, flags, { hasTls: true });
      synod = await etcdMembers('synod', join(directory.path, 'synod'), 1, flags, { hasTls: true });
      await Promise.all([etcd.start(), synod.start()]);
      const files = (prefix: string) => [
        `${prefix}ca=${authority.ca}`,
        `${prefix}cert=${cert}`,
        `${prefix}key=${key}`,
      ];
      const forth = [
        'migrate',
        `--from=${etcd.tlsAddresses[0]}`,
        ...files('--from-'),
        `--endpoints=${synod.address}`,
      ];
      const back = [
        'migrate-back',
        '--to=127.0.0.1:1',
        `--endpoints=${synod.tlsAddresses[0]}`,
        ...files('--'),
      ];
      const commandLines = [
        [...back, '--dry-run'],
        [...back, '--snapshot', join(directory.path, 'back.db')],
        [...forth, '--dry-run'],
        [...forth, '--fence'],
      ];
      for (const words of commandLines) {
        const { exit, stderr } = await runCommand(words, { input: '\n' });
        expect(`${exit} ${stderr}`).to.match(/^3 [^]*--client-cert-auth/);
      }
    } finally {
      await authority.remove();
    }
  });

  it('fails a dry run with swapped addresses', async () => {
    await start(1);
    const { exit, stdout } = await migrate('--dry-run', '--from', synod.address, '--endpoints', etcd.address)
      .exited;
    expect(`${exit} ${stdout}`).to.match(/^3 .*--endpoints leads to no Synod/);
  });

  it('accepts a learner in --from, which refuses logins', async () => {
    await start(1);
    const flagsOf = () => [
      ...['--name=learner', '--initial-cluster-state=existing'],
      `--initial-cluster=m0=${etcd.peers[0]},learner=${learner.peers[0]}`,
    ];
    const learner: EtcdMembers = await etcdMembers('etcd', join(directory.path, 'learner'), 1, [], {
      flagsOf,
    });
    await callAt(etcd.address)(ClusterService.memberAdd, { peerURLs: learner.peers, isLearner: true });
    await enableAuth(callAt(etcd.address));
    // A learner never reports that it is healthy.
    learner.start().catch(() => undefined);
    await until(
      'the learner has the users',
      hangLimitMs,
      async () =>
        (await failure(callAt(learner.address)(MaintenanceService.status, {}))).includes(
          'user name is empty',
        ) || undefined,
    );
    for (const from of [`${etcd.address},${learner.address}`, `${learner.address},${etcd.address}`]) {
      const { exit, stdout } = await migrate('--dry-run', '--from', from).exited;
      expect(exit, stdout).to.equal(0);
    }
  });

  it('opens while leases keep expiring, and keeps a lease exactly as long as its keys', async () => {
    await start(1);
    const call = callAt(etcd.address);
    for (let index = 0; index < 120; index += 1) {
      const { ID } = await call(LeaseService.leaseGrant, { ID: 0n, TTL: BigInt(2 + (index >> 1)) });
      await call(KVService.put, put(`service/${index}`, '', { lease: ID }));
    }
    const command = migrate('--fence');
    await command.printed('stderr', /ready for the changeover/);
    await command.until(
      'a lease has expired',
      async () => (await call(KVService.range, range('service/0'))).count === 0n,
    );
    command.write('\n');
    await command.printed('stderr', /Synod is open/);
    const { leases } = await callAt(synod.address)(LeaseService.leaseLeases, {});
    const services = range('service/', 'service0');
    const { kvs } = await call(KVService.range, services);
    expect((await callAt(synod.address)(KVService.range, services)).kvs).to.deep.equal(kvs);
    expect(leases.length).to.equal(kvs.length).and.be.above(0);
  });

  itWhenExhaustive('pings etcd so rarely that a call can wait without a response', async () => {
    await start(1);
    const [channel] = await channelsToEtcd({ side: 'from', urls: etcd.address });
    const silent = duplexCall(channel!, WatchService.watch, [], new Metadata(), AbortSignal.timeout(4000));
    const { code } = await rejection(silent.next(), CallError).finally(() => channel!.close());
    expect(code).to.equal('CANCELLED');
  });

  it('reads adjacent keys that do not fit into one request together', async () => {
    await start(1);
    for (const letter of 'abcdef')
      await callAt(etcd.address)(KVService.put, put(letter.repeat(1_200_000), ''));
    const { exit, stdout } = await migrate('--dry-run').exited;
    expect(exit, stdout).to.equal(0);
  });

  it('compares more keys than fit into a message, finds a difference, and leaves a used cluster alone', async () => {
    await start(1);
    for (const { address } of [etcd, synod]) {
      for (let index = 0; index < 14; index += 1)
        await callAt(address)(KVService.put, put(`k${index}`, 'v'.repeat(1e6)));
      await callAt(address)(KVService.put, put('last', address));
    }
    const channels = [etcd, synod].map(({ address }) => openQuietChannel(parseAddress(address)));
    const open = (index: number) =>
      new Endpoints('cluster', [channels[index]!], hangLimitMs, new AbortController().signal);
    const both = [open(0), open(1)] as const;
    try {
      expect(await compareKeys(...both, 15)).to.equal(14);
      expect((await rejection(compareKeys(...both, 16), MigrationError)).message).to.include(
        'differ at the key "last"',
      );
    } finally {
      for (const channel of channels) channel.close();
    }
    for (const { exit, stdout } of await Promise.all([
      migrate('--fence').exited,
      migrate('--dry-run').exited,
    ])) {
      expect(stdout).to.include('Synod is not empty');
      expect(exit).to.equal(3);
    }
  });
});
