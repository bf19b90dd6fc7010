import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { defaultEngine } from '../../src/bootstrap/defaults.js';
import { checkMembers } from '../../src/bootstrap/members.js';
import type { StartReplicaOptions } from '../../src/index.js';
import { realClock } from '../../src/nodejs/clock.js';
import { openDirectory } from '../../src/nodejs/directory.js';
import { realRandom } from '../../src/nodejs/random.js';
import { openDataDirectory } from '../../src/replica/directory/data-directory.js';
import { replicaId } from '../../src/replicated-log/ids.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { defaultSessionParameters as sessionParameters } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { lastRevision } from '../../src/state/mvcc/lanes.js';
import { revisionMargin } from '../../src/state/shards/move-steps.js';
import { Groups } from './groups.js';

/** So near the last revision that only a few moves fit. Doubles are exact here, but the sum of two revisions is not. */
export const largeRevision = lastRevision - 4 * revisionMargin + 1;

/** No command can bump a revision this far, so the test writes the first snapshot itself. */
async function foundAtLargeRevision(dataDirectory: string, listen: string): Promise<void> {
  const members = checkMembers([{ id: 1, address: peerAddressOf(listen) }], 1);
  const state = new KeyValueStateMachine({ sessionParameters, members });
  state.apply(0, []);
  state.beginCluster(largeRevision - state.versions.revision);
  await rm(dataDirectory, { recursive: true });
  const { log } = await openDataDirectory({
    disk: await openDirectory(dataDirectory),
    clock: realClock,
    random: realRandom,
    expected: {
      engine: defaultEngine,
      members,
      sessionParameters,
      replica: replicaId(1),
      clusterId: 'group-1',
    },
    newClusterId: 'group-1',
    initialSnapshot: state.snapshot(),
    fatal: () => undefined,
  });
  await log.close();
}

/** Runs clusters of one replica. The first begins at `largeRevision`, and only it gets the options. */
export function withLargeRevision(
  count: number,
  optionsIn: (directory: string) => Partial<StartReplicaOptions>,
  body: (groups: Groups) => Promise<void>,
): Promise<void> {
  let options: Partial<StartReplicaOptions> = {};
  return Groups.with(
    { groups: count, optionsOf: (group) => (group === 1 ? options : {}) },
    async (groups) => {
      await groups.stop(1);
      await foundAtLargeRevision(join(groups.directory, '1-1'), groups.endpoints(1)[0]!);
      options = optionsIn(groups.directory);
      await groups.start(1);
      await body(groups);
    },
  );
}
