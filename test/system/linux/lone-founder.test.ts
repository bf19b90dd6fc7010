import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { failure, range } from '../../api/etcd/etcd-client.js';
import { temporaryDirectory, type TemporaryDirectory } from '../processes/temporary-directory.js';
import { etcdMachines, growCluster } from '../../support/etcd-machine.js';
import { stopProcesses } from '../../support/process.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

const host = '192.0.2.27';

/** Runs in its own network namespace. */
describe('A wiped first member whose peer address is not loopback', () => {
  let directory: TemporaryDirectory;

  before(async () => {
    execFileSync('ip', ['address', 'add', `${host}/32`, 'dev', 'lo']);
    directory = await temporaryDirectory();
  });
  after(async () => {
    await stopProcesses();
    await directory.remove();
    execFileSync('ip', ['address', 'delete', `${host}/32`, 'dev', 'lo']);
  });

  it('serves nothing before its peers stop it, also after an interrupted start', async () => {
    const [first, second] = await etcdMachines('synod', directory.path, `http://${host}`);
    await growCluster([first, second]);
    second.process.kill('SIGSTOP');
    await first.wipe();
    for (let start = 0; start < 2; start += 1) {
      await first.stop();
      // The member listens for so much longer that a busy machine does not matter.
      first.start('--election-timeout=50000');
      expect(await until('it listens', hangLimitMs, () => first.isHealthy())).to.equal(false);
    }
    const read = failure(first.call((client) => client.range(range('key', '', { serializable: true }))));
    second.process.kill('SIGCONT');
    expect(await read).not.to.equal('no error');
    const { exit, stderr } = await first.exits();
    expect(exit, stderr).to.equal(78);
    expect(stderr).to.include('--keep-cluster').and.not.include('serving clients');
  });
});
