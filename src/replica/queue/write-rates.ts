/**
 * Holds back the writes to a prefix whose quota has a rate. Each such prefix has a lane in front of that of all writes, so it delays no
 * other prefix. Replicas exchange nothing about rates, because each sees the writes of the others when it applies them.
 */
import { toBinaryString } from '../../runtime/bytes.js';
import type { Clock } from '../../runtime/clock.js';
import { keyOf, type EncodedStoreOperation, type EncodedWrite } from '../../state/codec/encoded-write.js';
import type { Transaction, TransactionOperation } from '../../state/mvcc/transaction.js';
import type { SessionOperation } from '../../state/operation.js';
import { itemOfKey, type QuotaTable } from '../../state/quotas/table.js';
import type { Origin } from './origin.js';
import { Lane, type Capacity, type Place } from './lane.js';
import { PrefixMemory } from './prefix-memory.js';
import { rateExceeded } from './rejections.js';

/** A prefix that was idle may write for this long at once. */
const burstSeconds = 1;
/** For clients that do not retry by themselves. */
const patientWaitMs = 3000;

export interface RateSource {
  readonly table: () => QuotaTable | undefined;
  /** Counts the bytes that applied writes have added under the prefix of a quota. */
  readonly writtenBytes: (prefix: string) => number;
  /** The size of a key's present value, which an append or a put without a value copies into the history. */
  readonly valueBytes: (key: string) => number;
}

/**
 * The bytes that a prefix may write now, by two measures. The writes of all replicas fade exponentially, so replicas agree on them soon,
 * even after one has caught up. That would forgive most of a write far above the rate, so the own writes also fill a leaky bucket.
 */
class Allowance implements Capacity {
  bytesPerSecond = 0;
  #recentBytes = 0;
  #ownBytes = 0;
  #seenBytes: number;
  #seenMs: number;

  constructor(
    private readonly clock: Clock,
    private readonly appliedBytes: () => number,
  ) {
    this.#seenBytes = appliedBytes();
    this.#seenMs = clock.now();
  }

  get limit(): number {
    if (this.bytesPerSecond === 0) return Infinity;
    this.#advance();
    return this.bytesPerSecond * burstSeconds - Math.max(this.#recentBytes, this.#ownBytes);
  }

  observe(bytes: number): void {
    this.#advance();
    this.#ownBytes += bytes;
  }

  #advance(): void {
    const nowMs = this.clock.now();
    const totalBytes = this.appliedBytes();
    const seconds = (nowMs - this.#seenMs) / 1000;
    const fadedPart = -Math.expm1(-seconds / burstSeconds);
    // The new bytes are taken to have arrived evenly.
    const newPart = seconds > 0 ? (fadedPart * burstSeconds) / seconds : 1;
    this.#recentBytes *= 1 - fadedPart;
    this.#recentBytes += newPart * Math.max(0, totalBytes - this.#seenBytes);
    this.#ownBytes = Math.max(0, this.#ownBytes - seconds * this.bytesPerSecond);
    this.#seenBytes = totalBytes;
    this.#seenMs = nowMs;
  }
}

interface RatedPrefix {
  readonly prefix: string;
  readonly lane: Lane;
  readonly allowance: Allowance;
}

/** What a write takes of the rate of one prefix. */
export interface Charge {
  readonly prefix: string;
  readonly lane: Lane;
  readonly cost: number;
}

export const noCharges: readonly Charge[] = [];

export function waitForRate({ prefix, lane, cost }: Charge, origin: Origin, bytes: number): Promise<Place> {
  origin.onHeld?.(prefix);
  return lane.wait(origin, cost, bytes);
}

const isText = (write: EncodedWrite | EncodedStoreOperation): write is EncodedWrite =>
  write.kind === 'put' || write.kind === 'append' || write.kind === 'put-hash';

export class WriteRates {
  readonly #memory = { usedBytes: 0 };
  #table: QuotaTable | undefined;
  #prefixes: readonly RatedPrefix[] = [];

