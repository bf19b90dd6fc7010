import { expect } from 'chai';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { startReplica } from '../../../src/index.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { freePorts } from '../../support/free-ports.js';
import { Groups } from '../../support/groups.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { archivedThrough } from './archived-cluster.js';

describe('a restore whose other members have used a copy of the archive', () => {
  let directory: TemporaryDirectory;
  before(async () => (directory = await temporaryDirectory()));
  after(() => directory.remove());

  it('is not joined again once its cluster has archived, also at a low revision', async () => {
    const pathOf = (name: string) => join(directory.path, name);
    const backups = { directory: pathOf('backups'), archive: true };
    await Groups.with({ groups: 1, optionsOf: () => ({ backups }) }, async () => {
      await archivedThrough(backups.directory, 1);
    });
    await cp(backups.directory, pathOf('copy'), { recursive: true });
    const addresses = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const peers = addresses.map((address, index) => ({ id: index + 1, address: peerAddressOf(address) }));
    const restore = async (source: string, id: number, target: string) => {
      const place = `--id ${id} --peers ${peers.map((peer) => `${peer.id}=${peer.address}`).join()}`;
      const flags = `--at-revision 1 --bump-revision 10 --json ${place}`.split(' ');
      const words = ['snapshot', 'restore', pathOf(source), '--data-dir', pathOf(target), ...flags];
      const { stdout, stderr, exitCode } = await runCommandLine(words);
      expect(exitCode, stdout + stderr).to.equal(0);
      return (JSON.parse(stdout) as { clusterId: string }).clusterId;
    };
    const clusterId = await restore('backups', 1, '1');
    expect(await restore('copy', 2, '2')).to.equal(clusterId);
    const replicas = await Promise.all(
      peers.map(({ id }) =>
        startReplica({ id, peers, clusterId, dataDirectory: pathOf(`${id}`), ...(id === 1 && { backups }) }),
      ),
    );
    await archivedThrough(backups.directory, 1, clusterId).finally(() =>
      Promise.all(replicas.map((replica) => replica.close())),
    );
    expect(await restore('backups', 1, 'again')).not.to.equal(clusterId);
  });
});
