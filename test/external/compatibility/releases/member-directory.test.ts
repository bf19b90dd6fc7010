import { expect } from 'chai';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { ClusterService, KVService } from '../../../../gen/etcdserverpb/rpc.js';
import { put, range } from '../../../api/etcd/etcd-client.js';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { programOf } from '../../../support/etcd-members.js';
import { freePorts } from '../../../support/free-ports.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { callAt } from '../../../support/users.js';
import { builtRelease } from './release.js';

/** The last release whose `synod etcd` keeps its files at the top of the data directory. */
const release = '2d765efa';

describe(`synod etcd on the directories of ${release}`, function () {
  // The first use of a release builds it.
  this.timeout(10 * hangLimitMs);
  let directory: TemporaryDirectory;

  before(async () => (directory = await temporaryDirectory()));
  after(async () => {
    await stopProcesses();
    await directory.remove();
  });

  it('steps back while the version is held, also with a new member, and moves the files when it rises', async () => {
    const old = [process.execPath, join(await builtRelease(release), 'build/src/cli/main.js'), 'etcd'];
    const current = programOf('synod', 'etcd');
    const held = [...current, '--hold-state-version'];
    const addresses = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);
    const peerOf = (index: number) => `http://${addresses[2 + index]}`;
    const dataOf = (index: number) => join(directory.path, `m${index}`);
    const call = callAt(addresses[0]!);

    async function start(program: readonly string[], index: number): Promise<TestProcess> {
      const members = [0, 1].slice(0, index + 1).map((member) => `m${member}=${peerOf(member)}`);
      const daemon = new TestProcess([
        ...[...program, `--name=m${index}`, `--data-dir=${dataOf(index)}`, '--election-timeout=1000'],
        ...[`--initial-cluster=${members.join()}`, `--initial-cluster-state=${index ? 'existing' : 'new'}`],
        ...[`--listen-peer-urls=${peerOf(index)}`, `--listen-client-urls=http://${addresses[index]}`],
      ]);
      await daemon.until('it serves', async () => (await fetch(`http://${addresses[index]}/readyz`)).ok);
      return daemon;
    }

    async function restartBoth(program: readonly string[], key: string): Promise<TestProcess[]> {
      await stopProcesses();
      const daemons = await Promise.all([0, 1].map((index) => start(program, index)));
      await call(KVService.put, put(key, ''));
      return daemons;
    }

    await start(old, 0);
    await call(KVService.put, put('old', ''));
    await stopProcesses();
    await start(held, 0);
    await call(ClusterService.memberAdd, { peerURLs: [peerOf(1)], isLearner: false });
    const second = await start(held, 1);
    await second.until('it votes', async () =>
      /^synod_voters 2$[^]*^synod_voters_settled 1$/m.test(
        await (await fetch(`http://${addresses[1]}/metrics`)).text(),
      ),
    );
    await call(KVService.put, put('held', ''));

    await restartBoth(old, 'back');
    for (const [index, daemon] of (await restartBoth(current, 'raised')).entries()) {
      await daemon.until('it moves its files', () => daemon.output.includes('"files-moved"'));
      expect(await readdir(dataOf(index))).to.deep.equal(['member']);
    }
    await restartBoth(current, 'moved');
    for (const key of ['old', 'held', 'back', 'raised', 'moved'])
      expect((await callAt(addresses[1]!)(KVService.range, range(key))).count, key).to.equal(1n);
  });
});
