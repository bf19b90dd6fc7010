import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { namesOf } from '../../../../src/cli/member/members.js';
import { runClient } from '../../../support/run-client.js';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { MixedCluster } from '../cluster.js';
import { expectContents, limits, loadPrefix } from '../contents.js';
import { votingEngines } from '../fixture.js';
import { catchUpBySnapshot, createCluster, goOnLiving, writeSnapshots } from '../life.js';
import { current, Software, type AnyClerk } from '../software.js';
import { builtRelease, releases } from './release.js';

const hold = '--hold-state-version';
/** Releases before 0.6.0 can exit if they finish a snapshot of their own while they install another. */
const noOwnSnapshot = ['--log-limit-slots', '100000', '--log-limit-bytes', '256MiB'];

/** Appends numbers to a key, and reads after each that all were executed once and in order. */
class Counter {
  count = 0;
  readonly #running: Promise<void>;
  #failure: Error | undefined;
  #isStopped = false;

  constructor(
    private readonly clerk: AnyClerk,
    private readonly key: string,
  ) {
    this.#running = this.#run().catch((error: unknown) => void (this.#failure = error as Error));
  }

  /** @throws the error of a call that has failed */
  hasPassed(count: number): boolean {
    if (this.#failure !== undefined) throw this.#failure;
    return this.count > count;
  }

  async close(): Promise<void> {
    this.#isStopped = true;
    await this.clerk.close();
    await this.#running;
  }

  async #run(): Promise<void> {
    for (let expected = ''; !this.#isStopped; this.count += 1) {
      await this.clerk.append(this.key, `${this.count},`, limits);
      expected += `${this.count},`;
      expect(await this.clerk.get(this.key, limits)).to.equal(expected);
      await sleep(50);
    }
  }
}

describe('a rolling upgrade under the clerks of a release', () => {
  let directory: TemporaryDirectory;
  let cluster: MixedCluster;
  let counters: Counter[] = [];
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    await Promise.all(counters.map((counter) => counter.close()));
    await cluster.stop('SIGKILL');
    await directory.remove();
  });

  const untilAllAdvance = async () => {
    const counts = counters.map(({ count }) => count);
    await cluster.until('every clerk completes writes', () =>
      counters.every((counter, index) => counter.hasPassed(counts[index]! + 3)),
    );
  };

  const restart = async (ids: readonly number[], software: Software, ...flags: string[]) => {
    for (const id of ids) {
      await cluster.stop('SIGTERM', [id]);
      await cluster.start(software, [id], ...flags);
      await untilAllAdvance();
    }
  };

  for (const commit of releases) {
    for (const engine of votingEngines) {
      it(`steps back once while it holds the state version, and fails no call: ${commit}, ${engine}`, async () => {
        cluster = await MixedCluster.at(directory.path, engine);
        const release = new Software(await builtRelease(commit));
        const contents = await createCluster(cluster, release);
        const stateVersion = await cluster.stateVersion();
        const { endpoints, ids } = cluster;
        const [first, ...others] = ids as [number, ...number[]];
        // Each clerk begins at another replica.
        const clerks = endpoints.map((_, at) =>
          release.clerk([...endpoints.slice(at), ...endpoints.slice(0, at)]),
        );
        counters = (await Promise.all(clerks)).map((clerk, at) => new Counter(clerk, `${loadPrefix}${at}`));

        // The current release installs a snapshot of the older one, and then writes snapshots of its own.
        await catchUpBySnapshot(cluster, first, current, contents, hold);
        await restart(others, current, hold);
        await writeSnapshots(cluster, current, contents);
        await expectContents(cluster, current, contents);
        expect(await cluster.stateVersion()).to.equal(stateVersion);
        const held = `State version ${stateVersion} is active until you restart ${namesOf(ids)} without \`${hold}\`.`;
        await cluster.until('the status names the held version', async () => {
          const { stdout } = await runClient(['status', '--endpoints', endpoints.join()]);
          return stdout.replaceAll(/\s+/g, ' ').includes(held);
        });

        // The older release installs a snapshot of the current one, and opens the directories that it has written.
        await catchUpBySnapshot(cluster, first, release, contents, ...noOwnSnapshot);
        await restart(others, release);
        await expectContents(cluster, release, contents);

        await restart(ids, current);
        await goOnLiving(cluster, contents);
        await untilAllAdvance();
      });
    }
  }
});
