/**
 * No two clusters that are restored from one archive may issue the same revision, but the members of one cluster are restored by separate
 * commands and must begin alike. Each command therefore leaves an empty file in the archive. A later one joins the last restore if that is of
 * the same moment and lacks its member, and otherwise begins a new one.
 */

import { createHash } from 'node:crypto';
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { defaultRevisionBump } from '../../state/limits.js';
import type { Archive, Moment } from './archive.js';

export interface RestoredMembers {
  readonly group: number;
  /** Differs between clusters. */
  readonly peers: string;
  readonly ids: readonly number[];
}

export interface PlannedRestore {
  readonly startRevision: number;
  readonly record: () => Promise<void>;
}

const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 16);

export async function planRestore(
  archive: Archive,
  moment: Moment,
  { group, peers, ids }: RestoredMembers,
): Promise<PlannedRestore> {
  const [momentHash, peersHash] = [
    hashOf(`${moment.file.clusterId} ${moment.revision} ${moment.file.auth.revision}`),
    hashOf(peers),
  ];
  const earlier = (await readdir(archive.directory)).flatMap((name) => {
    const [, start, ofMoment, ofGroup, ofPeers, id] =
      /^restored-(\d+)-(\w+)-(\d+)-(\w+)-(\d+)$/.exec(name) ?? [];
    return start === undefined
      ? []
      : { start: Number(start), ofMoment, isOfGroup: Number(ofGroup) === group, ofPeers, id: Number(id) };
  });
  const lastStart = Math.max(0, ...earlier.map(({ start }) => start));
  const joinsLast =
    lastStart > 0 &&
    earlier.every(
      ({ start, ofMoment, isOfGroup, ofPeers, id }) =>
        start < lastStart ||
        (ofMoment === momentHash && (!isOfGroup || (ofPeers === peersHash && !ids.includes(id)))),
    );
  // Rounding gives the members the same revision even if the archive grows between their commands.
  const nextStart =
    (Math.floor(Math.max(archive.highestRevision, lastStart) / defaultRevisionBump) + 2) *
    defaultRevisionBump;
  const startRevision = joinsLast ? lastStart : nextStart;
  const record = async (): Promise<void> => {
    for (const id of ids)
      await writeFile(
        join(archive.directory, `restored-${startRevision}-${momentHash}-${group}-${peersHash}-${id}`),
        '',
      );
  };
  return { startRevision, record };
}
