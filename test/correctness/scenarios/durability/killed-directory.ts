import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RecoveredOmnipaxos } from '../../../../src/engines/omnipaxos/recovery.js';
import type { RecoveredPaxos } from '../../../../src/engines/paxos/recovery.js';
import { storedIdentity } from '../../../../src/replica/directory/identity.js';
import type { RecoveredEngine } from '../../../../src/replica/engine/engine.js';
import { omnipaxosEngine } from '../../../../src/replica/engine/omnipaxos-engine.js';
import { paxosEngine } from '../../../../src/replica/engine/paxos-engine.js';
import { compareBallots } from '../../../../src/replicated-log/ballot.js';
import type { Slot } from '../../../../src/replicated-log/ids.js';
import { ImageDisk } from './corruption/image-disk.js';
import {
  recoverDirectory,
  type EngineRecovery,
  type RecoveredDirectory,
} from './corruption/recovered-directory.js';
import { readSentVotes, type SentVote } from './sent-votes.js';

/** The directory of a killed replica lacks something that had to be durable. */
export class LostData extends Error {
  override name = 'LostData';
}

interface KilledDirectory {
  readonly recovered: RecoveredDirectory;
  readonly holds: (sent: SentVote) => boolean;
}

function omnipaxosHolds({ log }: RecoveredOmnipaxos, { kind, ballot, slot = -1 }: SentVote): boolean {
  if (compareBallots(log.promised, ballot) < 0) return false;
  const lastSlot = log.floor + log.values.length - 1;
  return kind === 'promise' || (compareBallots(log.accepted, ballot) || lastSlot - slot) >= 0;
}

function paxosHolds({ floor, instances }: RecoveredPaxos, { kind, ballot, slot = -1 }: SentVote): boolean {
  const instance = instances.get(slot);
  if (slot < floor || instance?.phase === 'decided') return true;
  return compareBallots(kind === 'promise' ? instance?.promised : instance?.vote?.ballot, ballot) >= 0;
}

/** Recovers a copy of the directory in memory, so that the next start finds the files as the kill has left them. */
async function readDirectory(path: string): Promise<KilledDirectory> {
  // Hidden files belong to the layer that simulates a power cut, which removes them at the next start.
  const names = readdirSync(path, { withFileTypes: true })
    .filter((entry) => entry.isFile() && !entry.name.startsWith('.'))
    .map(({ name }) => name);
  const image = new Map(names.map((name) => [name, new Uint8Array(readFileSync(join(path, name)))]));
  const identity = await storedIdentity(new ImageDisk(image));
  if (identity?.phase !== 'born') throw new LostData(`${path} has lost its identity`);
  const read = async <Recovered extends RecoveredEngine>(
    engine: EngineRecovery<Recovered>,
    holds: (state: Recovered, sent: SentVote) => boolean,
  ): Promise<KilledDirectory> => {
    const recovered = await recoverDirectory(engine, image, identity);
    return { recovered, holds: (sent) => holds(recovered.start.recovered, sent) };
  };
  return identity.engine === 'paxos' ? read(paxosEngine, paxosHolds) : read(omnipaxosEngine, omnipaxosHolds);
}

/**
 * Checks that the directory of a killed replica is undamaged, and holds its state and all votes that it has ever sent. The
 * clients alone would notice such a loss only if a second replica failed at the right moment.
 * @throws LostData, StorageDamage
 */
export async function checkKilledDirectory(path: string, sentFile: string): Promise<void> {
  const { recovered, holds } = await readDirectory(path);
  const { damage } = recovered.log;
  if (damage !== undefined) throw new LostData(`${path} has a damaged log: ${JSON.stringify(damage)}`);
  const { missingThrough } = recovered.start.recovered;
  if (missingThrough !== undefined)
    throw new LostData(`${path} lacks the state through slot ${missingThrough}`);
  const lost = readSentVotes(sentFile).find((sent) => !holds(sent));
  if (lost !== undefined)
    throw new LostData(`${path} lacks what the replica has sent: ${JSON.stringify(lost)}`);
}

/** No entry of the directory of a killed replica has a higher slot. */
export async function highestSlotIn(path: string): Promise<Slot> {
  const { log, start } = (await readDirectory(path)).recovered;
  const slots = log.records.flatMap(({ kind, slot }) =>
    kind === 'vote' || kind === 'decided' ? [slot] : [],
  );
  return slots.reduce(
    (one, other) => Math.max(one, other),
    Math.max(log.hardState.floor, start.loadedThrough ?? 0),
  );
}
