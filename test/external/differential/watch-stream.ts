import { EventEmitter, once } from 'node:events';
import { WatchCreateRequest, type WatchRequest, type WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import type { Event } from '../../../gen/mvccpb/kv.js';
import { describeError, type EtcdClient } from '../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../support/run-settings.js';

/** The events of one revision that arrived in one response. */
export interface RevisionEvents extends Omit<WatchResponse, 'header'> {
  readonly isCoveredByHeader: boolean;
}

/** What a stream has received between two barriers. */
export interface Received {
  /** By the id of the watch, because the responses of different watches have no order. */
  readonly events: readonly RevisionEvents[];
  /** The first response to a progress request for each revision. */
  readonly progress: readonly WatchResponse[];
  /** Responses that create or cancel a watch without a request. */
  readonly controls: readonly WatchResponse[];
}

/** A watch on a key that is never written. A server responds to its creation and cancellation after all earlier requests. */
const fence = {
  ...WatchCreateRequest.decode(Buffer.alloc(0)),
  key: Buffer.from('fence'),
  watchId: 1_000_000n,
};
const progressRetryMs = 10;

/** A stream of watches, whose responses are put into a form that does not depend on timing. */
export class WatchStream {
  readonly #call;
  readonly #arrivals = new EventEmitter();
  /** Responses that create or cancel a watch. */
  readonly #controls: WatchResponse[] = [];
  readonly #events: RevisionEvents[] = [];
  readonly #progress: WatchResponse[] = [];
  #progressRevision = 0n;
  #error: string | undefined;

  constructor(client: EtcdClient) {
    this.#call = client.watch();
    this.#call.on('data', (response: WatchResponse) => {
      this.#record(response);
      this.#arrivals.emit('arrival');
    });
    this.#call.on('error', (error) => {
      this.#error = describeError(error);
      this.#arrivals.emit('arrival');
    });
  }

  /**
   * Sends a request, and returns the responses that create or cancel a watch. There may be none.
   * @param startsCompacted waits for the cancellation that etcd sends some time after it has created such a watch
   */
  async request(
    requestUnion: WatchRequest['requestUnion'],
    startsCompacted: boolean,
  ): Promise<WatchResponse[]> {
    this.#call.write({ requestUnion });
    this.#call.write({ requestUnion: { $case: 'createRequest', value: fence } });
    this.#call.write({ requestUnion: { $case: 'cancelRequest', value: fence } });
    const controls = this.#controls;
    await this.#until(() => controls.some(({ watchId, canceled }) => watchId === fence.watchId && canceled));
    if (startsCompacted)
      await this.#until(() =>
        controls.some(({ watchId, canceled }) => watchId !== fence.watchId && canceled),
      );
    return controls.splice(0).filter(({ watchId }) => watchId !== fence.watchId);
  }

  /** Waits until the server reports that all watches have received everything up to a revision, which must be new. */
  async barrier(revision: bigint): Promise<Received> {
    // A server ignores the request while a watch is catching up.
    const ask = (): boolean => this.#call.write({ requestUnion: { $case: 'progressRequest', value: {} } });
    const timer = setInterval(ask, progressRetryMs);
    ask();
    await this.#until(() => this.#progressRevision >= revision).finally(() => clearInterval(timer));
    // A repeated request that the server read after the next write would report another revision.
    const controls = await this.request(undefined, false);
    const events = this.#events.splice(0).sort((one, other) => Number(one.watchId - other.watchId));
    return { events, progress: this.#progress.splice(0), controls };
  }

  close(): void {
    this.#call.cancel();
  }

  #record(response: WatchResponse): void {
    const { header, events, ...fields } = response;
    const revision = header?.revision ?? 0n;
    if (response.created || response.canceled) this.#controls.push(response);
    else if (events.length > 0) {
      const revisionOf = ({ kv }: Event): bigint => kv?.modRevision ?? 0n;
      for (const each of new Set(events.map(revisionOf))) {
        const own = events.filter((event) => revisionOf(event) === each);
        this.#events.push({ ...fields, events: own, isCoveredByHeader: revision >= each });
      }
    } else if (revision !== this.#progressRevision) {
      this.#progressRevision = revision;
      this.#progress.push(response);
    }
  }

  async #until(isReached: () => boolean): Promise<void> {
    const signal = AbortSignal.timeout(hangLimitMs);
    while (!isReached()) {
      if (this.#error !== undefined) throw new Error(`the stream failed: ${this.#error}`);
      await once(this.#arrivals, 'arrival', { signal });
    }
  }
}
