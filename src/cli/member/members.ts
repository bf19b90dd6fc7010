import { printable } from '../../runtime/printable.js';
import { listedVoters } from '../../replicated-log/listed-voters.js';
import { majorityOf } from '../../status/quorum.js';
import type { EndpointStatus, PeerReport, ReachableStatus, VotersReport } from '../../status/report.js';
import { counted, formatDuration } from '../format.js';
import { alignColumns, joinLines } from '../layout.js';

export interface MemberReport {
  readonly id: number;
  /** Until a change of the voters has ended, a new voter is a `learner`, and a former one is `leaving` and needed with its directory. */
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
  /** Time for which it has lacked a slot although it is in contact; 0 if it keeps up. */
  readonly behindMs: number;
  /** The address and the cause, if its messages arrive but calls to it keep failing; otherwise empty. */
  readonly unreachableReason: string;
}

/** The members of a cluster, as one of its replicas sees them. */
export interface MembersReport extends VotersReport {
  readonly clusterId: string;
  readonly members: readonly MemberReport[];
}

/** Replicas greet each other every 500 ms. */
export const silentAfterMs = 1500;

/** A learner that is not further behind can become a voter. */
const caughtUpSlots = 256;

/** The view of the replica that knows most; undefined if the view service names the servers. */
export function membersIn(statuses: readonly EndpointStatus[]): MembersReport | undefined {
  const [best] = statuses
    .filter((status) => status.reachable)
    .toSorted(
      (one, other) =>
        (other.voters?.epoch ?? 0) - (one.voters?.epoch ?? 0) ||
        Number(other.voters?.settled ?? false) - Number(one.voters?.settled ?? false) ||
        Number(other.serving) - Number(one.serving) ||
        (other.applied ?? -1) - (one.applied ?? -1),
    );
  if (!best?.voters) return undefined;
  const { voters, clusterId } = best;
  return { ...voters, clusterId, members: best.peers.map((peer) => memberOf(best, voters, peer)) };
}

function memberOf(
  { id: observer, applied }: ReachableStatus,
  voters: VotersReport,
  {
    id,
    address,
    peerAddress,
    lastHeardMsAgo,
    applied: appliedThere,
    unreachableReason,
    inContact,
    behindMs,
  }: PeerReport,
): MemberReport {
  const isObserver = id === observer;
  const isUnknown = lastHeardMsAgo === null && !isObserver;
  return {
    id,
    part: partOf(id, voters),
    address,
    peerAddress,
    inContact: isObserver || inContact || (lastHeardMsAgo ?? Infinity) <= silentAfterMs,
    lastHeardMsAgo: isObserver ? 0 : lastHeardMsAgo,
    behindSlots: isUnknown ? null : Math.max(0, (applied ?? -1) - (appliedThere ?? -1)),
    behindMs,
    unreachableReason,
  };
}

function partOf(id: number, voters: VotersReport): MemberReport['part'] {
  if (voters.leaving.includes(id)) return 'leaving';
  return listedVoters(voters).includes(id) ? 'voter' : 'learner';
}

export const hasCaughtUp = ({ inContact, behindSlots, unreachableReason }: MemberReport): boolean =>
  inContact && unreachableReason === '' && (behindSlots ?? Infinity) <= caughtUpSlots;

/** One line for each member that runs, but cannot be called. */
export const unreachableLines = (members: readonly MemberReport[]): string[] =>
  members
    .filter(({ unreachableReason }) => unreachableReason !== '')
    .map(({ id, unreachableReason }) =>
      printable(`replica ${id} ${unreachableReason}; correct the address, or restore the network`),
    );

/** `replica 3`, or `replicas 1, 2 and 3`. */
export function namesOf(ids: readonly number[]): string {
  const last = ids.at(-1);
  return ids.length < 2 ? `replica ${last}` : `replicas ${ids.slice(0, -1).join(', ')} and ${last}`;
}

