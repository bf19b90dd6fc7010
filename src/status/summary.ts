import { isInMemory, isRunning, nameReplicas, trouble, worstFinding, type Finding } from './findings.js';
import {
  answersOf,
  areLinked,
  hasFullDisk,
  isCatchingUp,
  membersOf,
  newestOf,
  type MemberState,
} from './members.js';
import { majorityOf, mayFail } from './quorum.js';
import type { EndpointStatus, ReachableStatus } from './report.js';

type Outage =
  'no-answer' | 'mixed-clusters' | 'no-majority' | 'partitioned' | 'read-only' | 'electing' | 'no-primary';

/** The state of a cluster in words. The texts can contain what replicas have sent: escape them. */
export interface Summary {
  readonly state: Outage | Finding['state'] | 'no-backup' | 'changing' | 'healthy';
  /** `critical`: writes fail. `warning`: an operator should look. */
  readonly severity: 'ok' | 'warning' | 'critical';
  /** `2 of 3 replicas serve.` */
  readonly headline: string;
  /** `One may fail.` Empty if the store does not serve, or the number is unknown. */
  readonly tolerance: string;
  /** The worst problem, and what to do. Commands are in backticks. */
  readonly detail: string;
  /** Number of voters that serve. */
  readonly serving: number;
  /** Number of voters; 2 with the engine primary-backup. */
  readonly voters: number;
  /** Number of voters of which any may fail without an outage. */
  readonly mayFail: number;
}

const notServing = 'The store does not serve.';
const nothingToDo = 'Nothing to do.';

const outage = (state: Summary['state'], voters: number, detail: string, headline = notServing): Summary => ({
  state,
  severity: state === 'electing' ? 'warning' : 'critical',
  headline,
  tolerance: '',
  detail,
  serving: 0,
  voters,
  mayFail: 0,
});

const numerals = ['None', 'One', 'Two', 'Three', 'Four', 'Five', 'Six', 'Seven'];

const toleranceText = (count: number, isUsual: boolean): string =>
  `${numerals[count] ?? count} may fail${count === 0 && !isUsual ? ' now' : ''}.`;

