import { connectionLimits } from '../../../../src/rpc/connect.js';

/** The election timeout of the labs, for tests that need one leader from start to end. */
export const longElectionTimeoutMs = 1000;

/** What a server has measured of its own delays. */
interface Lateness {
  readonly lateHeartbeats: number;
  readonly longestStallMs: number;
}

/**
 * Whether the machine has delayed a heartbeat beyond its round, or a server for long enough to break its connections. Only then
 * may an election occur that the faults of a test do not explain. test/sim/timing/ allows none at all.
 */
export const isLate = ({ lateHeartbeats, longestStallMs }: Lateness): boolean =>
  lateHeartbeats > 0 || longestStallMs > connectionLimits.connectMs / 2;
