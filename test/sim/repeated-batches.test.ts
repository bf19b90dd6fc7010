import { expect } from 'chai';
import { decodeBatch } from '../../src/replicated-log/wire.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { encodeWrite } from '../../src/state/codec/encoded-write.js';
import { seed } from '../support/run-settings.js';
import { SimulatedCluster } from '../support/simulated-cluster.js';

/** The clients of a random seed are few, so their writes rarely share a batch that is decided twice. */
describe('bursts of writes without a session', () => {
  it('run once, although new leaders decide their batches again', async () => {
    let longCopies = 0;
    const cluster = await SimulatedCluster.start({
      engine: 'omnipaxos',
      seed,
      onApplied(_slot, _commands, results) {
        longCopies += Number(results.filter(({ kind }) => kind === 'refused').length > 1);
      },
    });
    const random = cluster.simulation.randomFor('test');
    const acknowledged: string[] = [];
    const append = (id: number, value: string) =>
      cluster
        .replica(id)
        .frontend.propose(
          {
            kind: 'write',
            write: encodeWrite({ kind: 'append', key: 'k', value: `${value} ` }),
            session: undefined,
            requestId: undefined,
          },
          { signal: new Cancellation(), waitsForLeader: true, waitsForOutcome: true },
        )
        .then(
          () => acknowledged.push(value),
          (error: unknown) => expect(error).to.have.property('reason', 'OUTCOME_UNKNOWN'),
        );

    for (let round = 0; round < 100 && longCopies < 10; round += 1) {
      const writes = Promise.all(
        cluster.ids.flatMap((id) => [1, 2, 3].map((number) => append(id, `${round}.${id}.${number}`))),
      );
      await cluster.pass(random.between(0, 15));
      cluster.isolate(cluster.proposer);
      await cluster.pass(800);
      cluster.heal();
      await cluster.run(writes);
      await cluster.until(() => cluster.isConverged);
    }

    const values = cluster.replica(1).versions.get('k')!.value.split(' ');
    expect(values)
      .to.deep.equal([...new Set(values)])
      .and.include.members(acknowledged);
    expect(longCopies).to.be.at.least(10);
  });
});

describe('an alarm that is raised during an election', () => {
  it('stays cleared, although the new leader decides its batch again', async () => {
    const cluster = await SimulatedCluster.start({
      engine: 'omnipaxos',
      seed,
      network: { delayLimitMs: 1 },
      diskLatency: { syncLimitMs: 1, slowFraction: 0, slowSyncLimitMs: 1 },
    });
    const random = cluster.simulation.randomFor('test');
    const setAlarm = (id: number, isActive: boolean) =>
      cluster
        .replica(id)
        .frontend.propose(
          { kind: 'set-alarm', member: '7', isActive, caller: undefined },
          { signal: new Cancellation(), waitsForLeader: true, waitsForOutcome: true },
        );
    /** The origins of the batches with commands, by slot. */
    const origins: number[] = [];
    /** The others keep each slot while the former leader is cut off. */
    const recordOrigins = (id: number): void => {
      const { log } = cluster.replica(id).engine;
      for (let slot = origins.length; slot <= log.applied!; slot += 1) {
        const value = log.appliedValue(slot);
        const batch = value && decodeBatch(value);
        origins.push(batch?.commands.length ? batch.origin : 0);
      }
    };

    let lateCopies = 0;
    for (let round = 0; round < 100 && lateCopies < 3; round += 1) {
      const leader = cluster.proposer;
      const [distant, near] = cluster.ids.filter((id) => id !== leader) as [number, number];
      recordOrigins(near);
      const first = origins.length;
      cluster.simulation.network.setDistance(cluster.machine(distant).host, 20);
      const commands = setAlarm(distant, true).then(() => setAlarm(near, false));
      // The batch reaches the leader and the near follower, but its origin hears nothing of it.
      cluster.block(leader, distant);
      await cluster.pass(random.between(20, 40));
      cluster.isolate(leader);
      await cluster.run(commands);
      await cluster.pass(100);
      recordOrigins(near);
      cluster.simulation.network.setDistance(cluster.machine(distant).host, 0);
      cluster.heal();
      await cluster.pass(2000);
      await cluster.until(() => cluster.isConverged);
      expect(cluster.replica(1).space.limits.alarms).to.deep.equal([]);
      lateCopies += Number(origins.slice(first).filter(Boolean).join() === [distant, near, distant].join());
    }
    expect(lateCopies).to.equal(3);
  });
});
