import { expect } from 'chai';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../../gen/mvccpb/kv.js';
import { KVServiceService as texts } from '../../../gen/synod/kv/v1/kv.js';
import { put, range, remove } from '../etcd/etcd-client.js';
import { withGroups } from './three-groups.js';
import { unreadCalls } from './unread-calls.js';

const entries = ['t/a/1', 't/a/2', 't/a/3', 't/a/4', 't/b/1'].map((key) => ({
  key,
  value: key.repeat(130_000),
}));
const ofGroupTwo = entries.slice(0, 4);

function expectEntries(actual: readonly Pick<KeyValue, 'key' | 'value'>[], expected: typeof entries) {
  expect(actual.map(({ key }) => String(key))).to.deep.equal(expected.map(({ key }) => key));
  expect(
    actual.every(({ value }, index) => String(value) === expected[index]!.value),
    'the values',
  ).to.equal(true);
}

describe('long responses of other groups', () => {
  const options = { stateMemoryBytes: 2 ** 20 };

  it('reach their clients whole', () =>
    withGroups(async (groups, at) => {
      const client = at(1);
      for (const { key, value } of entries) await client.put(put(key, value));
      expectEntries((await client.range(range('t/a/', 't/a0'))).kvs, ofGroupTwo);
      expectEntries((await client.range(range('t/', 't0', { sortOrder: 2 }))).kvs, entries.toReversed());
      const body = JSON.stringify({ key: btoa('t/a/'), range_end: btoa('t/a0') });
      const response = await fetch(`http://${groups.endpoints(1)[0]}/v3/kv/range`, {
        method: 'POST',
        body,
      });
      const { kvs } = (await response.json()) as { kvs: typeof entries };
      const decoded = (text: string) => Buffer.from(text, 'base64');
      expectEntries(
        kvs.map(({ key, value }) => ({ key: decoded(key), value: decoded(value) })),
        ofGroupTwo,
      );
      const { key, value } = entries[0]!;
      expect((await groups.call(texts.get, { key })).value === value).to.equal(true);
      const { previousValue } = await groups.call(texts.putHash, { key, value: '', session: undefined });
      expect(previousValue === value).to.equal(true);
      const { prevKvs } = await client.deleteRange({ ...remove('t/a/2', 't/a0'), prevKv: true });
      expectEntries(prevKvs, ofGroupTwo.slice(1));
    }, options));

  it('stay with their owner while a client does not read, and other clients are served', () =>
    withGroups(async (groups, at) => {
      const client = at(1);
      for (const { key, value } of entries) await client.put(put(key, value));
      groups.responseBytes = 0;
      await groups.owned(unreadCalls(groups.endpoints(1)[0]!, KVService.range, range('t/a/', 't/a0'), 40))
        .begun;
      expectEntries((await client.range(range('t/a/', 't/a0'))).kvs, ofGroupTwo);
      expect(groups.responseBytes).to.be.within(2 * 2 ** 20, 20 * 2 ** 20 - 1);
    }, options));
});
