/**
 * Limits of keys and values. Part of the state version and not configurable: replicas with different limits would
 * diverge (R14).
 */
export const keyLimitBytes = 4 * 1024;
export const valueLimitBytes = 1024 * 1024;

/** The number of prefixes that can have a quota. Part of the state version. */
export const quotaCountLimit = 256;

/** Limits of a request of the etcd API. The replica that receives a request checks them, so they never affect how a command is applied. */
export interface RequestLimits {
  /** Limit of an encoded operation on the versioned store, and so of its keys and values. */
  readonly bytes: number;
  /** Limit of the compares of a transaction, and of the operations in each branch. */
  readonly operations: number;
}

/** As in etcd. */
export const defaultRequestLimits: RequestLimits = { bytes: 1536 * 1024, operations: 128 };

export const lowestRequestLimits: RequestLimits = { bytes: 1024, operations: 1 };

/** The log, peer messages and snapshots can hold any request up to these limits. */
export const highestRequestLimits: RequestLimits = { bytes: 10 * 1024 * 1024, operations: 65_536 };

export const areSameRequestLimits = (one = defaultRequestLimits, other = defaultRequestLimits): boolean =>
  one.bytes === other.bytes && one.operations === other.operations;

/** Describes limits that are out of range, else undefined. */
export function requestLimitsProblem(limits = defaultRequestLimits): string | undefined {
  for (const unit of ['bytes', 'operations'] as const) {
    const [lowest, value, highest] = [lowestRequestLimits[unit], limits[unit], highestRequestLimits[unit]];
    if (!Number.isInteger(value) || value < lowest || value > highest)
      return `the limit of a request must be from ${lowest} to ${highest} ${unit}, not ${value}`;
  }
  return undefined;
}

/** Limit of the text by which a client names a write. */
export const requestIdLimitBytes = 128;

/** The limits of `KeptRequests`. The first three are part of the state version. */
export interface KeptRequestLimits {
  /** Of the whole table. */
  readonly bytes: number;
  readonly blockBytes: number;
  /** So many ids stay however old they are. */
  readonly leastCount: number;
  /** A younger id stays unless its call has stated its start. */
  readonly ageMs: number;
  /** How far the start of a call may be ahead of the clocks of the majority. Its id stays for at least twice as long. */
  readonly aheadMs: number;
}

export const keptRequestLimits: KeptRequestLimits = {
  bytes: 128 * 2 ** 20,
  blockBytes: 32 * 1024,
  leastCount: 65_536,
  ageMs: 60_000,
  aheadMs: 10_000,
};

/**
 * Limits of the store's history from state version 4 on, in approximate memory. Part of the state version, like the limits above.
 * A long history makes snapshots larger and writes slower.
 */
export const initialHistoryLimits = { historyBytes: 1024 * 1024, chunkBytes: 64 * 1024 } as const;

/**
 * The limit from the first write on. Before state version 18, that must be a `store-write`, for which an empty transaction is enough.
 * `ClusterLimits` can lower it.
 */
export const usedHistoryLimitBytes = 256 * 1024 * 1024;

/** Limits of one frame of the Pipeline RPC. */
export const pipelineFrameLimitOperations = 256;
export const pipelineFrameLimitBytes = 2 * 1024 * 1024;

/** Fixed when a cluster is created. All replicas must have the same values (R8). */
export interface SessionParameters {
  readonly sessionLimit: number;
  /** Limit of the recorded replies of all sessions together. */
  readonly repliesLimitBytes: number;
  /** Limit of the recorded replies of one session. Above it, only the session's lowest open write is accepted. */
  readonly sessionRepliesLimitBytes: number;
  /** Largest distance of a sequence from the client's acknowledgement. */
  readonly sequenceWindow: number;
}

export const defaultSessionParameters: SessionParameters = {
  sessionLimit: 65_536,
  repliesLimitBytes: 256 * 1024 * 1024,
  sessionRepliesLimitBytes: 8 * 1024 * 1024,
  sequenceWindow: 1024,
};

/** Part of state version 15. Replies stay in the heap, and the earlier limits exceed that of a small replica. */
export const recordedRepliesLimitBytes = { ofSessions: 32 * 2 ** 20, ofRequestIds: 16 * 2 ** 20 } as const;

/** One line for error messages about a mismatch. */
export const describeSessionParameters = (parameters: SessionParameters): string =>
  `${parameters.sessionLimit} sessions, ${parameters.repliesLimitBytes} bytes of replies, ` +
  `${parameters.sessionRepliesLimitBytes} bytes per session, window ${parameters.sequenceWindow}`;

/**
 * A restore adds at least this to a revision that does not come from the clock; see replica/clock-revision.ts. It covers 10^9 writes after the
 * backup of a cluster with shards, where each takes up to 1,024 revisions.
 */
export const defaultRevisionBump = 1024e9;

/** A group can be replaced when none of its addresses has responded for this long (S23). */
export const lostAfterMs = 10_000;

/** The highest revision with which a restored cluster can begin. It leaves as many exact numbers for later writes. */
export const restoredRevisionLimit = 2 ** 52;

/** A response copies longer values only when its client can take them, because thousands of responses can wait at once. */
export const copiedValueLimitBytes = 16 * 1024;

/** A restore gives it to a lease that has keys and whose TTL is not recorded. It leaves an operator a day to decide about those keys. */
export const unknownLeaseTtlSeconds = 86_400;
