import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { exitCodes } from '../../../src/cli/errors.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { EtcdClient, failure, put } from '../../api/etcd/etcd-client.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { addressesOf } from '../linux/alerts-lab.js';
import { killCommands, RunningCommand } from './command.js';
import { faultyMemory, fragileKey } from './faulty-memory.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

/** With such values, a checkpoint is due after 64 slots. */
const value = 'x'.repeat(70_000);

describe('a replica whose state differs from that of the two others', () => {
  let directory: TemporaryDirectory;
  let client: EtcdClient | undefined;
  before(async () => void (directory = await temporaryDirectory()));
  after(async () => {
    client?.close();
    await killCommands();
    await directory.remove();
  });

  it('is reported by both, from its exit until it is rebuilt', async () => {
    const addresses = await addressesOf(3);
    const survivors = addresses.slice(0, 2);
    const peers = addresses.map((address, index) => `${index + 1}=${peerAddressOf(address)}`).join();
    const serve = (id: number, flags: string[] = [], environment = {}) => {
      const place = ['--listen', addresses[id - 1]!, '--data-dir', join(directory.path, `${id}`)];
      return new RunningCommand(
        ['serve', '--id', `${id}`, '--peers', peers, ...place, ...flags],
        environment,
      );
    };
    const status = async () =>
      (await runClient(['status', '--endpoints', survivors.join()])).stdout.replaceAll(/\s+/g, ' ');
    const untilHealthy = () =>
      until('all serve', hangLimitMs, async () => (await status()).includes('No action') || undefined);
    const reports = () =>
      Promise.all(
        survivors.map(async (address) => {
          const page = await (await fetch(`http://${address}/metrics`)).text();
          return page.match(/^synod_peer_diverged.* 1$/gm)?.join();
        }),
      );
    serve(1);
    serve(2);
    const faulty = serve(3, [], faultyMemory(directory.path));
    await untilHealthy();

    client = new EtcdClient(addresses[0]!);
    await client.put(put(fragileKey, 'value'));
    for (let count = 0; count < 1024 && !faulty.stderr.includes('state-diverged'); count += 1)
      await failure(client.put(put('key', value)));
    expect((await faulty.exited).exit).to.equal(exitCodes.storage);
    const report = 'synod_peer_diverged{peer="3"} 1';
    expect(await reports()).to.deep.equal([report, report]);
    expect(await status()).to.match(/Replica 3 has stopped, because its state differs .* `--rebuild`/);

    const isQuarantined = () => existsSync(join(directory.path, '3', 'suspect'));
    expect(isQuarantined()).to.equal(true);
    serve(3, ['--rebuild']);
    await untilHealthy();
    await until('the quarantine marker is removed', hangLimitMs, () => !isQuarantined() || undefined);
    expect(await reports()).to.deep.equal([undefined, undefined]);
  });
});
