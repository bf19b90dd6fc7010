/** The watches of one connection share a few streams, because a proxy allows only about 100 at a time. */
import type { WatchCreateRequest, WatchRequest, WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import type { Event } from '../../../gen/mvccpb/kv.js';
import type { CallError } from '../../rpc/call-error.js';
import { needsLogin } from '../../rpc/login.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { notExecuted } from '../etcd/errors.js';
import type { OpenWatch } from '../store/service.js';
import { WatchStream, type StreamMember, type WatchStreamOptions } from './watch-stream-service.js';

export interface SharedWatchesOptions extends WatchStreamOptions {
  /** Whether a new stream gets a new token after one was rejected. */
  readonly logsIn?: boolean;
  readonly isEtcd?: boolean;
}

/** One watch can end or delay its stream. The others then start again on all streams in turn, which separates them from it. */
const streamCount = 8;
/** Of the streams that are blocked, or whose token has expired. They keep their watches, but take no new ones. */
const retiredLimit = 24;

/** Of the watches that have a stream to themselves. */
const loneLimit = 32;
const suspectsLimit = 256;
/** A request with longer keys could exceed the limit of a message, which ends its stream. */
const sharedKeysLimitBytes = 16 * 1024;

export class SharedWatches {
  readonly #unread = { bytes: 0 };
  /** The keys of watches that the store has failed to confirm. Their retries would block one stream after another. */
  readonly #suspects = new Set<string>();
  #loneCount = 0;
  readonly #streams: (WatchStream | undefined)[] = [];
  #retired: WatchStream[] = [];
  #turn = 0;

  constructor(private readonly options: SharedWatchesOptions) {}

  /** Each response ends with a whole revision. */
  readonly open: OpenWatch = (request, signal) => this.#watch(request, signal);

  async *#watch(
    { requestUnion }: WatchRequest,
    signal: CancelSignal | undefined,
  ): AsyncGenerator<WatchResponse> {
    if (requestUnion?.$case !== 'createRequest' || signal?.aborted === true) return;
    const { key, rangeEnd } = requestUnion.value;
    const name = key.toString('latin1', 0, sharedKeysLimitBytes);
    const isLong = key.length + rangeEnd.length > sharedKeysLimitBytes;
    const isLone = (this.#suspects.delete(name) || isLong) && this.#loneCount < loneLimit;
    const stream = isLone ? new WatchStream(this.options, undefined) : this.#nextStream();
    const watch = new BufferedWatch(stream, requestUnion.value, this.options.isEtcd === true, this.#unread);
    if (isLone) this.#loneCount += 1;
    signal?.addEventListener('abort', watch.close);
    try {
      for (let response = await watch.next(); response !== undefined; response = await watch.next()) {
        if (this.options.logsIn === true && needsLogin(response.cancelReason)) {
          this.#retire(stream);
          throw notExecuted(response.cancelReason);
        }
        yield response;
      }
    } finally {
      signal?.removeEventListener('abort', watch.close);
      watch.close();
      if (isLone) this.#loneCount -= 1;
      if (this.#suspects.size === suspectsLimit) this.#suspects.clear();
      if (stream.isBlocked && !watch.isConfirmed) this.#suspects.add(name);
    }
  }

  #nextStream(): WatchStream {
    const isIdle = !this.#streams.some((stream) => stream?.isOpen);
    this.#turn = isIdle ? 0 : (this.#turn + 1) % streamCount;
    const last = this.#streams[this.#turn];
    if (last?.isOpen && last.isBlocked) this.#retire(last);
    else if (last?.isOpen) return last;
    return (this.#streams[this.#turn] = new WatchStream(this.options, last));
  }

  #retire(stream: WatchStream): void {
    const index = this.#streams.indexOf(stream);
    if (index < 0) return;
    this.#streams[index] = undefined;
    this.#retired = [...this.#retired.filter(({ isOpen }) => isOpen), stream];
    if (this.#retired.length > retiredLimit) this.#retired[0]?.end(notExecuted('the stream was replaced'));
  }
}

/**
 * Beyond both limits, a watch is cancelled, and continues from the history when its consumer has caught up. A compaction can overtake it
 * then, so the total has room for what Synod retains for a slow stream: 32 MiB of changes, and their previous values.
 */
const unreadLimitBytes = { ofOne: 1024 * 1024, ofAll: 80 * 1024 * 1024 } as const;
const eventOverheadBytes = 700;

const bytesOfEvent = ({ kv, prevKv }: Event): number =>
  eventOverheadBytes + 2 * (kv?.key.length ?? 0) + (kv?.value.length ?? 0) + (prevKv?.value.length ?? 0);

const bytesOf = ({ events }: WatchResponse): number =>
  events.reduce((sum, event) => sum + bytesOfEvent(event), eventOverheadBytes);

/** Returns the response with the revision of its last event in the header. */
function atLastEvent(response: WatchResponse): WatchResponse {
  const revision = response.events.at(-1)?.kv?.modRevision;
  return revision === undefined
    ? response
    : { ...response, header: response.header && { ...response.header, revision } };
}

/** Holds the responses of one watch until its consumer takes them. */
class BufferedWatch implements StreamMember {
  readonly #unread: WatchResponse[] = [];
  /** Events of fragments whose revision can continue in the next one. */
  readonly #held: Event[] = [];
  #unreadBytes = 0;
  #startRevision: bigint;
  isConfirmed = false;
  #isPaused = false;
  #isClosed = false;
  #failure: CallError | undefined;
  #wake: (() => void) | undefined;

  constructor(
    private readonly stream: WatchStream,
    private readonly request: WatchCreateRequest,
    private readonly isEtcd: boolean,
    private readonly unreadOfAll: { bytes: number },
  ) {
    this.#startRevision = request.startRevision;
    this.#subscribe();
  }

  /** Returns undefined after `close`. @throws CallError */
  async next(): Promise<WatchResponse | undefined> {
    while (!this.#isClosed) {
      const response = this.#unread.shift();
      if (response !== undefined) {
        this.#count(-bytesOf(response));
        return response;
      }
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#isPaused) this.#subscribe();
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    return undefined;
  }

  readonly close = (): void => {
    this.#isClosed = true;
    this.#unread.length = 0;
    this.#count(-this.#unreadBytes);
    this.stream.remove(this);
    this.#wake?.();
  };

  onEnd(error: CallError): void {
    this.#failure = error;
    this.#wake?.();
  }

  onResponse(response: WatchResponse): void {
    if (response.created || response.canceled) {
      if (response.canceled || !this.isConfirmed) this.#push(response);
      if (this.#startRevision === 0n) this.#startAfter(response);
      this.isConfirmed = true;
    } else if (
      this.#unreadBytes > unreadLimitBytes.ofOne &&
      this.unreadOfAll.bytes > unreadLimitBytes.ofAll
    ) {
      this.#isPaused = true;
      this.#held.length = 0;
      this.stream.pause(this);
    } else {
      const whole = this.#inWholeRevisions(response);
      if (whole === undefined) return;
      this.#startAfter(whole);
      this.#push(whole);
    }
  }

  #inWholeRevisions(response: WatchResponse): WatchResponse | undefined {
    const held = this.#held;
    for (const event of response.events) held.push(event);
    if (!response.fragment) {
      const whole = { ...response, events: held.splice(0) };
      // etcd puts its present revision in the header even while a watch catches up, so a watch that resumed from it would miss changes.
      return this.isEtcd ? atLastEvent(whole) : whole;
    }
    const last = held.at(-1)?.kv?.modRevision;
    const wholeCount = held.findIndex(({ kv }) => kv?.modRevision === last);
    return wholeCount > 0 ? atLastEvent({ ...response, events: held.splice(0, wholeCount) }) : undefined;
  }

  #startAfter({ header }: WatchResponse): void {
    if (header !== undefined && header.revision >= this.#startRevision)
      this.#startRevision = header.revision + 1n;
  }

  #count(bytes: number): void {
    this.#unreadBytes += bytes;
    this.unreadOfAll.bytes += bytes;
  }

  #push(response: WatchResponse): void {
    this.#unread.push(response);
    this.#count(bytesOf(response));
    this.#wake?.();
  }

  /** A response can exceed the limit of a message: one revision can delete any number of keys, and etcd sends up to 1,000 revisions. */
  #subscribe(): void {
    this.#isPaused = false;
    this.stream.subscribe(this, { ...this.request, startRevision: this.#startRevision, fragment: true });
  }
}
