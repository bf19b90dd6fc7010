import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../../src/runtime/random.js';
import { failure, put, puts, range, reads, remove, txn, type EtcdClient } from '../etcd/etcd-client.js';
import { eventually, watchStream, withGroups } from './three-groups.js';

/** Brings the group of a key well ahead of the others, and returns its revision. */
async function lead(client: EtcdClient, key: string) {
  for (let count = 0; count < 8; count += 1) await client.put(put(key, 'ahead'));
  return (await client.put(put(key, 'ahead'))).header!.revision;
}

describe('reads over several groups', () => {
  it('return what one group returns, with any options', () =>
    withGroups(async (groups, at) => {
      const [client, random] = [at(3), seededRandom(1)];
      await groups.move('t/', 1);
      const key = () => `t/${'abcde'[random.below(5)]!}/${random.below(6)}`;
      const { ID } = await client.leaseGrant({ TTL: 600n, ID: 0n });
      const revisions = [0n];
      for (let count = 0; count < 50; count += 1)
        revisions.push(
          (await client.put(put(key(), `${random.below(5)}`, { lease: count % 3 ? 0n : ID }))).header!
            .revision,
        );
      const sometimes = () => (random.below(4) === 0 ? revisions[random.below(revisions.length)]! : 0n);
      const requests = Array.from({ length: 120 }, (_, index) =>
        range(index % 2 ? key() : 't', index % 3 ? '\0' : key(), {
          limit: BigInt(random.below(12)),
          revision: sometimes(),
          minModRevision: sometimes(),
          keysOnly: index % 5 === 0,
          countOnly: index % 11 === 0,
          ...(random.below(2) === 0 && { sortOrder: random.below(3), sortTarget: random.below(5) }),
        }),
      );
      const readAll = () =>
        Promise.all(requests.map(async (request) => ({ ...(await client.range(request)), header: 0 })));
      const expected = await readAll();
      for (const [prefix, group] of [
        ['t/a/', 2],
        ['t/b/', 3],
        ['t/d/', 2],
      ] as const)
        await groups.move(prefix, group);
      expect(await readAll()).to.deep.equal(expected);
    }));

  it('close a revision that another group has reached, and no other', () =>
    withGroups(async (groups, at) => {
      const client = at(1);
      const uses = [
        (revision: bigint) => client.range(range('plain', '', { revision })),
        (revision: bigint) => client.txn(txn([], [reads('plain', '', { revision }), puts('other', '')])),
        (revision: bigint) => client.compact({ revision, physical: false }),
        (revision: bigint) =>
          watchStream(groups, client).create('plain', '', { startRevision: revision + 1n }),
      ];
      for (const [index, use] of uses.entries()) {
        expect(await failure(use(2n ** 50n))).to.include(index < 3 ? 'future revision' : 'no error');
        const revision = await lead(client, 't/a/1');
        await use(revision);
        expect(Number((await client.put(put('plain', ''))).header!.revision)).to.be.within(
          Number(revision),
          2 ** 30,
        );
      }
      for (const options of [{}, { limit: 1n }]) {
        const revision = await lead(client, 't/a/1');
        expect((await client.range(range('t', '', options))).header!.revision).to.equal(revision);
      }
    }));

  it('report the progress of each watch by itself', () =>
    withGroups(async (groups, at) => {
      const stream = watchStream(groups, at(1));
      await Promise.all([
        stream.create('t/a/2', '', { watchId: 7n }),
        stream.create('plain', '', { watchId: 8n }),
      ]);
      expect(stream.responses.map(({ watchId }) => watchId)).to.deep.equal([7n, 8n]);
      const revision = await lead(at(2), 't/a/1');
      const [first, second] = await stream.progress(2);
      expect([first!.watchId, second!.watchId, second!.header!.revision]).to.deep.equal([8n, 7n, revision]);
    }));

  it('replay a long history in order after moves, from the compacted revision, for a slow client', () =>
    withGroups(async (groups, at) => {
      const client = at(1);
      await client.put(put('t/a/gone', ''));
      const { revision } = (await client.deleteRange(remove('t/a/gone'))).header!;
      await client.compact({ revision, physical: false });
      const live = watchStream(groups, at(3));
      await live.create('t/', 't0', { startRevision: revision });
      live.call.pause();
      const written = [revision];
      for (let count = 0; count < 40; count += 1)
        written.push(
          (await client.put(put(`t/${'ab'[count % 2]!}/${count % 6}`, `${count}`.padEnd(250_000)))).header!
            .revision,
        );
      await groups.move('t/', 3);
      const late = watchStream(groups, at(2));
      await late.create('t/', 't0', { startRevision: revision });
      live.call.resume();
      const last = (await client.put(put('t/last', ''))).header!.revision;
      written.push(last);
      for (const stream of [live, late]) {
        const events = await stream.eventsThrough(last);
        expect(events.map(({ kv }) => kv!.modRevision)).to.deep.equal(
          written.sort((one, other) => Number(one - other)),
        );
        for (const { kv, prevKv } of events)
          expect(prevKv && Number(prevKv.value)).to.equal(
            kv!.version > 1n ? Number(kv!.value) - 6 : undefined,
          );
      }
      await late.create('t/', 't0', { startRevision: revision - 1n });
      await late.events(Infinity);
      expect(late.responses.at(-1)).to.include({ canceled: true, compactRevision: revision });
    }));

  it('wait for a group that is down, and write nothing when idle', () =>
    withGroups(async (groups, at) => {
      const stream = watchStream(groups, at(1));
      await stream.create('t/', 't0');
      await groups.stop(2);
      const { header } = await at(1).put(put('t/b/1', ''));
      expect(await failure(at(3).range(range('t/', 't0')))).to.match(/^UNAVAILABLE/);
      expect(await stream.events(0)).to.be.empty;
      await groups.start(2);
      expect(await stream.events(1)).to.have.length(1);
      const third = at(3);
      await eventually(
        'group 3 is level',
        async () => (await third.status({})).header!.revision === header!.revision,
      );
      const steps: string[] = [];
      groups.onStep = (_, step) => steps.push(step);
      await sleep(1500);
      expect(steps).to.be.empty;
    }));
});
