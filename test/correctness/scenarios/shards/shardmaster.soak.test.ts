import { expect } from 'chai';
import { isDeepStrictEqual } from 'node:util';
import { parseAddress } from '../../../../src/rpc/address.js';
import type { CallError } from '../../../../src/rpc/call-error.js';
import { openChannel, unaryCall } from '../../../../src/rpc/channel.js';
import type { Disk } from '../../../../src/storage/disk.js';
import { shards } from '../../../support/groups.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { begin, expectEven, ownersIn, replicated, shardScenario } from './lab.js';

describe('shardmaster', () => {
  shardScenario(
    'join, leave and move; earlier versions after restarts; the same map everywhere',
    async (groups) => {
      const maps = [await groups.query(), await begin(groups, 2)];
      const expectNext = async (active: number[], staying: number[]) => {
        const [before, map] = [ownersIn(maps.at(-1)!), await groups.settled()];
        expectEven(map, active);
        for (const [shard, owner] of ownersIn(map).entries())
          if (staying.includes(owner) && staying.includes(before[shard]!))
            expect(owner).to.equal(before[shard]);
        maps.push(map);
      };
      await groups.join(3);
      await expectNext([2, 3], [2]);
      await groups.join(4);
      await expectNext([2, 3, 4], [2, 3]);
      await groups.leave(2);
      await expectNext([3, 4], [3, 4]);
      const before = ownersIn(maps.at(-1)!);
      const other = before[5] === 3 ? 4 : 3;
      await groups.move('5', other);
      expect(ownersIn(await groups.query())).to.deep.equal(before.with(5, other));
      await groups.stop(1);
      await groups.start(1);
      for (const group of groups.numbers)
        for (const address of groups.endpoints(group)) {
          for (const map of maps)
            expect(await groups.call(shards.query, { version: map.version }, address)).to.deep.equal(map);
          await until(`${address} has the map`, hangLimitMs, async () => {
            const { map } = await groups.call(shards.locate, { key: Buffer.from('5') }, address);
            return isDeepStrictEqual(map, await groups.query()) || undefined;
          });
        }
    },
    { replicas: replicated },
  );

  shardScenario(
    'concurrent joins and leaves, several at once, and more groups than shards',
    async (groups) => {
      expectEven(await begin(groups, 2, 3), [2, 3]);
      const stayed = await Promise.all(
        [4, 6, 8, 10].map(async (first) => {
          const [stays, leaves] = await groups.join(first, first + 1);
          await groups.leave(leaves!);
          return stays!;
        }),
      );
      expectEven(await groups.settled(), [2, 3, ...stayed]);
      const all = groups.numbers.slice(1);
      await groups.join(...all);
      expectEven(await groups.settled(), all);
      await groups.leave(...all.slice(3));
      expectEven(await groups.settled(), [2, 3, 4]);
    },
    { groups: 13 },
  );

  shardScenario(
    'a change at a follower can be retried if the loads are lost',
    async (groups) => {
      groups.isLost = (from, to, frame) => from === 1 && to === 1 && (frame?.calls.length ?? 0) > 0;
      const reasons = new Set<string>();
      for (const address of groups.endpoints(1)) {
        const split = unaryCall(groups.owned(openChannel(parseAddress(address))), shards.split);
        await split({ keys: [Buffer.from('a')] }, { timeoutMs: hangLimitMs }).catch((error: unknown) =>
          reasons.add((error as CallError).reason),
        );
      }
      expect([...reasons]).to.deep.equal(['NOT_PROPOSED']);
      expect(groups.brokenStreams).to.be.above(0);
    },
    { groups: 1, replicas: 3, optionsOf: () => ({ electionTimeoutMs: 2000 }) },
  );

  // Only the enrolment names group 1. If an earlier write stalled, the new group would never respond, as if its address were wrong.
  let beforeEnrolment: (() => Promise<unknown>) | undefined;
  const wrapDisk = (real: Disk): Disk => ({
    ...real,
    open: async (name, options) => {
      const file = await real.open(name, options);
      const write = async (offset: number, bytes: Uint8Array) => {
        if (Buffer.from(bytes).includes('group-1')) await beforeEnrolment?.();
        await file.write(offset, bytes);
      };
      return { ...file, write };
    },
  });
  for (const stops of [false, true])
    shardScenario(
      `a join can be retried if the new group ${stops ? 'stops' : 'stalls'}`,
      async (groups) => {
        const channel = groups.owned(openChannel(parseAddress(groups.endpoints(1)[0]!)));
        const request = { peerAddresses: [groups.replicas(2)[0]!.peerAddress] };
        const failure = unaryCall(channel, shards.join)(request, { timeoutMs: hangLimitMs }).catch(
          (error: unknown) => error,
        );
        let stopped: Promise<void> | undefined;
        let heldWrites = 0;
        beforeEnrolment = () => {
          heldWrites += 1;
          if (stops) stopped ??= groups.stop(2);
          return failure;
        };
        const error = await failure;
        beforeEnrolment = undefined;
        await stopped;
        expect(heldWrites, 'held writes of the enrolment').to.be.above(0);
        expect(error, String(error)).to.include({ code: 'UNAVAILABLE' });
        await groups.start(2);
        expect(await groups.join(2)).to.deep.equal([2]);
      },
      { groups: 2, optionsOf: (group) => (group === 2 ? { wrapDisk } : {}) },
    );
});
