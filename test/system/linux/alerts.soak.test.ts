import { expect } from 'chai';
import { mkdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ImportServiceService } from '../../../gen/synod/admin/v1/admin.js';
import { initialAuth } from '../../../src/state/auth/auth.js';
import { importStepToWire } from '../../../src/state/codec/administration-wire.js';
import type { ImportAction } from '../../../src/state/import/steps.js';
import { EtcdClient, failure, put, remove } from '../../api/etcd/etcd-client.js';
import { runCommand } from '../processes/command.js';
import { faultyMemory, fragileKey } from '../processes/faulty-memory.js';
import { inTurn } from '../../support/in-turn.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt } from '../../support/users.js';
import { addressesOf, AlertLab, ofMachine, serving, type Member } from './alerts-lab.js';
import { etcdRules } from './alerts-of-etcd.js';
import { poll, rulesFile } from './prometheus.js';
import { run } from './run.js';
import { itSideBySide, type Case } from './side-by-side.js';

const mebibyte = 2 ** 20;

const fullName = (name: string): string => (name.startsWith('etcd') ? name : `Synod${name}`);

/** Runs in its own mount namespace, and needs Prometheus. Each case has a lab of its own. */
describe("The shipped alerts and etcd's, with Prometheus and real causes", function () {
  this.timeout(5 * hangLimitMs);
  const covered = new Set<string>();
  const cases: Case[] = [];

  const write = (member: Member, key = 'key', value = 'value') => failure(member.client.put(put(key, value)));

  async function synod(member: Member, commandLine: string): Promise<void> {
    const { exit, stderr } = await runCommand([...commandLine.split(' '), '--endpoints', member.address]);
    expect(exit, stderr).to.equal(0);
  }

  async function metric({ address }: Member, name: string): Promise<number> {
    const page = await (await fetch(`http://${address}/metrics`)).text();
    return Number(new RegExp(`^${name} (.*)$`, 'm').exec(page)?.[1]);
  }

  const leaderOf = (members: readonly Member[]) =>
    poll('a replica leads', hangLimitMs, async () => {
      for (const member of members) if ((await metric(member, 'synod_leading')) === 1) return member;
      return undefined;
    });

  /** Writes until the test ends. */
  function keepWriting(lab: AlertLab, member: Member, pauseMs: number): void {
    let isOver = false;
    const loop = async () => {
      while (!isOver) {
        await write(member);
        await sleep(pauseMs);
      }
    };
    void loop();
    lab.cleanups.push(() => (isOver = true));
  }

  /**
   * Other labs start beside this one, and can really delay its replicas. An alert reports that for minutes, so only a new Prometheus can
   * show that it is inactive without a delay.
   */
  const monitorCalm = (lab: AlertLab, clusters: readonly Member[][], names: readonly string[]) =>
    until(`${names.join(', ')}: inactive without a cause`, hangLimitMs, async () => {
      const prometheus = await lab.monitor(...clusters);
      const active = await prometheus.active();
      if (!names.some((name) => ofMachine.test(name) && active.includes(fullName(name))))
        return { prometheus, active };
      await prometheus.close();
      return undefined;
    });

  /** Defines a test in which the alerts are not active before `cause` is called, and fire afterwards. A long one starts first. */
  function fires(
    names: readonly string[],
    when: string,
    prepare: (
      lab: AlertLab,
    ) => Promise<{ readonly clusters: readonly Member[][]; readonly cause: () => unknown }>,
    limitMs = hangLimitMs,
  ): void {
    for (const name of names) covered.add(fullName(name));
    const check = async (): Promise<void> => {
      const lab = new AlertLab();
      try {
        const { clusters, cause } = await prepare(lab);
        const { prometheus, active } = await monitorCalm(lab, clusters, names);
        expect(
          names.filter((name) => active.includes(fullName(name))),
          'active without a cause',
        ).to.deep.equal([]);
        await cause();
        for (const name of names)
          expect(await prometheus.fired(fullName(name), limitMs)).not.to.match(/<no value>|^ | {2}/);
      } finally {
        await lab.close();
      }
    };
    const one = { title: `${names.join(', ')}: ${when}`, run: check };
    if (limitMs > hangLimitMs) cases.unshift(one);
    else cases.push(one);
  }

  fires(
    ['ReplicaDown', 'PeerUnreachable', 'NoFailureTolerated', 'etcdMembersDown'],
    'one of three replicas is killed',
    async (lab) => {
      const members = await lab.startCluster(3);
      return { clusters: [members], cause: () => members[0].command.kill('SIGKILL') };
    },
  );

  fires(['TwoVoters'], 'one of three voters is removed', async (lab) => {
    const members = await lab.startCluster(3);
    return { clusters: [members], cause: () => synod(members[0], 'member remove 3') };
  });

  const importing = (actions: readonly ImportAction[]) => async (lab: AlertLab) => {
    const members = await lab.startCluster(1);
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

  fires(
    [
      'NotServing',
      'ReplicaNotServing',
      'etcdInsufficientMembers',
      'etcdNoLeader',
      'etcdHighNumberOfFailedProposals',
    ],
    'the majority is lost, and clients keep trying',
    async (lab) => {
      const members = await lab.startCluster(2);
      const [survivor] = members;
      const impatient = new EtcdClient(survivor.address, { hasleader: 'true' });
      lab.cleanups.push(() => impatient.close());
      const cause = async (): Promise<void> => {
        members[1]?.command.kill('SIGKILL');
        await poll(
          'no leader',
          hangLimitMs,
          async () => (await metric(survivor, 'etcd_server_has_leader')) === 0 || undefined,
        );
        // The threshold is 5 failures per second, over 15 minutes.
        for (let round = 0; round < 60; round += 1)
          await Promise.all(Array.from({ length: 100 }, () => failure(impatient.put(put('key', 'value')))));
      };
      return { clusters: [members], cause };
    },
  );

  fires(['etcdMemberCommunicationSlow'], 'a replica responds only twice a second', async (lab) => {
    const members = await lab.startCluster(3);
    const [{ command }] = members;
    const cause = async (): Promise<void> => {
      for (let pause = 0; pause < 20; pause += 1) {
        command.kill('SIGSTOP');
        // Peers measure the round trip at fixed intervals. With a period that divides those, each measurement could miss the pause.
        await sleep(410);
        command.kill('SIGCONT');
        await sleep(50);
      }
    };
    return { clusters: [members], cause };
  });

  fires(
    ['FrequentElections', 'etcdHighNumberOfLeaderChanges'],
    'one leader after the other stalls',
    async (lab) => {
      const members = await lab.startCluster(3);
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
    },
  );

  fires(['SlowMember'], 'one of three replicas is stopped for 80 of each 100 ms', async (lab) => {
    const members = await lab.startCluster(3);
    const { command } = members[0];
    let isOver = false;
    const throttle = async () => {
      while (!isOver) {
        command.kill('SIGSTOP');
        await sleep(80);
        command.kill('SIGCONT');
        await sleep(20);
      }
    };
    const cause = () => {
      for (const member of members) keepWriting(lab, member, 20);
      void throttle();
      lab.cleanups.push(() => (isOver = true));
    };
    return { clusters: [members], cause };
  });

  fires(
    [
      'SlowDisk',
      'SlowAgreement',
      'etcdGRPCRequestsSlow',
      'etcdHighFsyncDurations',
      'etcdHighFsyncDurationsCritical',
    ],
    'each sync takes 1.2 s',
    async (lab) => {
      const [member] = await lab.startCluster(1);
      const cause = async () => {
        await lab.slowDown(member, 1200);
        keepWriting(lab, member, 0);
      };
      return { clusters: [[member]], cause };
    },
  );

  fires(['etcdHighCommitDurations'], 'writes outrun the commits to a slow state file', async (lab) => {
    const [member] = await lab.startCluster(1, ['--state-memory-bytes', '1MiB']);
    const cause = async (): Promise<void> => {
      await lab.slowDown(member, 1000, 'fdatasync');
      for (let count = 0; count < 12; count += 1) await write(member, `key ${count}`, 'v'.repeat(mebibyte));
    };
    return { clusters: [[member]], cause };
  });

  fires(['etcdDatabaseHighFragmentationRatio'], 'most keys of a large store are deleted', async (lab) => {
    const [member] = await lab.startCluster(1);
    for (let count = 0; count < 280; count += 1)
      await write(member, `${count < 110 ? 'kept' : 'old'}/${count}`, 'v'.repeat(mebibyte));
    const cause = async (): Promise<void> => {
      const { header } = await member.client.deleteRange(remove('old/', 'old0'));
      await member.client.compact({ revision: header?.revision ?? 0n, physical: true });
    };
    return { clusters: [[member]], cause };
  });

  fires(['SlowDisk', 'ReplicaBehind'], 'the disk of a follower hangs', async (lab) => {
    const members = await lab.startCluster(3);
    const cause = async () => {
      const leader = await leaderOf(members);
      await lab.slowDown(
        members.find((member) => member !== leader)!,
        hangLimitMs,
      );
      keepWriting(lab, leader, 0);
    };
    return { clusters: [members], cause };
  });

  fires(['MemberChangeStuck'], 'the disk of a new voter hangs', async (lab) => {
    const [founder] = await lab.startCluster(1);
    const learner = await lab.serve((await addressesOf(1))[0]!, ['--join', founder.address]);
    await serving(learner);
    const cause = async () => {
      await lab.slowDown(learner, hangLimitMs);
      lab.start(['member', 'add', '2', '--endpoints', founder.address]);
    };
    return { clusters: [[founder, learner]], cause };
  });

  fires(
    [
      'QuotaAlmostReached',
      'CallsFailing',
      'etcdDatabaseQuotaLowSpace',
      'etcdExcessiveDatabaseGrowth',
      'etcdHighNumberOfFailedGRPCRequests',
      'etcdHighNumberOfFailedGRPCRequestsCritical',
    ],
    'one key is overwritten until the history fills the quota',
    async (lab) => {
      const [member] = await lab.startCluster(1, ['--quota-backend-bytes', '16MiB', '--keep-history']);
      const cause = async () => {
        for (let count = 0; count < 250; count += 1) await write(member, 'key', 'v'.repeat(100_000));
        keepWriting(lab, member, 50);
      };
      return { clusters: [[member]], cause };
    },
  );

  fires(['PrefixQuotaAlmostReached'], 'a prefix has all the keys that its quota allows', async (lab) => {
    const [member] = await lab.startCluster(1);
    await synod(member, 'quota set team/ --keys 10');
    const cause = async () => {
      for (let count = 0; count < 10; count += 1)
        expect(await write(member, `team/${count}`)).to.equal('no error');
    };
    return { clusters: [[member]], cause };
  });

  fires(['DiskAlmostFull', 'DiskFull'], 'another program fills the disk', async (lab) => {
    const mount = join(lab.directory, 'disk');
    mkdirSync(mount);
    run('mount', '-t', 'tmpfs', '-o', 'size=160m', 'tmpfs', mount);
    lab.cleanups.push(() => run('umount', mount));
    const [member] = await lab.startCluster(1, ['--data-dir', join(mount, 'data')]);
    const cause = async () => {
      const { bavail, bsize } = statfsSync(mount);
      writeFileSync(join(mount, 'other'), Buffer.alloc(bavail * bsize - mebibyte));
      for (let count = 0; count < 40; count += 1) await write(member, `key ${count}`, 'v'.repeat(mebibyte));
    };
    return { clusters: [[member]], cause };
  });

  fires(['TrailIncomplete'], 'the files of the trail are deleted', async (lab) => {
    const trail = join(lab.directory, 'trail');
    const [member] = await lab.startCluster(1, ['--trail-dir', trail]);
    keepWriting(lab, member, 500);
    return { clusters: [[member]], cause: () => rmSync(trail, { recursive: true }) };
  });

  fires(['BackupTooOld'], 'the volume for backups becomes read-only', async (lab) => {
    const mount = join(lab.directory, 'backups');
    mkdirSync(mount);
    run('mount', '-t', 'tmpfs', 'tmpfs', mount);
    lab.cleanups.push(() => run('umount', mount));
    const [member] = await lab.startCluster(1, ['--backup-dir', mount, '--backup-interval', '10s']);
    await poll(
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

  fires(['ArchiveBehind'], 'the volume for the archive fills', async (lab) => {
    const mount = join(lab.directory, 'archive');
    mkdirSync(mount);
    run('mount', '-t', 'tmpfs', '-o', 'size=256k', 'tmpfs', mount);
    lab.cleanups.push(() => run('umount', mount));
    const [member] = await lab.startCluster(1, ['--backup-dir', mount, '--backup-archive']);
    await poll(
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

  fires(['CertificateExpiring'], 'a certificate for a week is installed', async (lab) => {
    const file = (name: string) => join(lab.directory, 'tls', name);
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
    return { clusters: [await lab.startCluster(1, flags)], cause: () => issue('7') };
  });

  // Of three, the faulty one exits before a scrape.
  for (const size of [2, 3])
    fires(['StatesDiffer'], `the memory of one of ${size} replicas changes a key`, async (lab) => {
      const members = await lab.startCluster(size, [], faultyMemory(lab.directory));
      const cause = async () => {
        await write(members[1]!, fragileKey, 'value');
        keepWriting(lab, members[1]!, 0);
      };
      return { clusters: [members], cause };
    });

  fires(
    ['HeapAlmostFull'],
    'a store in memory has nine tenths of the values that would exhaust its heap',
    async (lab) => {
      const flags = ['--in-memory', '--quota-backend-bytes', '-1'];
      const [member] = await lab.startCluster(1, flags, { NODE_OPTIONS: '--max-old-space-size=256' });
      const cause = async () => {
        for (let count = 0; count < 1850; count += 1)
          expect(await write(member, `key ${count}`, 'v'.repeat(100 * 1024))).to.equal('no error');
      };
      return { clusters: [[member]], cause };
    },
  );

  /** Two groups of one replica, with all keys in the first. */
  async function startGroups(lab: AlertLab): Promise<[Member, Member]> {
    const [[source], [target]] = [
      await lab.startCluster(1),
      await lab.startCluster(1, ['--cluster-id', 'second']),
    ];
    await synod(source, 'shard allow /tenants/ --depth 1');
    await synod(source, 'shard balance off');
    await synod(source, `group add ${target.address}`);
    await synod(source, 'shard move /tenants/acme/ 1');
    await write(source, '/tenants/acme/plan');
    return [source, target];
  }
  const startMove = (lab: AlertLab, source: Member) =>
    lab.start(['shard', 'move', '/tenants/acme/', '2', '--endpoints', source.address]);

  fires(['ShardUnserved'], 'the target of a move is killed before it takes over', async (lab) => {
    const [source, target] = await startGroups(lab);
    const cause = async () => {
      await lab.slowDown(target, 400);
      startMove(lab, source);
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
    async (lab) => {
      const [source, target] = await startGroups(lab);
      const cause = async () => {
        await lab.slowDown(target, 5 * hangLimitMs);
        startMove(lab, source);
      };
      return { clusters: [[source], [target]], cause };
    },
    3 * hangLimitMs,
  );

  // Half of the cases run for a seed, and all with SYNOD_SEEDS=2.
  itSideBySide(5, inTurn(cases, 2));

  it('all have a cause here', () => {
    const ours = readFileSync(rulesFile, 'utf8').match(/(?<=- alert: )\w+/g) ?? [];
    expect([...covered]).to.have.members([...ours, ...etcdRules.map(({ alert }) => alert)]);
  });

  it('pass their own test cases', () => {
    run('promtool', 'test', 'rules', 'deploy/monitoring/alerts.test.yaml');
  });
});
