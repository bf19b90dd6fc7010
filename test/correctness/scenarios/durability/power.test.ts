import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import { segmentName } from '../../../../src/storage/wal/segment-names.js';
import { isExhaustive } from '../../../support/run-settings.js';
import { onEachEngine, onOneEngine } from './engines.js';
import { cutPower, repeated, runWithFaults, waitForSnapshots, type Fault } from './faults.js';
import type { ProcessCluster } from './process-cluster.js';
import { isFullRun, roundCount } from './rounds.js';
import { syncKinds } from './without-sync.js';
import type { Workload } from './workload.js';

/** A directory that lacks data or is refused, as opposed to a timeout. */
const detection = /LostData|StorageDamage/;

/**
 * Disks with different speeds: when the power is cut, the first replica has synced records that the others have not.
 */
const settings = { syncedOnly: true, syncDelaysMs: isFullRun ? [0, 20, 60] : [0, 5, 15] };

/**
 * Cuts the power under load, and again after a replica has recovered and preallocated a segment. It has no peers then, so no
 * sync of a frame makes up for a missing one.
 */
const cutPowerTwice: Fault = async (cluster) => {
  await cluster.kill(...cluster.ids);
  cluster.start(1, { point: 'segment-preallocated', count: 1 });
  await cluster.waitForKill(1);
  for (const id of cluster.ids) cluster.start(id);
};

/** Waits until a replica has deleted its first segment, after which it depends on a snapshot. */
async function waitForDeletedSegment(cluster: ProcessCluster, workload: Workload): Promise<void> {
  await workload.untilAfter('snapshot', 'the first segment is deleted', () => {
    workload.expectNoFailure();
    return readdirSync(cluster.dataDirectory(1)).includes(segmentName(1)) ? undefined : true;
  });
}

describe('durability', () => {
  onEachEngine('Power cuts', ({ engine, random, observe }) =>
    runWithFaults({
      engine,
      settings,
      faults: repeated(cutPower, isExhaustive ? roundCount : 1),
      beforeLastFault: waitForSnapshots,
      random,
      observe,
    }),
  );

  for (const withoutSync of isExhaustive ? syncKinds : (['frame'] as const)) {
    onOneEngine(`Power cuts, ${withoutSync} not synced`, async ({ engine, random, observe }) => {
      const result = await runWithFaults({
        engine,
        settings: { ...settings, withoutSync, mustFail: true },
        ...(withoutSync === 'snapshot' ? { beforeLastFault: waitForDeletedSegment } : {}),
        faults: [cutPowerTwice],
        random,
        observe,
      }).then(
        () => 'nothing detected',
        (error: unknown) => String(error),
      );
      console.log(`    detected: ${result}`);
      expect(result).to.match(detection);
    });
  }
});
