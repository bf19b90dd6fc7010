// The rules of the seats are tested in sim/seats. These cases test what connects them to files, sockets and Kubernetes.

import { expect } from 'chai';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { compareStamps, listFiles, suffixes } from '../../../src/backup/archive/names.js';
import { exitCodes } from '../../../src/cli/errors.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { whileAppending } from '../../support/appenders.js';
import { callKinds, HangFiles } from './hang-files.js';
import { Pods } from './pods.js';

/** The tests of a suite build on each other. */
function podsOfSuite(): () => Pods {
  let pods: Pods;
  before(async () => (pods = await Pods.create()));
  after(() => pods.close());
  afterEach(function () {
    if (this.currentTest?.isFailed()) console.error(pods.logs);
  });
  return () => pods;
}

async function underLoad(pods: Pods, disturb: () => Promise<void>): Promise<void> {
  await using clerk = pods.clerk();
  await whileAppending([clerk], ['a', 'b'], disturb);
}

describe('the pods of a StatefulSet', function () {
  this.bail(true);
  const podsOf = podsOfSuite();
  const greeting = async (seat: number) => (await podsOf().client(seat, 'get', 'greeting')).stdout.trim();

  it('found no cluster until every pod has answered', async () => {
    const pods = podsOf();
    pods.scale(3);
    pods.start([1, 2]);
    await pods.process(1).printed('stderr', /a new cluster needs an answer from [\d.:]+"/);
    expect(await pods.probe(1, '/livez')).to.equal(true);
    expect(await pods.probe(1)).to.equal(false);
    expect(existsSync(pods.path(1, 'data/data'))).to.equal(false);
  });

  it('keep a new cluster closed until every pod has joined it', async () => {
    const pods = podsOf();
    // This pod answers that it is empty, but never joins, because it cannot read the StatefulSet.
    pods.start([3], '--stateful-set', 'other');
    await pods.process(2).printed('stdout', /replica 2/);
    await pods.process(1).until('the founder has a majority', () => pods.probe(1, '/health'));
    expect(await pods.probe(1)).to.equal(false);
    for (const seat of [1, 2])
      expect((await pods.client(seat, 'put', 'early', 'x', '--timeout', '1s')).exitCode).to.equal(
        exitCodes.unreachable,
      );
    await pods.kill(3);
    pods.start([3]);
    await pods.ready(1, 2, 3);
    await pods.expectMembers(1, [1, 2, 3]);
    expect((await pods.client(1, 'put', 'greeting', 'hello')).exitCode).to.equal(0);
  });

  it('delay the upgrade of a pod while another is down', async () => {
    const pods = podsOf();
    await underLoad(pods, async () => {
      await pods.kill(2);
      const hook = pods.prepareStop(3);
      await hook.printed('stderr', /waiting: the other voters that serve are no majority/);
      expect(await greeting(3)).to.equal('hello');
      expect(hook.exit).to.equal(undefined);
      pods.start([2]);
      await pods.terminate(3, hook);
      expect(hook.exit).to.equal(0);
      pods.start([3]);
      await pods.ready(2, 3);
    });
    await pods.expectMembers(1, [1, 2, 3]);
  });

  it('follow the number of members, and set the volume of a removed one aside until its successor votes', async () => {
    const pods = podsOf();
    pods.scale(4);
    pods.start([4]);
    await pods.ready(4);
    pods.scale(3);
    expect((await pods.process(4).exited).exit).to.equal(exitCodes.removed);
    expect(readdirSync(pods.path(4, 'data'))).to.deep.equal(['data.removed']);
    pods.scale(4);
    pods.start([4]);
    await pods.ready(4);
    await pods.expectMembers(1, [1, 2, 3, 5]);
    await pods
      .process(4)
      .until('the old files are gone', () => !existsSync(pods.path(4, 'data/data.removed')));
    pods.scale(3);
    await pods.terminate(4);
  });

  it('all stop at an uninstall, remove no member, and start without the API server', async () => {
    const pods = podsOf();
    pods.kubernetes.refusal = 403;
    await Promise.all([1, 2, 3].map((seat) => pods.terminate(seat)));
    pods.start([1, 2, 3]);
    await pods.ready(1, 2, 3);
    await pods.expectMembers(1, [1, 2, 3]);
    pods.kubernetes.refusal = undefined;
  });

  it('all stop when their namespace is deleted, which keeps the StatefulSet until they are gone', async () => {
    const pods = podsOf();
    pods.kubernetes.namespace = { metadata: { deletionTimestamp: '2027-01-01T00:00:00Z' } };
    await Promise.all([1, 2, 3].map((seat) => pods.terminate(seat)));
    pods.kubernetes.namespace = { metadata: {} };
    pods.start([1, 2, 3]);
    await pods.ready(1, 2, 3);
  });

  it('found no empty cluster beside backups', async () => {
    const pods = podsOf();
    expect((await pods.client(3, 'put', 'greeting', 'last')).exitCode).to.equal(0);
    await pods.process(3).until('the write is archived', async () => {
      const { stdout } = await pods.client(3, 'backup', 'verify', pods.path(3, 'backups/synod'), '--json');
      const { stdout: written } = await pods.client(3, 'history', 'greeting', '--json');
      return Number(/"revision":"?(\d+)/.exec(stdout)![1]) >= Number(/"revision":"?(\d+)/.exec(written)![1]);
    });
    await Promise.all([1, 2].map((seat) => pods.lose(seat, 'data', 'backups')));
    await pods.lose(3, 'data');
    pods.start([1, 2, 3]);
    await pods.process(1).printed('stderr', /backups or files of an earlier cluster remain/);
    expect(existsSync(pods.path(1, 'data/data'))).to.equal(false);
  });

  it('restore the archive of the surviving pod', async () => {
    const pods = podsOf();
    await pods.kill(1, 2, 3);
    pods.start(
      [1, 2, 3],
      '--restore-from',
      pods.path(3, 'backups/synod'),
      '--restore-at',
      'latest',
      '--restore-on',
      '3',
    );
    await pods.ready(1, 2, 3);
    expect(pods.process(3).stderr).to.match(/"atRevision":\d+.*later writes are lost/);
    for (const seat of [1, 2, 3]) expect(await greeting(seat)).to.equal('last');
    await pods.process(3).printed('stderr', /backup-saved/);
  });

  it('repeat no restore whose flags were forgotten, unless the later cluster is named', async () => {
    const pods = podsOf();
    const restored = /"atRevision":(\d+)/.exec(pods.process(3).stderr)![1]!;
    const backups = pods.path(3, 'backups/synod');
    const [oldest] = await listFiles(backups, suffixes.backup).then((files) => files.toSorted(compareStamps));
    const start = (seat: number, ...flags: string[]) => pods.start([seat], '--restore-on', '3', ...flags);
    const ofMoment = ['--restore-from', backups, '--restore-at', restored];
    for (const seat of [1, 2, 3]) await pods.lose(seat, 'data');
    for (const seat of [1, 2]) start(seat, ...ofMoment);
    for (const [flags, advice] of [
      [['--restore-from', backups, '--restore-at', 'latest'], 'with --restore-history'],
      [['--restore-from', oldest!.path], '--restore-discard'],
      [ofMoment, '--restore-discard'],
    ] as const) {
      start(3, ...flags);
      await pods.process(3).printed('stderr', /cluster-restored|synod: /);
      expect(pods.process(3).stderr).to.include(advice);
      expect((await pods.process(3).exited).exit).to.equal(exitCodes.usage);
    }
    start(3, ...ofMoment, '--restore-discard', /--restore-discard (\w+)/.exec(pods.process(3).stderr)![1]!);
    await pods.ready(1, 2, 3);
    expect(await greeting(1)).to.equal('last');
  });
});

describe('machines with --auto-join', function () {
  this.bail(true);
  const podsOf = podsOfSuite();
  const start = (seat: number, ...flags: string[]) =>
    podsOf().run(seat, [...podsOf().flags(seat, 3), '--auto-join', ...flags]);

  it('replace a member of a cluster that began without the flag, and whose others lack it', async () => {
    const pods = podsOf();
    for (const seat of [1, 2, 3]) pods.run(seat, pods.flags(seat, 3));
    await pods.ready(1, 2, 3);
    expect((await pods.client(1, 'put', 'greeting', 'hello')).exitCode).to.equal(0);
    await pods.lose(3, 'data');
    start(3);
    await pods.process(3).until('the learner serves', () => pods.probe(3, '/health'));
    expect(await pods.probe(3)).to.equal(false);
    // Only a voter with the flag promotes the learner.
    await pods.kill(1);
    start(1);
    await pods.ready(3);
    await pods.expectMembers(3, [1, 2, 4]);
    expect((await pods.client(3, 'get', 'greeting')).stdout).to.include('hello');
  });

  it('stay out after an operator has removed them', async () => {
    const pods = podsOf();
    expect((await pods.client(1, 'member', 'remove', '4')).exitCode).to.equal(0);
    expect((await pods.process(3).exited).exit).to.equal(exitCodes.removed);
    start(3);
    expect((await pods.process(3).exited).exit).to.equal(exitCodes.removed);
  });

  it('refuse a directory with other files, and register no learner for it', async () => {
    const pods = podsOf();
    await pods.lose(3, 'data');
    mkdirSync(pods.path(3, 'data/data'), { recursive: true });
    writeFileSync(pods.path(3, 'data/data/log-0000000001.segment'), '');
    start(3);
    expect((await pods.process(3).exited).exit).to.equal(exitCodes.directory);
    await pods.expectMembers(1, [1, 2]);
  });

  it('start from directories that an operator has restored', async () => {
    const pods = podsOf();
    expect((await pods.client(1, 'snapshot', 'save', pods.path('saved'))).exitCode).to.equal(0);
    for (const seat of [1, 2, 3]) await pods.lose(seat, 'data');
    for (const seat of [1, 2, 3]) {
      const member = pods
        .flags(seat, 3)
        .flatMap((word, index, words) =>
          ['--id', '--peers', '--data-dir'].includes(word) ? [word, words[index + 1]!] : [],
        );
      expect(
        (await runCommandLine(['snapshot', 'restore', pods.path('saved'), ...member])).exitCode,
      ).to.equal(0);
      start(seat);
    }
    await pods.ready(1, 2, 3);
    expect((await pods.client(3, 'get', 'greeting')).stdout).to.include('hello');
  });

  it('use a directory that is mounted while they wait, and stop for a restore by hand', async () => {
    const pods = podsOf();
    await pods.kill(1, 2, 3);
    for (const seat of [1, 2]) {
      renameSync(pods.path(seat, 'data'), pods.path(seat, 'unmounted'));
      start(seat);
    }
    for (const seat of [1, 2]) await pods.process(seat).printed('stderr', /seat-waiting/);
    renameSync(pods.path(1, 'unmounted'), pods.path(1, 'data'));
    mkdirSync(pods.path(2, 'data/data'), { recursive: true });
    writeFileSync(pods.path(2, 'data/data/restore-incomplete'), '');
    expect((await pods.process(2).exited).exit).to.equal(exitCodes.directory);
    start(3);
    await pods.ready(1, 3);
  });

  it('wait for the file of a restore, and begin no empty cluster if it is damaged', async () => {
    const pods = podsOf();
    const flags = ['--restore-from', pods.path('copied')];
    for (const seat of [1, 2, 3]) await pods.lose(seat, 'data', 'backups');
    for (const seat of [1, 2, 3]) start(seat, ...flags);
    await pods.process(1).printed('stderr', /copied does not exist yet/);
    writeFileSync(pods.path('copied'), readFileSync(pods.path('saved')).subarray(0, 50));
    expect((await pods.process(1).exited).exit).to.equal(exitCodes.storage);
    renameSync(pods.path('saved'), pods.path('copied'));
    start(1, ...flags);
    await pods.ready(1, 2, 3);
    expect((await pods.client(3, 'get', 'greeting')).stdout).to.include('hello');
  });

  it('replace a member whose backup directory hangs', async () => {
    const pods = podsOf();
    const shim = new HangFiles(pods.path());
    await pods.lose(3, 'data');
    await shim.hang(pods.path(3, 'backups/synod'), callKinds);
    pods.run(3, [...pods.flags(3, 3), '--auto-join'], shim.environment);
    await pods.ready(3);
    await shim.heal();
  });

  it('refuse flags that cannot work', async () => {
    const pods = podsOf();
    for (const [count, flags, advice] of [
      [2, '--auto-join', 'at least 3 members'],
      [3, '--restore-from x', '--auto-join'],
      [3, '--auto-join --restore-at latest', '--restore-from'],
      [3, '--auto-join --restore-from x --restore-on 4', 'an id of --peers'],
      [3, '--auto-join --stateful-set x', 'in a pod'],
    ] as const) {
      const { exitCode, stderr } = await runCommandLine([
        'serve',
        ...pods.flags(1, count),
        ...flags.split(' '),
      ]);
      expect(exitCode, stderr).to.equal(exitCodes.usage);
      expect(stderr).to.include(advice);
    }
  });
});
