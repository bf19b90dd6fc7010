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
import type { AcceptDecide, Accepted, AcceptSync, DelayReport, Message, Promised } from './messages.js';

export interface MessageChecksOptions {
  readonly me: ReplicaId;
  /** See `PeerRegistry`. */
  readonly mayHaveJoined: (id: ReplicaId) => boolean;
  readonly core: Pick<OmnipaxosCore, 'log' | 'phase' | 'epoch' | 'election'>;
  readonly checkValue: CheckValue;
}

type Entries = Pick<AcceptSync | AcceptDecide | Promised, 'first' | 'values'>;

const endOf = ({ first, values }: Entries): Slot => first + values.length;

/**
 * Describes why no healthy peer sends a message; undefined if one may. The core would store what it says, or violate an
 * invariant. Messages of earlier leaders and sessions are possible, and the core ignores them.
 */
export function messageProblem(
  options: MessageChecksOptions,
  from: ReplicaId,
  message: Message,
): string | undefined {
  const { me, core } = options;
  switch (message.kind) {
    case 'accept-decide':
      return (
        ballotProblem(options, message.ballot, from, from) ??
        valueProblem(options, message.values) ??
        decidedProblem(Math.max(message.decidedEnd, message.votedEnd ?? 0), endOf(message))
      );
    case 'accepted':
      return ballotProblem(options, message.ballot, from, me) ?? voteProblem(core, message);
    case 'submit':
      return valueProblem(options, [message.value]);
    case 'submitted':
    case 'heartbeat':
    case 'confirm':
    case 'compacted':
      return ballotProblem(options, message.ballot, from, from);
    case 'confirmed':
    case 'page-received':
      return ballotProblem(options, message.ballot, from, me);
    case 'probe-reply':
      return reportProblem(from, message.report);
    case 'heartbeat-request':
    case 'probe':
    case 'read-index':
      return undefined;
    case 'read-index-request':
    case 'prepare-request':
    case 'not-accepted':
      return ballotProblem(options, message.promised, from);
    case 'prepare':
      return (
        ballotProblem(options, message.ballot, from, from) ??
        ballotProblem(options, message.accepted, from) ??
        decidedProblem(message.decidedEnd, message.acceptedEnd)
      );
    case 'promise':
      return (
        ballotProblem(options, message.ballot, from, me) ??
        ballotProblem(options, message.accepted, from) ??
        valueProblem(options, message.values) ??
        promiseProblem(core, from, message)
      );
    case 'accept-sync':
      return (
        ballotProblem(options, message.ballot, from, from) ??
        valueProblem(options, message.values) ??
        syncProblem(core, message)
      );
  }
}

/** @param owner the replica that the ballot must belong to; default: any */
function ballotProblem(
  { mayHaveJoined, core }: MessageChecksOptions,
  ballot: Ballot | undefined,
  from: ReplicaId,
  owner?: ReplicaId,
): string | undefined {
  if (ballot === undefined) return undefined;
  // The promised ballot has passed these checks before.
  if (compareBallots(ballot, core.log.promised) !== 0) {
    if (!mayHaveJoined(ballot.replica)) return `replica ${ballot.replica} in a ballot is not a member`;
    if (isFarAhead(core, ballot)) return `round ${ballot.round} is implausibly far ahead`;
  }
  return owner === undefined || ballot.replica === owner
    ? undefined
    : `replica ${from} uses the ballot ${formatBallot(ballot)}`;
}

function isFarAhead({ log, election, epoch }: MessageChecksOptions['core'], ballot: Ballot): boolean {
  const ballotEpoch = epochOfBallot(ballot);
  if (ballotEpoch > epoch.number) return ballotEpoch > epoch.number + limits.leadEpochs;
  const highestRound = Math.max(
    log.promised?.round ?? 0,
    election.leader?.round ?? 0,
    roundBeforeEpoch(epoch.number),
  );
  return ballot.round > highestRound + limits.leadRounds;
}

function valueProblem(
  { checkValue }: MessageChecksOptions,
  values: readonly Uint8Array[],
): string | undefined {
  try {
    for (const value of values) checkValue(value);
    return undefined;
  } catch (error) {
    return `a value is not a valid batch: ${errorMessage(error)}`;
  }
}

const voteProblem = ({ log, phase }: MessageChecksOptions['core'], message: Accepted): string | undefined =>
  message.acceptedEnd > log.acceptedEnd &&
  phase.kind === 'leading' &&
  compareBallots(message.ballot, phase.ballot) === 0
    ? `accepted slots below ${message.acceptedEnd} of a log that ends at ${log.acceptedEnd}`
    : undefined;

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

/** A member that named itself would count twice towards a majority. */
function reportProblem(from: ReplicaId, { slow, prompt }: DelayReport): string | undefined {
  const ids = [from, ...slow, ...prompt];
  return new Set(ids).size === ids.length ? undefined : 'it names its sender, or a replica twice';
}
