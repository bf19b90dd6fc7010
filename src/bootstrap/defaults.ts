import { defaultWatchSettings } from '../api/etcd/watch-settings.js';
import type { EngineName } from '../replica/engine/engine.js';

export {
  defaultRequestLimits,
  highestRequestLimits,
  lowestRequestLimits,
  lostAfterMs,
  unknownLeaseTtlSeconds,
} from '../state/limits.js';
export { version } from './build-info.js';

/** The engine of new clusters. */
export const defaultEngine: EngineName = 'omnipaxos';
/** After a leader fails, a new one is elected within two to three election timeouts. */
export const defaultElectionTimeoutMs = 100;
/** Interval between the progress notifications of an idle watch. */
export const defaultWatchProgressIntervalMs = defaultWatchSettings.progressIntervalMs;
/** Interval between a server's pings to the view service. */
export const defaultPingIntervalMs = 100;
/** Number of missed pings after which the view service considers a server dead. */
export const defaultDeadPings = 5;

/** Share of the calls without a `traceparent` that are traced, if traces are on. */
export const defaultTraceRatio = 0.01;

/** As in etcd. */
export const defaultTokenTtlMs = 300_000;
export const bcryptCosts = { lowest: 4, usual: 10, highest: 31 } as const;

export const defaultBackups = { intervalMs: 3_600_000, keep: 24 } as const;

/** How long a new replica waits for its cluster, which may be starting too. */
export const defaultJoinTimeoutMs = 120_000;

export const defaultTrailBytes = 2 ** 30;
export const leastTrailBytes = 2 ** 20;
