import { expect } from 'chai';
import { KVService } from '../../gen/etcdserverpb/rpc.js';
import { ShardServiceService as shards } from '../../gen/synod/shard/v1/shard.js';
import type { EngineName } from '../../src/replica/engine/engine.js';
import { CallError } from '../../src/rpc/call-error.js';
import { mapOf } from '../../src/state/shards/map-versions.js';
import { puts, range, remove, txn } from '../api/etcd/etcd-client.js';
import { SimulatedGroups } from '../support/simulated-groups.js';

const units = ['t/a/', 't/b/', 't/c/', 't/d/'];
/** A replica remembers the count behind a page only if enough keys follow it. */
const keysPerUnit = 40;

/** Reads lists page by page, while keys are written, moved and compacted. Each page must have the keys and the count of the first one's revision. */
export async function pagedListsDuringMoves(engine: EngineName, seed: number): Promise<void> {
  const groups = new SimulatedGroups(engine, seed);
  const { root, control } = groups;
  const clusters = [await groups.start(root), await groups.add('two', 1), await groups.add('three', 1)];
  const random = control.simulation.randomFor('scenario');
  const pick = <Item>(items: readonly Item[]) => items[random.below(items.length)]!;
  await groups.call(root, shards.allow, { prefix: Buffer.from('t/'), depth: 1 });
  const peerAddresses = clusters.slice(1).map(({ machines }) => machines[0]!.host);
  await groups.call(root, shards.join, { peerAddresses });

  const values = new Map<string, string>();
  let [writeCount, compactRevision] = [0, 0n];
  const write = async (keys: readonly string[]) => {
    const value = String((writeCount += 1));
    const operations = keys.map((key) => puts(key, value));
    await groups.call(root, KVService.txn, txn([], operations));
    for (const key of keys) values.set(key, value);
  };
  const anyKey = () => `${pick(units)}${random.below(keysPerUnit + 5)}`;
  const move = async () => {
    await control.until(() => mapOf(groups.latest(root).group.sharding).moves.length === 0);
    const action = { $case: 'group', value: 1 + random.below(3) } as const;
    await groups.call(root, shards.move, { prefix: Buffer.from(pick(units)), action });
    await control.pass(random.between(0, 1500));
  };
  const act = async () => {
    const [draw, key] = [random.below(20), anyKey()];
    if (draw < 8) await move();
    else if (draw < 13) await write([key]);
    else if (draw < 17) {
      await groups.call(root, KVService.deleteRange, remove(key));
      values.delete(key);
    } else if (draw < 18) {
      await write([key]);
      compactRevision = (await groups.call(root, KVService.range, range(key))).header!.revision;
      await groups.call(root, KVService.compact, { revision: compactRevision, physical: false });
    }
  };

  const list = async () => {
    const rest = [...values].sort(([one], [other]) => (one < other ? -1 : 1));
    const limit = 10 + random.below(30);
    for (let [key, revision] = ['t/', 0n]; rest.length > 0;) {
      const request = range(key, 't0', { limit: BigInt(limit), revision });
      const page = await control.run(groups.send(pick(clusters), KVService.range, request));
      if (page instanceof CallError) {
        expect([page.message, revision < compactRevision]).to.deep.equal([
          'etcdserver: mvcc: required revision has been compacted',
          true,
        ]);
        return;
      }
      expect(Number(page.count), `the count from ${key}`).to.equal(rest.length);
      const entries = page.kvs.map((entry) => [String(entry.key), String(entry.value)]);
      expect(entries, `the page from ${key}`).to.deep.equal(rest.splice(0, limit));
      expect(page.more).to.equal(rest.length > 0);
      [key, revision] = [`${entries.at(-1)![0]}\0`, revision || page.header!.revision];
      await act();
    }
  };

  for (const unit of units) await write(Array.from({ length: keysPerUnit }, (_, index) => `${unit}${index}`));
  for (let count = 0; count < 4; count += 1) await list();
}
