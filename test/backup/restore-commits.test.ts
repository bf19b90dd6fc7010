import { expect } from 'chai';
import { seededRandom } from '../../src/runtime/random.js';
import { BackgroundCommits } from '../../src/backup/restore/commits.js';
import { SimulatedDisk } from '../../src/sim/disk/disk.js';
import { NoSpaceError } from '../../src/storage/disk.js';
import { bytesOf, PairedStates } from '../replica/state-file/paired-states.js';
import { putting, transaction } from '../state/driven-state.js';
import { rejection } from '../support/rejection.js';

const memoryBytes = 40_000;

/** @param beforeCommit runs when the load can get no further */
async function withSlowCommits(beforeCommit: () => void) {
  const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), memoryBytes);
  pair.run(transaction(putting('first', 'x'.repeat(memoryBytes))));
  await pair.keeper.commit();
  const { table } = pair.files.current!;
  const commit = table.commit.bind(table);
  table.commit = async (batch) => {
    for (let turn = 0; turn < 1000; turn += 1) await Promise.resolve();
    beforeCommit();
    await commit(batch);
  };
  return pair;
}

async function load(pair: PairedStates, steps: number) {
  const commits = new BackgroundCommits(pair.keeper);
  for (let step = 0; step < steps; step += 1) {
    pair.run(transaction(putting(`key ${step % 70}`, 'x'.repeat(1000))));
    await commits.afterStep();
  }
  await commits.finish();
}

describe('the commits of a restore', () => {
  it('let the load get one commit ahead', async () => {
    let peakBytes = 0;
    const pair = await withSlowCommits(() => {
      peakBytes = Math.max(peakBytes, pair.store.backend.unstored!.bytes);
    });
    await load(pair, 200);
    expect(peakBytes).to.be.within(memoryBytes, 1.2 * memoryBytes);
    expect(bytesOf(pair.state.snapshot())).to.equal(bytesOf(pair.memory.snapshot()));
  });

  for (const [moment, steps] of Object.entries({ during: 200, after: 22 })) {
    it(`report a failure ${moment} the load`, async () => {
      let attempts = 0;
      const pair = await withSlowCommits(() => {
        attempts += 1;
        throw new NoSpaceError('state');
      });
      await rejection(load(pair, steps), NoSpaceError);
      expect(attempts).to.equal(1);
    });
  }
});
