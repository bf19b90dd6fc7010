import {
  compareBallots,
  epochOfBallot,
  formatBallot,
  roundBeforeEpoch,
  type Ballot,
} from '../../replicated-log/ballot.js';
import type { CheckValue } from '../../replicated-log/batch-check.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { limits } from '../../replicated-log/limits.js';
import { sameBytes } from '../../runtime/bytes.js';
import { errorMessage } from '../../runtime/errors.js';
import type { OmnipaxosCore } from './core.js';
import type { AcceptDecide, AcceptSync, Message, Promised } from './messages.js';

export interface MessageChecksOptions {
  readonly me: ReplicaId;
  /** See `PeerRegistry`. */
  readonly mayHaveJoined: (id: ReplicaId) => boolean;
  readonly core: Pick<OmnipaxosCore, 'log' | 'phase' | 'epoch' | 'election'>;
  readonly checkValue: CheckValue;
}

type Entries = Pick<AcceptSync | AcceptDecide | Promised, 'first' | 'values'>;

const endOf = ({ first, values }: Entries): Slot => first + values.length;

/** The ballots in a message. */
function ballotsOf(message: Message): readonly (Ballot | undefined)[] {
  const ballots = 'ballot' in message ? [message.ballot] : [];
  if ('accepted' in message) return [...ballots, message.accepted];
  return 'promised' in message ? [...ballots, message.promised] : ballots;
}

/** The replica that leads under the ballot of a message; undefined if the message has none. */
function leaderOf(message: Message, from: ReplicaId, me: ReplicaId): ReplicaId | undefined {
  switch (message.kind) {
    case 'heartbeat':
    case 'prepare':
    case 'accept-sync':
    case 'accept-decide':
    case 'compacted':
    case 'confirm':
    case 'submitted':
      return from;
    case 'promise':
    case 'page-received':
    case 'accepted':
    case 'confirmed':
      return me;
    default:
      return undefined;
  }
}

/**
 * Describes why no healthy peer sends a message; undefined if one may. The core would store what it says, or violate an
 * invariant. Messages of earlier leaders and sessions are possible, and the core ignores them.
 */
export function messageProblem(
  options: MessageChecksOptions,
  from: ReplicaId,
  message: Message,
): string | undefined {
  return (
    ballotProblem(options, from, message) ??
    valueProblem(options, message) ??
    logProblem(options, from, message)
  );
}

function ballotProblem(
  { me, mayHaveJoined, core }: MessageChecksOptions,
  from: ReplicaId,
  message: Message,
): string | undefined {
  const { log, election, epoch } = core;
  const highestRound = Math.max(
    log.promised?.round ?? 0,
    election.leader?.round ?? 0,
    roundBeforeEpoch(epoch.number),
  );
  const highestEpoch = epoch.number + limits.leadEpochs;
  for (const ballot of ballotsOf(message)) {
    if (ballot === undefined) continue;
    if (!mayHaveJoined(ballot.replica)) return `replica ${ballot.replica} in a ballot is not a member`;
    const ballotEpoch = epochOfBallot(ballot);
    const isFar =
      ballotEpoch > epoch.number
        ? ballotEpoch > highestEpoch
        : ballot.round > highestRound + limits.leadRounds;
    if (isFar) return `round ${ballot.round} is implausibly far ahead`;
  }
  const leader = leaderOf(message, from, me);
  const ballot = 'ballot' in message ? message.ballot : undefined;
  return leader === undefined || ballot === undefined || ballot.replica === leader
    ? undefined
    : `replica ${from} uses the ballot ${formatBallot(ballot)}`;
}

function valueProblem({ checkValue }: MessageChecksOptions, message: Message): string | undefined {
  const values = message.kind === 'submit' ? [message.value] : 'values' in message ? message.values : [];
  try {
    for (const value of values) checkValue(value);
    return undefined;
  } catch (error) {
    return `a value is not a valid batch: ${errorMessage(error)}`;
  }
}

function logProblem({ core }: MessageChecksOptions, from: ReplicaId, message: Message): string | undefined {
  const { log, phase } = core;
  switch (message.kind) {
    case 'prepare':
      return decidedProblem(message.decidedEnd, message.acceptedEnd);
    case 'promise':
      return promiseProblem(core, from, message);
    case 'accept-sync':
      return syncProblem(core, message);
    case 'accept-decide':
      return decidedProblem(message.decidedEnd, endOf(message));
    case 'accepted':
      return phase.kind === 'leading' &&
        compareBallots(message.ballot, phase.ballot) === 0 &&
        message.acceptedEnd > log.acceptedEnd
        ? `accepted slots below ${message.acceptedEnd} of a log that ends at ${log.acceptedEnd}`
        : undefined;
    default:
      return undefined;
  }
}

const decidedProblem = (decidedEnd: Slot, end: Slot): string | undefined =>
  decidedEnd > end ? `slots below ${decidedEnd} are decided in a log that ends at ${end}` : undefined;

/** Pages are consecutive, and the first one continues the log of the receiver. */
function pageProblem(pages: readonly Entries[], next: Entries, logEnd: Slot): string | undefined {
  const before = pages.at(-1);
  const hasGap = before === undefined ? next.first > logEnd : next.first !== endOf(before);
  return hasGap ? `the log has a gap before slot ${next.first}` : undefined;
}

function promiseProblem(
  { log, phase }: MessageChecksOptions['core'],
  from: ReplicaId,
  message: Promised,
): string | undefined {
  const { accepted, acceptedEnd, decidedEnd, floor, isIntact, last } = message;
  const problem = decidedProblem(decidedEnd, acceptedEnd) ?? decidedProblem(floor, decidedEnd);
  if (problem !== undefined || phase.kind !== 'preparing') return problem;
  // A slow disk can hold a promise until its leader has restarted and counts its Prepares from 1 again.
  if (compareBallots(message.ballot, phase.ballot) !== 0) return undefined;
  const follower = phase.followers.get(from);
  if (follower?.kind !== 'prepare-sent' || follower.sync !== message.sync) return undefined;
  const order = compareBallots(accepted, log.accepted) || acceptedEnd - log.acceptedEnd;
  // Only the entries of a more recent log are adopted.
  if (follower.pages.length !== message.page || !isIntact || order <= 0) return undefined;
  const { first } = follower.pages[0] ?? message;
  if (last && first >= floor && endOf(message) !== acceptedEnd)
    return `the entries end at ${endOf(message)}, and the log at ${acceptedEnd}`;
  return pageProblem(follower.pages, message, log.acceptedEnd);
}

function syncProblem({ log, phase }: MessageChecksOptions['core'], message: AcceptSync): string | undefined {
  const isExpected =
    phase.kind === 'promised' &&
    compareBallots(message.ballot, phase.ballot) === 0 &&
    message.sync === phase.sync &&
    message.page === phase.pages.length;
  if (!isExpected) return undefined;
  const { first, values, last, decidedEnd } = message;
  const problem = pageProblem(phase.pages, message, log.acceptedEnd);
  if (problem !== undefined) return problem;
  for (let slot = Math.max(first, log.floor); slot < Math.min(endOf(message), log.decidedEnd); slot += 1) {
    const [known, value] = [log.entries.at(slot), values[slot - first]];
    if (known !== undefined && value !== undefined && !sameBytes(known, value))
      return `slot ${slot} is already decided with a different value`;
  }
  return last ? decidedProblem(decidedEnd, endOf(message)) : undefined;
}
