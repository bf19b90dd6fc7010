import { expect } from 'chai';
import { Group } from '../../gen/synod/shard/v1/state.js';
import type { LocalGroup } from '../../src/replica/shards/local-group.js';
import { MapCopies } from '../../src/replica/shards/map-copies.js';
import { initialAdministration } from '../../src/state/administration.js';
import { changeQuotas } from '../../src/state/quotas/table.js';
import { noResult } from '../../src/state/shards/commands.js';
import { emptyMap } from '../../src/state/shards/map.js';

describe('MapCopies', () => {
  for (const headroomBytes of [0, 1])
    it(`offers the ${headroomBytes ? 'headroom' : 'quotas'} rarely to a group that is not upgraded, and a new map at once`, async () => {
      const groups = [{ ...Group.decode(Buffer.alloc(0)), number: 2, clusterId: 'second' }];
      const sharding = { map: { ...emptyMap, version: 1, groups } };
      const quotas = changeQuotas(
        undefined,
        { prefix: 'a/', isRemoval: false, limitKeys: 1, headroomBytes },
        1,
      );
      const running: Promise<void>[] = [];
      let nowMs = 0;
      let copyCount = 0;
      let isUpgraded = false;
      const local = {
        sharding,
        clock: { now: () => nowMs },
        tasks: { start: (_name: string, run: () => Promise<void>) => running.push(run()) },
        options: { state: { administration: { ...initialAdministration, sharding, quotas } } },
      };
      const copies = new MapCopies(local as unknown as LocalGroup, () => {
        copyCount += 1;
        return Promise.resolve({
          ...noResult,
          hasQuotas: isUpgraded || headroomBytes > 0,
          hasQuotaHeadroom: isUpgraded,
        });
      });
      async function copiesWithin(ms: number): Promise<number> {
        copyCount = 0;
        for (const endMs = nowMs + ms; nowMs < endMs; nowMs += 500) {
          copies.sendDue();
          await Promise.all(running);
        }
        return copyCount;
      }

      expect(await copiesWithin(25_000)).to.equal(3);
      sharding.map = { ...sharding.map, version: 2 };
      expect(await copiesWithin(500)).to.equal(1);
      isUpgraded = true;
      expect(await copiesWithin(60_000)).to.equal(1);
    });
});