const countInContact = ({ members }: MembersReport, ids: readonly number[]): number =>
  members.filter(({ id, inContact }) => ids.includes(id) && inContact).length;

/** A voter that stays behind could not complete a write in place of another. */
const countCurrent = ({ members }: MembersReport, ids: readonly number[]): number =>
  members.filter(({ id, inContact, behindMs }) => ids.includes(id) && inContact && behindMs === 0).length;

export const votersInContact = (report: MembersReport): number => countInContact(report, report.ids);

/** The voters that can lose fewer members. A change needs a majority of the former voters, and one of the new voters (R18). */
function weakerVoters(report: MembersReport): readonly number[] {
  const spareOf = (ids: readonly number[]): number => countCurrent(report, ids) - majorityOf(ids.length);
  const former = listedVoters(report);
  return spareOf(report.ids) < spareOf(former) ? report.ids : former;
}

/** `3 voters: tolerates 1 failure`. */
export function toleranceText(report: MembersReport): string {
  const ids = weakerVoters(report);
  const count = ids.length;
  const majority = majorityOf(count);
  const inContact = countInContact(report, ids);
  const voters = counted(count, 'voter');
  if (inContact < majority) return `${voters}: only ${inContact} reachable, ${majority} required`;
  const current = countCurrent(report, ids);
  const spare = current - majority;
  if (spare <= 0) return `${voters}: tolerates no ${current < count ? 'further ' : ''}failure`;
  return `${voters}: tolerates ${counted(spare, 'failure')}${count % 2 === 0 ? `, the same as ${count - 1}` : ''}`;
}

export const policyText = (replaceAfterMs: number): string =>
  replaceAfterMs === 0
    ? 'voters are replaced only by `synod member replace`'
    : `a learner replaces a voter that is unreachable for ${formatDuration(replaceAfterMs)}`;

/** Formats the members as a table, and what an operator can do about them. */
export function membersText(report: MembersReport): string {
  const rows = [
    ['ID', 'PART', 'ADDRESS', 'STATE', 'BEHIND'],
    ...report.members.map((member) => [
      String(member.id),
      member.part,
      member.address ?? member.peerAddress,
      stateOf(member),
      member.behindSlots === null ? '-' : String(member.behindSlots),
    ]),
  ].map((row) => row.map(printable));
  const policy = report.replaceAfterMs === 0 ? [] : [policyText(report.replaceAfterMs)];
  const summary = `epoch ${report.epoch}; ${toleranceText(report)}`;
  return joinLines([
    ...alignColumns(rows),
    summary,
    ...policy,
    ...unreachableLines(report.members),
    ...adviceFor(report),
  ]);
}

function stateOf(member: MemberReport): string {
  if (member.lastHeardMsAgo === null) return 'never contacted';
  if (!member.inContact) return `unreachable for ${formatDuration(member.lastHeardMsAgo)}`;
  if (member.unreachableReason !== '') return 'cannot be reached';
  if (member.part !== 'learner') return 'serving';
  return hasCaughtUp(member) ? 'caught up' : 'catching up';
}

function adviceFor({ members, settled, ids, firstSlot }: MembersReport): string[] {
  if (!settled)
    return [
      `the voters are changing to ${namesOf(ids)}, starting at slot ${firstSlot}; the previous voters are still needed`,
    ];
  const silent = members.find(({ part, inContact }) => part === 'voter' && !inContact);
  if (silent === undefined) return [];
  const learner = members.find((member) => member.part === 'learner' && hasCaughtUp(member));
  const alive = members.find(({ part, inContact }) => part === 'voter' && inContact);
  if (learner !== undefined)
    return [`replica ${learner.id} can replace replica ${silent.id}: synod member replace ${silent.id}`];
  return [
    `if replica ${silent.id} is permanently lost, start a new replica with an empty directory and replace it:`,
    `  synod serve --join ${alive?.peerAddress ?? 'ADDRESS'} --listen HOST:PORT --data-dir DIRECTORY`,
    `  synod member replace ${silent.id}`,
  ];
}
