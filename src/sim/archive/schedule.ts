import { itemAt } from '../../check/linearizable/arrays.js';
import { seededRandom, type Random } from '../../runtime/random.js';
import type { ArchiveEvent, Fault } from '../faults/fault.js';

/** An event that is listed twice is twice as likely. */
const events: readonly ArchiveEvent[] = [
  'crash',
  'crash',
  'power cut',
  'power cut',
  'pause',
  'isolation',
  'wipe of the cluster',
  'step of the wall clock',
  'lost file',
  'lost file',
  'emptied directory',
  'replaced directory',
  'full directory',
];

/** Adds a rollback to every other run. It has its own random numbers, so that recorded seeds keep their other faults. */
function drawRollback(random: Random, phaseMs: number): Fault[] {
  if (random.below(2) === 0) return [];
  const durationMs = random.between(500, 4000);
  const atMs = random.between(3000, phaseMs - durationMs);
  return [{ kind: 'archive', event: 'rollback of the cluster', atMs, durationMs, seed: 0 }];
}

export function drawArchiveFaults(random: Random, phaseMs: number): Fault[] {
  const faults = Array.from({ length: 2 + random.below(4) }, (): Fault => {
    const atMs = random.between(1500, phaseMs);
    return {
      kind: 'archive',
      event: itemAt(events, random.below(events.length)),
      atMs,
      durationMs: Math.min(random.between(100, 5000), phaseMs - atMs),
      seed: random.below(2 ** 31),
    };
  });
  faults.push(...drawRollback(seededRandom(itemAt(faults, 0).seed), phaseMs));
  return faults.sort((one, other) => one.atMs - other.atMs);
}
