import { RangeRequest, RangeRequest_SortTarget as SortTarget } from '../../../gen/etcdserverpb/rpc.js';
import type { Place } from '../../../gen/synod/shard/v1/state.js';
import { CallError } from '../../rpc/call-error.js';
import { bufferOf } from '../../runtime/bytes.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import { StoreRefused } from '../../state/reads/read-view.js';
import { spanOf, type Span } from '../../state/mvcc/spans.js';
import { GroupUnavailable } from '../call/errors.js';
import type { Selected } from '../call/range-reply.js';
import { isPlainPage, rangeOf, Selection } from '../etcd/range.js';
import { requestedRevision } from '../etcd/transaction-wire.js';
import { NoRoom, type CopyShare } from '../call/copy-memory.js';
import { spanBelow } from '../call/placement.js';
import { highestRevision, type GroupQueries } from './queries.js';
import { RangeCollector, type Collected } from './range-collector.js';
import { holdOfRead } from './relay.js';

type Part = Collected & { readonly place: Place };

/** The second round of one attempt. */
interface Round {
  readonly revision: number;
  readonly collector: RangeCollector;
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
    private readonly share: CopyShare,
  ) {
    this.#span = spanOf(rangeOf(request));
    this.#slices = new TimeSlices(queries.local.clock);
  }

  /** The caller must end the share. @throws CallError, StoreRefused, TooManyKeys */
  async read(): Promise<SpreadSelection> {
    const { queries, share } = this;
    for (let overtakenCount = 0; overtakenCount < attempts;) {
      const collector = new RangeCollector(share, queries.router.memory.listLimitBytes, this.#slices);
      try {
        return await this.#attempt(collector).finally(() => collector.close());
      } catch (error) {
        const isOvertaken = error instanceof CallError && error.reason === 'REVISION_COMPACTED';
        if (error instanceof NoRoom) await share.waitFor(error.neededBytes);
        else if (isOvertaken && requestedRevision(this.request) === undefined) overtakenCount += 1;
        else throw error;
      }
    }
    throw new GroupUnavailable('compactions have overtaken the read');
  }

  async #attempt(collector: RangeCollector): Promise<SpreadSelection> {
    const { queries, request } = this;
    const { signal } = this.share;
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
    const round = { revision, collector };
    const [parts] = await Promise.all([
      isPlainPage(request) ? this.#page(partial, round) : this.#parts([this.#span], () => partial, round),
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
  async #page(request: RangeRequest, round: Round): Promise<Part[]> {
    const counted = await this.#parts(
      [this.#span],
      ({ start }) => ({ ...request, countOnly: start > this.#span.start }),
      round,
    );
    let rest = Number(request.limit);
    const filled = counted.map(async (part) => {
      const limit = BigInt(Math.min(rest, part.count));
      rest -= Number(limit);
      return part.versions.length < limit
        ? this.#parts([part.place], () => ({ ...request, limit }), round)
        : [part];
    });
    return (await Promise.all(filled)).flat();
  }

  #parts(
    spans: readonly Span[],
    requestFor: (place: Place) => RangeRequest,
    { revision, collector }: Round,
  ): Promise<Part[]> {
    const { queries, share } = this;
    const read = async (span: Place): Promise<Part> => {
      collector.checkOpen();
      const kind = {
        $case: 'range',
        value: bufferOf(RangeRequest.encode(requestFor(span)).finish()),
      } as const;
      const query = { $case: 'span', value: { span, revision, kind } } as const;
      const response = await queries.begin(span.group, query, holdOfRead(share), collector.closed);
      return { ...(await collector.collect(response)), place: span };
    };
    return queries.visit(spans, read, collector.closed);
  }
}
