import { CallError } from '../../rpc/call-error.js';
import { ClerkError } from '../errors.js';
import type { Description, StorePosition } from '../store/requests.js';

/** Restricts a watch to the cluster in which it began, because its revisions denote other changes in any other. */
export class WatchedCluster {
  #seen: StorePosition | undefined;
  /** By group, because a proxy can lead to any. */
  readonly #historyIds = new Map<number, string>();

  /**
   * @param start undefined if the first stream determines the cluster
   * @param readPosition a linearizable read from the cluster that the clerk uses now; rejects with `ClerkError`
   * @param readHistory likewise. A cluster that has lost its data keeps its id, and can pass the revision of the watch again
   */
  constructor(
    start: StorePosition | undefined,
    private readonly readPosition: () => Promise<StorePosition>,
    private readonly readHistory?: () => Promise<Description>,
  ) {
    this.#seen = start;
    if (start?.history) this.#compare(start.history);
  }

  /** Must be called with each revision that the watch has reached. */
  advance(revision: number): void {
    this.#seen = { ...this.#seen, revision: Math.max(revision, this.#seen?.revision ?? 0) };
  }

  /**
   * Resolves if the watch can continue at a replica with this position. A replica of another cluster may be a wrong endpoint, and one
   * with a lower revision may lag, so only a read can show that the cluster was replaced.
   * @throws CallError, which is retryable unless the cluster was replaced or has rejected the read
   */
  async admit(replica: StorePosition): Promise<void> {
    const seen = (this.#seen ??= replica);
    if (this.readHistory) this.#compare(await this.#read(this.readHistory));
    if (continues(replica, seen)) return;
    if (!continues(await this.#read(this.readPosition), seen)) throw clusterChanged();
    if (replica.cluster !== seen.cluster) throw unavailable('the replica belongs to another cluster');
  }

  #compare({ group, historyId }: Description): void {
    // During an upgrade, only some replicas report it.
    if (historyId === '') return;
    if ((this.#historyIds.get(group) ?? historyId) !== historyId) throw clusterChanged();
    this.#historyIds.set(group, historyId);
  }

  async #read<Value>(read: () => Promise<Value>): Promise<Value> {
    try {
      return await read();
    } catch (error) {
      if (!(error instanceof ClerkError)) throw error;
      const { kind, reason = 'UNKNOWN', message } = error;
      throw kind === 'refused' ? new CallError({ code: 'UNKNOWN', reason, message }) : unavailable(message);
    }
  }
}

const continues = (position: StorePosition, seen: StorePosition): boolean =>
  position.cluster === seen.cluster && position.revision >= seen.revision;

const unavailable = (message: string): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message });

const clusterChanged = (): CallError =>
  new CallError({
    code: 'OUT_OF_RANGE',
    reason: 'WRONG_CLUSTER',
    message:
      'the cluster has changed since the watch began, for instance by a restore; read the keys again and start a new watch',
  });

/** Whether a read or a watch has failed because the cluster does not have its revision. Reading the present keys again succeeds. */
export const isHistoryLost = (error: unknown): boolean =>
  error instanceof ClerkError &&
  (error.reason === 'REVISION_COMPACTED' ||
    error.reason === 'REVISION_IN_FUTURE' ||
    error.reason === 'WRONG_CLUSTER');
