import { BinaryReader } from '@bufbuild/protobuf/wire';
import { RangeRequest, RangeRequest_SortTarget as SortTarget } from '../../../gen/etcdserverpb/rpc.js';
import { KeyValue } from '../../../gen/mvccpb/kv.js';
import type { Place } from '../../../gen/synod/shard/v1/state.js';
import { CallError } from '../../rpc/call-error.js';
import { bufferOf } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import type { Version } from '../../state/mvcc/version.js';
import { StoreRefused } from '../../state/read-view.js';
import type { RequestMemory } from '../../state/request-memory.js';
import { spanOf, type Span } from '../../state/shards/spans.js';
import { GroupUnavailable } from '../call/errors.js';
import { rangeTags } from '../etcd/range-encoding.js';
import { isPlainPage, rangeOf, Selection, type Selected } from '../etcd/range.js';
import { requestedRevision } from '../etcd/transaction-wire.js';
import { spanBelow } from './placement.js';
import { highestRevision, versionFromWire, type GroupQueries } from './queries.js';

interface Part {
  readonly place: Place;
  readonly versions: Version[];
  count: number;
  more: boolean;
}

export type SpreadSelection = Selected & { readonly revision: number };

const attempts = 3;

/** One `Range` over several groups, in the two rounds of S16. */
export class SpreadRange {
  readonly #span: Span;
  readonly #slices: TimeSlices;

  constructor(
    private readonly queries: GroupQueries,
    private readonly request: RangeRequest,
    private readonly memory: RequestMemory,
    private readonly signal: CancelSignal,
  ) {
    this.#span = spanOf(rangeOf(request));
    this.#slices = new TimeSlices(queries.local.clock);
  }

  /** @throws CallError, StoreRefused */
  async read(): Promise<SpreadSelection> {
    for (let attempt = 0; attempt < attempts; attempt += 1) {
      try {
        return await this.#attempt();
      } catch (error) {
        const isOvertaken = error instanceof CallError && error.reason === 'REVISION_COMPACTED';
        if (!isOvertaken || requestedRevision(this.request) !== undefined) throw error;
      }
    }
    throw new GroupUnavailable('compactions have overtaken the read');
  }

  async #attempt(): Promise<SpreadSelection> {
    const { queries, request, signal } = this;
    const covered =
      request.rangeEnd.length === 0 && requestedRevision(request) === undefined
        ? [spanBelow(this.#span.start)]
        : [];
    const latest = highestRevision(
      await queries.askAll([this.#span, ...covered], 0, { $case: 'probe', value: true }, signal),
    );
    const named = requestedRevision(request) ?? latest;
    if (named > latest && !(await queries.isReached(named, signal)))
      throw new StoreRefused('revision-in-future');
    const revision = Math.max(latest, named);
    const partial = {
      ...request,
      revision: BigInt(named),
      keysOnly: request.keysOnly && request.sortTarget !== SortTarget.VALUE,
    };
    const [parts] = await Promise.all([
      isPlainPage(request)
        ? this.#page(partial, revision)
        : this.#parts([this.#span], () => partial, revision),
      queries.askAll(covered, revision, { $case: 'probe', value: false }, signal),
    ]);
    const selection = new Selection(request);
    for (const { versions } of parts)
      await this.#slices.forEach(versions, (version) => selection.add(version));
    const selected = selection.finish();
    const count = parts.reduce((sum, part) => sum + part.count, 0);
    const more = isPlainPage(request)
      ? count > request.limit
      : selected.more || parts.some((part) => part.more);
    return { ...selected, count, more, revision };
  }

  /** The first place usually fills a page, so the others only count at first. */
  async #page(request: RangeRequest, revision: number): Promise<Part[]> {
    const counted = await this.#parts(
      [this.#span],
      ({ start }) => ({ ...request, countOnly: start > this.#span.start }),
      revision,
    );
    let rest = Number(request.limit);
    const filled = counted.map(async (part) => {
      const limit = BigInt(Math.min(rest, part.count));
      rest -= Number(limit);
      return part.versions.length < limit
        ? this.#parts([part.place], () => ({ ...request, limit }), revision)
        : [part];
    });
    return (await Promise.all(filled)).flat();
  }

  #parts(
    spans: readonly Span[],
    requestFor: (place: Place) => RangeRequest,
    revision: number,
  ): Promise<Part[]> {
    const { queries, signal } = this;
    const read = async (span: Place): Promise<Part> => {
      const kind = {
        $case: 'range',
        value: bufferOf(RangeRequest.encode(requestFor(span)).finish()),
      } as const;
      return this.#decode(
        span,
        await queries.ask(span.group, { $case: 'span', value: { span, revision, kind } }, signal),
      );
    };
    return queries.visit(spans, read, signal);
  }

  /** The generated decoder would block the event loop for a long response. */
  async #decode(place: Place, response: Buffer): Promise<Part> {
    const part: Part = { place, versions: [], count: 0, more: false };
    for (const reader = new BinaryReader(response); reader.pos < reader.len;) {
      const [start, [tag, type]] = [reader.pos, reader.tag()];
      if (tag === rangeTags.kvs)
        part.versions.push(this.memory.count(versionOf(KeyValue.decode(reader, reader.uint32()))));
      else if (tag === rangeTags.count) part.count = Number(reader.int64());
      else if (tag === rangeTags.more) part.more = reader.bool();
      else reader.skip(type);
      if (this.#slices.isOver(reader.pos - start)) await this.#slices.pause();
    }
    return part;
  }
}

const versionOf = ({ key, value, createRevision, modRevision, version, lease }: KeyValue): Version =>
  versionFromWire({
    key,
    value,
    createRevision: Number(createRevision),
    modRevision: Number(modRevision),
    version: Number(version),
    lease: lease === 0n ? undefined : String(lease),
  });
