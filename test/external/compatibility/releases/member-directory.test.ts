import { expect } from 'chai';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { KVService } from '../../../../gen/etcdserverpb/rpc.js';
import { put, range } from '../../../api/etcd/etcd-client.js';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { programOf } from '../../../support/etcd-members.js';
import { freePorts } from '../../../support/free-ports.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';
import { callAt } from '../../../support/users.js';
import { builtRelease } from './release.js';

/** The last release whose `synod etcd` keeps its files at the top of the data directory. */
const release = '2d765efa';

describe(`synod etcd on the directories of ${release}`, () => {
  let directory: TemporaryDirectory;

  before(async () => (directory = await temporaryDirectory()));
  after(async () => {
    await stopProcesses();
    await directory.remove();
  });

  it('opens the files at the top, and moves them at the next start', async () => {
    const old = [process.execPath, join(await builtRelease(release), 'build/src/cli/main.js'), 'etcd'];
    const current = programOf('synod', 'etcd');
    const addresses = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);
    const peerOf = (index: number) => `http://${addresses[2 + index]}`;
    const dataOf = (index: number) => join(directory.path, `m${index}`);
    const call = callAt(addresses[0]!);

    async function start(program: readonly string[], index: number): Promise<TestProcess> {
      const members = [0, 1].map((member) => `m${member}=${peerOf(member)}`);
      const daemon = new TestProcess([
        ...[...program, `--name=m${index}`, `--data-dir=${dataOf(index)}`, '--election-timeout=1000'],
        ...[`--initial-cluster=${members.join()}`],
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

    await restartBoth(old, 'old');
    for (const daemon of await restartBoth(current, 'raised'))
      expect(daemon.output).to.include('"files-beside-member"');
    for (const [index, daemon] of (await restartBoth(current, 'moved')).entries()) {
      expect(daemon.output).to.include('"files-moved"');
      expect(await readdir(dataOf(index))).to.deep.equal(['member']);
    }
    await restartBoth(current, 'reopened');
    for (const key of ['old', 'raised', 'moved', 'reopened'])
      expect((await callAt(addresses[1]!)(KVService.range, range(key))).count, key).to.equal(1n);
  });
});
