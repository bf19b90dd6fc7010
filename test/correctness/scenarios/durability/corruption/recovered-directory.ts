import { createHash } from 'node:crypto';
import { KeyValueStateMachine } from '../../../../../src/state/machine.js';
import { openDataDirectory } from '../../../../../src/replica/directory/data-directory.js';
import type { ExpectedIdentity } from '../../../../../src/replica/directory/identity.js';
import { recoverReplica, type RecoveredReplica } from '../../../../../src/replica/directory/recovery.js';
import type { Engine, EngineFactory, RecoveredEngine } from '../../../../../src/replica/engine/engine.js';
import { recordedPeers } from '../../../../../src/replica/directory/peer-records.js';
import type { RecordedPeers } from '../../../../../src/replicated-log/peer-registry.js';
import { silentLogger } from '../../../../../src/runtime/logger.js';
import { seededRandom } from '../../../../../src/runtime/random.js';
import type { RecoveredLog } from '../../../../../src/storage/wal/write-ahead-log.js';
import { FakeClock } from '../../../../support/fake-clock.js';
import { ImageDisk, type Image } from './image-disk.js';

export type EngineRecovery<Recovered extends RecoveredEngine> = Pick<
  EngineFactory<object, Recovered, Engine>,
  'name' | 'recover'
>;

/** State recovered from a data directory. */
export interface RecoveredDirectory<Recovered = RecoveredEngine> {
  readonly log: RecoveredLog;
  readonly peers: RecordedPeers;
  readonly start: RecoveredReplica<Recovered>;
  /** Digest of the state loaded from a snapshot. */
  readonly digest: string;
  /**
   * Hash of the complete recovered state. Replicas with equal fingerprints behave alike.
   */
  readonly fingerprint: string;
}

/** @throws StorageDamage */
export async function recoverDirectory<Recovered extends RecoveredEngine>(
  engine: EngineRecovery<Recovered>,
  image: Image,
  expected: ExpectedIdentity,
  onRead?: (file: string, offset: number, length: number) => void,
): Promise<RecoveredDirectory<Recovered>> {
  const { members, sessionParameters } = expected;
  const directory = await openDataDirectory({
    disk: new ImageDisk(image, onRead),
    clock: new FakeClock(),
    random: seededRandom(1),
    expected,
    newClusterId: 'initialized-again',
    fatal: (error) => {
      throw error;
    },
  });
  try {
    const state = new KeyValueStateMachine({ sessionParameters, members });
    const start = await recoverReplica(engine, {
      directory,
      state,
      rebuild: false,
      memberCount: members.length,
      logger: silentLogger,
    });
    const { recovered: log, clusterId, directoryId, snapshots, quarantine: suspect } = directory;
    const { lastLsn, bootCounter, damage, hardState } = log;
    const logState = { lastLsn, bootCounter, damage, hardState, clusterId, directoryId };
    const directoryState = {
      snapshots: snapshots.list(),
      loadedThrough: start.loadedThrough,
      suspect: suspect.sinceSlot,
    };
    const digest = Buffer.from(state.digest()).toString('hex');
    const records = log.records.map(({ kind, group, slot, round, replica, payload }) => [
      ...[kind, group, slot, round, replica],
      Buffer.from(payload).toString('latin1'),
    ]);
    const hash = createHash('sha1')
      .update(JSON.stringify([logState, directoryState, records]))
      .update(digest);
    return { log, start, digest, peers: recordedPeers(log.records), fingerprint: hash.digest('hex') };
  } finally {
    await directory.log.close();
  }
}
