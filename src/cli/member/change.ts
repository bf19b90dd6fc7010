import {
  MembersServiceService as definition,
  type ChangeResponse,
} from '../../../gen/synod/members/v1/members.js';
import { realClock } from '../../nodejs/clock.js';
import { parseAddress } from '../../rpc/address.js';
import { CallError, type CallReason } from '../../rpc/call-error.js';
import { unaryCall } from '../../rpc/channel.js';
import { openClientChannel } from '../../rpc/client-channel.js';
import { clientCredentials } from '../credentials.js';
import { CommandFailure } from '../errors.js';
import { describeCallError } from '../../rpc/describe-error.js';
import type { Terminal } from '../terminal.js';
import type { ChangeFlags } from './flags.js';
import { majorityOf, type MembersReport } from './members.js';
import { fetchMembers } from './fetch.js';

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
      members = await fetchMembers(flags, terminal);
      if (step !== undefined) lastAnswerMs = realClock.now();
    } catch (error) {
      // The replicas at these endpoints may be restarting.
      if (!isUnreachable(error) || isOverdue()) throw error;
    }
  }
}

const isUnreachable = (error: unknown): boolean =>
  error instanceof CommandFailure && error.details.kind === 'unreachable';

/** Errors after which another replica, or the same one later, may accept the change. */
const passing: ReadonlySet<CallReason> = new Set([
  'NOT_PROPOSED',
  'OUTCOME_UNKNOWN',
  'QUEUE_FULL',
  'DISK_FULL',
  'UNKNOWN',
]);

/** Asks one endpoint after the other. @throws CommandFailure if the cluster refuses the change */
async function requestChange(
  { add, remove }: Goal,
  flags: ChangeFlags,
  terminal: Terminal,
): Promise<ChangeResponse | 'accepted-before' | 'not-ready' | 'no-answer'> {
  const credentials = await clientCredentials(flags);
  for (const endpoint of flags.endpoints) {
    const channel = openClientChannel(parseAddress(endpoint), credentials);
    try {
      const call = unaryCall(channel, definition.change);
      const limits = { timeoutMs: flags.timeout, signal: terminal.interrupted };
      return await call({ add: [...add], remove: [...remove] }, limits);
    } catch (error) {
      if (terminal.interrupted.aborted) throw interrupted();
      if (!(error instanceof CallError)) throw error;
      if (error.reason === 'MEMBERS_NOT_READY' && flags.wait) return 'not-ready';
      if (passing.has(error.reason) && error.code !== 'UNIMPLEMENTED') continue;
      // An earlier attempt without an answer may have been accepted.
      const { ids, leaving } = await fetchMembers(flags, terminal);
      if (add.every((id) => ids.includes(id)) && remove.every((id) => leaving.includes(id)))
        return 'accepted-before';
      throw new CommandFailure({
        kind: 'refused',
        message: describeCallError(error.message),
        reason: error.reason,
      });
    } finally {
      channel.close();
    }
  }
  return 'no-answer';
}

export const interrupted = (): CommandFailure =>
  new CommandFailure({ kind: 'interrupted', message: 'interrupted' });

function noMajority(report: MembersReport): CommandFailure {
  const inContact = report.members.filter((member) => member.part === 'voter' && member.inContact).length;
  const { length } = report.ids;
  return new CommandFailure({
    kind: 'timed-out',
    message:
      inContact >= majorityOf(report)
        ? 'no replica could change the members in time; try again'
        : `${inContact} of ${length} voters are in contact, and a change needs ${majorityOf(report)}. If the others are lost for good, ` +
          'create a new cluster from a directory that is left: synod snapshot save FILE --data-dir DIRECTORY',
  });
}
