/** When a follower claims a ballot, and the limits of the measurements that decide it. */

/** The best first. A link is `stalled` from a stall until it is steady again, and `lossy` if it has stalled twice within `timeouts.memory`. */
export const qualities = ['steady', 'unsteady', 'stalled', 'lossy'] as const;
export type Quality = (typeof qualities)[number];
/**
 * Unless the leader is `alive` or `slow`, a heartbeat round has ended without it. If a peer still hears a leader, it is `alive-for-peer`,
 * or `resigned` if it has responded that it cannot lead. Otherwise it is `missing`, unless its connection closed while it was responding,
 * as that of a crashed process does. It is then `gone`, or `gone-for-peer` if a responding voter has better links than this follower.
 */
export type LeaderState =
  | 'alive'
  | 'slow'
  | 'alive-for-peer'
  | 'resigned'
  | 'missing'
  | 'gone-for-peer'
  | 'gone';
export type Verdict = 'claim' | 'wait';
/** A number is the election timeouts for which the follower must have had no message from its leader, unless it has passed a trial. */
type Condition = 'never' | 'trial' | number;

/** By the state of the leader, and by the quality of the follower's own links. */
const rules: Readonly<Record<LeaderState, Readonly<Record<Quality, Condition>>>> = {
  alive: { steady: 'never', unsteady: 'never', stalled: 'never', lossy: 'never' },
  slow: { steady: 'trial', unsteady: 'trial', stalled: 'trial', lossy: 'trial' },
  'alive-for-peer': { steady: 'trial', unsteady: 'trial', stalled: 'never', lossy: 'never' },
  resigned: { steady: 0, unsteady: 'trial', stalled: 'never', lossy: 'never' },
  missing: { steady: 0, unsteady: 4, stalled: 12, lossy: 30 },
  'gone-for-peer': { steady: 0, unsteady: 0, stalled: 12, lossy: 30 },
  gone: { steady: 0, unsteady: 0, stalled: 0, lossy: 0 },
};

export interface Findings {
  readonly leader: LeaderState;
  readonly links: Quality;
  readonly hasPassedTrial: boolean;
  readonly leaderlessTimeouts: number;
}

export function verdictOn({ leader, links, hasPassedTrial, leaderlessTimeouts }: Findings): Verdict {
  const condition = rules[leader][links];
  if (condition === 'never') return 'wait';
  return hasPassedTrial || (condition !== 'trial' && leaderlessTimeouts >= condition) ? 'claim' : 'wait';
}

/** A response is late, has stalled or is backlogged after this many usual round trips and election timeouts. TCP needs several trips for a burst. */
export const limits = {
  late: { roundTrips: 1.5, timeouts: 0.25 },
  stall: { roundTrips: 1.5, timeouts: 1 },
  burst: { roundTrips: 6, timeouts: 1 },
  backlog: { roundTrips: 6, timeouts: 4 },
} as const;

/** A link is steady after this many probes in a row that were not late. One that loses a tenth of its packets passes once in a thousand times. */
export const steadyProbes = 32;

/** A trial is a padded probe and a series of others. The links between followers carry no entries, so only a long one compares them with the leader's. */
export const trials = {
  short: { probes: steadyProbes, paddedLimit: 'backlog', limit: 'late', retryTimeouts: 2 },
  long: { probes: 1024, paddedLimit: 'burst', limit: 'burst', retryTimeouts: 30 },
} as const;

/** The least padding fills the largest packet of a network. A leader that would need more than the most has a wide link. */
export const paddingBytes = { least: 10_000, most: 4 * 1024 * 1024 } as const;
/** A long trial passes on links that carry this many times as much as the leader delivers to all followers. */
export const widthFactor = 2;

/** Absences of the leader add up, and each election timeout without one takes this much off their sum. */
export const absenceRelief = 0.25;

/** In election timeouts. */
export const timeouts = {
  /** The period of a history. */
  period: 5,
  /** While there are requests and no delays, probes leave this far apart. */
  calm: 3,
  /** A report counts for this long. It can also take this long to learn that a replaced leader was slow. */
  report: 10,
  /** A trial lasts at least this long, so that TCP can repeat a single lost heartbeat meanwhile. */
  trial: 2,
  /** The leader is absent if it has been silent for longer, and no peer hears it. */
  absence: 2,
  /** A leader that was absent lately, and needs a new connection, counts as absent for this much longer. */
  reconnection: 15,
  /** A stall is remembered for this long. */
  memory: 300,
  /** The rate of the leader is averaged over about this long. */
  rate: 30,
  /** If the successor of a slow leader is slow too, the cause is probably the load. It then stays for this long. */
  pause: 6000,
  /** The pause lasts only this long while the successor is not slow. */
  relief: 600,
} as const;
