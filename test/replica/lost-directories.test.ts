import { expect } from 'chai';
import { SimulatedCluster } from '../support/simulated-cluster.js';
import { seed } from '../support/run-settings.js';

describe('a replica that restarts without its promises', () => {
  let cluster: SimulatedCluster;

  beforeEach(async () => {
    cluster = await SimulatedCluster.start({ engine: 'paxos', seed });
    await write();
  });

  const write = async (): Promise<void> => {
    const clerk = cluster.clerk();
    for (let number = 0; number < 20; number += 1) await cluster.run(clerk.put('key', String(number)));
  };
  const crashAll = (): void => {
    for (const id of cluster.ids) cluster.crash(id);
  };
  /** Why replica 1 refuses to run. */
  const refusal = async (): Promise<string | undefined> => {
    const machine = cluster.machine(1);
    await cluster.until(() => machine.retiredReason !== undefined && machine.process === undefined, 10_000);
    return machine.retiredReason;
  };

  it('is refused when its directory is lost, also after the others have lost power', async () => {
    crashAll();
    cluster.machine(1).replaceDisk();
    cluster.machine(1).injectedFaults.add('lost-directory');
    cluster.boot(...cluster.ids);
    expect(await refusal()).to.match(/^UnknownIncarnation/);
  });

  it('is refused when its directory is a copy from two starts ago', async () => {
    const copy = cluster.machine(1).disk.clone();
    for (let start = 0; start < 2; start += 1) {
      await write();
      cluster.crash(1);
      cluster.boot(1);
      await write();
      await cluster.until(() => cluster.isConverged);
    }
    crashAll();
    cluster.machine(1).replaceDisk(copy);
    cluster.machine(1).injectedFaults.add('damaged');
    // The monitors would find the lost votes before the replica has compared its log with its peers.
    cluster.checksInvariants = false;
    cluster.boot(...cluster.ids);
    expect(await refusal()).to.match(/^StorageDamage: .* an old copy/);
  });

  it('serves again when its directory is complete', async () => {
    crashAll();
    cluster.boot(...cluster.ids);
    await write();
    await cluster.until(() => cluster.isConverged);
  });
});
