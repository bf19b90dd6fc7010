import { open, readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { EtcdClient, failure, put, puts, range, remove, txn } from '../../api/etcd/etcd-client.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { runCommand, RunningCommand } from './command.js';
import { flaggedCluster, type FlaggedCluster } from './flagged-cluster.js';

const smallHeap = { NODE_OPTIONS: '--max-old-space-size=128' };
const count = 600;
const keyOf = (number: number) => `large/${1000 + number}`;
const valueOf = (number: number) => `<start of ${number}>`.padEnd(256 * 1024, String(number));

/** The tests build on each other, because the store takes long to fill. */
describe('a cluster with more data than heap', () => {
  let cluster: FlaggedCluster;
  before(async () => {
    cluster = await flaggedCluster(['--keep-history'], smallHeap);
    await cluster.start();
  });
  after(() => cluster.close());

  async function expectKeys(client: EtcdClient, total: number) {
    for (let first = 0; first < total; first += 20) {
      const page = await client.range(range(keyOf(first), 'large0', { limit: 20n }));
      expect([page.count, page.more]).to.deep.equal([BigInt(total - first), first + 20 < total]);
      expect(page.kvs.filter(({ value }, at) => value.toString() === valueOf(first + at))).to.have.lengthOf(
        20,
      );
    }
  }

  async function stateFileOf(id: number) {
    const directory = join(cluster.path, String(id));
    return join(
      directory,
      (await readdir(directory)).find((name) => /^state-\d+$/.test(name))!,
    );
  }

  async function succeeds(...words: string[]) {
    const { exit, stderr } = await runCommand(words, { environment: smallHeap });
    expect(exit, stderr).to.equal(0);
  }

  it('sends its state to a replica that was down, and keeps it when all are killed', async () => {
    await cluster.kill([3]);
    await cluster.client(1).range(range('any'));
    for (let number = 0; number < count; number += 1)
      await cluster.client(1).put(put(keyOf(number), valueOf(number)));
    // A restart deletes the backlogs, from which the replica could otherwise catch up without a snapshot.
    await cluster.kill([1, 2]);
    await cluster.start();
    await until(
      'the snapshot is installed',
      hangLimitMs,
      () => cluster.logOf(3).includes('snapshot-installed') || undefined,
    );
    await cluster.kill();
    await cluster.start();
    await expectKeys(cluster.client(3), count);
  });

  for (const format of ['synod', 'etcd']) {
    it(`is saved and restored in the format of ${format}`, async () => {
      const [file, directory] = [join(cluster.path, `${format}.backup`), join(cluster.path, format)];
      const address = `127.0.0.1:${(await freePorts(1))[0]}`;
      const place = ['--id', '1', '--peers', `1=${peerAddressOf(address)}`, '--data-dir', directory];
      await succeeds(
        'snapshot',
        'save',
        file,
        '--format',
        format,
        '--timeout',
        '2m',
        '--endpoints',
        cluster.addresses[0]!,
      );
      await succeeds('snapshot', 'restore', file, ...place);
      expect((await readdir(directory)).filter((name) => /^(state|snapshot)-/.test(name)).join()).to.match(
        /^state-\d+$/,
      );
      const restored = new RunningCommand(['serve', ...place], smallHeap);
      await restored.printed('stderr', /"serving"/);
      const client = new EtcdClient(address);
      await expectKeys(client, count).finally(() => client.close());
      restored.kill('SIGTERM');
      expect((await restored.exited).exit).to.equal(0);
      expect(
        (await readdir(cluster.path, { recursive: true })).filter((name) => name.includes('scratch')),
      ).to.deep.equal([]);
    });
  }

  it('shrinks its file on request while it takes writes', async () => {
    const client = cluster.client(2);
    await client.deleteRange(remove(keyOf(40), 'large0'));
    const { header } = await client.put(put('after', 'the deletion'));
    await client.compact({ revision: header!.revision, physical: true });
    expect((await stat(await stateFileOf(2))).size).to.be.above(100e6);
    await Promise.all([client.defragment({}), client.txn(txn([], [puts('during', 'the copy')]))]);
    expect((await stat(await stateFileOf(2))).size).to.be.below(20e6);
    await expectKeys(client, 40);
  });

  async function readDamaged(number: number) {
    const path = await stateFileOf(2);
    const [file, content] = [await open(path, 'r+'), await readFile(path)];
    const text = `<start of ${number}>`;
    for (let at = content.indexOf(text); at >= 0; at = content.indexOf(text, at + 1))
      await file.write('!', at);
    await file.close();
    expect(await failure(cluster.client(2).range(range(keyOf(number))))).to.match(/^UNAVAILABLE/);
  }

  it('fetches its state again when it reads a damaged record', async () => {
    await readDamaged(7);
    await until('the state is fetched', hangLimitMs, async () => {
      const isBack = /wrong checksum[^]*snapshot-installed/.test(cluster.logOf(2));
      return (isBack && (await failure(cluster.client(2).range(range('any')))) === 'no error') || undefined;
    });
    await expectKeys(cluster.client(2), 40);
  });
});
