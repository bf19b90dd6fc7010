import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { HealthService } from '../../../gen/grpc/health/v1/health.js';
import { parseAddress } from '../../../src/rpc/address.js';
import { openChannel, unaryCall } from '../../../src/rpc/channel.js';
import { Server } from '../../../src/rpc/server.js';
import { Health } from '../../../src/api/admin/health.js';
import { mount } from '../../../src/server/services/mount.js';
import { temporaryDirectory } from '../processes/temporary-directory.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { RoutedHosts } from './network.js';
import { run } from './run.js';

/** Runs in network and mount namespaces of its own. */
describe('a channel to a host name', () => {
  it('follows the name to a new address while the old one drops packets', async () => {
    const directory = await temporaryDirectory();
    const network = new RoutedHosts(1);
    const [hosts, oldAddress] = [join(directory.path, 'hosts'), network.address(1)];
    network.isolate(1);
    writeFileSync(hosts, `${oldAddress} replica\n`);
    run('mount', '--bind', hosts, '/etc/hosts');
    run('ip', 'address', 'add', `${oldAddress}/32`, 'dev', 'lo');
    const server = new Server();
    const health = new Health();
    health.setStatus('', 'SERVING');
    mount(server, health.methods, { access: undefined });
    await server.listen(parseAddress('0.0.0.0:7101'));
    const channel = openChannel(parseAddress('replica:7101'));
    const answer = () =>
      unaryCall(channel, HealthService.check)({ service: '' }, { timeoutMs: 2000 }).catch(() => undefined);
    try {
      await until('the old address answers', hangLimitMs, answer);
      run('ip', 'address', 'del', `${oldAddress}/32`, 'dev', 'lo');
      writeFileSync(hosts, '127.0.0.1 replica\n');
      expect(await answer()).to.equal(undefined);
      await until('the new address answers', hangLimitMs, answer);
    } finally {
      channel.close();
      await server.close(0);
      run('umount', '/etc/hosts');
      network.remove();
      await directory.remove();
    }
  });
});
