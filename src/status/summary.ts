import {
  behind,
  diskHangs,
  down,
  isClosedForUpgrade,
  isClosedToClients,
  isInMemory,
  isRunning,
  isUntroubled,
  nameReplicas,
  slowReads,
  trouble,
  worstFinding,
  type Finding,
} from './findings.js';
import { silenceNotes } from './groups.js';
import {
  answersOf,
  areLinked,
  hasFullDisk,
  hasHangingDisk,
  isBehind,
  membersOf,
  newestOf,
  type MemberState,
} from './members.js';
import { moveFinding } from './move.js';
import { majorityOf, mayFail } from './quorum.js';
import type { EndpointStatus, ReachableStatus } from './report.js';
import { upgradeText } from './upgrade.js';

type Outage =
  | 'no-answer'
  | 'mixed-clusters'
  | 'no-majority'
  | 'partitioned'
  | 'read-only'
  | 'no-space'
  | 'electing'
  | 'upgrading'
  | 'no-primary'
  | 'group-down'
  | 'groups-unknown';

/** The state of a cluster in words. The texts can contain what replicas have sent: escape them. */
export interface Summary {
  readonly state: Outage | Finding['state'] | 'no-backup' | 'changing' | 'healthy';
  /** `critical`: writes fail. `warning`: an operator should look. */
  readonly severity: 'ok' | 'warning' | 'critical';
  /** `2 of 3 replicas are serving.` */
  readonly headline: string;
  /** `The cluster can tolerate one failure.` Empty if the cluster is unavailable, or the number is unknown. */
  readonly tolerance: string;
  /** The worst problem, and what to do. Commands are in backticks. */
  readonly detail: string;
  /** Mixed releases, and a held state version with what it turns off. Empty unless an upgrade is unfinished. */
  readonly upgrade: string;
  /** Number of voters that serve. */
  readonly serving: number;
  /** Number of voters; 2 with the engine primary-backup. */
  readonly voters: number;
  /** Number of voters of which any may fail without an outage. */
  readonly mayFail: number;
}

type Condition = Pick<Summary, 'state' | 'detail'>;

const harmlessStates: readonly Summary['state'][] = ['healthy', 'changing', 'catching-up', 'trial'];
const notServing = 'The cluster is unavailable.';
const nothingToDo = 'No action is needed.';

const outage = (state: Summary['state'], voters: number, detail: string, headline = notServing): Summary => ({
  state,
  severity: state === 'electing' ? 'warning' : 'critical',
  headline,
  tolerance: '',
  detail,
  upgrade: '',
  serving: 0,
  voters,
  mayFail: 0,
});

/** Whether the cluster cannot execute all writes now, or may not. One that a move has closed to clients can, so it has no outage. */
export const isOutage = ({ severity, state }: Summary): boolean =>
  severity === 'critical' || state === 'electing' || state === 'groups-unknown';

const numerals = ['zero', 'one', 'two', 'three', 'four', 'five', 'six', 'seven'];

function toleranceText(count: number, isUsual: boolean): string {
  if (count === 0) return `The cluster cannot tolerate ${isUsual ? 'a' : 'another'} failure.`;
  return `The cluster can tolerate ${numerals[count] ?? count} ${count === 1 ? 'failure' : 'failures'}.`;
}

/** Summarizes the answers of all members. A member without an entry counts as one that has not answered. */
export function summarize(statuses: readonly EndpointStatus[]): Summary {
  const answers = answersOf(statuses);
  const summary = summarizeAnswers(answers);
  return answers.some(({ group }) => group !== null) ? ofOneGroup(summary) : summary;
}

/** The replicas of one group cannot speak for the other groups. */
function ofOneGroup({ headline, tolerance, detail, ...rest }: Summary): Summary {
  const ofGroup = (sentence: string): string => sentence.replace(/^The cluster\b/, 'The group');
  return {
    ...rest,
    headline: ofGroup(headline),
    tolerance: ofGroup(tolerance),
    detail: detail.replace(nothingToDo, '').trim(),
  };
}

