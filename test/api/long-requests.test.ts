import { expect } from 'chai';
import { callOf, noMessage } from '../../src/api/call/call.js';
import { taskRunner } from '../../src/api/call/pipeline.js';
import { execute } from '../../src/api/kv/methods.js';
import { realClock } from '../../src/nodejs/clock.js';
import { RequestQueue } from '../../src/replica/queue/request-queue.js';
import type { Frontend } from '../../src/replica/requests/proposal.js';
import type { CallError } from '../../src/rpc/call-error.js';
import { metadataOf } from '../../src/rpc/metadata.js';
import { MemoryPlan } from '../../src/runtime/memory-plan.js';
import { initialAdministration } from '../../src/state/administration.js';
import { defaultRequestLimits } from '../../src/state/limits.js';
import { ReadView } from '../../src/state/reads/read-view.js';
import { MemoryBudget } from '../../src/state/reads/request-memory.js';

/** Returns a function that starts puts of some lengths in one turn. */
function replicaWithHeap(heapMebibytes: number) {
  const budget = new MemoryBudget((heapMebibytes * 2 ** 20) / 4, realClock);
  const tasks = taskRunner({
    frontend: { propose: () => Promise.resolve({ kind: 'put' }) } as unknown as Frontend,
    view: () => new ReadView(undefined, realClock, budget),
    queue: new RequestQueue({ clock: realClock, memoryPlan: new MemoryPlan(heapMebibytes * 2 ** 20) }),
    administration: initialAdministration,
    voting: undefined,
    requestLimits: defaultRequestLimits,
  });
  const context = { metadata: metadataOf({}), connection: {}, signal: new AbortController().signal };
  const call = callOf({ path: '', permission: 'keys' }, undefined, context, noMessage, true);
  const put = (length: number) =>
    execute(
      tasks,
      {
        kind: 'operation',
        operation: { kind: 'put', key: 'k', value: 'v'.repeat(length) },
        session: undefined,
      },
      call,
    ).then(
      ({ kind }) => kind,
      (error: unknown) => (error as CallError).reason,
    );
  return (lengths: number[]) => Promise.all(lengths.map(put));
}

describe('long requests in progress', () => {
  const many = (count: number) => Array<number>(count).fill(2 ** 20 - 7);

  for (const [heapMebibytes, admitted] of [
    [128, 16],
    [256, 24],
  ] as const)
    it(`take ${admitted} MiB of a heap of ${heapMebibytes} MiB, and do not stop short ones`, async () => {
      const putAtOnce = replicaWithHeap(heapMebibytes);
      const expected = [...many(admitted).map(() => 'put'), 'QUEUE_FULL', 'put'];
      expect(await putAtOnce([...many(admitted + 1), 100])).to.deep.equal(expected);
      expect(await putAtOnce(many(1))).to.deep.equal(['put']);
    });
});
