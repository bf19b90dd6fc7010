/**
 * No two clusters that are restored from one archive may have the same id, but the members of one cluster are restored by separate
 * commands and must begin alike. A restore id has a serial number, and fixes the cluster id. For commands without one, each command
 * leaves an empty file in the archive: a later one joins a restore of the same state and members until all of those have such a file.
 */

import { createHash, randomInt } from 'node:crypto';
import { readdir, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { defaultRevisionBump } from '../../state/limits.js';
import { rootGroup } from '../../state/shards/map.js';
import type { Archive, Moment } from './archive.js';
import { usersVersionOf } from './users-at.js';

export interface RestoredMembers {
  /** 0 for all keys. */
  readonly group: number;
  /** Differs between clusters. */
  readonly peers: string;
  readonly memberCount: number;
  /** Those that this command restores. */
  readonly ids: readonly number[];
}

export interface PlannedRestore {
  readonly id: string;
  /** `named`: by its id. `joined`: because it is incomplete. */
  readonly kind: 'new' | 'joined' | 'named';
  /** The archive records that a member of this command was restored with this id before. */
  readonly isRepeated: boolean;
  readonly record: () => Promise<void>;
}

interface RestoreRecord {
  readonly serial: number;
  readonly stateHash: string;
  readonly group: number;
  readonly peersHash: string;
  readonly memberCount: number;
  readonly id: number;
}

const offsetLimit = 2 ** 32;

const hashOf = (value: unknown): string =>
  createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 16);

/** Covers all that decides the restored state, and is equal for the groups of one restore. */
function stateHashOf({ file }: Moment, { group, peers }: RestoredMembers): string {
  const leases = file.leases.map(({ id, ttlSeconds }) => `${id} ${ttlSeconds}`).sort();
  return hashOf([
    basename(file.path),
    file.revision,
    usersVersionOf(file.auth),
    leases,
    group === 0 ? peers : '',
    ...(file.quotas ? [file.quotas.revision] : []),
  ]);
}

const idOf = (serial: number, stateHash: string): string => `${serial}-${hashOf([serial, stateHash])}`;

const nameOf = ({ serial, stateHash, group, peersHash, memberCount, id }: RestoreRecord): string =>
  `restored-${serial}-${stateHash}-${group}-${peersHash}_${memberCount}-${id}`;

/** The names of earlier releases have no number of members. */
function recordNamed(name: string): RestoreRecord | undefined {
  const [, start, stateHash = '', group, peersHash = '', count = '1', id] =
    /^restored-(\d+)-(\w+)-(\d+)-([\da-f]+)(?:_(\d+))?-(\d+)$/.exec(name) ?? [];
  if (start === undefined) return undefined;
  return {
    serial: Number(start),
    stateHash,
    group: Number(group),
    peersHash,
    memberCount: Number(count),
    id: Number(id),
  };
}

const lastSerialOf = (records: readonly RestoreRecord[]): number =>
  records.reduce((last, { serial }) => Math.max(last, serial), 0);

const hasMember = (records: readonly RestoreRecord[], members: RestoredMembers): boolean =>
  records.some(({ group, id }) => group === members.group && members.ids.includes(id));

/** @param records those of one restore */
function canJoin(
  records: readonly RestoreRecord[],
  archive: Archive,
  moment: Moment,
  members: RestoredMembers,
): boolean {
  const ofGroup = (number: number): RestoreRecord[] => records.filter(({ group }) => group === number);
  if (records.length === 0) return false;
  if (ofGroup(members.group).some(({ peersHash }) => peersHash !== hashOf(members.peers))) return false;
  if (!hasMember(records, members)) return true;
  // The other members can have been restored from copies. A cluster that archives has had them.
  const hasChild = archive.histories.some(({ parentId }) => moment.history.names.has(parentId));
  if (members.group <= rootGroup && hasChild) return false;
  const savedGroups = moment.file.layout?.groups.map(({ number }) => number) ?? [];
  const groups = members.group === 0 ? [0] : savedGroups;
  return groups.map(ofGroup).some((restored) => restored.length < (restored[0]?.memberCount ?? 1));
}

/**
 * @param requested the id of a restore, or `new`
 * @returns undefined if that id is of another state or other members
 */
export async function planRestore(
  archive: Archive,
  moment: Moment,
  members: RestoredMembers,
  requested: string | undefined,
): Promise<PlannedRestore | undefined> {
  const stateHash = stateHashOf(moment, members);
  const records = (await readdir(archive.directory)).flatMap((name) => recordNamed(name) ?? []);
  const ofState = records.filter((record) => record.stateHash === stateHash);
  const numbered = (number: number): RestoreRecord[] => ofState.filter(({ serial }) => serial === number);
  const highest = Math.max(archive.highestRevision, lastSerialOf(records));
  const plan = (kind: PlannedRestore['kind'], serial: number): PlannedRestore => ({
    id: idOf(serial, stateHash),
    kind,
    isRepeated: hasMember(numbered(serial), members),
    async record(): Promise<void> {
      const shared = { ...members, serial, stateHash, peersHash: hashOf(members.peers) };
      for (const id of members.ids) await writeFile(join(archive.directory, nameOf({ ...shared, id })), '');
    },
  });
  if (requested !== undefined && requested !== 'new') {
    const named = plan('named', Number.parseInt(requested, 10));
    return named.id === requested ? named : undefined;
  }
  const lastSerial = lastSerialOf(ofState);
  if (requested === undefined && canJoin(numbered(lastSerial), archive, moment, members))
    return plan('joined', lastSerial);
  // Rounding gives the same number to members that are restored at the same time, even if the archive grows.
  const nextSerial = (Math.floor(highest / defaultRevisionBump) + 2) * defaultRevisionBump;
  // An offset makes the cluster id new even if this copy of the archive has no record of an earlier restore.
  return plan('new', requested === 'new' ? nextSerial + randomInt(1, offsetLimit) : nextSerial);
}
