import type { EngineName } from '../../../../src/replica/engine/engine.js';
import {
  electionPoints,
  paxosPoints,
  replicationPoints,
  requestPoints,
  startPoints,
  storagePoints,
  type Point,
} from './points.js';
import type { Role } from './replica-settings.js';
import type { LogEvent } from './workload.js';

/** What a test does so that a replica reaches a point. */
export type Situation =
  | 'under load'
  | 'after a restart'
  | 'in an election'
  | 'after its absence'
  | 'during the absence of another';

/** A kill of a replica at a point. */
export interface PointKill {
  readonly point: Point;
  readonly situation: Situation;
  /** Default: any role. */
  readonly role?: Role;
  /** The kill happens at a random pass, at most this one. */
  readonly maxCount: number;
}

export const titleOf = ({ point, situation, role }: PointKill): string =>
  `${point}${role === undefined ? '' : ` as ${role}`}, ${situation}`;

/** The rare event that precedes the point of a kill, in the running replicas. */
export function eventBefore({ point, situation }: PointKill): LogEvent | undefined {
  if (situation === 'during the absence of another') return 'truncation';
  if (situation === 'after its absence') return undefined;
  return /snapshot|first-segment-recorded|segment-dropped/.test(point) ? 'snapshot' : undefined;
}

const isRare = (point: Point): boolean => /snapshot|segment|round-synced|decide-/.test(point);

const killsAt = (points: readonly Point[], situation: Situation): PointKill[] =>
  points.map((point) => {
    const isRepeated = situation === 'under load' || situation === 'after a restart';
    return { point, situation, maxCount: isRepeated && !isRare(point) ? 10 : 1 };
  });

const inBothRoles = (kills: readonly PointKill[]): PointKill[] =>
  kills.flatMap((kill) => (['leader', 'follower'] as const).map((role) => ({ ...kill, role })));

export const pointKills: Readonly<Record<EngineName, readonly PointKill[]>> = {
  paxos: [
    ...killsAt([...paxosPoints, ...requestPoints, ...storagePoints, ...startPoints], 'after a restart'),
    ...killsAt(['installed'], 'after its absence'),
    // During the absence, only a truncation raises the floor.
    { point: 'floor-synced', situation: 'during the absence of another', maxCount: 3 },
  ],
  omnipaxos: [
    ...killsAt(electionPoints, 'in an election'),
    ...killsAt(replicationPoints, 'under load'),
    ...inBothRoles(killsAt([...requestPoints, ...storagePoints], 'under load')),
    ...killsAt(startPoints, 'after a restart'),
    ...killsAt(['snapshot-renamed', 'snapshot-floor-synced', 'installed'], 'after its absence'),
    ...inBothRoles(killsAt(['truncation-synced'], 'during the absence of another')),
  ],
};
