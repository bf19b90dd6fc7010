import { expect } from 'chai';
import type { RecoveredEngine } from '../../../../src/replica/engine/engine.js';
import { isExhaustive } from '../../../support/run-settings.js';
import type { Scenario } from '../report.js';
import { Campaign } from './corruption/campaign.js';
import { allDamage, sampleOfDamage } from './corruption/damage.js';
import type { IntactDirectory } from './corruption/intact-directory.js';
import { intactOmnipaxosDirectory } from './corruption/omnipaxos/intact-directory.js';
import { intactPaxosDirectory } from './corruption/paxos/intact-directory.js';
import { segmentsOf } from './corruption/segments.js';
import { onEachEngine } from './engines.js';
import { isFullRun } from './rounds.js';

/** Unless every byte is damaged: bit flips and truncations per file. */
const sampleOfEach = 40;
/** In the short run: directories tested with live peers. */
const sampleRuns = 24;
const progressCases = 50_000;

/** The directory must contain everything that the kinds of damage apply to. */
function checkContent<Recovered>({ image, recovered: { log, start } }: IntactDirectory<Recovered>): void {
  const segments = segmentsOf(image);
  const frames = segments.flatMap((segment) => segment.frames);
  console.log(
    `    ${image.size} files: ${log.records.length} records in ${frames.length} frames of ${segments.length} segments, ` +
      `start ${log.bootCounter}, a snapshot through slot ${start.loadedThrough}, floor ${log.hardState.floor}`,
  );
  expect(log.records.length, 'records').to.be.at.least(200);
  expect(segments.length, 'segments').to.be.at.least(3);
  expect(new Set(segments.map(({ header }) => header.bootCounter)).size, 'starts').to.be.at.least(3);
  expect([...image.keys()].filter((name) => name.startsWith('snapshot-')).length, 'snapshots').to.equal(1);
  expect(log.hardState.floor, 'records above the snapshot').to.be.above(start.loadedThrough ?? 0);
}

async function runCampaign<Recovered extends RecoveredEngine>(
  intact: IntactDirectory<Recovered>,
  { random, observe }: Scenario,
): Promise<void> {
  checkContent(intact);
  const campaign = new Campaign(intact, isExhaustive ? Infinity : sampleRuns);
  observe({
    peerCount: 3,
    get rpcCount() {
      return campaign.messages;
    },
    get operationCount() {
      return campaign.cases;
    },
  });
  const { image } = intact;
  for (const damage of isFullRun ? allDamage(image, random) : sampleOfDamage(image, random, sampleOfEach)) {
    await campaign.run(damage);
    if (campaign.cases % progressCases === 0) {
      console.log(
        `    ${campaign.cases} cases so far, ${campaign.liveRuns} with live peers, the last: ${damage.title}`,
      );
    }
  }
  console.log(campaign.table());
  for (const outcome of ['repaired', 'refused', 'unaffected'] as const) {
    expect(campaign.count(outcome), outcome).to.be.above(0);
  }
  if (!isExhaustive) return;
  expect(campaign.repairedLogs, 'damaged logs that were repaired').to.be.above(0);
  expect(campaign.refusedByPeers, 'cases that only the peers refused').to.be.above(0);
}

describe('durability', () => {
  onEachEngine('Corruption', async (scenario) => {
    const seed = scenario.random.below(2 ** 31);
    if (scenario.engine === 'paxos') await runCampaign(await intactPaxosDirectory(seed), scenario);
    else await runCampaign(await intactOmnipaxosDirectory(seed), scenario);
  });
});
