import { expect } from 'chai';
import { Group } from '../../gen/synod/shard/v1/state.js';
import type { LocalGroup } from '../../src/replica/shards/local-group.js';
import { MapCopies } from '../../src/replica/shards/map-copies.js';
import { initialAdministration } from '../../src/state/administration.js';
import { noResult } from '../../src/state/shards/commands.js';
import { emptyMap } from '../../src/state/shards/map.js';

describe('MapCopies', () => {
  it('offers the mark of protection rarely to a group that ignores it, and a new map at once', async () => {
    const groups = [{ ...Group.decode(Buffer.alloc(0)), number: 2, clusterId: 'second' }];
    const sharding = { map: { ...emptyMap, version: 1, groups } };
    const auth = { ...initialAdministration.auth, isProtected: true };
    const running: Promise<void>[] = [];
    let nowMs = 0;
    let copyCount = 0;
    let isUpgraded = false;
    const local = {
      sharding,
      clock: { now: () => nowMs },
      tasks: { start: (_name: string, run: () => Promise<void>) => running.push(run()) },
      options: { state: { administration: { ...initialAdministration, sharding, auth } } },
    };
    const copies = new MapCopies(local as unknown as LocalGroup, () => {
      copyCount += 1;
      return Promise.resolve({
        ...noResult,
        isProtected: isUpgraded,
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
