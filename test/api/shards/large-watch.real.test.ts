import { expect } from 'chai';
import { SpanResponse } from '../../../gen/synod/group/v1/group.js';
import { put, puts, remove, txn } from '../etcd/etcd-client.js';
import { watchStream, withGroups } from './three-groups.js';

const keys = Array.from({ length: 100 }, (_, at) => `t/a/${100 + at}`);
const value = 'v'.repeat(20_000);

describe('a watch of a large revision in another group', () => {
  const original = { ...SpanResponse };
  let largestBytes = 0;
  before(() => {
    SpanResponse.decode = (...input) => {
      const response = original.decode(...input);
      largestBytes = Math.max(largestBytes, original.encode(response).finish().length);
      return response;
    };
  });
  after(() => void Object.assign(SpanResponse, original));

  it('fetches it in pages and sends it in one response, also after its keys have moved', () =>
    withGroups(async (groups, at) => {
      const client = at(1);
      const startRevision = (await client.put(put('t/a/0', ''))).header!.revision + 1n;
      const live = watchStream(groups, client);
      await live.create('t', 'u');
      for (const half of [keys.slice(0, 50), keys.slice(50)])
        await client.txn(
          txn(
            [],
            half.map((key) => puts(key, value)),
          ),
        );
      await client.deleteRange(remove('t/a/1', 't/a/2'));
      await client.put(put('t/a/0', value));
      const events = await live.events(201);
      expect(events.map(({ kv }) => String(kv!.key))).to.deep.equal([...keys, ...keys, 't/a/0']);
      expect(events.filter(({ prevKv }) => String(prevKv?.value) === value)).to.have.lengthOf(100);

      await groups.move('t/a/', 3);
      const late = watchStream(groups, client);
      await late.create('t', 'u', { startRevision });
      expect(await late.events(201)).to.deep.equal(events);
      for (const { responses } of [live, late])
        expect(responses.map((response) => response.events.length)).to.deep.equal([0, 50, 50, 100, 1]);
      expect(largestBytes).to.be.within(1, 10 * value.length);
    }));
});
