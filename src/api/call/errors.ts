import { CallError, FinalError } from '../../rpc/call-error.js';
import { closureOf, type Administration } from '../../state/administration.js';

/** A request was not executed because of another group, so another replica of this one would not help. */
export class GroupUnavailable extends CallError {
  constructor(problem: string) {
    super({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message: `not executed: ${problem}` });
  }
}

/** The error of what Synod does not offer. */
export const notOffered = (message: string): CallError =>
  new CallError({ code: 'UNIMPLEMENTED', reason: 'NOT_AVAILABLE', message });

export const noLeaderText = 'etcdserver: no leader';

export const noLeader = (): CallError =>
  new FinalError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message: noLeaderText });

export const closedToClients = (administration: Administration): CallError =>
  new CallError({
    code: 'UNAVAILABLE',
    reason: 'NOT_AVAILABLE',
    message: `the cluster is ${closureOf(administration)}`,
  });

/** A transaction has run, but what it read has been compacted since. No attempt can get its response. */
export class ReadsCompacted extends CallError {
  constructor() {
    super({
      code: 'UNAVAILABLE',
      reason: 'OUTCOME_UNKNOWN',
      message: 'what the transaction has read is compacted',
    });
  }
}
