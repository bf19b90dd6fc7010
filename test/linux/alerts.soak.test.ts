import { expect } from 'chai';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ImportServiceService } from '../../gen/synod/admin/v1/admin.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { initialAuth } from '../../src/state/auth/auth.js';
import { importStepToWire } from '../../src/state/codec/administration-wire.js';
import type { ImportAction } from '../../src/state/import-steps.js';
import { EtcdClient, failure, put, range } from '../api/etcd/etcd-client.js';
import { killCommands, runCommand, RunningCommand } from '../processes/command.js';
import { freePorts } from '../support/free-ports.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { callAt } from '../support/users.js';
import { rulesFile, startPrometheus } from './prometheus.js';
import { run } from './run.js';

const mebibyte = 2 ** 20;

interface Member {
  readonly address: string;
  readonly command: RunningCommand;
  readonly client: EtcdClient;
}

/** Runs in its own mount namespace, and needs Prometheus: `SYNOD_EXHAUSTIVE=1 make test-linux TEST=linux/alerts`. */
describe('The shipped alerts, with Prometheus and real causes', function () {
  this.timeout(5 * hangLimitMs);
  const covered = new Set<string>();
  const tracers: ChildProcess[] = [];
  let directory: string;
  let cleanups: (() => unknown)[];

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'synod-alerts-'));
    cleanups = [];
  });
  afterEach(async () => {
    // A killed process does not end while strace holds one of its threads.
    for (const tracer of tracers.splice(0)) tracer.kill('SIGKILL');
    await killCommands();
    for (const cleanup of cleanups.reverse()) await cleanup();
    rmSync(directory, { recursive: true });
  });

  const addressesOf = async (count: number) => (await freePorts(count)).map((port) => `127.0.0.1:${port}`);
  const write = (member: Member, key = 'key', value = 'value') => failure(member.client.put(put(key, value)));
  const serving = (member: Member) =>
    until(
      `${member.address} serves`,
      hangLimitMs,
      async () => (await failure(member.client.range(range('key')))) === 'no error' || undefined,
    );

  async function serve(address: string, flags: readonly string[], environment = {}): Promise<Member> {
    const isPlaced = flags.includes('--data-dir') || flags.includes('--in-memory');
    const place = isPlaced ? [] : ['--data-dir', join(directory, address)];
    const command = new RunningCommand(['serve', '--listen', address, ...place, ...flags], environment);
    await command.printed('stdout', /\n/);
    const client = new EtcdClient(address);
    cleanups.push(() => client.close());
    return { address, command, client };
  }

  /** @param environments of the first replicas */
  async function startCluster(size: number, flags: readonly string[] = [], ...environments: object[]) {
    const addresses = await addressesOf(size);
    const peers = addresses.map((address, index) => `${index + 1}=${peerAddressOf(address)}`).join();
    const members = await Promise.all(
      addresses.map((address, index) =>
        serve(address, ['--id', String(index + 1), '--peers', peers, ...flags], environments[index]),
      ),
    );
    for (const member of members) await serving(member);
    return members as [Member, ...Member[]];
  }

  async function synod(member: Member, commandLine: string): Promise<void> {
    const { exit, stderr } = await runCommand([...commandLine.split(' '), '--endpoints', member.address]);
    expect(exit, stderr).to.equal(0);
  }

  async function metric({ address }: Member, name: string): Promise<number> {
    const page = await (await fetch(`http://${address}/metrics`)).text();
    return Number(new RegExp(`^${name} (.*)$`, 'm').exec(page)?.[1]);
  }

  const leaderOf = (members: readonly Member[]) =>
    until('a replica leads', hangLimitMs, async () => {
      for (const member of members) if ((await metric(member, 'synod_leading')) === 1) return member;
      return undefined;
    });

  /** Delays each write to the log of a replica from now on. */
  async function slowDown({ command }: Member, delayMs: number): Promise<void> {
    const inject = `inject=pwrite64:delay_enter=${delayMs}ms`;
    const strace = spawn('strace', [
      '-f',
      '-o/dev/null',
      '-etrace=pwrite64',
      `-e${inject}`,
      `-p${command.pid}`,
    ]);
    tracers.push(strace);
    await once(strace.stderr, 'data');
  }

  /** Writes until the test ends. */
  function keepWriting(member: Member, pauseMs: number): void {
    let isOver = false;
    const loop = async () => {
      while (!isOver) {
        await write(member);
        await sleep(pauseMs);
      }
    };
    void loop();
    cleanups.push(() => (isOver = true));
  }

  type Monitor = Awaited<ReturnType<typeof startPrometheus>>;

  /** Each cluster gets its own job. */
  async function monitor(...clusters: readonly Member[][]): Promise<Monitor> {
    const jobs = clusters.map(
      (members, index) => [`synod-${index + 1}`, members.map(({ address }) => address)] as const,
    );
    const prometheus = await startPrometheus(directory, Object.fromEntries(jobs));
    cleanups.push(() => prometheus.close());
    await prometheus.scraped();
    return prometheus;
  }

  /** Defines a test in which the alerts are not active before `cause` is called, and fire afterwards. */
  function fires(
    names: readonly string[],
    when: string,
    prepare: () => Promise<{ readonly clusters: readonly Member[][]; readonly cause: () => unknown }>,
    limitMs = hangLimitMs,
  ): void {
    for (const name of names) covered.add(`Synod${name}`);
    it(`${names.join(', ')}: ${when}`, async () => {
      const { clusters, cause } = await prepare();
      const prometheus = await monitor(...clusters);
      const active = await prometheus.active();
      expect(
        names.filter((name) => active.includes(`Synod${name}`)),
        'active without a cause',
      ).to.deep.equal([]);
      await cause();
      for (const name of names)
        expect(await prometheus.fired(`Synod${name}`, limitMs)).not.to.match(/<no value>|^ | {2}/);
    });
  }

  fires(
    ['ReplicaDown', 'PeerUnreachable', 'NoFailureTolerated'],
    'one of three replicas is killed',
    async () => {
      const members = await startCluster(3);
      return { clusters: [members], cause: () => members[0].command.kill('SIGKILL') };
    },
  );

  fires(['TwoVoters'], 'one of three voters is removed', async () => {
    const members = await startCluster(3);
    return { clusters: [members], cause: () => synod(members[0], 'member remove 3') };
  });

  const importing = (actions: readonly ImportAction[]) => async () => {
    const members = await startCluster(1);
    const cause = async () => {
      for (const [index, action] of actions.entries()) {
        const step = importStepToWire({ kind: 'import', run: 'run', number: index + 1, action });
        await callAt(members[0].address)(ImportServiceService.apply, { step });
      }
    };
    return { clusters: [members], cause };
  };

  fires(
    ['LeasesHeld'],
    'a migration with a fence has opened the cluster',
    importing([
      { kind: 'begin', compactRevision: 0 },
      { kind: 'fence', sourceClusterId: '1', alarmId: '2' },
      { kind: 'finish', auth: initialAuth },
    ]),
  );

  fires(
    ['TrialStalled', 'TrialUnproven', 'TrialMismatch'],
    'a trial has found a difference, and stopped',
    importing([
      {
        kind: 'claim',
        sourceClusterId: '1',
        isMove: false,
        isRestricted: false,
        isTrusted: false,
        hasMismatch: true,
      },
      { kind: 'report', isRestricted: false, contact: { timeMs: 1, lagRevisions: 0, failedComparisons: 1 } },
    ]),
  );

  fires(['NotServing', 'ReplicaNotServing'], 'the majority is lost', async () => {
    const members = await startCluster(2);
    return { clusters: [members], cause: () => members[0].command.kill('SIGKILL') };
  });

  fires(['FrequentElections'], 'one leader after the other stalls', async () => {
    const members = await startCluster(3);
    const cause = async () => {
      for (let election = 0; election < 7; election += 1) {
        const leader = await leaderOf(members);
        leader.command.kill('SIGSTOP');
        await leaderOf(members.filter((member) => member !== leader));
        leader.command.kill('SIGCONT');
        // Each election needs a scrape of its own.
        await sleep(2000);
      }
    };
    return { clusters: [members], cause };
  });

  fires(['SlowDisk', 'SlowAgreement'], 'each sync takes 1.2 s', async () => {
    const [member] = await startCluster(1);
    const cause = async () => {
      await slowDown(member, 1200);
      keepWriting(member, 0);
    };
    return { clusters: [[member]], cause };
  });

  fires(['SlowDisk', 'ReplicaBehind'], 'the disk of a follower hangs', async () => {
    const members = await startCluster(3);
    const cause = async () => {
      const leader = await leaderOf(members);
      await slowDown(
        members.find((member) => member !== leader)!,
        hangLimitMs,
      );
      keepWriting(leader, 0);
    };
    return { clusters: [members], cause };
  });

  fires(['MemberChangeStuck'], 'the disk of a new voter hangs', async () => {
    const [founder] = await startCluster(1);
    const learner = await serve((await addressesOf(1))[0]!, ['--join', founder.address]);
    await serving(learner);
    const cause = async () => {
      await slowDown(learner, hangLimitMs);
      void runCommand(['member', 'add', '2', '--endpoints', founder.address]);
    };
    return { clusters: [[founder, learner]], cause };
  });

  fires(
    ['QuotaAlmostReached', 'CallsFailing'],
    'one key is overwritten until the history fills the quota',
    async () => {
      const [member] = await startCluster(1, ['--quota-backend-bytes', '16MiB', '--keep-history']);
      const cause = async () => {
        for (let count = 0; count < 250; count += 1) await write(member, 'key', 'v'.repeat(100_000));
        keepWriting(member, 50);
      };
      return { clusters: [[member]], cause };
    },
  );

  fires(['PrefixQuotaAlmostReached'], 'a prefix has all the keys that its quota allows', async () => {
    const [member] = await startCluster(1);
    await synod(member, 'quota set team/ --keys 10');
    const cause = async () => {
      for (let count = 0; count < 10; count += 1)
        expect(await write(member, `team/${count}`)).to.equal('no error');
    };
    return { clusters: [[member]], cause };
  });

  fires(['DiskAlmostFull', 'DiskFull'], 'another program fills the disk', async () => {
    const mount = join(directory, 'disk');
    mkdirSync(mount);
    run('mount', '-t', 'tmpfs', '-o', 'size=160m', 'tmpfs', mount);
    cleanups.push(() => run('umount', mount));
    const [member] = await startCluster(1, ['--data-dir', join(mount, 'data')]);
    const cause = async () => {
      const { bavail, bsize } = statfsSync(mount);
      writeFileSync(join(mount, 'other'), Buffer.alloc(bavail * bsize - mebibyte));
      for (let count = 0; count < 40; count += 1) await write(member, `key ${count}`, 'v'.repeat(mebibyte));
    };
    return { clusters: [[member]], cause };
  });

  fires(['BackupTooOld'], 'the volume for backups becomes read-only', async () => {
    const mount = join(directory, 'backups');
    mkdirSync(mount);
    run('mount', '-t', 'tmpfs', 'tmpfs', mount);
    cleanups.push(() => run('umount', mount));
    const [member] = await startCluster(1, ['--backup-dir', mount, '--backup-interval', '10s']);
    await until(
      'a backup exists',
      hangLimitMs,
      async () => (await metric(member, 'synod_backup_timestamp_seconds')) > 0 || undefined,
    );
    const remount = () => {
      try {
        run('mount', '-o', 'remount,ro', mount);
        return true;
      } catch {
        // A backup is being written.
        return undefined;
      }
    };
    return { clusters: [[member]], cause: () => until('the volume is read-only', hangLimitMs, remount) };
  });

  fires(['ArchiveBehind'], 'the volume for the archive fills', async () => {
    const mount = join(directory, 'archive');
    mkdirSync(mount);
    run('mount', '-t', 'tmpfs', '-o', 'size=256k', 'tmpfs', mount);
    cleanups.push(() => run('umount', mount));
    const [member] = await startCluster(1, ['--backup-dir', mount, '--backup-archive']);
    await until(
      'a backup exists',
      hangLimitMs,
      async () => (await metric(member, 'synod_backup_timestamp_seconds')) > 0 || undefined,
    );
    const cause = async () => {
      for (const key of ['long', 'further'])
        expect(await write(member, key, 'x'.repeat(mebibyte))).to.equal('no error');
    };
    return { clusters: [[member]], cause };
  });

  fires(['CertificateExpiring'], 'a certificate for a week is installed', async () => {
    const file = (name: string) => join(directory, 'tls', name);
    const issue = (days: string) => runCommand(['certs', file(''), '--for', 'peer', '--days', days]);
    await issue('365');
    const flags = [
      '--peer-tls-cert',
      file('peer.crt'),
      '--peer-tls-key',
      file('peer.key'),
      '--peer-tls-ca',
      file('ca.crt'),
    ];
    return { clusters: [await startCluster(1, flags)], cause: () => issue('7') };
  });

  fires(['StatesDiffer'], 'the memory of one of two replicas changes a key', async () => {
    const fault = `const { toString } = Buffer.prototype;
      Buffer.prototype.toString = function (encoding, start, end) {
        const text = toString.call(this, encoding, start, end);
        return encoding === 'latin1' && end !== undefined ? text.replace('intact', 'intacu') : text;
      };`;
    writeFileSync(join(directory, 'fault.cjs'), fault);
    const members = await startCluster(2, [], { NODE_OPTIONS: `--require ${join(directory, 'fault.cjs')}` });
    const cause = async () => {
      // A value would not do, because it is hashed from the bytes of its batch.
      await write(members[1]!, 'intact key', 'value');
      keepWriting(members[1]!, 0);
    };
    return { clusters: [members], cause };
  });

  fires(
    ['HeapAlmostFull'],
    'a store in memory has nine tenths of the values that would exhaust its heap',
    async () => {
      const flags = ['--in-memory', '--quota-backend-bytes', '-1'];
      const [member] = await startCluster(1, flags, { NODE_OPTIONS: '--max-old-space-size=256' });
      const cause = async () => {
        for (let count = 0; count < 1850; count += 1)
          expect(await write(member, `key ${count}`, 'v'.repeat(100 * 1024))).to.equal('no error');
      };
      return { clusters: [[member]], cause };
    },
  );

  /** Two groups of one replica, with all keys in the first. */
  async function startGroups(): Promise<[Member, Member]> {
    const [[source], [target]] = [await startCluster(1), await startCluster(1, ['--cluster-id', 'second'])];
    await synod(source, 'shard allow /tenants/ --depth 1');
    await synod(source, 'shard balance off');
    await synod(source, `group add ${target.address}`);
    await synod(source, 'shard move /tenants/acme/ 1');
    await write(source, '/tenants/acme/plan');
    return [source, target];
  }
  const startMove = (source: Member) =>
    void runCommand(['shard', 'move', '/tenants/acme/', '2', '--endpoints', source.address]);

  fires(['ShardUnserved'], 'the target of a move is killed before it takes over', async () => {
    const [source, target] = await startGroups();
    const cause = async () => {
      await slowDown(target, 400);
      startMove(source);
      await until(
        'the shard is released',
        hangLimitMs,
        async () => (await metric(source, 'synod_shards_unserved')) > 0 || undefined,
      );
      target.command.kill('SIGKILL');
    };
    return { clusters: [[source], [target]], cause };
  });

  fires(
    ['MoveStuck'],
    'the disk of the target of a move hangs',
    async () => {
      const [source, target] = await startGroups();
      const cause = async () => {
        await slowDown(target, 5 * hangLimitMs);
        startMove(source);
      };
      return { clusters: [[source], [target]], cause };
    },
    3 * hangLimitMs,
  );

  it('all have a cause here', () => {
    expect([...covered]).to.have.members(readFileSync(rulesFile, 'utf8').match(/(?<=- alert: )\w+/g)!);
  });

  it('pass their own test cases', () => {
    run('promtool', 'test', 'rules', 'deploy/monitoring/alerts.test.yaml');
  });
});
