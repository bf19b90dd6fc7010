import {
  SpanResponse,
  type GroupCall_Hold as Hold,
  type GroupRequest,
  type SpanRequest,
} from '../../../gen/synod/group/v1/group.js';
import type { MovedVersion, Place } from '../../../gen/synod/shard/v1/state.js';
import type { MessageInParts } from '../../grpc-server/call.js';
import type { LocalGroup } from '../../replica/shards/local-group.js';
import { CallError } from '../../rpc/call-error.js';
import { bufferOf, toBinaryString } from '../../runtime/bytes.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import type { Version } from '../../state/mvcc/version.js';
import { placesOf } from '../../state/shards/holdings.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { pauseAfterMs } from '../../state/shards/search.js';
import type { Span } from '../../state/mvcc/spans.js';
import { GroupUnavailable } from '../call/errors.js';
import { isOutage } from './group-stream.js';
import { outgoing } from './links.js';
import { LocalResponse, type LongResponse } from './long-response.js';
import { Elsewhere } from '../call/placement.js';
import { searchLimitMs, type Router } from './router.js';

export type Query = Exclude<
  GroupRequest['kind'],
  { $case: 'command' | 'login' | 'enrolment' | 'standing' } | undefined
>;
export type ExecuteQuery = (query: Query, signal: CancelSignal) => Promise<Uint8Array | MessageInParts>;

export const needsLeader = ({ $case }: Query): boolean =>
  $case === 'level' || $case === 'sample' || $case === 'balance';

export const noResponse: SpanResponse = { revision: 0, events: [], keys: [], valueBytes: [] };

export const highestRevision = (responses: readonly { readonly revision: number }[]): number =>
  responses.reduce((found, { revision }) => Math.max(found, revision), 0);

/** The result has no hashes, so it must not enter a store. */
export const versionFromWire = ({
  key,
  value,
  createRevision,
  modRevision,
  version,
  lease,
}: MovedVersion): Version => ({
  first: 0,
  second: 0,
  key: toBinaryString(key),
  value: toBinaryString(value),
  valueFirst: 0,
  valueSecond: 0,
  createRevision,
  modRevision,
  index: 0,
  version,
  lease,
});

const placesAtOnce = 32;

/** Requests that are safe to repeat, to any group including this one. All methods reject with `CallError`. */
export class GroupQueries {
  readonly local: LocalGroup;

  constructor(
    readonly router: Router,
    private readonly execute: ExecuteQuery,
  ) {
    this.local = router.local;
  }

  async ask(group: number, query: Query, signal = this.local.options.closing): Promise<Buffer> {
    const { local } = this;
    if (group !== local.number || (needsLeader(query) && !local.isLeader))
      return this.router.links.send(group, query);
    const response = await this.execute(query, signal);
    if (response instanceof Uint8Array) return bufferOf(response);
    const bytes = Buffer.allocUnsafe(response.length);
    let position = 0;
    const slices = new TimeSlices(local.clock);
    for (const part of response.parts) {
      position += bufferOf(part).copy(bytes, position);
      if (slices.isOver(part.length)) await slices.pause();
    }
    return bytes;
  }

  /** As `ask`, for a response of any length. */
  async begin(group: number, query: Query, hold: Hold, signal: CancelSignal): Promise<Buffer | LongResponse> {
    if (group !== this.local.number) return this.router.links.begin(group, { ...outgoing(query), hold });
    const call = new Cancellation();
    const cancel = (): void => call.abort();
    signal.addEventListener('abort', cancel);
    try {
      return new LocalResponse(await this.execute(query, call), call, this.local.clock);
    } finally {
      signal.removeEventListener('abort', cancel);
    }
  }

  async askAt(
    span: Place,
    revision: number,
    kind: SpanRequest['kind'],
    signal: CancelSignal,
  ): Promise<SpanResponse> {
    return SpanResponse.decode(
      await this.ask(span.group, { $case: 'span', value: { span, revision, kind } }, signal),
    );
  }

  askAll(
    spans: readonly Span[],
    revision: number,
    kind: SpanRequest['kind'],
    signal: CancelSignal,
  ): Promise<SpanResponse[]> {
    return this.visit(spans, (place) => this.askAt(place, revision, kind, signal), signal);
  }

  /** Calls each owner of some spans, and follows keys that move. The results are in the order of the keys. */
  async visit<Result>(
    spans: readonly Span[],
    call: (place: Place) => Promise<Result>,
    signal: CancelSignal,
  ): Promise<Result[]> {
    const { clock } = this.local;
    const one = async (place: Place, failedMs: number | undefined): Promise<Result[]> => {
      try {
        return [await call(place)];
      } catch (error) {
        const isFull = error instanceof CallError && error.reason === 'DISK_FULL';
        if (!(error instanceof Elsewhere) && !isOutage(error) && !isFull) throw error;
        const elapsedMs = clock.now() - (failedMs ?? clock.now());
        if (elapsedMs >= searchLimitMs || signal.aborted)
          throw new GroupUnavailable(`group ${place.group} is unavailable`);
        if (failedMs !== undefined) await clock.sleep(pauseAfterMs(elapsedMs), signal);
        return all(this.placesAfter(error, place), failedMs ?? clock.now());
      }
    };
    const all = async (places: readonly Place[], failedMs?: number): Promise<Result[]> => {
      const results: Result[][] = [];
      for (let start = 0; start < places.length; start += placesAtOnce)
        results.push(
          ...(await Promise.all(
            places.slice(start, start + placesAtOnce).map((place) => one(place, failedMs)),
          )),
        );
      return results.flat();
    };
    return all(spans.flatMap((span) => this.placesOf(span)));
  }

  placesOf({ start, end }: Span): Place[] {
    const { sharding, number } = this.local;
    return sharding ? placesOf(sharding, { start, end }) : [{ start, end, group: number }];
  }

  /** Where to try next. A group that has given keys away knows more than the map. */
  placesAfter(error: unknown, span: Span): Place[] {
    const places = error instanceof Elsewhere ? error.places : [];
    const isWhole =
      places.at(-1)?.end === span.end &&
      places.every(({ start }, index) => start === (places[index - 1]?.end ?? span.start));
    return isWhole ? places : this.placesOf(span);
  }

  /** Only such a revision may be closed: otherwise one request could use up all of them (S19). */
  isReached(revision: number, signal: CancelSignal): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const asked = mapOf(this.local.sharding).groups.map(async ({ number }) => {
        const response = SpanResponse.decode(
          await this.ask(number, { $case: 'barrier', value: true }, signal),
        );
        if (response.revision >= revision) resolve(true);
      });
      void Promise.allSettled(asked).then((results) => {
        if (results.every(({ status }) => status === 'fulfilled')) resolve(false);
        else
          reject(new GroupUnavailable(`a group that may have reached revision ${revision} is unavailable`));
      });
    });
  }

  /** Closes a revision that a client has named in this group, unless it is in the future. */
  async closeNamed(revision: number, signal: CancelSignal): Promise<void> {
    if (revision > this.local.revision && (await this.isReached(revision, signal)))
      await this.local.close(revision);
  }
}
