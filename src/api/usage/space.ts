import { UsagePart, type UsageQuery } from '../../../gen/synod/group/v1/group.js';
import type { KeySpace, SpaceResponse } from '../../../gen/synod/usage/v1/usage.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { LocalGroup } from '../../replica/shards/local-group.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { isReadable } from '../../state/shards/holdings.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { partsIn, type Span } from '../../state/mvcc/spans.js';
import type { KeyAmounts } from '../../state/usage/heavy-keys.js';
import { dominantShare } from '../../state/usage/prefixes.js';
import { addSpace, spaceSums, type SpaceSums } from '../../state/usage/space.js';
import { quotaReportOf, QuotaReports } from '../quotas/status.js';
import { isOutage } from '../shards/group-stream.js';
import type { GroupQueries } from '../shards/queries.js';

const keyToWire = ({ key, amounts }: KeyAmounts<'bytes' | 'historyBytes'>): KeySpace => ({
  key: fromBinaryString(key),
  bytes: amounts.bytes,
  historyBytes: amounts.historyBytes,
});

const keyFromWire = ({ key, bytes, historyBytes }: KeySpace): KeyAmounts<keyof SpaceSums['total']> => ({
  key: toBinaryString(key),
  amounts: { keys: 0, bytes, historyBytes },
});

/** @param aboveShare is 0 for a part, whose leading key can dominate the sum of all parts */
const toWire = (sums: SpaceSums, aboveShare: number, limit?: number): SpaceResponse => ({
  prefixes: sums.largest(limit).map(([prefix, row]) => {
    const leading = sums.leadingKey(prefix, aboveShare);
    return { prefix: fromBinaryString(prefix), ...row, dominantKey: leading && keyToWire(leading) };
  }),
  total: { prefix: Buffer.alloc(0), ...sums.total },
  silentGroups: [],
  quotas: [],
});

/** The copy of a move would count twice. */
function servedParts({ sharding }: LocalGroup, span: Span): Span[] {
  if (sharding === undefined) return [span];
  return partsIn(sharding.holdings, span)
    .filter(isReadable)
    .map(({ start, end }) => ({
      start: start > span.start ? start : span.start,
      end: end < span.end ? end : span.end,
    }));
}

/** Adds up the next part of the keys that this group serves. @throws CallError */
export async function spaceOfGroup(
  replica: Pick<ServiceBackend, 'frontend'>,
  local: LocalGroup,
  query: UsageQuery,
  signal: CancelSignal,
): Promise<UsagePart> {
  const view = await replica.frontend.read(false, { signal });
  const [store, sums] = [local.options.state.versions, spaceSums()];
  const spans = query.spans.flatMap((span) => servedParts(local, span));
  const next = await view
    .runningRead()
    .through(addSpace(sums, store, { ...query, spans }, query, local.clock));
  return {
    space: toWire(sums, 0),
    traffic: undefined,
    nextKey: next?.key,
    nextRevision: next?.revision,
    quotas: next ? undefined : quotaReportOf(local),
  };
}

export async function spaceOfCluster(
  queries: GroupQueries,
  first: UsageQuery,
  limit: number,
  signal: CancelSignal,
): Promise<SpaceResponse> {
  const { sharding, number: own } = queries.local;
  const [sums, silentGroups] = [spaceSums(), new Array<number>()];
  const reports = new QuotaReports();
  const addGroup = async (group: number): Promise<void> => {
    for (let value: UsageQuery | undefined = first; value !== undefined && !signal.aborted;) {
      const part = UsagePart.decode(await queries.ask(group, { $case: 'space', value }, signal));
      const { space, nextKey: key, nextRevision: revision = 0 }: UsagePart = part;
      reports.add(part.quotas);
      sums.merge(
        space?.prefixes.map(
          (row) =>
            [toBinaryString(row.prefix), row, row.dominantKey && keyFromWire(row.dominantKey)] as const,
        ) ?? [],
        space?.total,
      );
      value = key === undefined ? undefined : { ...first, key, revision };
    }
  };
  const others = mapOf(sharding).groups.flatMap(({ number }) => (number === own ? [] : number));
  await Promise.all([
    addGroup(own),
    ...others.map((group) =>
      addGroup(group).catch((error: unknown) => {
        if (!isOutage(error)) throw error;
        silentGroups.push(group);
      }),
    ),
  ]);
  return {
    ...toWire(sums, dominantShare, limit),
    quotas: reports.quotas,
    silentGroups: silentGroups.sort((one, other) => one - other),
  };
}
