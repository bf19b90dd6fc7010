import { expect } from 'chai';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { EtcdClient, put, puts, range, txn } from '../../api/etcd/etcd-client.js';
import { RunningCommand } from '../../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { etcdMembers, type EtcdMembers } from '../../support/etcd-members.js';
import { stopProcesses } from '../../support/process.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt } from '../../support/users.js';
import { casesOf, newestEtcd, olderEtcds } from './version-cases.js';

const mebibyte = 2 ** 20;
/** Each write has 10 kB, and a gap is large from 32 MiB. */
const writesOfLargeGap = 4000;
/** A trial whose watch is open also takes up to 32 MiB into its backlog. */
const writesBeyondBacklog = 12_000;

for (const version of [newestEtcd, ...olderEtcds])
  describe(`a copy that is behind etcd ${version.name}`, function () {
    this.timeout(10 * hangLimitMs);
    const { itOnce } = casesOf(version);
    let directory: TemporaryDirectory;
    let etcd: EtcdMembers;
    let synod: EtcdMembers;
    let call: ReturnType<typeof callAt>;

    async function start(...etcdFlags: string[]): Promise<void> {
      etcd = await etcdMembers('etcd', join(directory.path, 'etcd'), 1, etcdFlags, version);
      synod = await etcdMembers('synod', join(directory.path, 'synod'), 1);
      await Promise.all([etcd.start(), synod.start()]);
      call = callAt(etcd.address);
      // An empty copy would be imported again in any case.
      await call(KVService.put, put('first', ''));
    }
    const migrate = (...flags: string[]) =>
      new RunningCommand(['migrate', '--from', etcd.address, '--endpoints', synod.address, ...flags]);
    const follow = () => migrate('--follow', '--timeout=60s');
    async function metric(cluster: EtcdMembers, name: string): Promise<number> {
      const page = await cluster.page(0, '/metrics');
      return Number(new RegExp(`^${name} (.*)$`, 'm').exec(page)?.[1]);
    }
    const watchedEvents = () => metric(etcd, 'etcd_debugging_mvcc_events_total');
    async function write(count: number, valueBytes: number): Promise<void> {
      const value = 'v'.repeat(valueBytes);
      const client = new EtcdClient(etcd.address);
      let left = count;
      const writer = async (): Promise<void> => {
        while (left > 0) await client.put(put(`key/${(left -= 1) % 1000}`, value));
      };
      await Promise.all(Array.from({ length: 32 }, writer)).finally(() => client.close());
    }
    /** Returns when the trial has reported that it has all of etcd's changes. */
    async function caughtUp(trial: RunningCommand): Promise<void> {
      // etcd counts a change in the size of its file only after its next commit, and the trial measures once a second.
      const sinceSeconds = Date.now() / 1000 + 3;
      await until('the trial has caught up', 3 * hangLimitMs, async () => {
        const reportSeconds = await metric(synod, 'synod_trial_contact_timestamp_seconds');
        const isCurrent = (await metric(synod, 'synod_trial_lag_revisions')) === 0;
        return isCurrent && reportSeconds > sinceSeconds ? true : undefined;
      }).catch((error: unknown) => expect.fail(`${String(error)}\n${trial.output}`));
    }
    async function moved(): Promise<RunningCommand> {
      const move = migrate('--fence', '--timeout=60s');
      move.write('\n');
      await move.printed('stderr', /Synod is open/);
      const last = range('key/7');
      const copied = await callAt(synod.address)(KVService.range, last);
      expect(copied.kvs).to.deep.equal((await call(KVService.range, last)).kvs);
      return move;
    }

    beforeEach(async () => (directory = await temporaryDirectory()));
    afterEach(async () => {
      await stopProcesses();
      await directory.remove();
    });

    async function startTrial(): Promise<RunningCommand> {
      await start();
      const trial = follow();
      await trial.printed('stderr', /proven/);
      return trial;
    }

    async function expectGapWithoutWatch(writeCount: number, resume: () => Promise<unknown>): Promise<void> {
      await write(writeCount, 10_000);
      const before = await watchedEvents();
      await resume();
      // etcd has queued some events for the watch that was open.
      expect((await watchedEvents()) - before).to.be.below(1000);
    }

    it('asks no watch for a large gap after a restart of the trial', async () => {
      await (await startTrial()).stop();
      await expectGapWithoutWatch(writesOfLargeGap, () =>
        follow().printed('stderr', /from a snapshot of etcd[^]*proven/),
      );
    });

    itOnce('asks no watch for a large gap after the end of the trial, for the move', async () => {
      await (await startTrial()).stop();
      await expectGapWithoutWatch(writesOfLargeGap, moved);
    });

    itOnce('asks no watch for a large gap after a stop of the process of the trial', async () => {
      const trial = await startTrial();
      trial.kill('SIGSTOP');
      await sleep(2000);
      await expectGapWithoutWatch(writesBeyondBacklog, () => {
        trial.kill('SIGCONT');
        return caughtUp(trial);
      });
      expect(trial.stderr).to.include('from a snapshot of etcd');
    });

    itOnce('asks no watch for a large gap after an outage of Synod', async () => {
      const trial = await startTrial();
      for (const daemon of synod.daemons) daemon.kill('SIGSTOP');
      await expectGapWithoutWatch(writesBeyondBacklog, () => {
        for (const daemon of synod.daemons) daemon.kill('SIGCONT');
        return caughtUp(trial);
      });
      expect(trial.stderr).to.include('from a snapshot of etcd');
    });

    itOnce('downloads a large store again only if a compaction can hide a large gap', async () => {
      await start();
      await write(60, 1e6);
      const first = follow();
      await caughtUp(first);
      await first.stop();
      await write(2000, 100);
      const second = follow();
      await second.printed('stderr', /proven/);
      await caughtUp(second);
      await second.stop();
      expect(second.stderr).not.to.include('snapshot');

      // The compaction frees as much as the gap adds.
      const { header } = await call(KVService.range, range('key/0'));
      await call(KVService.compact, { revision: header!.revision, physical: true });
      await write(60, 1e6);
      const before = await watchedEvents();
      const third = follow();
      await third.printed('stderr', /proven/);
      expect(await watchedEvents()).to.equal(before);
      expect(await metric(synod, 'synod_trial_imports_total')).to.equal(1);
      await caughtUp(third);
      await third.stop();
      await write(2000, 100);
      expect((await moved()).stderr).not.to.include('downloading');
    });

    itOnce('stops taking snapshots that do not shorten the gap', async () => {
      await start();
      await write(200, 1);
      await write(60, 1e6);
      // After a compaction the gap is unknown, and counts as the whole store.
      const writing = new AbortController();
      const writer = (async (): Promise<void> => {
        for (let revision = 2n; !writing.signal.aborted; revision += 1n) {
          await call(KVService.put, put('steady', ''));
          await call(KVService.compact, { revision, physical: false });
          await sleep(100);
        }
      })();
      const trial = follow();
      await trial.printed('stderr', /proven/).finally(() => writing.abort());
      await writer;
      expect(trial.stderr.match(/from a snapshot/g) ?? []).to.have.length.at.most(2);
    });

    /** Writes one revision. */
    const writeAtOnce = (megabytes: number) =>
      call(
        KVService.txn,
        txn(
          [],
          Array.from({ length: megabytes }, (_, index) => puts(`key/${index}`, 'v'.repeat(1e6))),
        ),
      );

    itOnce('follows long fragments, and refuses a value that Synod cannot store', async () => {
      await start(`--max-request-bytes=${32 * mebibyte}`);
      const trial = follow();
      await trial.printed('stderr', /proven/);
      await writeAtOnce(30);
      await caughtUp(trial);
      expect(trial.stderr).not.to.match(/warning|after revision/);
      await call(KVService.put, put('huge', 'v'.repeat(20e6)));
      const { exit, stderr } = await trial.exited;
      expect([exit, stderr.includes('a value above the limit')], stderr).to.deep.equal([3, true]);
    });

    it('moves across long fragments', async () => {
      await start(`--max-request-bytes=${32 * mebibyte}`);
      const move = migrate('--fence', '--timeout=60s');
      await move.printed('stderr', /ready for the changeover/);
      await writeAtOnce(30);
      move.write('\n');
      await move.printed('stderr', /Synod is open/);
    });

    itOnce('explains a fragment that is too long, and gets past it', async () => {
      await start(`--max-request-bytes=${100 * mebibyte}`);
      const trial = follow();
      await trial.printed('stderr', /proven/);
      await writeAtOnce(70);
      await trial.printed(
        'stderr',
        /--max-request-bytes is at most 64 MiB[^]*from a snapshot of etcd[^]*proven/,
      );
    });
  });
