import { MembersServiceService as definition } from '../../../gen/synod/members/v1/members.js';
import { realClock } from '../../nodejs/clock.js';
import { CallError } from '../../rpc/call-error.js';
import type { ClientFlags } from '../client.js';
import { CommandFailure, exitCodes, interruptedExitCode, type ExitCode } from '../errors.js';
import { printJson, printResult, type Terminal } from '../terminal.js';
import { callAnyReplica, fetchMembers, noMajority, refusedByCluster } from './calls.js';
import { changeMembers, type ChangeStep, type Goal, type ChangeFlags } from './change.js';
import {
  membersText,
  namesOf,
  policyText,
  silentAfterMs,
  toleranceText,
  unreachableLines,
  type MemberReport,
  type MembersReport,
} from './members.js';

export interface ReplaceFlags extends ChangeFlags {
  /** The learner that takes the place. */
  readonly with?: number;
}

export interface PolicyFlags extends ClientFlags {
  /** Milliseconds; 0 for never. */
  readonly replaceAfter?: number;
}

/** @throws CommandFailure */
export async function listCommand(flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  const members = await fetchMembers(flags, terminal);
  return printResult(terminal, flags, members, membersText(members));
}

/** Lets one new replica join at a peer address. @throws CommandFailure */
export async function reserveCommand(
  peerAddress: string,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const members = await fetchMembers(flags, terminal);
  const call = () => callAnyReplica(definition.reserve, { peerAddress }, flags, terminal);
  let answer = await call();
  // A member that has just stopped holds its address for a moment.
  if (answer instanceof CallError && answer.reason === 'MEMBERS_NOT_READY') {
    await realClock.sleep(silentAfterMs, terminal.interrupted);
    answer = await call();
  }
  if (answer === undefined) throw noMajority(members);
  if (answer instanceof CallError) throw refusedByCluster(answer);
  const text = `reserved replica ${answer.id} for the peer address ${peerAddress}; start it with \`synod serve --join\`. One that waits with --auto-join joins by itself\n`;
  return printResult(terminal, flags, { id: answer.id, peerAddress }, text);
}

/** Makes a learner a voter. @throws CommandFailure */
export async function addCommand(id: number, flags: ChangeFlags, terminal: Terminal): Promise<ExitCode> {
  const members = await fetchMembers(flags, terminal);
  const member = memberOf(members, id);
  if (member === undefined) throw refused(`replica ${id} was removed, and ids are never reused`);
  return await follow({ add: [id], remove: [] }, members, flags, terminal);
}

/** Removes replicas in one step. @throws CommandFailure */
export async function removeCommand(
  ids: readonly number[],
  flags: ChangeFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const members = await fetchMembers(flags, terminal);
  for (const id of ids) memberOf(members, id);
  return await follow({ add: [], remove: [...new Set(ids)] }, members, flags, terminal);
}

/** Lets a learner take the place of a voter, in one step. @throws CommandFailure */
export async function replaceCommand(id: number, flags: ReplaceFlags, terminal: Terminal): Promise<ExitCode> {
  const members = await fetchMembers(flags, terminal);
  const member = memberOf(members, id);
  if (member?.part === 'learner')
    throw refused(`replica ${id} is a learner, and only voters can be replaced; remove it instead`);
  // The change is under way, or has ended, if the replica is no voter any more.
  const isVoter = member?.part === 'voter';
  const successor = flags.with ?? (isVoter ? onlyLearner(members).id : undefined);
  if (successor !== undefined) memberOf(members, successor);
  const add = successor === undefined ? [] : [successor];
  return await follow({ add, remove: [id] }, members, flags, terminal);
}

const refused = (message: string): CommandFailure => new CommandFailure({ kind: 'refused', message });

/** Undefined if the replica was removed. @throws CommandFailure if there never was one with this id */
function memberOf({ members, nextId }: MembersReport, id: number): MemberReport | undefined {
  if (id < nextId) return members.find((member) => member.id === id);
  throw refused(`there is no replica ${id}; \`synod member list\` shows the ids`);
}

