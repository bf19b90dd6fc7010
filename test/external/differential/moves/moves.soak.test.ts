/**
 * Seeded sequences of an operator who errs while moving from each version of etcd, and back. An overlooked client keeps writing to etcd
 * and renewing a lock there, and a contender tries that lock at Synod. These rules are judged only by what the clients have seen:
 *
 * - After `--confirm`, `--fence` or `migrate-back` has exited with 0, no acknowledged write is missing, and the lock has had no two
 *   holders. `--accept-loss` waives this for what the old etcd has acknowledged since the changeover began.
 * - What a dry run accepts, the real run completes if nothing intervenes.
 * - After an abort has exited with 0, the store that was to be left accepts writes.
 * - A rerun on a Synod that was given up does not fence etcd again.
 * - No command hangs or crashes, and an operator who removes the causes of a refusal gets on. Only a disarm makes `--accept-loss` necessary.
 *
 * The rules exclude what no command can know:
 *
 * 1. What etcd accepts if all members stop, and it is then started and disarmed while no `--fence` watches it, unless a later `--fence` or
 *    `--confirm` can reach a majority.
 * 2. The renewals of an etcd that the operator restarts after the confirmation, with the same exception.
 * 3. The writes in directories that the operator deletes: those of a restored etcd that was disarmed and is then restored again. For the
 *    same reason, the operator never restores etcd from a Synod that has not opened.
 * 4. The data of a cluster that the operator did not mean: a move whose `--from` names only that cluster is ended at its prompt, and the
 *    writes through a relay to that cluster do not count once the operator has replaced that Synod.
 * 5. Whether an etcd will ever start at the addresses in `--to`.
 * 6. A first write after a disarm that etcd acknowledges just as it is killed. The operator lets two rounds of the clients pass.
 */

import { seededRandom } from '../../../../src/runtime/random.js';
import { temporaryDirectory } from '../../../system/processes/temporary-directory.js';
import type { EtcdVersion } from '../../../support/etcd-versions.js';
import { seedsOfRun } from '../../../support/exhaustive.js';
import { stopProcesses } from '../../../support/process.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { newestEtcd, olderEtcds } from '../version-cases.js';
import { Operator } from './operator.js';
import { Oracle } from './oracle.js';
import { drawLayout, Sequence } from './sequence.js';
import { Site } from './site.js';

function reportOf({ log, commands }: Operator): string[] {
  const outputs = commands.map(({ words, process }, index) => {
    const lines = process.output
      .split('\n')
      .filter((line) => !/^(point |\w+: revision \d+, lag|$)/.test(line));
    const heading = `--- command ${index + 1}, exit ${process.exit ?? 'pending'}: synod ${words.join(' ')}`;
    return [heading, ...lines.slice(-5)].join('\n');
  });
  return [...log, ...outputs];
}

async function runSequence(version: EtcdVersion, seed: number, directory: string): Promise<Operator> {
  // Each version gets other sequences from the same seed.
  const random = seededRandom(seededRandom(seed + 2 ** 20 * Number(version.name.slice(2))).below(2 ** 31));
  const layout = drawLayout(random);
  const site = await Site.start(version, layout, directory);
  const oracle = new Oracle(site);
  const operator = new Operator(site, oracle, directory);
  operator.log.push(JSON.stringify(layout));
  try {
    await oracle.start();
    await new Sequence(random, site, operator).run();
    return operator;
  } catch (cause) {
    const repetition = `SYNOD_SEED=${seed} SYNOD_SEEDS=1 node_modules/.bin/mocha build/test/external/differential/moves/moves.soak.test.js -f 'etcd ${version.name}'`;
    throw new Error([String(cause), `repeat with: ${repetition}`, ...reportOf(operator)].join('\n'), {
      cause,
    });
  } finally {
    await stopProcesses();
    await oracle.stop();
  }
}

for (const version of [newestEtcd, ...olderEtcds])
  describe(`An operator who errs while moving from etcd ${version.name}`, function () {
    this.timeout(5 * hangLimitMs);

    for (const seed of seedsOfRun(1, 1))
      it(`loses nothing with exit 0, with seed ${seed}`, async function () {
        const directory = await temporaryDirectory();
        try {
          const { stage, commands } = await runSequence(version, seed, directory.path);
          if (this.test !== undefined) this.test.title += ` (${stage} after ${commands.length} commands)`;
        } finally {
          await stopProcesses();
          await directory.remove();
        }
      });
  });
