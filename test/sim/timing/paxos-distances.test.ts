import { expect } from 'chai';
import { limits } from '../../../src/replicated-log/limits.js';
import { variantsOfRun } from '../../support/exhaustive.js';
import { seed } from '../../support/run-settings.js';
import { putAt } from './paxos-costs.js';
import { roundTripMs, TimedPuts, unevenCluster, type Layout, type Load } from './paxos-distances.js';

/** No replica claims a slot for such a value. */
const large = 'v'.repeat(270_000);

interface Case {
  readonly layout: Layout;
  /** Of the near members. */
  readonly load: Load;
  readonly nearValue?: string;
  readonly distantValue?: string;
  /** Whether the puts take the first slots, which no replica claims, and open the sessions. */
  readonly isFresh?: boolean;
}

const oneOfThree: Layout = { members: 3, distant: [1] };
const layouts: readonly Layout[] = [
  oneOfThree,
  { members: 5, distant: [2] },
  { members: 5, distant: [1, 5] },
];
const saturation: Load = { clients: 4 };
const loads: readonly Load[] = [
  { putsPerSecond: 20 },
  { putsPerSecond: 100 },
  { putsPerSecond: 400 },
  saturation,
];

function titleOf({ layout, load, nearValue, distantValue, isFresh = false }: Case): string {
  const puts = 'clients' in load ? 'puts without a pause' : `${load.putsPerSecond} puts a second`;
  return [
    `${layout.distant.length} of ${layout.members} distant, beside ${puts}`,
    ...(nearValue === undefined ? [] : ['large values at the near ones']),
    ...(distantValue === undefined ? [] : ['large values at the distant ones']),
    ...(isFresh ? ['after the start'] : []),
  ].join(', ');
}

function itBoundsPuts(given: Case): void {
  it(titleOf(given), async () => {
    const { layout, load, nearValue, distantValue, isFresh = false } = given;
    const cluster = await unevenCluster(layout, seed);
    for (let count = 0; !isFresh && count <= limits.windowSlots; count += 1)
      await cluster.run(putAt(cluster, 1 + (count % layout.members)));
    const nearIds = cluster.ids.filter((id) => !layout.distant.includes(id));
    const near = new TimedPuts(cluster, nearIds, load, nearValue);
    const distant = new TimedPuts(cluster, layout.distant, { putsPerSecond: 20 }, distantValue);
    const limitMs = 10 * roundTripMs * layout.distant.length;
    await cluster.pass(500);
    // The load continues until the last distant put has returned, or is overdue.
    for (const puts of [distant, near]) {
      puts.stop();
      const endMs = cluster.clock.now() + limitMs;
      await cluster.until(() => puts.haveEnded || cluster.clock.now() > endMs);
    }
    expect(distant.longestMs, 'at the distant members').to.be.at.most(limitMs);
    expect(near.longestMs, 'at the near members').to.be.at.most(limitMs);
  });
}

describe(`A put with Paxos takes at most ten of the longest round trips (seed ${seed})`, () => {
  for (const load of loads) itBoundsPuts({ layout: oneOfThree, load });
  itBoundsPuts({ layout: { members: 3, distant: [1, 3] }, load: saturation });

  const others = layouts.flatMap((layout): Case[] => [
    ...loads.flatMap((load) => [
      ...(layout === oneOfThree ? [] : [{ layout, load }]),
      { layout, load, isFresh: true },
      { layout, load, distantValue: large },
    ]),
    { layout, load: { putsPerSecond: 100 }, nearValue: large },
  ]);
  others.push({ layout: oneOfThree, load: { clients: 1 }, nearValue: large, distantValue: large });
  for (const given of variantsOfRun(others, 7)) itBoundsPuts(given);
});
