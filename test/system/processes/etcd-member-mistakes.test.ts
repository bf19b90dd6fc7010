import { expect } from 'chai';
import { join } from 'node:path';
import { put, range } from '../../api/etcd/etcd-client.js';
import { forLoopback, TestAuthority } from '../../support/certificates.js';
import { addLastVoter, etcdMachines, growCluster, type EtcdMachine } from '../../support/etcd-machine.js';
import { stopProcesses } from '../../support/process.js';
import { RunningCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

const write = (machine: EtcdMachine, key: string) => machine.call((client) => client.put(put(key, '')));

async function keysAt(machine: EtcdMachine): Promise<string[]> {
  await machine.serves();
  const { kvs } = await machine.call((client) => client.range(range('\0', '\0')));
  return kvs.map(({ key }) => key.toString());
}

async function expectRefusal(machine: EtcdMachine, exitCode: number, remedy: RegExp): Promise<void> {
  const { exit, stderr } = await machine.exits();
  expect(exit, stderr).to.equal(exitCode);
  expect(stderr).to.match(remedy);
}

const reserve = (at: EtcdMachine, { peerUrl }: EtcdMachine) =>
  at.call((client) => client.memberAdd({ peerURLs: [peerUrl], isLearner: true }));

async function removeByName(at: EtcdMachine, removed: EtcdMachine): Promise<void> {
  const { ID } = (await at.members()).find(({ name }) => name === removed.name)!;
  await at.call((client) => client.memberRemove({ ID }));
}

const bothRemedies = /member add.*--keep-cluster/;

describe('Members of synod etcd, after the mistakes of an operator', () => {
  let directory: TemporaryDirectory;
  let first: EtcdMachine;
  let second: EtcdMachine;
  let third: EtcdMachine;

  beforeEach(async () => {
    directory = await temporaryDirectory();
    [first, second, third] = await etcdMachines('synod', directory.path);
  });
  afterEach(async () => {
    await stopProcesses();
    await directory.remove();
  });

  it('refuse an empty directory, and propose nothing, unless its URL was added', async () => {
    await growCluster([first]);
    second.configure('existing', [first, second]);
    await expectRefusal(second.start(), 2, /no member was added at .*etcdctl member add/);
    await reserve(first, second);
    // No attempt has used up an id.
    await second.start().logs('is replica 2,');
    await second.serves();
    await second.wipe();
    await expectRefusal(second.start(), 2, /another data directory.*member remove/);
    expect(await first.members()).to.have.length(2);
  });

  it('keep the name and the client URLs of a dead member across a restart', async () => {
    await growCluster([first]);
    await reserve(first, second);
    await second.configure('existing', [first, second]).start().serves();
    await keysAt(second);
    await stopProcesses();
    await keysAt(first.start());
    expect((await first.members())[1]).to.deep.include({ name: second.name, clientURLs: [second.clientUrl] });
  });

  it('stop a wiped first member, also once it is added again, and let it rejoin', async () => {
    await growCluster([first, second, third]);
    await write(first, 'old');
    await first.wipe();
    await expectRefusal(first.start(), 78, bothRemedies);
    await first.wipe();
    await keysAt(second);
    await removeByName(second, first);
    await reserve(second, first);
    await expectRefusal(first.start(), 78, bothRemedies);
    await first.wipe();
    expect(await keysAt(first.configure('existing', [first, second, third]).start())).to.deep.equal(['old']);
  });

  it('leave it stopped with its data until a flag keeps its cluster', async () => {
    await growCluster([first, second]);
    await second.stop();
    await first.wipe();
    await first.start().serves();
    await write(first, 'new');
    await first.stop();
    await first.start().serves();
    second.start();
    await expectRefusal(first, 78, bothRemedies);
    await second.stop();
    await expectRefusal(first.start(), 78, bothRemedies);
    await first.start('--keep-cluster').serves();
    await first.stop();
    second.start();
    await first.start().logs('has another data directory');
    expect(await keysAt(first)).to.deep.equal(['new']);
  });

  it('stop a wiped first replica of synod serve too', async () => {
    const peer = new URL(first.peerUrl).host;
    const serve = ({ address, directory: path }: EtcdMachine, ...flags: string[]) =>
      new RunningCommand(['serve', '--listen', address, '--data-dir', path, ...flags]);
    const found = (...flags: string[]) => serve(first, '--id=1', `--peers=1=${peer}`, ...flags);
    const founder = found();
    await serve(second, '--join', peer).until('it serves', async () => (await second.isHealthy()) === true);
    await founder.stop();
    await first.wipe();
    const wiped = found();
    await wiped.printed('stderr', bothRemedies);
    expect((await wiped.exited).exit).to.equal(78);
    await found('--keep-cluster').printed('stderr', /has another data directory/);
    await write(first, 'new');
  });

  it('are not stopped by former peers that fail the checks of peer TLS', async () => {
    const authority = new TestAuthority();
    try {
      const { cert, key } = authority.issue('peer', {
        ...forLoopback,
        usages: ['server', 'client'],
      }).identity;
      [first, second] = await etcdMachines('synod', directory.path, 'https://127.0.0.1');
      await growCluster(
        [first, second],
        `--peer-cert-file=${cert}`,
        `--peer-key-file=${key}`,
        `--peer-trusted-ca-file=${authority.ca}`,
        '--peer-client-cert-auth',
      );
      await first.wipe();
      await first.start('--peer-cert-allowed-cn=other').logs('tls-handshake-failed');
      await first.serves();
      await write(first, 'new');
      await first.stop();
      await expectRefusal(first.start(), 78, bothRemedies);
    } finally {
      await authority.remove();
    }
  });

  it('keep a forced cluster running when the address of an old peer is added', async () => {
    await growCluster([first, second]);
    await write(first, 'old');
    await first.stop();
    await first.start('--force-new-cluster').serves();
    await reserve(first, second);
    await first.logs('rejected by replica');
    expect(await keysAt(first)).to.deep.equal(['old']);
  });

  it('keep a cluster running that was restored twice, although the old peer has its id', async () => {
    const file = join(directory.path, 'backup');
    await growCluster([first]);
    await write(first, 'saved');
    await first.save(file);
    await first.restore(file, [first]);
    await first.start().serves();
    await addLastVoter([first, second]);
    await write(first, 'lost');
    await first.restore(file, [first]);
    await first.start().logs('peer-message-refused');
    await first.serves();
    await reserve(first, second);
    await first.logs('rejected by replica');
    expect(await keysAt(first)).to.deep.equal(['saved']);
    expect((await first.members())[1]).to.include({ name: '' });
  });

  it('stop a wiped first member of a restored cluster, unless it has another token', async () => {
    const file = join(directory.path, 'backup');
    await growCluster([first]);
    await write(first, 'saved');
    await first.save(file);
    for (const machine of [first, second]) await machine.restore(file, [first, second]);
    second.start();
    await first.configure('new', [first]).start().logs('member-published');
    await keysAt(second);
    await first.wipe();
    await expectRefusal(first.start(), 78, bothRemedies);
    await first.wipe();
    await first.start('--initial-cluster-token=other').logs('peer-message-refused');
    expect(await keysAt(first)).to.deep.equal([]);
  });

  it('stop a wiped first member of a restored cluster that starts before a later member', async () => {
    const file = join(directory.path, 'backup');
    await growCluster([first]);
    await write(first, 'saved');
    await first.save(file);
    await first.restore(file, [first]);
    await first.start().logs('member-published');
    await addLastVoter([first, second]);
    await keysAt(second);
    await second.stop();
    await first.wipe();
    await first.start().serves();
    await second.start().process.until('the first member exits', () => first.process.exit !== undefined);
    await expectRefusal(first, 78, bothRemedies);
  });

  it('keep a restored member running until its old peer is restored too', async () => {
    const file = join(directory.path, 'backup');
    const both = [first, second];
    await Promise.all(both.map((machine) => machine.configure('new', both).start().serves()));
    await write(first, 'saved');
    await first.save(file);
    await first.restore(file, both);
    await first.start().logs('rejected by replica');
    await second.restore(file, both);
    second.start();
    expect(await keysAt(first)).to.deep.equal(['saved']);
  });

  it('say what to do when only two of three restored members run', async () => {
    const file = join(directory.path, 'backup');
    const advice = 'only after all 3 members have started once';
    await growCluster([first]);
    await write(first, 'saved');
    await first.save(file);
    for (const machine of [first, second])
      expect(await machine.restore(file, [first, second, third])).to.include(advice);
    await Promise.all([first, second].map((machine) => machine.start().logs(advice)));
    expect(await first.isHealthy()).to.equal(false);
    for (const machine of [first, second]) await machine.restore(file, [first, second]);
    first.start();
    expect(await keysAt(second.start())).to.deep.equal(['saved']);
  });
});
