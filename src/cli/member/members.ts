import type { EndpointStatus, PeerReport, ReachableStatus, VotersReport } from '../../status/report.js';
import { formatDuration } from '../format.js';

export interface MemberReport {
  readonly id: number;
  /** `leaving`: a former voter, which is needed with its directory until the change of the voters has ended. */
  readonly part: 'voter' | 'learner' | 'leaving';
  /** The address for clients; null if it is not known. */
  readonly address: string | null;
  readonly peerAddress: string;
  /** Whether it was in contact lately. */
  readonly inContact: boolean;
  /** Null before the first contact. */
  readonly lastHeardMsAgo: number | null;
  /** Slots that it has not applied; null if that is not known. */
  readonly behindSlots: number | null;
}

/** The members of a cluster, as one of its replicas sees them. */
export interface MembersReport extends VotersReport {
  readonly clusterId: string;
  readonly members: readonly MemberReport[];
}

/** Replicas greet each other every 500 ms. */
const silentAfterMs = 1500;

/** A learner that is not further behind can become a voter. */
const caughtUpSlots = 256;

/** The view of the replica that knows most; undefined if the view service names the servers. */
export function membersIn(statuses: readonly EndpointStatus[]): MembersReport | undefined {
  const [best] = statuses
    .filter((status) => status.reachable)
    .toSorted(
      (one, other) =>
        (other.voters?.epoch ?? 0) - (one.voters?.epoch ?? 0) ||
        Number(other.serving) - Number(one.serving) ||
        (other.applied ?? -1) - (one.applied ?? -1),
    );
  if (!best?.voters) return undefined;
  const { voters, clusterId } = best;
  return { ...voters, clusterId, members: best.peers.map((peer) => memberOf(best, voters, peer)) };
}

function memberOf(
  { id: observer, applied }: ReachableStatus,
  { ids, leaving }: VotersReport,
  { id, address, peerAddress, lastHeardMsAgo, applied: appliedThere }: PeerReport,
): MemberReport {
  const isObserver = id === observer;
  const isUnknown = lastHeardMsAgo === null && !isObserver;
  return {
    id,
    part: ids.includes(id) ? 'voter' : leaving.includes(id) ? 'leaving' : 'learner',
    address,
    peerAddress,
    inContact: isObserver || (lastHeardMsAgo ?? Infinity) <= silentAfterMs,
    lastHeardMsAgo: isObserver ? 0 : lastHeardMsAgo,
    behindSlots: isUnknown ? null : Math.max(0, (applied ?? -1) - (appliedThere ?? -1)),
  };
}

export const hasCaughtUp = ({ inContact, behindSlots }: MemberReport): boolean =>
  inContact && (behindSlots ?? Infinity) <= caughtUpSlots;

export const majorityOf = ({ ids }: VotersReport): number => Math.floor(ids.length / 2) + 1;

/** `replica 3`, or `replicas 1, 2 and 3`. */
export function namesOf(ids: readonly number[]): string {
  const last = ids.at(-1);
  return ids.length < 2 ? `replica ${last}` : `replicas ${ids.slice(0, -1).join(', ')} and ${last}`;
}

/** `3 voters: 1 failure is survived`. */
export function toleranceText(report: MembersReport): string {
  const { ids, members } = report;
  const majority = majorityOf(report);
  const count = ids.length;
  const inContact = members.filter(({ part, inContact }) => part === 'voter' && inContact).length;
  const voters = count === 1 ? '1 voter' : `${count} voters`;
  if (inContact < majority) return `${voters}: only ${inContact} in contact, and ${majority} are needed`;
  const spare = inContact - majority;
  if (spare === 0) return `${voters}: no ${inContact < count ? 'further ' : ''}failure is survived`;
  const survived = spare === 1 ? '1 failure is survived' : `${spare} failures are survived`;
  return `${voters}: ${survived}${count % 2 === 0 ? `, as with ${count - 1}` : ''}`;
}

export const policyText = (replaceAfterMs: number): string =>
  replaceAfterMs === 0
    ? 'voters are replaced only by `synod member replace`'
    : `a learner replaces a voter that is silent for ${formatDuration(replaceAfterMs)}`;
