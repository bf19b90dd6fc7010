import { expect } from 'chai';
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
