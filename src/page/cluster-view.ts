import type { GetStatusResponse } from '../../gen/synod/inspect/v1/inspect.js';
import { isRunning } from '../status/findings.js';
import {
  areLinked,
  hasFullDisk,
  hasHangingDisk,
  isCatchingUp,
  leaderOf,
  membersOf,
  type MemberState,
} from '../status/members.js';
import { majorityOf } from '../status/quorum.js';
import { reachableStatus, type ReachableStatus } from '../status/report.js';
import { summarize, type Summary } from '../status/summary.js';
import type { Answer } from './feed.js';
import type { ClusterView, Headline, LinkView, LogEnds, MemberView } from './protocol.js';

const reportOf = ({ status }: Answer): ReachableStatus => reachableStatus(status.address, status);

const levels = { ok: 'ok', warning: 'warn', critical: 'bad' } as const;

function headlineOf(
  { state, severity, headline, tolerance, detail, upgrade }: Summary,
  seenFrom: number | undefined,
): Headline {
  const [, text = detail, command] = /^(.*) `([^`]+)`$/s.exec(detail) ?? [];
  const common = { level: levels[severity], tolerance, command, upgrade };
  // A replica cannot distinguish its own isolation from the failure of the others.
  return state === 'no-majority' && seenFrom !== undefined
    ? { ...common, sentence: `Replica ${seenFrom} cannot reach a majority and is not serving.`, advice: text }
    : { ...common, sentence: headline, advice: text };
}

function logOf({ slots, instances }: GetStatusResponse): LogEnds {
  const applied = (slots?.applied ?? -1) + 1;
  const accepted = Math.max(applied, (slots?.max ?? -1) + 1);
  const decided = Math.min(accepted, Math.max(applied, instances[0]?.slot ?? accepted));
  return { compacted: slots?.floor ?? 0, applied, decided, accepted };
}

const resourcesOf = (answer: Answer | undefined) => ({
  incarnation: answer?.status.incarnation ?? '',
  diskPercent: answer?.status.activity?.diskUsedPercent,
  memoryBytes: answer?.isCurrent ? answer.status.activity?.residentBytes : undefined,
  process: undefined,
});

function conditionOf(
  member: MemberState,
  all: readonly MemberState[],
  leader: MemberState | undefined,
): readonly [MemberView['health'], string] {
  const { report } = member;
  if (report === undefined)
    return isRunning(member, all) ? ['impaired', 'unreachable from here'] : ['down', 'not responding'];
  if (hasHangingDisk(member)) return ['impaired', 'disk hangs'];
  if (hasFullDisk(member)) return ['impaired', 'disk full'];
  if (member.behindMs > 0) return ['impaired', 'behind'];
  if (isCatchingUp(report)) return ['impaired', 'catching up'];
  if (!report.serving)
    return [
      'impaired',
      leader !== undefined && leader !== member && !areLinked(member, leader) ? 'cut off' : 'not serving',
    ];
  if (!member.isVoter) return ['serving', 'learner'];
  return ['serving', member === leader ? 'leader' : report.leader === null ? 'serving' : 'follower'];
}

type Topology = Pick<ClusterView, 'members' | 'links' | 'majority'>;

function votingTopology(answers: readonly Answer[], current: readonly ReachableStatus[]): Topology {
  const all =
    current.length > 0
      ? membersOf(current)
      : membersOf(answers.map(reportOf)).map((member) => ({ ...member, report: undefined }));
  const leader = leaderOf(all);
  const newest = Math.max(0, ...answers.map(({ status }) => logOf(status).applied));
  const members = all.map((member): MemberView => {
    const { id, isVoter } = member;
    const answer = answers.findLast(({ status }) => status.replicaId === id);
    const [health, state] = conditionOf(member, all, leader);
    const log = answer && logOf(answer.status);
    const slotsBehind = log === undefined || health === 'serving' ? 0 : newest - log.applied;
    const address = member.address ?? answer?.status.address ?? '';
    return {
      id,
      address,
      isVoter,
      health,
      state,
      isLeader: state === 'leader',
      log,
      slotsBehind,
      ...resourcesOf(answer),
    };
  });
  const running = all.filter((member) => isRunning(member, all));
  const links = all.flatMap((one, index) =>
    all.slice(index + 1).flatMap((other): LinkView[] => {
      const ends = [one.id, other.id] as const;
      if (areLinked(one, other)) return [{ ends, state: 'up' }];
      // Learners need no contact with each other.
      if (!one.isVoter && !other.isVoter) return [];
      return [{ ends, state: running.includes(one) && running.includes(other) ? 'broken' : 'down' }];
    }),
  );
  return { members, links, majority: majorityOf(all.filter(({ isVoter }) => isVoter).length) };
}

/** Servers of primary/backup have no log, and need no id. */
function viewTopology(answers: readonly Answer[]): Topology {
  const hasIds = new Set([0, ...answers.map(({ status }) => status.replicaId)]).size > answers.length;
  const members = answers.map((answer, index): MemberView => {
    const { replicaId, address, serving, view } = answer.status;
    const state = answer.isCurrent ? (view?.role ?? '') : 'not responding';
    const health = answer.isCurrent ? (serving ? 'serving' : 'impaired') : 'down';
    return {
      id: hasIds ? replicaId : index + 1,
      address,
      isVoter: true,
      health,
      state,
      isLeader: state === 'primary',
      log: undefined,
      slotsBehind: 0,
      ...resourcesOf(answer),
    };
  });
  const [primary, backup] = ['primary', 'backup'].map((role) => members.find(({ state }) => state === role));
  return {
    members,
    links: primary && backup ? [{ ends: [primary.id, backup.id], state: 'up' }] : [],
    majority: undefined,
  };
}

/** @param seenFrom the replica that has asked the others over its own links */
export function clusterView(answers: readonly Answer[], seenFrom?: number): ClusterView {
  const current = answers.filter(({ isCurrent }) => isCurrent).map(reportOf);
  const status = answers[0]?.status;
  return {
    clusterId: status?.clusterId ?? '',
    engine: status?.engine ?? '',
    isDurable: status?.storage !== undefined,
    headline: headlineOf(summarize(current), seenFrom),
    ...(status?.view === undefined ? votingTopology(answers, current) : viewTopology(answers)),
  };
}
