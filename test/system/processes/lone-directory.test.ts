import { expect } from 'chai';
import { join } from 'node:path';
import { put, range } from '../../api/etcd/etcd-client.js';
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

describe('a directory that was founded alone, under flags that name other members', () => {
  let directory: TemporaryDirectory;
  let first: EtcdMachine;
  let second: EtcdMachine;
  let third: EtcdMachine;
  let all: EtcdMachine[];

  beforeEach(async () => {
    directory = await temporaryDirectory();
    [first, second, third] = await etcdMachines('synod', directory.path);
    all = [first, second, third];
  });
  afterEach(async () => {
    await stopProcesses();
    await directory.remove();
  });

  it('is refused on each of three machines, and the remedy keeps the data of one', async () => {
    await Promise.all(all.map((machine) => growCluster([machine])));
    await write(first, 'kept');
    await stopProcesses();
    for (const machine of all) machine.configure(machine === third ? 'existing' : 'new', all).start();
    for (const machine of all) {
      const { exit, stderr } = await machine.exits();
      expect(exit, stderr).to.equal(78);
      expect(stderr).to.match(/separate store.*move this directory aside.*etcdctl member add/);
    }
    await growCluster([first]);
    await second.wipe();
    await addLastVoter([first, second]);
    expect(await keysAt(second)).to.deep.equal(['kept']);
  });

  it('starts once a member was added, also after a crash, and after that member was removed', async () => {
    await growCluster([first]);
    await first.call((client) => client.memberAdd({ peerURLs: [second.peerUrl], isLearner: false }));
    await first.stop();
    await first.configure('new', all).start().serves();
    await second.configure('existing', [first, second]).start().serves();
    await write(second, 'kept');
    await first.process.stop('SIGKILL');
    expect(await keysAt(first.start())).to.deep.equal(['kept']);
    const { ID } = (await first.members())[1]!;
    await first.process.until('the member is removed', () =>
      first.call((client) => client.memberRemove({ ID })).then(Boolean, () => false),
    );
    await stopProcesses();
    expect(await keysAt(first.start())).to.deep.equal(['kept']);
  });

  it('starts if it was restored or forced', async () => {
    const file = join(directory.path, 'backup');
    await growCluster([first]);
    await write(first, 'kept');
    await first.save(file);
    await second.restore(file, [second]);
    expect(await keysAt(second.configure('new', all).start())).to.deep.equal(['kept']);
    await stopProcesses();
    await first.configure('new', all).start('--force-new-cluster').serves();
    await first.stop();
    expect(await keysAt(first.start())).to.deep.equal(['kept']);
  });

  it('is refused by synod serve with --peers, and with --join while no member responds', async () => {
    const [own, other] = [first, second].map(({ peerUrl }) => new URL(peerUrl).host);
    const serve = (...flags: string[]) =>
      new RunningCommand(['serve', '--listen', first.address, '--data-dir', first.directory, ...flags]);
    const alone = serve('--id=1', `--peers=1=${own}`);
    await alone.printed('stdout', /\n/);
    await alone.stop();
    for (const [flags, reason] of [
      [['--id=1', `--peers=1=${own},2=${other}`], /its members are 1, not/],
      [['--join', other!, '--peer-listen', own!], /separate store.*start without --join/],
    ] as const) {
      const refused = serve(...flags);
      await refused.printed('stderr', reason);
      expect((await refused.exited).exit).to.equal(78);
    }
  });
});
