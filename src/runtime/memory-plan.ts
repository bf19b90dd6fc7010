/**
 * The sizes of all pools, queues and caches of a replica. Each has its own instance, so that a full one blocks no other, and neither
 * applying nor peers with their own address wait for memory that clients hold. They can all be full at once, so they shrink until their
 * peak fits into the machine or container, as far as their floors allow. The floors fit into 512 MiB. docs/reference/resources.md states the results.
 *
 * These sizes are local, and never decide the result of a command (R14, R25). Each pool admits a single request of any valid size.
 *
 * The peak leaves out a store that must stay in the heap, the excess of a single request or revision over its pool, and what each
 * connection may hold regardless of the others (docs/reference/limits.md). The queues of proposals hold only what the request queue has admitted.
 */

const mebibyte = 2 ** 20;
const referenceHeapBytes = 256 * mebibyte;
/** Garbage, and the gaps between the blocks of V8 and of malloc, add this share to what is in use. `make stress` has measured a third. */
const wasteShare = 0.4;

/** All sizes are in MiB. */
interface Row {
  /** The size with a heap of 256 MiB. It is proportional to the heap between `least` and `most`. */
  readonly size: number;
  /** Default: `size`. */
  readonly least?: number;
  readonly most: number;
  /** A container that is too small for the sizes of a heap of 256 MiB lowers the size as far as this. Default: not at all. */
  readonly floor?: number;
  /** The size stays whole until the others have lost half of their distance from their floors. */
  readonly shrinksLast?: true;
  /** How often the size counts in the sum. Default: once. */
  readonly times?: number;
  /** The size also limits a single request or the store, so a small container does not lower it. */
  readonly followsHeap?: true;
}

const fixed = (size: number): Row => ({ size, most: size });

const everyReplica = {
  /** Code, and the objects of an idle replica. */
  program: fixed(48),

  /** The default of `--state-memory-bytes`. Waiting changes and their commit take up to three times as much, and LMDB's pages five. */
  state: { size: 16, least: 0, most: 32, floor: 2, times: 3 + 5 },
  /** The deleted keys of one command, which are among those changes. */
  tombstones: { size: 16, least: 0, most: Infinity, times: 0, followsHeap: true },
  /** The replicated table of request ids, whose 128 MiB have no waste. A container below 1 GiB has room for only a part of it. */
  requestIds: { ...fixed(108), floor: 0 },
  /** The Bloom filter of the state file. */
  keyFilter: fixed(8),
  /** The default of `--log-limit-bytes`. A slow peer or a snapshot transfer lets the log grow to four times as much. */
  log: { ...fixed(16), times: 4 },
  /** Writes that wait for the disk at the leader. A follower accepts half as much again. */
  diskQueue: { size: 16, most: 64, floor: 8, times: 1.5 },
  /** Messages from and to peers, which the windows of the engines limit. */
  peerMessages: fixed(16),
  /** Each of the three pools of the server for peers. They only stop a faulty peer, because the others keep to their windows. */
  peerServer: { size: 64, least: 0, most: 256, times: 0 },

  /** The calls of all client connections. At the floor, the 1,000 calls that any connection may have fit. */
  openCalls: { size: 16, most: 256, floor: 8 },
  /** Partly received and paused requests. Two of the largest messages fit, and at the floor one. */
  incompleteRequests: { size: 24, most: 256, floor: 13, shrinksLast: true },
  /** Responses that clients have not read. A deferred response for each open call fits, so one reading client is never disconnected. */
  unreadResponses: { size: 40, most: 256, floor: 21 },
  /** The same two for the JSON gateway. */
  gatewayRequests: { size: 8, most: 128, floor: 4 },
  gatewayResponses: { size: 16, most: 128, floor: 6 },
  /** Values that only waiting responses keep alive. Those that a commit of the usual size moves to the state file fit. */
  waitingResponses: { size: 32, least: 8, most: 256, floor: 12 },

  /** Requests in the request queue, as they were received. */
  waitingRequests: { size: 32, most: 64, floor: 8 },
  waitingRenewals: { size: 4, most: 16, floor: 2 },
  /** The pending removals of the keys of failed calls of locks. */
  lockCleanup: { size: 4, most: 16, floor: 2 },
  /** Writes that wait for the write rate of a prefix. This leaves room for other writes among the long requests of a connection. */
  throttledWrites: fixed(8),
  /** Requests that wait for a leader. Renewals have a further quarter of this. */
  leaderlessRequests: { size: 8, most: 64, floor: 2, times: 1.25 },
  /** Requests of 1 KiB or more, until their response. This counts their encoded copy, because they also count where they wait. */
  longRequests: { size: 256 / 9, least: 19, most: Infinity, floor: 11 },

  /** The keys that sorted lists, transactions and deletions hold. This is also the limit of one such request. */
  largeRequests: { size: 64, least: 0, most: Infinity, followsHeap: true },
  /** The same for requests of up to 256 KiB, so that they do not wait for long lists. */
  pages: { size: 16, most: Infinity, floor: 4 },
  /** The cache of the number of keys that remain after a page. */
  pageCounts: { size: 4, most: 16, floor: 1 },
  /** Compacted changes that watches still need, of a store in the heap. Such a store needs no memory for `largeRequests`. */
  watchedChanges: { size: 64, least: 32, most: 256, times: 0, followsHeap: true },
  /** Backups that are being sent, in each of the two formats. One counts as 16 MiB. */
  backups: { size: 16, most: 64, times: 2 },
} satisfies Record<string, Row>;

