import { expect } from 'chai';
import { RangeResponse, RangeStreamResponse, type RangeRequest } from '../../../gen/etcdserverpb/rpc.js';
import { KeyValueApi } from '../../../src/api/etcd/kv.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { ReadExpired } from '../../../src/runtime/table.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import type { KeyValueStateMachine } from '../../../src/state/machine.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { MemoryBudget } from '../../../src/state/reads/request-memory.js';
import { everything, instantClock, PairedStates } from '../../replica/state-file/paired-states.js';
import { putting, transaction } from '../../state/driven-state.js';
import { range } from './etcd-client.js';

const keyCount = 4000;
const keyOf = (number: number) => `key ${10_000 + number}`;

/** Each third key is of a later revision, and some hundred in a row are deleted. */
async function filled() {
  const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 100_000);
  const puts = Array.from({ length: keyCount }, (_, at) => putting(keyOf(at), 'v'.repeat(at % 300)));
  pair.run({ kind: 'compact', revision: 1 });
  pair.run(transaction(...puts));
  pair.run(transaction({ kind: 'delete', range: { key: keyOf(2000), end: keyOf(2800) } }));
  await pair.keeper.commit();
  pair.run(transaction(...puts.filter((_, at) => at % 3 === 0 && (at < 2000 || at > 2800))));
  return pair;
}

/** Its requests can hold a third of the keys. */
function apiOf(state: KeyValueStateMachine) {
  const view = () => new ReadView(state, instantClock, new MemoryBudget(500_000, instantClock));
  const identity = { clusterId: 'test', replica: replicaId(1), round: 1 };
  return { api: new KeyValueApi({ view, identity }, instantClock), view };
}

function listOf(state: KeyValueStateMachine, options: Partial<RangeRequest> = {}) {
  const { api, view } = apiOf(state);
  return Promise.resolve(api.range(range('k', 'l', options)).respond(view(), 0));
}

async function streamOf(state: KeyValueStateMachine) {
  const { api, view } = apiOf(state);
  const responses = [];
  for await (const message of api.rangeStream(range('k', 'l'), async (task) => task.respond(view(), 0)))
    responses.push(RangeStreamResponse.decode(message).rangeResponse!);
  return [responses.flatMap(({ kvs }) => kvs), responses.at(-1)!.count];
}

describe('a long list of a state file', () => {
  it('equals that of a store in memory, although its keys exceed the memory of a request', async () => {
    const pair = await filled();
    const variants: Partial<RangeRequest>[] = [
      {},
      { keysOnly: true },
      { revision: 2n },
      { minModRevision: 4n },
      { maxModRevision: 3n, limit: 1500n },
      ...[1023n, 1024n, 1025n, 1026n, 3199n, 3200n].map((limit) => ({ limit })),
    ];
    for (const options of variants) {
      const [stored, expected] = [await listOf(pair.state, options), await listOf(pair.memory, options)];
      const bytes = Buffer.concat([...stored.parts]);
      expect([stored.length, bytes.equals(Buffer.concat([...expected.parts]))]).to.deep.equal([
        bytes.length,
        true,
      ]);
    }
    expect(await streamOf(pair.state)).to.deep.equal(await streamOf(pair.memory));
  });

  it('shows its revision while it is sent, although all keys are deleted and compacted', async () => {
    const pair = await filled();
    const expected = Buffer.concat([...(await listOf(pair.memory)).parts]);
    const parts = [];
    for (const part of (await listOf(pair.state)).parts) {
      parts.push(part);
      pair.run(transaction({ kind: 'delete', range: everything }));
      pair.run(transaction(putting(keyOf(3999 - parts.length), 'new')));
      pair.run({ kind: 'compact', revision: pair.store.revision });
      await pair.keeper.commit();
      if (part.length > 0) pair.store.backend.expireHolds();
    }
    expect(RangeResponse.decode(Buffer.concat(parts))).to.deep.equal(RangeResponse.decode(expected));
  });

  it('fails instead of ending short if its client pauses until the revision is deleted', async () => {
    const pair = await filled();
    // The read of a value would notice it too.
    const parts = (await listOf(pair.state, { keysOnly: true })).parts[Symbol.iterator]();
    while ((parts.next().value as Uint8Array).length > 0);
    pair.run(transaction({ kind: 'delete', range: everything }));
    pair.run(transaction(putting('later', '')));
    pair.run({ kind: 'compact', revision: pair.store.revision });
    await pair.sweep();
    expect(() => [...{ [Symbol.iterator]: () => parts }]).to.throw(ReadExpired);
  });
});
