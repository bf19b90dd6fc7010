import { expect } from 'chai';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { EtcdClient, put, range } from '../../api/etcd/etcd-client.js';
import { freePorts } from '../../support/free-ports.js';
import { TestProcess } from '../../support/process.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { expectEachOnce } from '../../trail/recorded.js';
import { callKinds, HangFiles } from '../processes/hang-files.js';
import { temporaryDirectory } from '../processes/temporary-directory.js';

/** Three replicas in one program. The trail of the third is not on the mount. */
const program = `
  import { startReplica } from ${JSON.stringify(import.meta.resolve('../../../src/index.js'))};
  const [path, ...ports] = process.argv.slice(1);
  const peers = [1, 2, 3].map((id) => ({ id, address: '127.0.0.1:' + ports[id + 2] }));
  await Promise.all(peers.map(({ id }) => startReplica({
    id,
    peers,
    listen: '127.0.0.1:' + ports[id - 1],
    dataDirectory: path + '/data-' + id,
    backups: { directory: path + '/mount/backups', archive: true, intervalMs: 300 },
    trail: { directory: path + (id === 3 ? '' : '/mount') + '/trail-' + id },
    logger: { debug() {}, info: (event) => console.log(id, event), warn() {}, error() {} },
  })));
`;

describe('embedded replicas whose backups and trails are on a mount that hangs', () => {
  it('serve during 100 searches and several due backups, and continue their files afterwards', async () => {
    const directory = await temporaryDirectory();
    const shim = new HangFiles(directory.path);
    const ports = (await freePorts(6)).map(String);
    const address = `127.0.0.1:${ports[0]}`;
    const words = [process.execPath, '--input-type=module', '--eval', program, directory.path, ...ports];
    const embedding = new TestProcess(words, shim.environment);
    const client = new EtcdClient(address);
    const backupCount = () => embedding.stdout.split('1 backup-saved').length;
    try {
      await embedding.printed('stdout', /1 backup-saved/);
      await client.put(put('key', 'before'));
      await shim.hang(join(directory.path, 'mount'), callKinds);
      const searches = Array.from({ length: 100 }, () =>
        runClient(['history', 'key', '--endpoints', address, '--timeout', '2s']),
      );
      for (let count = 0; count < 10; count += 1) {
        await client.put(put('key', String(count)));
        await sleep(200);
      }
      await Promise.all(searches);
      const { header } = await client.put(put('key', 'last'));
      expect((await client.range(range('key'))).kvs[0]?.value.toString()).to.equal('last');
      const isRecorded = (name: string) =>
        until(`${name} is complete`, hangLimitMs, () =>
          Promise.try(() => expectEachOnce(join(directory.path, name), Number(header?.revision))).catch(
            () => undefined,
          ),
        );
      expect(await isRecorded('trail-3')).to.deep.equal([]);

      const countInHang = backupCount();
      await shim.heal();
      await until('a backup is saved', hangLimitMs, () => backupCount() > countInHang || undefined);
      expect(await isRecorded('mount/trail-1')).to.deep.equal([]);
    } finally {
      client.close();
      await embedding.stop();
      await directory.remove();
    }
  });
});
