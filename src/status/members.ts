import { listedVoters } from '../replicated-log/listed-voters.js';
import type { EndpointStatus, ReachableStatus } from './report.js';

/** A member of a cluster with voters, according to all replicas that have answered. */
export interface MemberState {
  readonly id: number;
  /** The address for clients; null if no replica has received it. */
  readonly address: string | null;
  /** During a change of the voters, whether it was one before. */
  readonly isVoter: boolean;
  /** Whether it is a voter once the change under way, if any, is settled. */
  readonly isNextVoter: boolean;
  /** Undefined if the member has not answered. */
  readonly report: ReachableStatus | undefined;
  /** Time since any other replica received a message from it; null if none has. */
  readonly silentMs: number | null;
  /** Time for which it has lacked a slot of a replica that it reaches; 0 if it keeps up. */
  readonly behindMs: number;
  /** Whether it has announced that it stops, because its state differs from that of a majority. */
  readonly hasDiverged: boolean;
}

/** The answers, one for each replica even if several endpoints lead to it. */
export const answersOf = (statuses: readonly EndpointStatus[]): ReachableStatus[] =>
  statuses
    .filter((status) => status.reachable)
    .filter(
      (a, index, all) => all.findIndex((b) => a.id === b.id && a.incarnation === b.incarnation) === index,
    );

/** The answer of the replica that has applied most. */
export const newestOf = (answers: readonly ReachableStatus[]): ReachableStatus | undefined =>
  answers.toSorted((a, b) => (b.applied ?? -1) - (a.applied ?? -1))[0];

/** The members in the order of their ids. Empty with the engine primary-backup. */
export function membersOf(statuses: readonly EndpointStatus[]): MemberState[] {
  const answers = answersOf(statuses);
  const newest = newestOf(answers);
  if (newest === undefined) return [];
  const nextVoters = newest.voters?.ids ?? newest.peers.map(({ id }) => id);
  const voters = newest.voters === null ? nextVoters : listedVoters(newest.voters);
  const ids = new Set([...nextVoters, ...newest.peers.map(({ id }) => id)]);
  return [...ids]
    .sort((a, b) => a - b)
    .map((id) => {
      const report = answers.find((answer) => answer.id === id);
      const asPeer = answers.flatMap(({ peers }) => peers.filter((peer) => peer.id === id));
      const silences = asPeer.flatMap(({ lastHeardMsAgo }) => lastHeardMsAgo ?? []);
      return {
        id,
        address: report?.address ?? asPeer.find(({ address }) => address !== null)?.address ?? null,
        isVoter: voters.includes(id),
        isNextVoter: nextVoters.includes(id),
        report,
        silentMs: silences.length === 0 ? null : Math.min(...silences),
        behindMs: Math.max(0, ...asPeer.map(({ behindMs }) => behindMs)),
        hasDiverged: report === undefined && asPeer.some(({ diverged }) => diverged),
      };
    });
}

/** Whether two members have contact in both directions. If only one has answered, its report decides. */
export function areLinked(a: MemberState, b: MemberState): boolean {
  const reports = [hasContact(a, b), hasContact(b, a)];
  return reports.includes(true) && !reports.includes(false);
}

const hasContact = (from: MemberState, to: MemberState): boolean | undefined =>
  from.report?.peers.some(({ id, inContact }) => id === to.id && inContact);

/** Compares ballots of the form `round.replica` or `epoch/round.replica`. */
function compareBallots(a: string, b: string): number {
  const numbers = (ballot: string) => `0/${ballot}`.split(/[/.]/).slice(-3).map(Number);
  return (
    numbers(a)
      .map((number, index) => number - (numbers(b)[index] ?? 0))
      .find(Boolean) ?? 0
  );
}

/** The member that leads. A former leader that is cut off has a lower ballot, or does not serve. */
export const leaderOf = (members: readonly MemberState[]): MemberState | undefined => {
  const [newest] = members
    .flatMap(({ report }) => (report?.serving === true ? (report.leader ?? []) : []))
    .sort((a, b) => compareBallots(b.ballot, a.ballot));
  return members.find(({ id }) => id === newest?.id);
};

/** A smaller distance is normal under load. */
const laggingSlots = 256;

/** Whether a replica is far behind its peers. Uses its own report alone, because reports are taken at different times. */
export const isCatchingUp = ({ applied, peers, trouble }: ReachableStatus): boolean =>
  trouble.includes('fetches a snapshot') ||
  peers.some((peer) => (peer.applied ?? -1) - (applied ?? -1) > laggingSlots);

/** Whether a member lacks slots, by its own report or by that of a peer. It could not complete a write in place of another. */
export const isBehind = ({ report, behindMs }: Pick<MemberState, 'report' | 'behindMs'>): boolean =>
  behindMs > 0 || (report !== undefined && isCatchingUp(report));

export const hasSlowReads = ({ report }: Pick<MemberState, 'report'>): boolean =>
  report?.trouble.startsWith('linearizable reads take longer') === true;

export const hasHangingDisk = ({ report }: Pick<MemberState, 'report'>): boolean =>
  report?.trouble.startsWith('the disk hangs') === true;

export const hasFullDisk = ({ report }: Pick<MemberState, 'report'>): boolean =>
  report?.storage?.hasSpace === false;
