import { recoverOmnipaxos } from '../../../src/engines/omnipaxos/recovery.js';
import { recoverPaxos } from '../../../src/engines/paxos/recovery.js';
import { realClock } from '../../../src/nodejs/clock.js';
import { readOnlyDisk } from '../../../src/nodejs/disk.js';
import { storedIdentity } from '../../../src/replica/directory/identity.js';
import { FrameReader } from '../../../src/storage/wal/frame-reader.js';
import { logSettings } from '../../../src/storage/wal/options.js';
import { readSegmentChain } from '../../../src/storage/wal/segment-chain.js';

/** What the log of a stopped replica holds. */
export interface StoppedLog {
  readonly floor: number;
  /** The slot after the last one that has a promise, a vote or a decision. */
  readonly end: number;
  /** The values for which the replica has voted, without a record of their decision. */
  readonly openVotes: readonly Uint8Array[];
}

/** Reads the log without changing the directory. */
export async function stoppedLog(directory: string): Promise<StoppedLog> {
  const disk = readOnlyDisk(directory);
  const identity = await storedIdentity(disk);
  if (identity === undefined) throw new Error(`${directory} is no data directory`);
  const { clusterId, directoryId, engine } = identity;
  const options = { disk, clock: realClock, clusterId, directoryId, onFatalError: () => undefined };
  const frames = new FrameReader();
  for (const { scan } of (await readSegmentChain(logSettings(options))).segments)
    for (const frame of scan.frames) frames.read(directory, frame);
  const { records, hardState } = frames;

  if (engine === 'omnipaxos') {
    const { floor, values, decidedEnd } = recoverOmnipaxos(records, hardState, undefined, undefined).log;
    return { floor, end: floor + values.length, openVotes: values.slice(decidedEnd - floor) };
  }
  const { floor, instances } = recoverPaxos(records, hardState, undefined, undefined);
  const openVotes = [...instances.values()].flatMap((state) =>
    state.phase === 'open' && state.vote !== undefined ? [state.vote.value] : [],
  );
  return { floor, end: Math.max(floor - 1, ...instances.keys()) + 1, openVotes };
}
