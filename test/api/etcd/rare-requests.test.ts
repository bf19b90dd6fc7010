import { expect } from 'chai';
import {
  RangeRequest_SortTarget as SortTarget,
  RangeResponse,
  RangeStreamResponse,
  TxnResponse,
  type TxnRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../../gen/mvccpb/kv.js';
import type { Task } from '../../../src/api/call/task.js';
import { KeyValueApi } from '../../../src/api/etcd/kv.js';
import type { EncodedReply } from '../../../src/api/etcd/range-encoding.js';
import { errorMessage } from '../../../src/runtime/errors.js';
import { defaultRequestLimits } from '../../../src/state/limits.js';
import type { StoreOperation } from '../../../src/state/mvcc/operation.js';
import { run } from '../../state/mvcc/at-once.js';
import type { Outcome } from '../../../src/state/mvcc/transaction.js';
import { nested, put, puts, range, reads, remove, removes, txn } from './etcd-client.js';
import { WatchedStore } from './watched-store.js';

const show = (kvs: readonly KeyValue[] = []): string[] =>
  kvs.map(
    ({ key, value, version, lease }) => `${String(key)}=${String(value)} version ${version} lease ${lease}`,
  );

const partsOf = (response: Uint8Array | EncodedReply) =>
  response instanceof Uint8Array ? [response] : [...response.parts];

/** Rare requests for which the differential test has shown what etcd does. */
describe('the KV service', () => {
  let store: WatchedStore;
  let api: KeyValueApi;

  async function complete<Response>(task: Task<Response>): Promise<Response> {
    if (task.kind === 'read') return task.respond(store.view(), store.versions.revision);
    if (task.kind !== 'change') throw new Error(`unexpected task ${task.kind}`);
    return task.respond(run(store.versions, task.operation as StoreOperation) as Outcome);
  }

  /** Returns the keys that the last operation has read. */
  async function lastRead(request: TxnRequest): Promise<string[]> {
    const { response } = TxnResponse.decode(
      Buffer.concat(partsOf(await complete(api.txn(request, defaultRequestLimits.operations)))),
    ).responses.at(-1)!;
    return show(response?.$case === 'responseRange' ? response.value.kvs : undefined);
  }

  beforeEach(async () => {
    store = new WatchedStore();
    api = new KeyValueApi(store, store.clock);
    store.run({ kind: 'grant-lease', id: '7', ttlSeconds: 60 });
    await complete(api.put(put('a', '2', { lease: 7n })));
    await complete(api.put(put('b', '1')));
  });

  for (const [name, call] of Object.entries({
    'a range in a transaction': () =>
      complete(api.txn(txn([], [reads('k', 'l')]), defaultRequestLimits.operations)),
    'a range in a nested transaction': () =>
      complete(api.txn(txn([], [nested([], [reads('k', 'l')])]), defaultRequestLimits.operations)),
    'a deletion in a transaction': () =>
      complete(api.txn(txn([], [removes('k', 'l', true)]), defaultRequestLimits.operations)),
    'a deletion': () => complete(api.deleteRange(remove('k', 'l', true))),
  })) {
    it(`encodes the keys of ${name} in parts`, async () => {
      store.put(...Array.from({ length: 1000 }, (_, index) => [`k${index}`, 'v'.repeat(1000)] as const));
      const parts = partsOf(await call());
      expect(Buffer.concat(parts).length).to.be.above(1_000_000);
      expect(Math.max(...parts.map(({ length }) => length))).to.be.below(70_000);
    });
  }

  it('returns leases with keys_only, however it sorts', async () => {
    for (const [sortTarget, expected] of [
      [SortTarget.VALUE, ['b= version 1 lease 0', 'a= version 1 lease 7']],
      [SortTarget.MOD, ['a= version 1 lease 7', 'b= version 1 lease 0']],
      [SortTarget.KEY, ['a= version 1 lease 7', 'b= version 1 lease 0']],
    ] as const) {
      const options = { keysOnly: true, sortTarget };
      const { parts } = await complete(api.range(range('a', 'z', options)));
      expect(show(RangeResponse.decode(Buffer.concat([...parts])).kvs)).to.deep.equal(expected);
      expect(await lastRead(txn([], [reads('a', 'z', options)]))).to.deep.equal(expected);
    }
  });

  it('streams a range that has a sort target but no sort order', async () => {
    const kvs: KeyValue[] = [];
    for await (const message of api.rangeStream(range('a', 'z', { sortTarget: SortTarget.VALUE }), complete))
      kvs.push(...RangeStreamResponse.decode(message).rangeResponse!.kvs);
    expect(show(kvs)).to.deep.equal(['b=1 version 1 lease 0', 'a=2 version 1 lease 7']);
  });

  it('lets a transaction delete a range without an end and put keys into it', async () => {
    const replacement = txn([], [removes('\0', '\0'), puts('a', '3'), reads('a', 'z')]);
    expect(await lastRead(replacement)).to.deep.equal(['a=3 version 1 lease 0']);
    expect([...store.versions.leases.keys('7')]).to.deep.equal([]);
  });

  it('rejects a put into a deleted range that has an end, or if the put keeps a part of the key', async () => {
    const keepsValue = puts('a', '', { ignoreValue: true });
    for (const operations of [
      [removes('a', 'z'), puts('a', '3')],
      [removes('a', '\0'), keepsValue],
      [removes('a', '\0'), puts('a', '3', { ignoreLease: true })],
      [removes('a', '\0'), nested([], [puts('a', '3')], [keepsValue])],
    ]) {
      expect(await lastRead(txn([], operations)).catch(errorMessage)).to.include('duplicate key');
    }
  });
});
