import type { StoreRecorder } from '../../check/versioned/recorder.js';
import { StoreWorkload } from '../../check/versioned/workload.js';
import type { ReplicaConnection } from '../../client/endpoints/endpoint-selector.js';
import { ClerkError } from '../../client/errors.js';
import { RoundRobinSelector } from '../../client/endpoints/round-robin-selector.js';
import type { CallReason } from '../../rpc/call-error.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';
import { newStoreClient } from '../store-client.js';
import { unitPrefix } from './monitor.js';

const expectedReasons: readonly (CallReason | undefined)[] = [
  undefined,
  'REVISION_COMPACTED',
  'QUOTA_EXCEEDED',
];

/** Runs transactions and reads of the past on a unit that moves, until the signal aborts. */
export async function runUnitClient(
  simulation: Simulation,
  { name, clock }: SimulatedProcess,
  connections: readonly ReplicaConnection[],
  recorder: StoreRecorder,
  ended: CancelSignal,
): Promise<void> {
  const random = simulation.randomFor(name);
  const store = newStoreClient(
    new RoundRobinSelector(connections, random),
    clock,
    random,
    new Cancellation(),
  );
  const workload = new StoreWorkload({ random, prefix: unitPrefix, client: name });
  const revisions: number[] = [];
  const limits = { timeoutMs: 4000 };
  while (!ended.aborted) {
    const operation = workload.next();
    try {
      if (operation.kind === 'query') {
        const revision = operation.query.revision && revisions.at(-1 - random.below(8));
        const { entries } = await recorder.query(
          name,
          store,
          { ...operation.query, keysOnly: false, revision },
          limits,
        );
        for (const entry of entries) workload.learn(entry.key, entry.revision, entry.value);
      } else revisions.push((await recorder.transact(name, store, operation.transaction, limits)).revision);
      simulation.counters.add('shards: calls on a unit');
    } catch (error) {
      if (!(error instanceof ClerkError) || !expectedReasons.includes(error.reason))
        simulation.reportViolation('clients receive valid errors', String(error));
    }
    await clock.sleep(random.between(0, 400));
  }
}
