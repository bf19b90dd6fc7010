import { openSync, readFileSync, writeSync } from 'node:fs';
import type { Ballot } from '../../../../src/replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../../../src/replicated-log/ids.js';
import type { LogFields } from '../../../../src/runtime/logger.js';

/** A promise or vote that has left a replica, or that the replica has counted itself. */
export interface SentVote {
  readonly kind: 'promise' | 'vote';
  readonly ballot: Ballot;
  /** For `paxos`, the slot. For `omnipaxos`, the last slot of a vote, and undefined for a promise. */
  readonly slot: Slot | undefined;
}

/** Lines of this length never cross a page of the file, where a kill could interrupt their write. */
const lineBytes = 128;

interface PointFields {
  readonly ballot?: Ballot;
  readonly acceptedEnd: Slot;
  readonly slot: Slot;
  readonly round: number;
  readonly replica: ReplicaId;
}

function sentVoteAt(point: string, fields: PointFields): SentVote | undefined {
  const { ballot, acceptedEnd, slot, round, replica } = fields;
  switch (point) {
    case 'promise-synced':
      return { kind: 'promise', ballot: { round, replica }, slot };
    case 'vote-synced':
      return { kind: 'vote', ballot: { round, replica }, slot };
    case 'prepare-sent':
    case 'own-promise-counted':
    case 'promise-sent':
      return ballot && { kind: 'promise', ballot, slot: undefined };
    case 'own-vote-counted':
    case 'accepted-sent':
      return ballot && { kind: 'vote', ballot, slot: acceptedEnd - 1 };
    default:
      return undefined;
  }
}

/** Appends the votes at trace points to a file. The write is synchronous, so it precedes the message and survives kill -9. */
export function sentVoteRecorder(path: string): (point: string, fields: LogFields) => void {
  const file = openSync(path, 'a');
  return (point, fields) => {
    const vote = sentVoteAt(point, fields as unknown as PointFields);
    if (vote !== undefined) writeSync(file, `${JSON.stringify(vote).padEnd(lineBytes - 1)}\n`);
  };
}

/** Reads the votes of all processes that have used the file. */
export const readSentVotes = (path: string): SentVote[] =>
  readFileSync(path, 'utf8')
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as SentVote);