/** @throws CommandFailure */
function onlyLearner({ members, joining }: MembersReport): MemberReport {
  const learners = members.filter(({ id, part }) => part === 'learner' && !joining.includes(id));
  const candidates = learners.some(({ inContact }) => inContact)
    ? learners.filter(({ inContact }) => inContact)
    : learners;
  const [first, second] = candidates;
  if (first === undefined)
    throw refused(
      'there is no learner to promote; start one with `synod serve --join` (see `synod member list`)',
    );
  if (second !== undefined)
    throw refused(`${namesOf(candidates.map(({ id }) => id))} are learners; choose one with --with`);
  return first;
}

/** Prints each step of a change once. @throws CommandFailure */
async function follow(
  goal: Goal,
  first: MembersReport,
  flags: ChangeFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  let printed: ChangeStep['kind'] | undefined;
  const noted = new Set<string>();
  try {
    for await (const step of changeMembers(goal, first, flags, terminal)) {
      const awaited = step.members.members.filter(({ id }) => goal.add.includes(id));
      for (const line of unreachableLines(awaited).filter((text) => !noted.has(text))) {
        noted.add(line);
        terminal.progress('');
        terminal.note(line);
      }
      if (step.kind === printed) {
        if (step.kind === 'catching-up') terminal.progress(behindText(goal, step.members));
        continue;
      }
      printed = step.kind;
      terminal.progress('');
      if (flags.json) printJson(terminal, stepReport(step));
      else terminal.out(`${stepText(goal, step)}\n`);
    }
    return exitCodes.done;
  } catch (error) {
    terminal.progress('');
    if (!terminal.interrupted.aborted) throw error;
    terminal.note(
      printed === 'agreed'
        ? 'the change is still in progress; run the same command to follow it'
        : 'the change is not known to be accepted; run the same command to retry',
    );
    return interruptedExitCode(terminal.interrupted);
  }
}

const stepReport = ({ kind, members: { epoch, firstSlot, ids } }: ChangeStep) => ({
  step: kind,
  epoch,
  firstSlot,
  voters: ids,
});

function behindText({ add }: Goal, { members }: MembersReport): string {
  const learners = members.filter(({ id }) => add.includes(id));
  return learners
    .map(({ id, behindSlots }) => `replica ${id}: ${behindSlots ?? '?'} slots behind`)
    .join(', ');
}

function stepText({ add, remove }: Goal, { kind, members }: ChangeStep): string {
  switch (kind) {
    case 'catching-up':
      return add.length === 0
        ? 'waiting for the voters to catch up'
        : `waiting for ${namesOf(add)} to catch up`;
    case 'agreed':
      return `${namesOf(members.ids)} will vote starting at slot ${members.firstSlot}; the previous voters are needed until the handover completes`;
    case 'settled': {
      const added = add.map((id) => `replica ${id} is now a voter. `);
      const removed = remove.map(
        (id) => `replica ${id} has been removed: its machine and data directory are no longer needed. `,
      );
      return [...added, ...removed, toleranceText(members)].join('');
    }
  }
}

/** Prints when the cluster replaces a voter by itself, after changing it if asked to. @throws CommandFailure */
export async function policyCommand(flags: PolicyFlags, terminal: Terminal): Promise<ExitCode> {
  const members = await fetchMembers(flags, terminal);
  const replaceAfterMs = flags.replaceAfter ?? members.replaceAfterMs;
  if (flags.replaceAfter !== undefined) {
    const answer = await callAnyReplica(definition.setPolicy, { replaceAfterMs }, flags, terminal);
    if (answer === undefined) throw noMajority(members);
    if (answer instanceof CallError) throw refusedByCluster(answer);
  }
  return printResult(terminal, flags, { replaceAfterMs }, `${policyText(replaceAfterMs)}\n`);
}
