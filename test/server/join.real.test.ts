import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { MembersReport } from '../../src/cli/member/members.js';
import { Clerk, JoinError, OptionsError, startReplica, type RunningReplica } from '../../src/index.js';
import { DirectoryMismatch } from '../../src/replica/directory/identity.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { EtcdClient } from '../api/etcd/etcd-client.js';
import { FakeTerminal, runCommandLine } from '../cli/fake-terminal.js';
import { freePorts } from '../support/free-ports.js';
import { startLocalCluster, type LocalCluster } from '../support/local-cluster.js';
import { rejection } from '../support/rejection.js';
import { runClient } from '../support/run-client.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

describe('A replica that joins a cluster', () => {
  let directory: TemporaryDirectory;
  const opened: { close(): Promise<void> }[] = [];
  const open = async <Opened extends { close(): Promise<void> }>(opening: Promise<Opened>) => {
    const one = await opening;
    opened.unshift(one);
    return one;
  };
  beforeEach(async () => {
    directory = await temporaryDirectory();
  });
  afterEach(async () => {
    for (const one of opened.splice(0)) await one.close();
    await directory.remove();
  });

  const peersOf = ({ replicas }: LocalCluster) => replicas.map(({ peerAddress }) => peerAddress);
  const joining = async (
    members: readonly string[],
    dataDirectory?: string,
    address?: string,
  ): Promise<RunningReplica> => {
    const listen = address ?? `127.0.0.1:${(await freePorts(1))[0]}`;
    return open(
      startReplica({
        ...{ join: members, listen, peerAddress: peerAddressOf(listen) },
        ...(dataDirectory !== undefined && { dataDirectory }),
      }),
    );
  };

  it('gets an id, votes after `member add`, and continues with its directory', async () => {
    const founders = await open(startLocalCluster(1));
    const clerk = await open(Promise.resolve(new Clerk({ endpoints: founders.endpoints })));
    await clerk.put('key', 'value');
    const data = join(directory.path, 'data');
    const first = await joining(peersOf(founders), data);
    expect(first.id).to.equal(2);
    const endpoints = ['--endpoints', founders.endpoints.join(',')];
    const { exitCode, stdout } = await runClient(['member', 'add', '2', '--json', ...endpoints]);
    expect(exitCode).to.equal(0);
    const steps = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as { step: string; voters: number[] });
    expect(steps.at(-1)).to.deep.include({ step: 'settled', voters: [1, 2] });
    await first.close();
    const second = await joining(peersOf(founders), data, first.address);
    expect([second.id, second.status().incarnation]).to.deep.equal([2, first.status().incarnation]);
    await clerk.put('key', 'other');
  });

  it('is a learner for clients of etcd, which can promote it', async () => {
    const founders = await open(startLocalCluster(1));
    await joining(peersOf(founders));
    const client = new EtcdClient(founders.endpoints[0]!);
    try {
      const { members } = await client.memberList({ linearizable: true });
      expect(members.map(({ isLearner }) => isLearner)).to.deep.equal([false, true]);
      const { ID } = members[1]!;
      const promoted = await until('the replica has caught up', hangLimitMs, () =>
        client.memberPromote({ ID }).catch(() => undefined),
      );
      expect(promoted.members.map(({ isLearner }) => isLearner)).to.deep.equal([false, false]);
    } finally {
      client.close();
    }
  });

  it('can be destroyed as soon as it has responded to its own removal', async () => {
    const founders = await open(startLocalCluster(1));
    const second = await joining(peersOf(founders), join(directory.path, 'data'));
    const [atFirst, atSecond] = [new EtcdClient(founders.endpoints[0]!), new EtcdClient(second.address)];
    try {
      const [first, { ID } = expect.fail()] = (await atFirst.memberList({ linearizable: true })).members;
      await until('the replica has caught up', hangLimitMs, () =>
        atFirst.memberPromote({ ID }).catch(() => undefined),
      );
      const { members } = await atSecond.memberRemove({ ID });
      await second.close();
      expect(members).to.deep.equal([first]);
      expect((await atFirst.memberList({ linearizable: true })).members).to.deep.equal([first]);
    } finally {
      atFirst.close();
      atSecond.close();
    }
  });

  it('takes the id that a client of etcd has added, and votes once it has caught up', async () => {
    const founders = await open(startLocalCluster(1));
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const client = new EtcdClient(founders.endpoints[0]!);
    try {
      const { member } = await client.memberAdd({ peerURLs: ['http://127.0.0.1:1'], isLearner: false });
      expect(member).to.include({ name: '', isLearner: true });
      await client.memberUpdate({ ID: member!.ID, peerURLs: [`http://${peerAddressOf(address)}`] });
      expect((await joining(peersOf(founders))).id, 'at another address').to.equal(3);
      const replica = await joining(peersOf(founders), undefined, address);
      await until('it votes', hangLimitMs, () => replica.status().voters?.ids.join() === '1,2' || undefined);
    } finally {
      client.close();
    }
  });

  it('is refused with the directory of another cluster', async () => {
    const [one, other] = [await open(startLocalCluster(1)), await open(startLocalCluster(1))];
    const data = join(directory.path, 'data');
    await (await joining(peersOf(one), data)).close();
    const error = await rejection(joining(peersOf(other), data), DirectoryMismatch);
    expect(error.message).to.match(
      /^the data directory belongs to cluster \w+, but the members .* to cluster \w+\./,
    );
  });

  it('with an invalid option leaves neither a learner nor a directory behind', async () => {
    const founders = await open(startLocalCluster(1));
    const dataDirectory = join(directory.path, 'data');
    const peerAddress = `127.0.0.1:${(await freePorts(1))[0]}`;
    const starting = startReplica({ join: peersOf(founders), peerAddress, dataDirectory, logLimitSlots: 0 });
    expect((await rejection(starting, OptionsError)).message).to.include('logLimitSlots');
    expect(founders.replicas[0]?.status().peers.map(({ id }) => id)).to.deep.equal([1]);
    expect(existsSync(dataDirectory)).to.equal(false);
  });

  const freeAddress = async () => `127.0.0.1:${(await freePorts(1))[0]}`;
  /** Starts a replica that listens at another address than the one that it advertises. */
  const advertising = async (peerAddress: string, cluster: LocalCluster, dataDirectory?: string) =>
    open(
      startReplica({
        ...{ join: peersOf(cluster), peerAddress, peerListen: await freeAddress() },
        ...(dataDirectory !== undefined && { dataDirectory }),
      }),
    );

  it('is refused with the address of the member that it asks, also when it moves there', async () => {
    const founders = await open(startLocalCluster(1));
    const taken = peersOf(founders)[0]!;
    const data = join(directory.path, 'data');
    const refusal = `the cluster rejected the new replica: its peer address ${taken} is in use by replica 1`;
    expect((await rejection(advertising(taken, founders, data), JoinError)).message).to.include(refusal);
    expect(founders.replicas[0]?.status().peers.map(({ id }) => id)).to.deep.equal([1]);
    await (await joining(peersOf(founders), data)).close();
    expect((await rejection(advertising(taken, founders, data), JoinError)).message).to.include(refusal);
  });

  it('is refused with the address of another member, until that one has stopped', async () => {
    const founders = await open(startLocalCluster(1));
    const other = await joining(peersOf(founders));
    await until('it is in contact', hangLimitMs, () =>
      founders.replicas[0]?.status().peers.find(({ id, inContact }) => id === 2 && inContact),
    );
    const { message } = await rejection(advertising(other.peerAddress, founders), JoinError);
    expect(message).to.include(`its peer address ${other.peerAddress} is in use by replica 2`);
    await other.close();
    expect((await joining(peersOf(founders), undefined, other.address)).id).to.equal(3);
  });

  for (const engine of ['omnipaxos', 'paxos'] as const) {
    it(`${engine}: is reported with its address, and not promoted, if the voters cannot reach it`, async () => {
      const founders = await open(startLocalCluster(1, { engine }));
      const wrong = await freeAddress();
      await advertising(wrong, founders);
      const endpoints = ['--endpoints', founders.endpoints.join(',')];
      const problem = `cannot be reached at its peer address ${wrong} (connection refused)`;
      await until('the list names the address', hangLimitMs, async () => {
        const { stdout } = await runClient(['member', 'list', ...endpoints]);
        return stdout.includes(`replica 2 ${problem}`) || undefined;
      });
      await until('the status names the address', hangLimitMs, async () => {
        const { stdout } = await runClient(['status', '--json', ...endpoints]);
        return stdout.includes(`Replica 2 ${problem}`) || undefined;
      });
      const { exitCode, stderr } = await runClient(['member', 'add', '2', '--no-wait', ...endpoints]);
      expect([exitCode, stderr]).to.deep.equal([3, `synod: replica 2 ${problem}\n`]);

      const terminal = new FakeTerminal();
      const waiting = runCommandLine(['member', 'add', '2', ...endpoints], terminal);
      await until(
        'the command names the address',
        hangLimitMs,
        () => terminal.stderr.includes(problem) || undefined,
      );
      terminal.interrupt();
      await waiting;
    });
  }

  it('reports that no member answers', async () => {
    const options = { join: [await freeAddress()], peerAddress: await freeAddress(), joinTimeoutMs: 300 };
    const error = await rejection(startReplica(options), JoinError);
    expect(error.message).to.match(/^no member of the cluster responded \(127\.0\.0\.1:\d+: .*ECONNREFUSED/);
  });

  it('waits for a cluster that starts later, and says so', async () => {
    const [founder = '', peerAddress = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (event: string) => void warnings.push(event) };
    const starting = open(startReplica({ join: [founder], peerAddress, logger }));
    const warned = until('it warns', hangLimitMs, () => warnings.includes('join-delayed') || undefined);
    await Promise.race([starting, warned]);
    await open(startReplica({ id: 1, peers: [{ id: 1, address: founder }] }));
    expect((await starting).id).to.equal(2);
  });

  it('cannot become a voter before it has caught up', async () => {
    const founders = await open(startLocalCluster(1));
    const learner = await joining(peersOf(founders));
    await learner.close();
    const endpoints = ['--endpoints', founders.endpoints.join(',')];
    await until('the cluster notices that the learner is gone', hangLimitMs, async () => {
      const { stdout } = await runClient(['member', 'list', '--json', ...endpoints]);
      return (JSON.parse(stdout) as MembersReport).members.find(
        ({ id, inContact }) => id === 2 && !inContact,
      );
    });
    const { exitCode, stderr } = await runClient(['member', 'add', '2', '--no-wait', ...endpoints]);
    expect([exitCode, stderr]).to.deep.equal([
      3,
      'synod: replica 2 has not caught up yet; it can become a voter once it has\n',
    ]);
    expect((await runClient(['member', 'remove', '2', ...endpoints])).exitCode).to.equal(0);
    const { stdout } = await runClient(['member', 'list', ...endpoints]);
    expect(stdout).to.match(/^1 +voter .* serving .*\nepoch 0; 1 voter: tolerates no failure\n$/m);
  });
});