  /** @param outage returns the error for late writes while the cluster, and not the rate, holds them back */
  constructor(
    private readonly clock: Clock,
    private readonly source: RateSource | undefined,
    private readonly outage: () => Error | undefined,
  ) {}

  /** Returns the prefixes that have a rate now, in order. */
  prefixes(): readonly RatedPrefix[] {
    const table = this.source?.table();
    if (table === this.#table) return this.#prefixes;
    const earlier = new Map(this.#prefixes.map((rated) => [rated.prefix, rated]));
    for (const { allowance } of this.#prefixes) allowance.bytesPerSecond = 0;
    const quotas = table?.entries.filter(({ rateBytesPerSecond }) => rateBytesPerSecond > 0) ?? [];
    this.#table = table;
    this.#prefixes = quotas.map(({ prefix, rateBytesPerSecond }) => {
      const rated = earlier.get(prefix) ?? this.#create(prefix);
      rated.allowance.bytesPerSecond = rateBytesPerSecond;
      return rated;
    });
    return this.#prefixes;
  }

  /** The charges are in the order of their prefixes, so that two writes never wait for each other. */
  chargesOf(
    write: EncodedWrite | EncodedStoreOperation,
    operation: SessionOperation | undefined,
  ): readonly Charge[] {
    const prefixes = this.prefixes();
    if (prefixes.length === 0) return noCharges;
    if (isText(write)) {
      const key = toBinaryString(keyOf(write));
      const rated = itemOfKey(prefixes, key);
      if (rated === undefined) return noCharges;
      const keptBytes = write.kind === 'append' ? this.#valueBytes(key) : 0;
      return [{ prefix: rated.prefix, lane: rated.lane, cost: write.fields.length + keptBytes }];
    }
    if (operation?.kind !== 'transaction') return noCharges;
    return [...this.#bytesOf(operation.transaction)]
      .toSorted(([one], [other]) => (one.prefix < other.prefix ? -1 : 1))
      .map(([{ prefix, lane }, cost]) => ({ prefix, lane, cost }));
  }

  /** The branch that will run is not known yet, so the larger one counts. */
  #bytesOf({ success, failure }: Transaction): Map<RatedPrefix, number> {
    const found = this.#bytesOfBranch(success);
    for (const [rated, bytes] of this.#bytesOfBranch(failure))
      found.set(rated, Math.max(bytes, found.get(rated) ?? 0));
    return found;
  }

  #bytesOfBranch(branch: readonly TransactionOperation[]): Map<RatedPrefix, number> {
    const found = new Map<RatedPrefix, number>();
    const add = (bytes: number, rated: RatedPrefix): void => {
      found.set(rated, (found.get(rated) ?? 0) + bytes);
    };
    for (const operation of branch) {
      if (operation.kind === 'transaction') this.#bytesOf(operation.transaction).forEach(add);
      if (operation.kind !== 'put') continue;
      const { key, value } = operation;
      const rated = itemOfKey(this.#prefixes, key);
      if (rated !== undefined) add(key.length + (value?.length ?? this.#valueBytes(key)), rated);
    }
    return found;
  }

  #valueBytes(key: string): number {
    return this.source?.valueBytes(key) ?? 0;
  }

  #create(prefix: string): RatedPrefix {
    const { clock, source, outage } = this;
    const allowance = new Allowance(clock, () => source?.writtenBytes(prefix) ?? 0);
    const rejection = rateExceeded(prefix);
    const lane = new Lane({
      clock,
      capacity: allowance,
      memory: new PrefixMemory(this.#memory),
      rejection,
      expire: ({ waitsForOutcome }, waitedMs) => {
        // The rate may have been removed, and no later write may come to notice that.
        this.prefixes();
        return outage() ?? (waitsForOutcome === true && waitedMs < patientWaitMs ? undefined : rejection);
      },
    });
    return { prefix, lane, allowance };
  }
}