/**
 * Extends the summary of one group to the cluster. An outage of that group remains the state.
 * @param silentGroups undefined if they are unknown
 */
export function withOtherGroups(own: Summary, silentGroups: readonly number[] | undefined): Summary {
  if (silentGroups?.length === 0) return own;
  const detail = [own.detail, ...silenceNotes(silentGroups)].join(' ').trim();
  if (own.severity === 'critical') return { ...own, detail };
  if (silentGroups !== undefined) return { ...own, state: 'group-down', severity: 'critical', detail };
  return isOutage(own)
    ? { ...own, detail }
    : { ...own, state: 'groups-unknown', severity: 'warning', detail };
}

function summarizeAnswers(answers: readonly ReachableStatus[]): Summary {
  const newest = newestOf(answers);
  if (newest === undefined) {
    return outage(
      'no-answer',
      0,
      'Check the addresses and the network, or start the replicas.',
      'No replica is responding.',
    );
  }
  if (answers.every(({ view }) => view !== null)) return summarizeView(answers);
  const foreign = answers.find(({ clusterId }) => clusterId !== newest.clusterId);
  if (foreign !== undefined) {
    const detail = `${newest.endpoint} and ${foreign.endpoint} have different cluster ids. Check the endpoints, and the flags of both.`;
    return outage('mixed-clusters', 0, detail, 'The replicas belong to different clusters.');
  }
  const members = membersOf(answers);
  return outageOf(members) ?? summarizeService(members, newest);
}

function outageOf(members: readonly MemberState[]): Summary | undefined {
  const voters = members.filter(({ isNextVoter }) => isNextVoter);
  const count = voters.length;
  const majority = majorityOf(count);
  const running = voters.filter((voter) => isRunning(voter, members));
  const lost = closedPhase(members, count) ?? withoutMajority(voters, members);
  if (lost !== undefined) return lost;
  const full = running.filter(hasFullDisk);
  if (running.length - full.length < majority) {
    const advice = `Free up disk space on ${nameReplicas(full)}. Writes then resume automatically.`;
    return outage('read-only', count, advice, 'The cluster is read-only: disks are full.');
  }
  const hang = diskHangs(running, members);
  const writable = running.filter((voter) => !hasFullDisk(voter) && !hasHangingDisk(voter));
  if (hang !== undefined && writable.length < majority) return outage(hang.state, count, hang.detail);
  if (members.some(({ report }) => report?.serving)) return undefined;
  const formerVoters = members.filter(({ isVoter }) => isVoter);
  const lostDuringChange = withoutMajority(formerVoters, members);
  if (lostDuringChange !== undefined) return lostDuringChange;
  if (mayFail(running, majority, areLinked) < 0) {
    const fact = `${running.length} of ${count} replicas are running, but no ${majority} of them can reach each other.`;
    return outage(
      'partitioned',
      count,
      `${fact} Restore the network; the cluster then recovers automatically.`,
    );
  }
  // An election cannot end while its majority needs a voter that does not catch up.
  const lag = behind(running, members);
  if (lag !== undefined && running.filter(({ behindMs }) => behindMs === 0).length < majority)
    return outage(lag.state, count, `${lag.detail} ${down(voters, members)?.detail ?? ''}`.trim());
  if (voters.some(({ report }) => report?.trouble.startsWith('no leader'))) {
    return outage(
      'electing',
      count,
      'Requests wait for the election, which usually takes less than half a second.',
      'A leader election is in progress.',
    );
  }
  const finding = slowReads(members, members) ?? trouble(members, members);
  return outage('trouble', count, finding?.detail ?? 'The replicas are catching up.');
}

