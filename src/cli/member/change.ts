import {
  MembersServiceService as definition,
  type ChangeResponse,
} from '../../../gen/synod/members/v1/members.js';
import { realClock } from '../../nodejs/clock.js';
import { CallError } from '../../rpc/call-error.js';
import type { ClientFlags } from '../client.js';
import { CommandFailure } from '../errors.js';
import type { Terminal } from '../terminal.js';
import { callAnyReplica, fetchMembers, noMajority, refusedByCluster } from './calls.js';
import type { MembersReport } from './members.js';

export interface ChangeFlags extends ClientFlags {
  /** Whether to wait for a learner that has not caught up yet. */
  readonly wait: boolean;
}

/** What the voters are to be after a change. */
export interface Goal {
  readonly add: readonly number[];
  readonly remove: readonly number[];
}

/** How far a change is. */
export type ChangeStep =
  /** The learners are copying the data. */
  | { readonly kind: 'catching-up'; readonly members: MembersReport }
  /** The new voters are agreed on, and decide from a slot on. */
  | { readonly kind: 'agreed'; readonly members: MembersReport }
  /** Nothing of a removed replica is needed any more. */
  | { readonly kind: 'settled'; readonly members: MembersReport };

const intervalMs = 200;

const isAgreed = ({ add, remove }: Goal, { ids, members }: MembersReport): boolean =>
  add.every((id) => ids.includes(id)) &&
  !remove.some((id) => members.some((member) => member.id === id && member.part !== 'leaving'));

/** How far the change to a goal is; undefined if it has not been accepted. */
function stepOf(goal: Goal, members: MembersReport): ChangeStep | undefined {
  if (!isAgreed(goal, members)) return undefined;
  return { kind: members.settled ? 'settled' : 'agreed', members };
}

/**
 * Changes the voters, and yields each step until the change has ended. The cluster carries it to its end by itself. If the goal is
 * reached already, only yields the last step.
 * @throws CommandFailure
 */
export async function* changeMembers(
  goal: Goal,
  first: MembersReport,
  flags: ChangeFlags,
  terminal: Terminal,
): AsyncGenerator<ChangeStep, void> {
  let members = first;
  let lastAnswerMs = realClock.now();
  const isOverdue = () => realClock.now() - lastAnswerMs > flags.timeout;
  for (;;) {
    const step = stepOf(goal, members);
    if (step !== undefined) yield step;
    if (step?.kind === 'settled') return;
    if (step === undefined) {
      const outcome = await requestChange(goal, flags, terminal);
      if (outcome === 'not-ready') yield { kind: 'catching-up', members };
      if (typeof outcome === 'object' && outcome.epoch > members.epoch) {
        const { epoch, firstSlot, voters: ids } = outcome;
        yield { kind: 'agreed', members: { ...members, epoch, firstSlot, ids } };
      }
      if (outcome !== 'no-answer') lastAnswerMs = realClock.now();
      else if (isOverdue()) throw noMajority(members);
    }
    await realClock.sleep(intervalMs, terminal.interrupted);
    try {
      members = await fetchMembers(withMembers(flags, members), terminal);
      if (step !== undefined) lastAnswerMs = realClock.now();
    } catch (error) {
      // The replicas at these endpoints may be restarting.
      if (!isUnreachable(error) || isOverdue()) throw error;
    }
  }
}

/** The replicas at the given endpoints may be those that leave. */
const withMembers = (flags: ChangeFlags, { members }: MembersReport): ChangeFlags => ({
  ...flags,
  endpoints: [
    ...new Set([
      ...flags.endpoints,
      ...members.flatMap(({ address, inContact }) => (inContact ? (address ?? []) : [])),
    ]),
  ],
});

const isUnreachable = (error: unknown): boolean =>
  error instanceof CommandFailure && error.details.kind === 'unreachable';

/** @throws CommandFailure if the cluster refuses the change */
async function requestChange(
  { add, remove }: Goal,
  flags: ChangeFlags,
  terminal: Terminal,
): Promise<ChangeResponse | 'accepted-before' | 'not-ready' | 'no-answer'> {
  const answer = await callAnyReplica(
    definition.change,
    // The command follows the change itself, to report each step.
    { add: [...add], remove: [...remove], returnWhenAccepted: true },
    flags,
    terminal,
  );
  if (!(answer instanceof CallError)) return answer ?? 'no-answer';
  if (answer.reason === 'MEMBERS_NOT_READY' && flags.wait) return 'not-ready';
  // An earlier attempt without an answer may have been accepted.
  if (isAgreed({ add, remove }, await fetchMembers(flags, terminal))) return 'accepted-before';
  throw refusedByCluster(answer);
}
