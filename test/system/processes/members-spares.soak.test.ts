import { expect } from 'chai';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { MembersReport } from '../../../src/cli/member/members.js';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands } from './command.js';
import { devCluster } from './dev-cluster.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

describe('synod dev --spares', () => {
  let directory: TemporaryDirectory;
  before(async () => (directory = await temporaryDirectory()));
  after(async () => {
    await killCommands();
    await directory.remove();
  });

  it('replaces a lost replica, and keeps its successor at the next start', async () => {
    const ports = (await freePorts(4)).slice(0, 3);
    const { dev, replicas, addresses } = await devCluster(ports, directory.path, ['--spares', '1']);
    const synod = async (...words: string[]) =>
      (await runClient([...words, '--endpoints', addresses.join()])).stdout;
    const replaced = () =>
      until('replica 4 votes', hangLimitMs, async () => {
        const { members } = JSON.parse(await synod('member', 'list', '--json')) as MembersReport;
        const serving = members.map(({ id, part, inContact }) => part === 'voter' && inContact && id);
        return serving.join() === '1,2,4' || undefined;
      });
    expect(replicas.map(({ id }) => id)).to.deep.equal([1, 2, 3, 4]);
    await synod('put', 'key', 'value');
    const { pid } = replicas[2]!;
    process.kill(pid, 'SIGSTOP');
    await rm(join(directory.path, 'replica-3'), { recursive: true });
    process.kill(pid, 'SIGKILL');
    await replaced();

    dev.kill('SIGTERM');
    await dev.exited;
    await devCluster(ports, directory.path);
    await replaced();
    expect(await synod('get', 'key')).to.equal('value\n');
  });
});
