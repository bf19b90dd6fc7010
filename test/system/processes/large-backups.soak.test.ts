import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { MaintenanceService } from '../../../gen/etcdserverpb/rpc.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { EtcdClient, put, puts, range, remove, removes, txn } from '../../api/etcd/etcd-client.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands, runCommand, RunningCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

const smallHeap = { NODE_OPTIONS: '--max-old-space-size=128' };

async function repeat(count: number, atOnce: number, call: (number: number) => Promise<unknown>) {
  let next = 0;
  const work = async () => {
    while (next < count) await call(next++);
  };
  await Promise.all(Array.from({ length: atOnce }, work));
}

const fillings: Record<string, (client: EtcdClient) => Promise<unknown>> = {
  async '150 MB of long keys that one revision deletes'(client) {
    await repeat(1500, 4, (number) => client.put(put(`key/${number}/`.padEnd(100_000, 'k'), '')));
    await client.deleteRange(remove('key/', 'key0'));
  },
  '75,000 leases': (client) => repeat(75_000, 200, () => client.leaseGrant({ TTL: 3600n, ID: 0n })),
};

describe('a replica with a heap of 128 MiB', function () {
  this.timeout(10 * hangLimitMs);
  let directory: TemporaryDirectory;
  const clients: EtcdClient[] = [];
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    for (const client of clients.splice(0)) client.close();
    await killCommands();
    await directory.remove();
  });

  async function succeeds(...words: string[]) {
    const { exit, stderr } = await runCommand(words, { environment: smallHeap });
    expect(exit, stderr).to.equal(0);
  }

  async function serve(name: string, backup?: string) {
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const place = [
      '--id',
      '1',
      '--peers',
      `1=${peerAddressOf(address)}`,
      '--data-dir',
      join(directory.path, name),
    ];
    if (backup !== undefined) await succeeds('snapshot', 'restore', backup, '--bump-revision', '0', ...place);
    await new RunningCommand(['serve', ...place], smallHeap).printed('stderr', /"serving"/);
    const client = new EtcdClient(address, {}, 5 * hangLimitMs);
    clients.push(client);
    await until(
      'the limits are set',
      hangLimitMs,
      async () => (await client.status({})).dbSizeQuota > 0n || undefined,
    );
    return { address, client };
  }

  async function contentOf(client: EtcdClient) {
    const { header, count } = await client.range(range('\0', '\0', { countOnly: true }));
    return [header!.revision, count, (await client.leaseLeases({})).leases.length];
  }

  for (const [name, fill] of Object.entries(fillings)) {
    it(`saves and restores ${name}`, async () => {
      const { address, client } = await serve('source');
      await fill(client);
      const expected = await contentOf(client);
      const pathOf = (format: string) => join(directory.path, `${format}.backup`);
      const file = await open(pathOf('etcd'), 'w');
      for await (const { blob } of client.stream(MaintenanceService.snapshot, {}))
        await file.appendFile(blob);
      await file.close();
      await succeeds('snapshot', 'save', pathOf('synod'), '--timeout', '10m', '--endpoints', address);
      for (const format of ['etcd', 'synod']) {
        await killCommands();
        const restored = await serve(format, pathOf(format));
        expect(await contentOf(restored.client)).to.deep.equal(expected);
      }
    });
  }

  it('responds to a transaction that exceeds the limit of the history', async () => {
    const { client } = await serve('source');
    await repeat(250, 4, (number) => client.put(put(`key/${number}`, 'x'.repeat(100_000))));
    // Replacing a value ends the chunk of the history, so that the transaction begins the next one.
    await repeat(2, 1, () => client.put(put('other', 'x'.repeat(1_100_000))));
    const { responses } = await client.txn(txn([], [removes('key/', 'key0'), puts('marker', '')]));
    expect(responses[0]).to.nested.include({ 'response.value.deleted': 250n });
  });
});
