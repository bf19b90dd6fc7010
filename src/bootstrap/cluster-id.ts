import { createHash } from 'node:crypto';
import type { Member } from '../replicated-log/peer-registry.js';

/** The default cluster id: equal on all replicas with the same configuration (R11). */
export function derivedClusterId(engine: string, members: readonly Member[], parameters: unknown): string {
  const text = JSON.stringify([engine, members.map(({ id, address }) => [id, address]), parameters]);
  return createHash('sha256').update(text).digest('hex').slice(0, 32);
}

/** The cluster id of members restored from the same file with the same bump of the revision (R11). */
export function restoredClusterId(digest: string, members: readonly Member[], revisionBump: number): string {
  return derivedClusterId('restored', members, revisionBump === 0 ? digest : [digest, revisionBump]);
}
