import type { EngineName } from '../../../../src/replica/engine/engine.js';

/** Points of both engines that every write or read passes. */
export const requestPoints = [
  'proposed',
  'decided',
  'decided-synced',
  'applied',
  'reply-settled',
  'barrier-asked',
  'barrier-passed',
] as const;

/** Points of the storage that a replica under load passes again and again. */
export const storagePoints = [
  'frame-begun',
  'frame-written',
  'frame-synced',
  'floor-synced',
  'forgotten',
  'segment-preallocated',
  'snapshot-begun',
  'snapshot-chunk-written',
  'snapshot-synced',
  'snapshot-renamed',
  'snapshot-removed',
  'segment-opened',
  'first-segment-recorded',
  'segment-dropped',
] as const;

/** Points that a replica passes once, at its start. */
export const startPoints = ['recovery-segment-synced', 'recovery-segment-renamed'] as const;

export const paxosPoints = [
  'prepare-received',
  'promise-synced',
  'accept-received',
  'vote-synced',
  'round-synced',
  'prepare-sent',
  'accept-sent',
  'learned',
  'decide-sent',
] as const;

/** Points of `omnipaxos` from the claim of a ballot to the synchronization of a follower, in the order of the protocol. */
export const electionPoints = [
  'ballot-claimed',
  'claim-synced',
  'own-promise-counted',
  'prepare-sent',
  'prepare-received',
  'ballot-promised',
  'ballot-synced',
  'promise-sent',
  'promise-received',
  'log-adopted',
  'adoption-synced',
  'accept-sync-sent',
  'accept-sync-received',
  'log-replaced',
  'replacement-synced',
] as const;

/** Points of `omnipaxos` between leader and follower. Only one of the two roles passes each. */
export const replicationPoints = [
  'submitted',
  'accept-sent',
  'own-vote-counted',
  'accept-received',
  'accepted-sent',
  'accepted-received',
  'decide-sent',
  'decide-received',
] as const;

/** Points of `omnipaxos` that need an absent replica. */
const absencePoints = ['truncation-synced', 'snapshot-floor-synced'] as const;

/** Points of a replica with a large store, in the order in which it first passes them. */
export const stateFilePoints = [
  'state-file-built',
  'state-file-published',
  'state-commit-begun',
  'state-committed',
] as const;

const commonPoints = [...requestPoints, ...storagePoints, ...startPoints, 'installed'] as const;

const enginePoints = {
  paxos: [...paxosPoints, ...commonPoints],
  omnipaxos: [...electionPoints, ...replicationPoints, ...absencePoints, ...commonPoints],
} as const;

/** Trace points of a replica at which tests can kill the process. */
export const points = [...new Set([...enginePoints.paxos, ...enginePoints.omnipaxos, ...stateFilePoints])];

export const pointsOf = (engine: EngineName): readonly Point[] => enginePoints[engine];

export type Point = (typeof points)[number];

const names: ReadonlySet<string> = new Set(points);

export const isPoint = (name: string): name is Point => names.has(name);

export type PointCounts = Readonly<Record<Point, number>>;