/** These stay empty, or nearly so, unless a cluster uses the feature. */
const someReplicas = {
  /** The replicated limits of recorded responses, and of users and roles. The state version sets them, and they are only counted here. */
  records: fixed(32 + 16 + 4),
  /** Leases, of which a replica grants as many as it can list within `largeRequests`. */
  leases: { size: 32, least: 0, most: Infinity, followsHeap: true },
  /** With authentication, the cache of the permission checks of large leases. */
  leaseChecks: fixed(16),
  /** With an archive, the frames that wait for its disk. */
  archiveQueue: fixed(16),
  /** With a trail, the lines that wait for its disk. A search reads as much. */
  trailQueue: { ...fixed(16), times: 2 },
  /** The threads of the trail and of the backup directory. */
  fileThreads: { ...fixed(8), times: 2 },

  /** With shards, the open calls to another group. Each further group that is flooded adds as much. */
  groupCalls: { size: 16, most: 74 },
  /** Chunks of the responses that are passed on from other groups. */
  relayedResponses: { size: 16, most: 32 },
  /** Ranges over several groups, of up to 1 MiB. */
  shortSpreadLists: { size: 8, most: 16 },
  /** Longer ones. This is also the limit of one such range. */
  longSpreadLists: { size: 64, least: 0, most: Infinity, followsHeap: true },
  /** Events of other groups that watches cannot deliver yet. */
  spreadEvents: { size: 8, most: 32 },
  /** Responses that other groups have not begun to fetch. */
  unfetchedReads: { size: 4, most: 16 },
  unfetchedWrites: { size: 24, most: 128 },
} satisfies Record<string, Row>;

const table = { ...everyReplica, ...someReplicas };

function bytesOf({ size, least = size, most }: Row, heapBytes: number): number {
  const proportional = (size * heapBytes) / referenceHeapBytes;
  return Math.floor(mebibyte * Math.min(most, Math.max(least, proportional)));
}

export class MemoryPlan {
  /** The heap for which the pools are sized. */
  #scaleBytes: number;
  /** How much of the distance from its floor each size keeps, from 0 to 1. */
  #shareAboveFloor = 1;

  /** @param memoryBytes of the machine or container */
  constructor(
    private readonly heapBytes: number,
    memoryBytes = Infinity,
  ) {
    this.#scaleBytes = Math.min(heapBytes, memoryBytes);
    while (this.#scaleBytes > referenceHeapBytes && this.usualPeakBytes > memoryBytes)
      this.#scaleBytes = Math.max(referenceHeapBytes, 0.95 * this.#scaleBytes);
    while (this.#shareAboveFloor > 0 && this.usualPeakBytes > memoryBytes) this.#shareAboveFloor -= 1 / 32;
  }

  bytesFor(name: keyof typeof table): number {
    return this.#bytesOf(table[name]);
  }

  /** The anonymous memory of a replica of one group when all of its pools are full. */
  get usualPeakBytes(): number {
    return this.#peakOf(Object.values(everyReplica));
  }

  /** The same if it uses every feature. */
  get peakBytes(): number {
    return this.#peakOf(Object.values(table));
  }

  #bytesOf(row: Row): number {
    const bytes = bytesOf(row, row.followsHeap ? this.heapBytes : this.#scaleBytes);
    const floorBytes = mebibyte * (row.floor ?? Infinity);
    const share = row.shrinksLast ? Math.min(1, 2 * this.#shareAboveFloor) : this.#shareAboveFloor;
    return bytes <= floorBytes ? bytes : Math.floor(floorBytes + share * (bytes - floorBytes));
  }

  #peakOf(rows: readonly Row[]): number {
    return (1 + wasteShare) * rows.reduce((sum, row) => sum + (row.times ?? 1) * this.#bytesOf(row), 0);
  }
}

/** The greatest sizes. It serves for the fixed ones, and where the heap is not known. */
export const ampleMemory = new MemoryPlan(Infinity);
