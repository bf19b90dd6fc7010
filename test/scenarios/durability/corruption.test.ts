import { expect } from 'chai';
import type { Random } from '../../../src/runtime/random.js';
import { scenario } from '../report.js';
import { Campaign } from './corruption/campaign.js';
import { allDamage, sampleOfDamage } from './corruption/damage.js';
import { makeIntactDirectory, type IntactDirectory } from './corruption/intact-directory.js';
import { segmentsOf } from './corruption/segments.js';
import { isFullRun } from './rounds.js';

const suite = 'durability';
const timeoutMs = isFullRun ? 1_740_000 : 600_000;
/** In the short run: bit flips and truncations per file. */
const sampleOfEach = 40;
/** In the short run: directories tested with live peers. */
const sampleRuns = 24;
const progressMs = 60_000;

/** The directory must contain everything that the kinds of damage apply to. */
function checkContent({ image, recovered: { log, start } }: IntactDirectory): void {
  const segments = segmentsOf(image);
  const frames = segments.flatMap((segment) => segment.frames);
  const open = [...start.recovered.instances.values()].filter(({ phase }) => phase === 'open');
  console.log(
    `    ${image.size} files: ${log.records.length} records in ${frames.length} frames of ${segments.length} segments, ` +
      `start ${log.bootCounter}, a snapshot through slot ${start.loadedThrough}, floor ${start.recovered.floor}, ` +
      `${open.length} slots open`,
  );
  expect(log.records.length, 'records').to.be.at.least(200);
  expect(segments.length, 'segments').to.be.at.least(3);
  expect(new Set(segments.map(({ header }) => header.bootCounter)).size, 'starts').to.be.at.least(3);
  expect([...image.keys()].filter((name) => name.startsWith('snapshot-')).length, 'snapshots').to.equal(1);
  expect(start.recovered.floor, 'records above the snapshot').to.be.above(start.loadedThrough ?? 0);
  expect(open.length, 'slots with promises and votes').to.be.at.least(10);
}

const damages = ({ image }: IntactDirectory, random: Random) =>
  isFullRun ? allDamage(image, random) : sampleOfDamage(image, random, sampleOfEach);

describe('durability', () => {
  scenario(suite, 'Corruption', timeoutMs, async ({ random, observe }) => {
    const intact = await makeIntactDirectory(random.below(2 ** 31));
    checkContent(intact);
    const campaign = new Campaign(intact, isFullRun ? Infinity : sampleRuns);
    observe({
      peerCount: 3,
      get rpcCount() {
        return campaign.messages;
      },
      get operationCount() {
        return campaign.cases;
      },
    });
    let reportedMs = performance.now();
    for (const damage of damages(intact, random)) {
      await campaign.run(damage);
      if (performance.now() > reportedMs + progressMs) {
        reportedMs = performance.now();
        console.log(
          `    ${campaign.cases} cases so far, ${campaign.liveRuns} with live peers, the last: ${damage.title}`,
        );
      }
    }
    console.log(campaign.table());
    for (const outcome of ['repaired', 'refused', 'unaffected'] as const) {
      expect(campaign.count(outcome), outcome).to.be.above(0);
    }
  });
});
