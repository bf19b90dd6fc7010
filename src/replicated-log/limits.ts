/** Limits that all replicas share. They are constants, because replicas with different limits would diverge. */
export const limits = {
  /** One command. The store limits keys, values and requests below that. */
  commandBytes: 10 * 1024 * 1024 + 64 * 1024,
  /** All commands of a batch. A single command may exceed it. */
  batchBytes: 1024 * 1024,
  /** Commands of a batch. They are applied and answered in one turn of the event loop, which must not delay heartbeats. */
  batchCommands: 512,
  /** The authors of a batch. There is room for a caller with the longest names for each command. */
  authorsBytes: 320 * 1024,
  /** Commands of one replica that wait for a batch. */
  queueBytes: 64 * 1024 * 1024,
  /** A message with a single command may exceed it. */
  peerMessageBytes: 4 * 1024 * 1024,
  /** Decided values in one answer. A single value may exceed it. */
  decidedPageBytes: 1024 * 1024,
  /** Highest distance of a new slot above the applied one. */
  windowSlots: 64,
  /** Messages with a higher slot, counter or number are refused as garbled in any state of the receiver. */
  highestNumber: 2 ** 40,
  highestRound: 2 ** 50,
  /** Replicas store nothing about a slot that is further above their decided ones. Senders stay within `windowSlots`. */
  leadSlots: 1024,
  /** Messages with a round that is further above every known one are refused. */
  leadRounds: 2 ** 24,
  /** Messages of a later epoch are refused if a replica cannot have missed that many changes of the members. */
  leadEpochs: 1024,
  /** Likewise if it cannot have missed that many new replicas. */
  leadReplicas: 64,
  /** A log does not grow by more frames between two Hellos. */
  leadFrames: 2 ** 20,
} as const;

/** Approximate memory of a slot, without its value. */
const slotOverheadBytes = 512;

/** Approximate memory of the slots that an engine holds. */
export const logMemoryBytes = (slotCount: number, valueBytes: number): number =>
  slotOverheadBytes * slotCount + valueBytes;