function closedPhase(members: readonly MemberState[], voters: number): Summary | undefined {
  const reports = members.flatMap(({ report }) => report ?? []);
  const closed = reports.find(isClosedForUpgrade);
  if (closed === undefined || reports.some(({ serving }) => serving)) return undefined;
  const headline = 'The cluster is closed to clients until its state version is raised.';
  return outage('upgrading', voters, `Replica ${closed.id} is ${closed.trouble}.`, headline);
}

function withoutMajority(voters: readonly MemberState[], all: readonly MemberState[]): Summary | undefined {
  const running = voters.filter((voter) => isRunning(voter, all));
  if (running.length >= majorityOf(voters.length)) return undefined;
  return outage('no-majority', voters.length, lostMajority(voters, running, isInMemory(all)));
}

function lostMajority(
  voters: readonly MemberState[],
  running: readonly MemberState[],
  inMemory: boolean,
): string {
  const majority = majorityOf(voters.length);
  const missing = voters.filter((voter) => !running.includes(voter));
  const needed = majority - running.length;
  const fact = `Only ${running.length} of ${voters.length} replicas ${running.length === 1 ? 'is' : 'are'} responding; a majority is ${majority}.`;
  if (inMemory)
    return `${fact} Restore the network. If the others have exited, start a new cluster: their state was in memory.`;
  const choice = needed === missing.length ? '' : `${numerals[needed] ?? needed} of `;
  const directories = needed === 1 ? 'its data directory' : 'their data directories';
  return `${fact} Restart ${choice}${nameReplicas(missing)} with ${directories}, or restore the network. No acknowledged write is lost.`;
}

const serves = (member: MemberState): boolean =>
  member.report?.serving === true && !hasFullDisk(member) && !isBehind(member);

/**
 * A replica that lacks a majority, or that only rejects its clients, can still vote; one with any other trouble may not. That includes one
 * without a leader while others serve, because it may be unable to receive the log.
 */
const canVote = ({ report }: MemberState): boolean =>
  report !== undefined &&
  !hasFullDisk({ report }) &&
  (isUntroubled(report) ||
    /^no contact|^the backup directory|^the audit trail|^closed to clients|^an access file|^client certificates protect|^this group waits|^no linearizable read|^its clock|^the clocks|^it refuses calls/.test(
      report.trouble,
    ));

const toleratedFailures = (voters: readonly MemberState[]): number =>
  Math.max(
    0,
    mayFail(
      voters.filter(canVote).filter((voter) => !isBehind(voter)),
      majorityOf(voters.length),
      areLinked,
    ),
  );

function summarizeService(members: readonly MemberState[], newest: ReachableStatus): Summary {
  const voters = members.filter(({ isVoter }) => isVoter);
  const serving = voters.filter(serves).length;
  const nextVoters = members.filter(({ isNextVoter }) => isNextVoter);
  // A change needs a majority of the former voters, and one of the new voters (R18).
  const tolerated = Math.min(toleratedFailures(voters), toleratedFailures(nextVoters));
  const reports = members.flatMap(({ report }) => report ?? []);
  const upgrade = upgradeText(reports);
  const condition = worstFinding(members) ?? withoutFinding(members, newest);
  const { state, detail } = withNextStep(
    newest.hasSpaceAlarm ? withSpaceAlarm(condition) : condition,
    moveFinding(reports),
    upgrade,
  );
  const isClosed = reports.some((report) => report.serving && isClosedToClients(report));
  const activity = isClosed ? 'running, closed to clients' : 'serving';
  const isUnknown = voters.some(
    (voter) => voter.report === undefined && isRunning(voter, members) && !isBehind(voter),
  );
  const replicas = voters.length === 1 ? 'replica' : 'replicas';
  return {
    state,
    severity: severityOf(state),
    headline: `${isUnknown ? 'At least ' : ''}${serving} of ${voters.length} ${replicas} ${serving === 1 ? 'is' : 'are'} ${activity}.`,
    tolerance: isUnknown ? '' : toleranceText(tolerated, voters.length < 3),
    detail,
    upgrade,
    serving,
    voters: voters.length,
    mayFail: tolerated,
  };
}

