import { expect } from 'chai';
import { readdirSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { EtcdClient, failure, put, puts, txn } from '../../api/etcd/etcd-client.js';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { history, synod } from '../../trail/recorded.js';
import { runCommand, RunningCommand } from '../processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../processes/temporary-directory.js';
import { smallDisk } from './small-disk.js';

const mebibyte = 2 ** 20;

/** Runs in its own mount namespace. */
describe('a replica on a volume of 320 MiB', () => {
  let directory: TemporaryDirectory;
  let disk: ReturnType<typeof smallDisk>;
  let replica: RunningCommand;
  let client: EtcdClient;
  let address: string;
  const pathOf = (name: string) => join(directory.path, 'volume', name);
  const freeBytes = () => statfsSync(pathOf('')).bavail * statfsSync(pathOf('')).bsize;
  const status = async () => (await runClient(['status', '--endpoints', address])).stdout;
  const logged = (text: string) => until(text, hangLimitMs, () => replica.stderr.includes(text) || undefined);

  async function start(...flags: string[]): Promise<void> {
    address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const place = ['--id', '1', '--peers', `1=${peerAddressOf(address)}`, '--data-dir', pathOf('data')];
    replica = new RunningCommand(['serve', ...place, ...flags]);
    await replica.printed('stdout', /\n/);
    client = new EtcdClient(address);
    await synod('put', 'first', '', '--endpoints', address);
  }

  beforeEach(async () => {
    directory = await temporaryDirectory();
    disk = smallDisk(pathOf(''), 320);
  });
  afterEach(async () => {
    client.close();
    await replica.stop();
    disk.unmount();
    await directory.remove();
  });

  it('prunes its trail before writes fail, reports that, and prunes more when the disk is full', async () => {
    await start('--trail-dir', pathOf('trail'));
    const large = Array.from({ length: 100 }, (_, index) => puts(`${index}`.padEnd(8000, 'k'), ''));
    for (let count = 0; count < 400; count += 1) {
      const { header } = await client.txn(txn([], large));
      if (count % 5 === 0) await synod('compact', String(header?.revision), '--endpoints', address);
    }
    await client.put(put('last', ''));
    expect((await history('last', '--limit', '1', '--endpoints', address)).changes[0]?.by).not.to.equal(null);
    expect(freeBytes()).to.be.above(80 * mebibyte);
    expect(replica.stderr).to.include('trail-pruned');
    expect(await status()).to.include('the audit trail has deleted');
    expect(await (await fetch(`http://${address}/metrics`)).text()).to.match(
      /^synod_trail_displaced_files_total [1-9]/m,
    );

    expect(readdirSync(pathOf('trail'))).to.have.length.above(5);
    disk.fill(0);
    await failure(client.txn(txn([], large)));
    await until('the trail yields', hangLimitMs, () => readdirSync(pathOf('trail')).length <= 2 || undefined);
    disk.free();
  });

  it('pauses its backups before writes fail, and gives up all but the newest when the disk fills', async () => {
    const backups = () => readdirSync(pathOf('backups')).filter((name) => name.endsWith('.db'));
    await start('--backup-dir', pathOf('backups'), '--backup-interval', '1s', '--backup-archive');
    for (let count = 0; count < 20; count += 1) await client.put(put(`key/${count}`, 'v'.repeat(mebibyte)));
    await logged('backup-failed');
    expect(await status()).to.include('backups are paused');
    expect(freeBytes()).to.be.above(120 * mebibyte);
    await client.put(put('during', ''));

    const newest = backups().at(-1);
    expect(backups()).to.have.length.above(1);
    disk.fill(0);
    await until('the backups yield', hangLimitMs, () => backups().length === 1 || undefined);
    expect(backups()).to.deep.equal([newest]);
    await client.put(put('full', ''));
    expect((await runCommand(['etcdutl', 'snapshot', 'status', pathOf(`backups/${newest}`)])).exit).to.equal(
      0,
    );

    disk.free();
    await until('backups continue', hangLimitMs, () => backups().at(-1) !== newest || undefined);
  });
});
