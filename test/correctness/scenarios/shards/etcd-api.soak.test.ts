import { expect } from 'chai';
import { ElectionService as election } from '../../../../gen/v3electionpb/v3election.js';
import { LockService } from '../../../../gen/v3lockpb/v3lock.js';
import { range } from '../../../api/etcd/etcd-client.js';
import { etcdAt, eventually, watchStream } from '../../../api/shards/three-groups.js';
import { keys, replicated, shardScenario } from './lab.js';

/** Each of the five prefixes passes through all groups twice. */
const moveCount = 30;

describe('the etcd API over three groups', () => {
  shardScenario(
    `a watch, a paged list, a lock with waiters and an election last through ${moveCount} moves`,
    async (groups) => {
      await groups.join(2, 3);
      // These clients do not retry, and a write to keys that move for longer than 2 s fails.
      await groups.settled();
      const [clients, clerk] = [
        groups.numbers.map((group) => etcdAt(groups)(group, {}, 600_000)),
        groups.clerk(),
      ];
      const listed = Array.from({ length: moveCount }, (_, index) => `${index % 4}/listed/${index}`).sort();
      await Promise.all(listed.map((key) => clerk.put(key, 'old')));
      const lease = async () => BigInt(await clerk.leases.grant(600));
      const holders: Buffer[] = [];
      const locks = clients.map(async (client) =>
        holders.push(
          (await client.unary(LockService.lock)({ name: Buffer.from('4/lock'), lease: await lease() })).key,
        ),
      );
      const allLocked = Promise.all(locks);
      const name = Buffer.from('4/election');
      const campaign = async (index: number, value: string) =>
        (
          await clients[index]!.unary(election.campaign)({
            name,
            lease: await lease(),
            value: Buffer.from(value),
          })
        ).leader;
      const leader = await campaign(1, 'first');
      const successor = campaign(2, 'second');
      const observed = clients[0]!.stream(election.observe, { name });
      const expectObserved = async (value: string) =>
        expect((await observed.next()).value)
          .to.have.nested.property('kv.value')
          .that.deep.equals(Buffer.from(value));
      await expectObserved('first');
      const watch = watchStream(groups, clients[1]!);
      await watch.create('0', '4');
      const { revision } = (await clients[2]!.range(range('0', '4'))).header!;

      for (const [index, key] of listed.entries()) {
        const prefix = `${index % 5}/`;
        const [, , page] = await Promise.all([
          groups.move(prefix, 1 + ((await groups.ownerOf(prefix)) % 3)),
          clerk.put(listed.at(-1 - index)!, 'new'),
          clients[index % 3]!.range(range(`${listed[index - 1] ?? '0'}\0`, '4', { revision, limit: 1n })),
        ]);
        expect([page.kvs[0]!.key, page.kvs[0]!.value, page.count].join()).to.equal(
          `${key},old,${moveCount - index}`,
        );
        if (index % 4 > 0) continue;
        await clients[index % 3]!.unary(election.proclaim)({ leader, value: Buffer.from(key) });
        await expectObserved(key);
      }

      const events = await watch.events(moveCount);
      expect(events.map(({ kv, prevKv }) => [kv!.key, prevKv!.value].join()).sort()).to.deep.equal(
        listed.map((key) => `${key},old`).sort(),
      );
      const revisions = events.map(({ kv }) => Number(kv!.modRevision));
      expect(revisions).to.deep.equal(revisions.toSorted((one, other) => one - other));
      for (const [index, client] of clients.entries()) {
        await Promise.race([
          allLocked,
          eventually(`${index + 1} clients have had the lock`, () => holders.length > index),
        ]);
        expect(holders).to.have.length(index + 1);
        await client.unary(LockService.unlock)({ key: holders[index]! });
      }
      await clients[0]!.unary(election.resign)({ leader });
      await Promise.all([successor, allLocked]);
      await expectObserved('second');
      await observed.return(undefined);
    },
    { groups: 3, replicas: replicated, optionsOf: () => ({ electionTimeoutMs: 1000 }) },
  );

  shardScenario(
    'a lease in three groups is revoked during a freeze, and expires while a group is down',
    async (groups) => {
      await groups.join(2, 3);
      await groups.settled();
      const clerk = groups.clerk();
      const attach = async (ttlSeconds: number) => {
        const leaseId = await clerk.leases.grant(ttlSeconds);
        await Promise.all(
          keys.map((put) => clerk.transaction({ then: [{ put, value: 'leased', leaseId }] })),
        );
        return leaseId;
      };
      const id = await attach(600);
      const frozen = new Promise<void>((resolve) => {
        groups.onStep = (_, step) => {
          if (step !== 'shard-freeze') return;
          groups.isLost = (from, to) => from === 2 && to === 3;
          groups.onStep = () => undefined;
          resolve();
        };
      });
      await groups.beginMove(
        (await groups.query()).shards.find(({ group }) => group === 2)!.start.toString(),
        3,
      );
      await frozen;
      await clerk.leases.revoke(id);
      for (const key of keys) expect(await clerk.get(key)).to.equal('');
      await eventually('the move loses a frame', () => groups.brokenStreams > 0);
      groups.isLost = () => false;
      await groups.settled();
      const ID = BigInt(await attach(8));
      expect(groups.replicas(3)[0]?.status().keyCount, 'leased keys in group 3').to.be.above(0);
      await groups.stop(3);
      const renewals = await etcdAt(groups)(1).leaseKeepAlive([{ ID }]);
      expect(renewals, 'the lease outlives group 3').to.have.nested.property('[0].TTL', 8n);
      await groups.expectKeyCounts([0, 0]);
      await groups.start(3);
      await groups.expectKeyCounts([0, 0, 0]);
    },
    { groups: 3 },
  );
});
