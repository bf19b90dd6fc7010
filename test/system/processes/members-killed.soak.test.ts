import { expect } from 'chai';
import { hangLimitFlags, runClient } from '../../support/run-client.js';
import { RunningCommand } from './command.js';
import { engineOfRun } from './engines.js';
import { MemberCluster, removedCode } from './member-cluster.js';

describe(`A change of the members (${engineOfRun})`, () => {
  let cluster: MemberCluster;
  beforeEach(async () => {
    cluster = await MemberCluster.start(engineOfRun);
  });
  afterEach(() => cluster.close());

  it('ends after the command, and the replica that it asked, were killed', async () => {
    await cluster.join(4, cluster.addressOf(1));
    const { stdout: status } = await runClient([
      ...['status', '--json', '--endpoints', cluster.addressOf(1)],
    ]);
    const { replicas } = JSON.parse(status) as { replicas: [{ leader: { id: number } | null }] };
    // The replica to be replaced is alive, and the leader if there is one.
    const old = replicas[0].leader?.id ?? 3;
    const others = [1, 2, 3].filter((id) => id !== old);
    const asked = others[0]!;
    const command = new RunningCommand([
      ...['member', 'replace', String(old), '--endpoints', cluster.addressOf(asked), ...hangLimitFlags],
    ]);
    await command.printed('stdout', / will vote starting at slot \d+/);
    command.kill('SIGKILL');
    await cluster.kill(asked);

    expect((await cluster.processOf(old).exited).exit).to.equal(removedCode);
    cluster.startFounder(asked);
    await cluster.serves(...others, 4);
    const { epoch, ids, settled } = await cluster.list();
    expect({ epoch, ids, settled }).to.deep.equal({ epoch: 1, ids: [...others, 4], settled: true });
    // The same command finds nothing left to do.
    expect((await cluster.member('replace', String(old))).exitCode).to.equal(0);
    await cluster.checkWrites();
  });
});
