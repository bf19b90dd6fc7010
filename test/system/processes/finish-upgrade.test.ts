import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ImportServiceService } from '../../../gen/synod/admin/v1/admin.js';
import { hashToken } from '../../../src/api/access/policy.js';
import { replicaDirectory, writeClusterConfig } from '../../../src/cli/dev/directory.js';
import { realClock } from '../../../src/nodejs/clock.js';
import { openDirectory } from '../../../src/nodejs/directory.js';
import { realRandom } from '../../../src/nodejs/random.js';
import { openDataDirectory } from '../../../src/replica/directory/data-directory.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import type { ReachableStatus } from '../../../src/status/report.js';
import type { Summary } from '../../../src/status/summary.js';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt } from '../../support/users.js';
import { killCommands, RunningCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

interface Status {
  readonly replicas: ReachableStatus[];
  readonly discovered: ReachableStatus[];
  readonly summary: Summary;
}

describe('a cluster that was upgraded from state version 18', () => {
  let directory: TemporaryDirectory;
  let addresses: [string, string, string];
  let spare: string;
  let credentials: string[];
  const pathOf = (name: string) => join(directory.path, name);
  const synod = (address: string, ...words: string[]) =>
    runClient([...words, '--endpoints', address, ...credentials]);

  /** Creates the directory of one member as the previous release does. */
  async function createDirectory(path: string, clusterId: string, group: string[], id: number) {
    const members = group.map((address, index) => ({
      id: replicaId(index + 1),
      address: peerAddressOf(address),
    }));
    const identity = { engine: 'omnipaxos', members, sessionParameters: defaultSessionParameters };
    const { log } = await openDataDirectory({
      disk: await openDirectory(path),
      clock: realClock,
      random: realRandom,
      expected: { ...identity, replica: replicaId(id), clusterId },
      newClusterId: clusterId,
      initialStateVersion: 18,
      fatal: () => undefined,
    });
    await log.close();
  }

  /** Returns a function that starts the member with this id. */
  async function createGroup(name: string, group: string[]) {
    const peers = group.map((address, index) => `${index + 1}=${peerAddressOf(address)}`).join(',');
    for (let id = 1; id <= group.length; id += 1)
      await createDirectory(pathOf(`${name}-${id}`), name, group, id);
    return (id: number, ...flags: string[]) =>
      new RunningCommand([
        'serve',
        '--id',
        `${id}`,
        '--peers',
        peers,
        '--data-dir',
        pathOf(`${name}-${id}`),
        ...flags,
      ]);
  }

  const untilStatus = (address: string, condition: (status: Status) => boolean = () => true) =>
    until(`the status of ${address}`, hangLimitMs, async () => {
      const { exitCode, stdout } = await synod(address, 'status', '--json');
      const status = exitCode === 0 ? (JSON.parse(stdout) as Status) : undefined;
      return status?.summary.severity === 'ok' && condition(status) ? status : undefined;
    });

  const versionsOf = ({ replicas, discovered }: Status) =>
    [...replicas, ...discovered].map(({ stateVersion }) => stateVersion);
  const isWaiting = ({ replicas }: Status) => replicas[0]?.stateVersionRisesInMs !== null;
  const isRaised = (status: Status) => versionsOf(status).every((version) => version === 19);

  beforeEach(async () => {
    directory = await temporaryDirectory();
    const [one = '', two = '', three = '', four = ''] = (await freePorts(4)).map(
      (port) => `127.0.0.1:${port}`,
    );
    addresses = [one, two, three];
    spare = four;
    credentials = [];
  });
  afterEach(async () => {
    await killCommands();
    await directory.remove();
  });

  it('waits for a day, says so, and lets only root finish while all members run', async () => {
    const hashOf = (token: string) => [Buffer.from(hashToken(token)).toString('hex')];
    const users = {
      operator: { roles: ['root'], tokenHashes: hashOf('operator') },
      tenant: { roles: [], tokenHashes: hashOf('tenant') },
    };
    await writeFile(pathOf('access.json'), JSON.stringify({ users, roles: {} }));
    for (const name of Object.keys(users)) await writeFile(pathOf(name), name);
    credentials = ['--token-file', pathOf('operator')];
    const access = ['--access', pathOf('access.json')];
    const [first, , third] = addresses;
    const start = await createGroup('cluster', addresses);
    const running = [1, 2, 3].map((id) => start(id, ...access));

    const waiting = await untilStatus(first, isWaiting);
    expect(waiting.replicas[0]?.stateVersionRisesInMs).to.be.closeTo(24 * 3_600_000, 2 * hangLimitMs);
    expect(waiting.summary.upgrade).to.match(
      /rises to 19 in about 24 hours.*synod finish-upgrade.*oldest history/,
    );
    expect((await synod(first, 'status')).stdout).to.include('finish-upgrade');
    const denied = await runClient([
      'finish-upgrade',
      '--endpoints',
      first,
      '--token-file',
      pathOf('tenant'),
    ]);
    expect(denied.exitCode).to.equal(3);
    expect(denied.stderr).to.include('user "tenant" may not call');

    await running[2]?.stop();
    const refused = await synod(first, 'finish-upgrade');
    expect(refused.exitCode).to.equal(3);
    expect(refused.stderr).to.include('no response from replica 3');

    start(3, ...access, '--hold-state-version');
    const held = await untilStatus(first, ({ summary }) => summary.upgrade.includes('--hold-state-version'));
    expect(versionsOf(held)).to.deep.equal([18, 18, 18]);
    expect(await synod(first, 'finish-upgrade')).to.include({
      exitCode: 0,
      stdout: 'raised the state version from 18 to 19\n',
    });
    const finished = await untilStatus(first);
    expect([versionsOf(finished), finished.summary.upgrade]).to.deep.equal([[19, 19, 19], '']);
    expect(JSON.parse((await synod(third, 'finish-upgrade', '--json')).stdout)).to.deep.equal({
      groups: [{ group: 1, previousStateVersion: 19, stateVersion: 19 }],
    });
  });

  it('raises every group, or none', async () => {
    const [root] = addresses;
    const startRoot = await createGroup('one', addresses);
    const running = [1, 2, 3].map((id) => startRoot(id));
    (await createGroup('two', [spare]))(1);
    for (const address of [root, spare]) await untilStatus(address, isWaiting);
    expect((await synod(root, 'group', 'add', spare)).exitCode).to.equal(0);

    await running[2]?.stop();
    const refused = await synod(root, 'finish-upgrade');
    expect(refused.exitCode).to.equal(3);
    expect(refused.stderr).to.match(/group 1: .*no response from replica 3/);
    expect(versionsOf(await untilStatus(spare))).to.deep.equal([18]);

    startRoot(3);
    await untilStatus(root, isWaiting);
    expect(await synod(spare, 'finish-upgrade')).to.include({
      exitCode: 0,
      stdout:
        'group 1: raised the state version from 18 to 19\ngroup 2: raised the state version from 18 to 19\n',
    });
  });

  it('can be finished under synod etcd', async () => {
    const [address] = addresses;
    await createDirectory(pathOf('etcd/member'), 'etcd', [address], 1);
    const peerUrl = `http://${peerAddressOf(address)}`;
    new RunningCommand([
      ...['etcd', '--data-dir', pathOf('etcd'), '--listen-peer-urls', peerUrl],
      ...['--initial-advertise-peer-urls', peerUrl, '--initial-cluster', `default=${peerUrl}`],
      ...['--listen-client-urls', `http://${address}`, '--advertise-client-urls', `http://${address}`],
    ]);
    await untilStatus(address, isWaiting);
    expect((await synod(address, 'finish-upgrade')).stdout).to.include('from 18 to 19');
  });

  it('does not wait during an import from etcd', async () => {
    const [address] = addresses;
    (await createGroup('cluster', [address]))(1);
    await untilStatus(address, isWaiting);
    const step = { run: 'run', number: 1, action: { $case: 'begin', value: 0 } } as const;
    await callAt(address)(ImportServiceService.apply, { step });
    await until('the raise', hangLimitMs, async () => {
      return isRaised(JSON.parse((await synod(address, 'status', '--json')).stdout) as Status) || undefined;
    });
  });

  it('does not wait under synod dev', async () => {
    const [address] = addresses;
    const port = Number(address.split(':')[1]);
    await writeClusterConfig(pathOf('dev'), { clusterId: 'dev', engine: 'omnipaxos', replicas: 1, port });
    await createDirectory(replicaDirectory(pathOf('dev'), 1), 'dev', [address], 1);
    new RunningCommand(['dev', '--replicas', '1', '--port', `${port}`, '--data-dir', pathOf('dev')]);
    await untilStatus(address, isRaised);
  });
});
