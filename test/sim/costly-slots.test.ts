import { expect } from 'chai';
import { SimulatedCluster } from '../support/simulated-cluster.js';

for (const engine of ['paxos', 'omnipaxos'] as const) {
  describe(`costly slots of ${engine}`, () => {
    it('run each postponed append once, and answer each postponed get', async () => {
      let postponedCount = 0;
      const world = await SimulatedCluster.start({
        engine,
        reads: 'log',
        slotLimitBytes: 1,
        onApplied: (_slot, _commands, results) => {
          postponedCount += results.filter(
            (result) => 'refusal' in result && result.refusal === 'postponed',
          ).length;
        },
      });
      const clerk = world.clerk();
      const letters = 'abcdefghijklmnopqrstuvwxyz'.split('');
      await world.run(Promise.all(letters.map((letter) => clerk.append('key', letter))));
      const values = await world.run(Promise.all(letters.map(() => clerk.get('key'))));
      for (const value of values) expect(value.split('').sort()).to.deep.equal(letters);
      expect(postponedCount).to.be.above(0);
    });

    it('are committed during the replay at a start', async () => {
      const stateMemoryBytes = 20_000;
      const logLimits = { slots: 1000, bytes: 2 ** 20 };
      const world = await SimulatedCluster.start({ engine, stateMemoryBytes, logLimits });
      const clerk = world.clerk();
      await world.run(clerk.put('key', 'v'.repeat(21_000)));
      const id = world.ids.find((one) => one !== world.proposer)!;
      await world.until(() => world.replica(id).versions.backend.reader.stored !== undefined);
      // The replica goes on recording decisions, but commits no further change.
      void world.replica(id).stateFile!.exclusively(() => new Promise(() => undefined));
      for (let count = 0; count < 30; count += 1) await world.run(clerk.append('key', 'x'));
      await world.pass(1000);
      world.crash(id);
      world.boot(id);
      await world.until(() => world.cluster.replicaOn(world.machine(id)) !== undefined);
      const { revision, backend } = world.replica(id).versions;
      expect(revision).to.be.above(25);
      expect(backend.unstored!.bytes).to.be.below(4 * stateMemoryBytes);
      await world.until(() => world.isConverged);
      expect(new Set(world.ids.map((one) => world.replica(one).digest)).size).to.equal(1);
    });
  });
}
