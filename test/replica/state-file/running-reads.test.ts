import { expect } from 'chai';
import { KeyValueApi } from '../../../src/api/etcd/kv.js';
import type { EncodedReply } from '../../../src/api/etcd/range-encoding.js';
import { etcdFile } from '../../../src/etcd-data/export.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { ReadExpired } from '../../../src/runtime/table.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import type { KeyValueStateMachine } from '../../../src/state/machine.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { range, reads, txn } from '../../api/etcd/etcd-client.js';
import { putting, transaction } from '../../state/driven-state.js';
import { everything, instantClock, PairedStates } from './paired-states.js';

const viewOf = (state: KeyValueStateMachine) => new ReadView(state, instantClock);
const identity = { clusterId: 'test', replica: replicaId(1), round: 1 };
const apiOf = (state: KeyValueStateMachine) =>
  new KeyValueApi({ view: () => viewOf(state), identity }, instantClock);

type Read = (state: KeyValueStateMachine) => AsyncGenerator<Uint8Array> | Generator<Uint8Array>;

const readers: Record<string, Read> = {
  async *"a backup in etcd's format"(state) {
    for await (const { bytes } of etcdFile(state.snapshot().view, instantClock)) yield bytes;
  },
  *"a transfer or a backup in Synod's format"(state) {
    for (const chunk of state.snapshot().steps!()) if (chunk !== undefined) yield chunk;
  },
  async *'a list'(state) {
    yield* (await apiOf(state).range(range('k', 'l')).respond(viewOf(state), 0)).parts;
  },
  'a streamed list': (state) =>
    apiOf(state).rangeStream(range('k', 'l'), async (task) => task.respond(viewOf(state), 0)),
  async *'the response of a transaction'(state) {
    const task = apiOf(state).txn(txn([], [reads('k', 'l')]), 128);
    if (task.kind === 'read') yield* ((await task.respond(viewOf(state), 0)) as EncodedReply).parts;
  },
};

async function filled() {
  const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 100_000);
  for (let number = 0; number < 10; number += 1)
    pair.run(transaction(putting(`key ${number}`, 'x'.repeat(30_000))));
  await pair.keeper.commit();
  return pair;
}

async function freeAll(pair: PairedStates) {
  pair.run(transaction({ kind: 'delete', range: everything }));
  pair.run(transaction(putting('later')));
  pair.run({ kind: 'compact', revision: pair.store.revision });
  await pair.keeper.defragment();
}

async function afterFirstPart(parts: ReturnType<Read>, interrupt?: () => Promise<void>) {
  await parts.next();
  await interrupt?.();
  const rest = [];
  for await (const part of parts) rest.push(part);
  return Buffer.concat(rest);
}

describe('a compaction and a defragmentation', () => {
  for (const [name, read] of Object.entries(readers)) {
    it(`do not end ${name}, and free the space after it`, async () => {
      const pair = await filled();
      const expected = await afterFirstPart(read(pair.state));
      const actual = await afterFirstPart(read(pair.state), () => freeAll(pair));
      expect(actual.equals(expected)).to.equal(true);
      await pair.keeper.defragment();
      expect(pair.files.current!.table.fileBytes).to.be.below(30_000);
    });
  }

  it('end a read that has paused for two periods', async () => {
    const pair = await filled();
    const outcome = await afterFirstPart(readers['a list']!(pair.state), async () => {
      await pair.sweep();
      await freeAll(pair);
    }).catch((error: unknown) => error);
    expect(outcome).to.be.instanceOf(ReadExpired);
  });
});
