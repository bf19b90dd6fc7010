import { expect } from 'chai';
import { Clerk, startReplica, type RunningReplica } from '../../../src/index.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { FaultModel } from '../../correctness/scenarios/fault-model.js';
import { untilAllServe, untilLogsAreIdle } from '../../support/all-serve.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs, isExhaustive, seed } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

const putCount = isExhaustive ? 500 : 200;

describe('A replica after a network partition', () => {
  it('catches up without client requests', async () => {
    const ports = await freePorts(3);
    const peers = ports.map((port, index) => ({ id: index + 1, address: `127.0.0.1:${port}` }));
    const faults = new FaultModel(3, seededRandom(seed));
    const replicas = await Promise.all(
      peers.map(({ id }) =>
        startReplica({
          id,
          peers,
          engine: 'paxos',
          injectFault: faults.injectFaultAt(id - 1),
        }),
      ),
    );
    try {
      await untilAllServe(replicas);
      await untilLogsAreIdle(replicas);
      const before = applied(replicas[2]!);
      faults.partition([0, 1], [2]);
      await putAll(replicas.slice(0, 2).map(({ address }) => address));
      await until(
        'the majority has applied the puts',
        hangLimitMs,
        () => replicas.slice(0, 2).every((replica) => (applied(replica) ?? 0) >= putCount) || undefined,
      );
      expect(applied(replicas[2]!)).to.equal(before);
      faults.tally.check();

      faults.heal();
      await until('the replica catches up', hangLimitMs, () => {
        const slots = replicas.map(applied);
        return slots.every((slot) => slot !== undefined && slot === slots[0]) || undefined;
      });
    } finally {
      await Promise.all(replicas.map((replica) => replica.close()));
    }
  });
});

const applied = (replica: RunningReplica): number | undefined => replica.status().log.applied;

/** Writes sequentially, so that each put has its own slot. */
async function putAll(endpoints: readonly string[]): Promise<void> {
  const clerk = new Clerk({ endpoints });
  try {
    for (let put = 0; put < putCount; put += 1) await clerk.put(`key-${put % 10}`, `value-${put}`);
  } finally {
    await clerk.close();
  }
}
