import { expect } from 'chai';
import type { Clerk } from '../../../../src/index.js';
import type { Random } from '../../../../src/runtime/random.js';
import { putHashLink } from '../chain-form.js';
import { expectValue } from '../key-value-cluster.js';
import { ownStream, randomNumeral } from '../random-choices.js';
import { scenario, timeoutMs } from '../report.js';
import { eventually } from '../wait-until.js';
import { manyDeadPings, PrimaryBackupCluster } from './cluster.js';

const suite = 'primary-backup';
const keyCount = 6000;
const valueLength = 100;
/** Number of concurrent calls; less than the sequence window of a session. */
const atOnce = 500;
const writerCount = 3;
/** Number of writes per writer between two steps. */
const writesBetween = 20;

const keyOf = (index: number): string => `key ${index}`;
const valueOf = (index: number): string => String(index).padEnd(valueLength, '.');

/** Runs `act` for every key, several concurrently. */
async function eachKey(act: (index: number) => Promise<void>): Promise<void> {
  let next = 0;
  const work = async () => {
    while (next < keyCount) {
      next += 1;
      await act(next - 1);
    }
  };
  await Promise.all(Array.from({ length: atOnce }, work));
}

/** Writes a hash chain to its own key until it is stopped. */
class ChainWriter {
  links = 0;
  #isStopped = false;
  readonly #done: Promise<string>;

  constructor(
    private readonly clerk: Clerk,
    readonly key: string,
    random: Random,
  ) {
    this.#done = this.#write(random);
    // Reported by `stop`.
    this.#done.catch(() => undefined);
  }

  /** Returns the expected value of the key. */
  stop(): Promise<string> {
    this.#isStopped = true;
    return this.#done;
  }

  async #write(random: Random): Promise<string> {
    let held = '';
    while (!this.#isStopped) {
      held = await putHashLink.write(this.clerk, this.key, held, randomNumeral(random));
      this.links += 1;
    }
    return held;
  }
}

describe('primary-backup', () => {
  scenario(suite, 'State transfer of many keys', timeoutMs, ({ random, observe }) =>
    PrimaryBackupCluster.with({ serverCount: 2, random, deadPings: manyDeadPings }, async (cluster) => {
      observe(cluster);
      await cluster.startServer(0);
      await cluster.untilView(0, undefined);
      const clerk = cluster.clerk();
      await eachKey((index) => clerk.put(keyOf(index), valueOf(index)));
      const writers = Array.from(
        { length: writerCount },
        (_, number) => new ChainWriter(cluster.clerk(), `chain ${number}`, ownStream(random)),
      );
      const untilMoreWrites = async (when: string) => {
        const goals = writers.map(({ links }) => links + writesBetween);
        await eventually(`writes ${when}`, () =>
          writers.every(({ links }, number) => links >= goals[number]!),
        );
      };
      await untilMoreWrites('before the transfer');

      await cluster.startServer(1);
      await cluster.untilView(0, 1);
      await cluster.untilHeard(0);
      // From now on the primary answers these writes only after its backup has the state and the writes.
      await untilMoreWrites('during the transfer and after');
      expect(cluster.server(1).status().keyCount).to.equal(keyCount + writerCount);
      await cluster.untilRedundant();
      cluster.kill(0);
      await untilMoreWrites('after the failure');
      await cluster.untilView(1, undefined);

      for (const writer of writers) await expectValue(clerk, writer.key, await writer.stop());
      await eachKey(async (index) => {
        const value = await clerk.get(keyOf(index));
        if (value !== valueOf(index)) expect(value, keyOf(index)).to.equal(valueOf(index));
      });
      await cluster.expectAgreement();
    }),
  );
});