function severityOf(state: Summary['state']): Summary['severity'] {
  if (state === 'no-space') return 'critical';
  return harmlessStates.includes(state) ? 'ok' : 'warning';
}

/** Raising the quota takes a restart of each replica, so the tolerance and the other problems remain in the summary. */
function withSpaceAlarm({ detail }: Condition): Condition {
  const fact = 'The alarm NOSPACE is active, so puts, new leases and locks fail.';
  const advice =
    'Delete keys, compact if the cluster keeps its history, or raise `--quota-backend-bytes` on all replicas. If the alarm stays, disarm it with etcdctl.';
  return { state: 'no-space', detail: `${fact} ${advice} ${detail}`.trim() };
}

function withoutFinding(members: readonly MemberState[], { voters }: ReachableStatus): Condition {
  if (voters?.settled === false) {
    return {
      state: 'changing',
      detail: 'A membership change is in progress. Keep all replicas running until it completes.',
    };
  }
  const learners = members.filter(({ isVoter }) => !isVoter);
  return { state: 'healthy', detail: learners.length === 0 ? '' : `Not voting: ${nameReplicas(learners)}.` };
}

/** A move and an upgrade always have a next step, which no other finding hides. */
function withNextStep({ state, detail }: Condition, move: Finding | undefined, upgrade: string): Condition {
  if (move !== undefined) {
    const isHarmless = harmlessStates.includes(state);
    return { state: isHarmless ? move.state : state, detail: `${move.detail} ${detail}`.trim() };
  }
  if (upgrade !== '') return { state, detail };
  if (state === 'healthy') return { state, detail: `${nothingToDo} ${detail}`.trim() };
  return { state, detail: state === 'catching-up' ? `${detail} ${nothingToDo}` : detail };
}

/** Summarizes the engine primary-backup by the newest view. */
function summarizeView(answers: readonly ReachableStatus[]): Summary {
  const [view] = answers.flatMap((answer) => answer.view ?? []).sort((a, b) => b.viewNumber - a.viewNumber);
  if (!view?.primary)
    return outage('no-primary', 2, 'There is no view yet. Check that the view service is running.');
  const primary = answers.find(({ address }) => address === view.primary);
  const backup = answers.find(({ address }) => address === view.backup);
  if (primary?.serving !== true) {
    const fact = `The primary, ${view.primary}, is not ${primary === undefined ? 'responding' : 'serving'}`;
    const reason = primary?.trouble ? `: ${primary.trouble}` : '';
    const outlook =
      backup?.serving === true && view.acknowledged
        ? 'The backup takes over if the view service is running.'
        : 'No backup can take over.';
    return outage('no-primary', 2, `${fact}${reason}. ${outlook}`);
  }
  const upgrade = upgradeText(answers);
  const degraded = {
    upgrade,
    severity: 'warning',
    tolerance: toleranceText(0, false),
    voters: 2,
    mayFail: 0,
  } as const;
  if (backup?.serving !== true) {
    const detail =
      view.backup === null
        ? 'Start another server; it becomes the backup.'
        : `The backup, ${view.backup}, ${backup === undefined ? 'is not responding' : 'has no state yet'}.`;
    return {
      ...degraded,
      state: 'no-backup',
      headline: 'The primary is serving without a backup.',
      detail,
      serving: 1,
    };
  }
  const both = { ...degraded, headline: 'The primary and its backup are serving.', serving: 2 };
  const troubled = [primary, backup].find((server) => server.trouble !== '');
  return troubled === undefined
    ? {
        ...both,
        state: 'healthy',
        severity: 'ok',
        tolerance: toleranceText(1, true),
        detail: upgrade === '' ? nothingToDo : '',
        mayFail: 1,
      }
    : { ...both, state: 'trouble', detail: `Server ${troubled.address}: ${troubled.trouble}.` };
}
