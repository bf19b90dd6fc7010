/** Asks the members of each group in turn, this one first, until no gap is left. The revision at a time is asked of all. */

import type { TrailQuery } from '../../../gen/synod/group/v1/group.js';
import {
  FindRevisionResponse,
  FindRevisionResponse_Problem as Problem,
  ListChangesResponse,
  type Change,
  type ListChangesRequest,
  type Revisions,
} from '../../../gen/synod/trail/v1/trail.js';
import type { VotingBackend } from '../../replica/service-backend.js';
import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { agreedRevision } from '../../trail/revision-at.js';
import { Page } from '../../trail/search.js';
import type { GroupQueries, Query } from '../shards/queries.js';

/**
 * Returns undefined if the member is down, or has no trail. Returns the error of one that cannot search now, because what the others lack
 * may be in its trail.
 */
type Ask = (query: Query) => Promise<Buffer | CallError | undefined>;

/** A member that is silent for longer is not asked, because it would delay each search by seconds. */
const contactLimitMs = 2000;

/** Executes a query on the trail of this member. The response is empty without a trail. */
export async function searchOwnTrail(
  { trail, frontend }: VotingBackend,
  query: Extract<Query, { $case: 'trailChanges' | 'trailTime' }>,
  signal: CancelSignal,
): Promise<Uint8Array> {
  if (trail === undefined) return new Uint8Array();
  const { revision } = await frontend.read(false, { signal });
  if (query.$case === 'trailChanges')
    return ListChangesResponse.encode(await trail.listChanges(query.value, revision)).finish();
  return FindRevisionResponse.encode(await trail.findRevision(query.value.timeMs, revision)).finish();
}

function asking(member: 'own' | 'other', send: (query: Query) => Promise<Buffer>): Ask {
  return (query) =>
    send(query).then(
      (response) => (response.length === 0 ? undefined : response),
      (error: unknown) => {
        if (!(error instanceof CallError)) throw error;
        return member === 'own' || error.reason === 'QUEUE_FULL' ? error : undefined;
      },
    );
}

/** The members of this group, and then those of each other group. */
function groupsOf(queries: GroupQueries, signal: CancelSignal): [Ask[], ...Ask[][]] {
  const { local, router } = queries;
  const { registry } = local.options;
  const { members, me, clusterId } = registry;
  const active = registry.activeReplicas(contactLimitMs);
  const at = (group: string, address: string): Ask =>
    asking('other', (query) => router.links.sendTo(group, address, query));
  const peers = members.filter(({ id, address }) => id !== me && address !== '' && active.includes(id));
  const others = mapOf(local.sharding).groups.filter(({ number }) => number !== local.number);
  return [
    [
      asking('own', (query) => queries.ask(local.number, query, signal)),
      ...peers.map(({ address }) => at(clusterId, address)),
    ],
    ...others.map((group) => group.peerAddresses.map((address) => at(group.clusterId, address))),
  ];
}

function overlapOf(ones: readonly Revisions[], others: readonly Revisions[]): Revisions[] {
  const overlaps = ones.flatMap((one) =>
    others.map((other) => ({
      fromRevision: Math.max(one.fromRevision, other.fromRevision),
      toRevision: Math.min(one.toRevision, other.toRevision),
    })),
  );
  return overlaps.filter(({ fromRevision, toRevision }) => fromRevision <= toRevision);
}

/** Joins gaps that overlap or touch. The result has the newest first. */
function joined(gaps: readonly Revisions[]): Revisions[] {
  const result: Revisions[] = [];
  for (const gap of gaps.toSorted((one, other) => other.toRevision - one.toRevision)) {
    const last = result.at(-1);
    if (last === undefined || gap.toRevision + 1 < last.fromRevision) result.push({ ...gap });
    else last.fromRevision = Math.min(last.fromRevision, gap.fromRevision);
  }
  return result;
}

type CheckedQuery = TrailQuery & { readonly request: ListChangesRequest & { readonly revisions: Revisions } };

async function changesOfGroup(
  members: readonly Ask[],
  { request, spans }: CheckedQuery,
): Promise<ListChangesResponse> {
  const changes: Change[] = [];
  let gaps = [request.revisions];
  let { fromRevision } = request.revisions;
  let hasTrail = false;
  let failure: CallError | undefined;
  for (const ask of members) {
    const newest = gaps[0];
    const oldest = gaps.at(-1);
    if (newest === undefined || oldest === undefined) break;
    const revisions = { fromRevision: oldest.fromRevision, toRevision: newest.toRevision };
    const bytes = await ask({ $case: 'trailChanges', value: { request: { ...request, revisions }, spans } });
    if (bytes instanceof CallError) failure = bytes;
    if (!Buffer.isBuffer(bytes)) continue;
    const response = ListChangesResponse.decode(bytes);
    const isMissing = ({ revision }: Change): boolean =>
      gaps.some((gap) => revision >= gap.fromRevision && revision <= gap.toRevision);
    changes.push(...response.changes.filter(isMissing));
    if (response.fromRevision > revisions.fromRevision) fromRevision = response.fromRevision;
    gaps = overlapOf(gaps, joined(response.gaps));
    hasTrail = true;
  }
  if (failure !== undefined && gaps.length > 0) throw failure;
  return { changes, gaps, fromRevision, hasTrail, hasShards: false };
}

/** @throws CallError if a gap remains that a busy trail may fill */
export async function changesOfCluster(
  queries: GroupQueries,
  query: CheckedQuery,
  signal: CancelSignal,
): Promise<ListChangesResponse> {
  const responses = await Promise.all(
    groupsOf(queries, signal).map((members) => changesOfGroup(members, query)),
  );
  const { limit, revisions } = query.request;
  let fromRevision = Math.max(...responses.map((response) => response.fromRevision));
  const page = new Page(limit);
  const changes = responses.flatMap((response) => response.changes);
  for (const change of changes.sort((one, other) => other.revision - one.revision)) {
    if (change.revision >= fromRevision && !page.add(change)) fromRevision = change.revision + 1;
  }
  const gaps = joined(responses.flatMap((response) => response.gaps));
  return {
    changes: page.changes,
    gaps: overlapOf(gaps, [{ fromRevision, toRevision: revisions.toRevision }]),
    fromRevision,
    hasTrail: responses.some(({ hasTrail }) => hasTrail),
    hasShards: queries.local.hasLanes,
  };
}

/** @throws CallError if only a busy trail may know the time */
export async function revisionOfCluster(
  queries: GroupQueries,
  timeMs: number,
  signal: CancelSignal,
): Promise<FindRevisionResponse> {
  if (queries.local.hasLanes) return { revision: 0, problem: Problem.SHARDS };
  const [members] = groupsOf(queries, signal);
  const answers = await Promise.all(members.map((ask) => ask({ $case: 'trailTime', value: { timeMs } })));
  const responses = answers.filter((answer) => Buffer.isBuffer(answer));
  const agreed = agreedRevision(responses.map((bytes) => FindRevisionResponse.decode(bytes)));
  const failure = answers.find((answer) => answer instanceof CallError);
  const lacksRecords = agreed.problem === Problem.NO_TRAIL || agreed.problem === Problem.GAP;
  if (failure !== undefined && lacksRecords) throw failure;
  return agreed;
}
