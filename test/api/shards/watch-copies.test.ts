import { expect } from 'chai';
import type { SpanRequest_Changes as Changes, SpanResponse } from '../../../gen/synod/group/v1/group.js';
import type { Watcher } from '../../../src/api/etcd/watch-feed.js';
import { noResponse, type GroupQueries } from '../../../src/api/shards/queries.js';
import { SpreadWatch } from '../../../src/api/shards/spread-watch.js';
import { WatchCopies } from '../../../src/api/shards/watch-copies.js';
import { FakeClock, turns } from '../../support/fake-clock.js';

const value = Buffer.alloc(1_000_000);
const watchCount = 100;

/** Two groups stand at revision 10, and then put long values at some revisions. A group without a list is down. */
function watchedGroups(revisions: readonly (readonly number[] | undefined)[]) {
  const clock = new FakeClock();
  const seen = { fetches: 0, mostAtOnce: 0, isPaused: false };
  async function askAt(
    { group }: { group: number },
    closed: number,
    { value: request }: { value: Changes },
  ): Promise<SpanResponse> {
    if (request.fromRevision <= 10) return { ...noResponse, revision: 10 };
    const revision = revisions[group]?.find((each) => each >= request.fromRevision);
    const isSilent = revisions[group] === undefined || (revision === undefined && request.waits);
    await clock.sleep(isSilent ? Infinity : 20);
    if (revision === undefined) return { ...noResponse, revision: closed };
    if ((request.limitBytes ?? Infinity) < value.length)
      return { ...noResponse, revision: revision - 1, longRevision: revision };
    seen.fetches += 1;
    const change = { key: Buffer.from('k'), value, createRevision: 1, modRevision: revision, version: 1 };
    return { ...noResponse, revision, events: [{ change, before: undefined }] };
  }
  const queries = {
    askAt,
    local: { clock, options: { closing: {} } },
    placesOf: () => [{ group: 0 }, { group: 1 }],
  };
  const copies = new WatchCopies(128 * 1024, clock);
  const received = Array.from({ length: watchCount }, (): number[] => []);
  const watches = received.map((own) => {
    const watcher: Watcher = {
      range: { key: 'a', end: 'z' },
      next: 10,
      accepts: () => true,
      receive: (events) => !seen.isPaused && own.push(...events.map(({ change }) => change.modRevision)) > 0,
      onCompacted: () => expect.fail(),
    };
    return new SpreadWatch(queries as unknown as GroupQueries, watcher, copies);
  });
  async function run() {
    for (const watch of watches) watch.resume();
    for (let step = 0; step < 300; step += 1) {
      const before = seen.fetches;
      clock.advance(20);
      await turns();
      seen.mostAtOnce = Math.max(seen.mostAtOnce, seen.fetches - before);
    }
  }
  return { seen, received, run };
}

describe('long events for many watches of other groups', () => {
  it('are fetched a few at a time, and again if they were dropped during a pause', async () => {
    const { seen, received, run } = watchedGroups([
      [11, 13],
      [12, 13],
    ]);
    seen.isPaused = true;
    await run();
    seen.isPaused = false;
    await run();
    for (const own of received) expect(own).to.deep.equal([11, 12, 13, 13]);
    expect(seen.mostAtOnce).to.be.at.most(24);
    expect(seen.fetches).to.be.within(4.5 * watchCount, 8 * watchCount);
  });

  it('are not fetched again and again while they wait for a group that is down', async () => {
    const { seen, received, run } = watchedGroups([[11], undefined]);
    await run();
    expect(received.flat()).to.deep.equal([]);
    expect(seen.fetches).to.be.below(watchCount);
  });
});