/** Summarizes the answers of all members. A member without an entry counts as one that has not answered. */
export function summarize(statuses: readonly EndpointStatus[]): Summary {
  const answers = answersOf(statuses);
  const newest = newestOf(answers);
  if (newest === undefined) {
    return outage(
      'no-answer',
      0,
      'Check the addresses and the network, or start the replicas.',
      'No replica answers.',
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
  const voters = members.filter(({ isVoter }) => isVoter);
  const count = voters.length;
  const majority = majorityOf(count);
  const running = voters.filter((voter) => isRunning(voter, members));
  if (running.length < majority)
    return outage('no-majority', count, lostMajority(voters, running, isInMemory(members)));
  const full = running.filter(hasFullDisk);
  if (running.length - full.length < majority) {
    const advice = `Free space for ${nameReplicas(full)}. Writes then go on by themselves.`;
    return outage('read-only', count, advice, 'The store answers reads only: disks are full.');
  }
  if (members.some(({ report }) => report?.serving)) return undefined;
  if (mayFail(running, majority, areLinked) < 0) {
    const fact = `${running.length} of ${count} replicas run, but no ${majority} of them reach each other.`;
    return outage('partitioned', count, `${fact} Restore the network; the store then serves by itself.`);
  }
  if (voters.some(({ report }) => report?.trouble.startsWith('no leader'))) {
    return outage(
      'electing',
      count,
      'Calls wait for it, usually less than half a second.',
      'A new leader is being chosen.',
    );
  }
  return outage('trouble', count, trouble(members, members)?.detail ?? 'The replicas catch up.');
}

function lostMajority(
  voters: readonly MemberState[],
  running: readonly MemberState[],
  inMemory: boolean,
): string {
  const majority = majorityOf(voters.length);
  const missing = voters.filter((voter) => !running.includes(voter));
  const needed = majority - running.length;
  const fact = `Only ${running.length} of ${voters.length} replicas ${running.length === 1 ? 'answers' : 'answer'}; it takes ${majority}.`;
  if (inMemory)
    return `${fact} Restore the network. If the others have ended, start a new cluster: their state was in memory.`;
  const choice = needed === missing.length ? '' : `${numerals[needed]?.toLowerCase() ?? needed} of `;
  const directories = needed === 1 ? 'its data directory' : 'their data directories';
  return `${fact} Start ${choice}${nameReplicas(missing)} again with ${directories}, or restore the network. Nothing acknowledged is lost.`;
}

const serves = ({ report }: MemberState): boolean =>
  report?.serving === true && !hasFullDisk({ report }) && !isCatchingUp(report);

/** A replica that lacks a leader or a majority can still vote; one with any other trouble may not. */
const canVote = ({ report }: MemberState): boolean =>
  report !== undefined &&
  !hasFullDisk({ report }) &&
  /^$|^no (leader|contact)|fetches a snapshot/.test(report.trouble);

function summarizeService(members: readonly MemberState[], newest: ReachableStatus): Summary {
  const voters = members.filter(({ isVoter }) => isVoter);
  const serving = voters.filter(serves).length;
  const tolerated = Math.max(0, mayFail(voters.filter(canVote), majorityOf(voters.length), areLinked));
  const { state, detail } = worstFinding(members) ?? withoutFinding(members, newest);
  const isUnknown = voters.some((voter) => voter.report === undefined && isRunning(voter, members));
  const replicas = voters.length === 1 ? 'replica' : 'replicas';
  return {
    state,
    severity: ['healthy', 'changing', 'catching-up'].includes(state) ? 'ok' : 'warning',
    headline: `${isUnknown ? 'At least ' : ''}${serving} of ${voters.length} ${replicas} ${serving === 1 ? 'serves' : 'serve'}.`,
    tolerance: isUnknown ? '' : toleranceText(tolerated, voters.length < 3),
    detail,
    serving,
    voters: voters.length,
    mayFail: tolerated,
  };
}

function withoutFinding(
  members: readonly MemberState[],
  { voters }: ReachableStatus,
): Pick<Summary, 'state' | 'detail'> {
  if (voters?.settled === false) {
    return {
      state: 'changing',
      detail: 'The voters are changing. Keep all replicas running until that has ended.',
    };
  }
  const learners = members.filter(({ isVoter }) => !isVoter);
  const note = learners.length === 0 ? '' : ` Without a vote: ${nameReplicas(learners)}.`;
  return { state: 'healthy', detail: `${nothingToDo}${note}` };
}

/** Summarizes the engine primary-backup by the newest view. */
function summarizeView(answers: readonly ReachableStatus[]): Summary {
  const [view] = answers.flatMap((answer) => answer.view ?? []).sort((a, b) => b.viewNumber - a.viewNumber);
  if (!view?.primary)
    return outage('no-primary', 2, 'There is no view yet. Check that the view service runs.');
  const primary = answers.find(({ address }) => address === view.primary);
  const backup = answers.find(({ address }) => address === view.backup);
  if (primary?.serving !== true) {
    const fact = `The primary, ${view.primary}, does not ${primary === undefined ? 'answer' : 'serve'}`;
    const reason = primary?.trouble ? `: ${primary.trouble}` : '';
    const outlook =
      backup?.serving === true && view.acknowledged
        ? 'The backup takes over if the view service runs.'
        : 'No backup can take over.';
    return outage('no-primary', 2, `${fact}${reason}. ${outlook}`);
  }
  const degraded = {
    severity: 'warning',
    tolerance: toleranceText(0, false),
    voters: 2,
    mayFail: 0,
  } as const;
  if (backup?.serving !== true) {
    const detail =
      view.backup === null
        ? 'Start another server; it becomes the backup.'
        : `The backup, ${view.backup}, ${backup === undefined ? 'does not answer' : 'has no state yet'}.`;
    return {
      ...degraded,
      state: 'no-backup',
      headline: 'The primary serves without a backup.',
      detail,
      serving: 1,
    };
  }
  const both = { ...degraded, headline: 'The primary and its backup serve.', serving: 2 };
  const troubled = [primary, backup].find((server) => server.trouble !== '');
  return troubled === undefined
    ? {
        ...both,
        state: 'healthy',
        severity: 'ok',
        tolerance: toleranceText(1, true),
        detail: nothingToDo,
        mayFail: 1,
      }
    : { ...both, state: 'trouble', detail: `Server ${troubled.address}: ${troubled.trouble}.` };
}
