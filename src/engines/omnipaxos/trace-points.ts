import type { Trace } from '../../runtime/events.js';
import type { Message, OmnipaxosRecord, Outgoing } from './messages.js';
import type { Phase } from './phase.js';

/** The name of a message of the write path in trace points; undefined for all other messages. */
function nameOf(message: Message): string | undefined {
  switch (message.kind) {
    case 'prepare':
    case 'promise':
    case 'accepted':
    case 'accept-sync':
      return message.kind;
    case 'accept-decide':
      return message.values.length > 0 ? 'accept' : 'decide';
    default:
      return undefined;
  }
}

/** Reports a message before the core handles it. */
export function traceReceived(trace: Trace, message: Message): void {
  const name = nameOf(message);
  if (name !== undefined) trace(`${name}-received`, {});
}

/** Reports a message that is about to leave, or a local promise or vote that is about to count. */
export function traceOutgoing(trace: Trace, outgoing: Outgoing): void {
  if (outgoing.kind === 'local-promise') trace('own-promise-counted', { ballot: outgoing.ballot });
  else if (outgoing.kind === 'local-accepted') {
    trace('own-vote-counted', { ballot: outgoing.ballot, acceptedEnd: outgoing.acceptedEnd });
  } else {
    const { message, to } = outgoing;
    const name = nameOf(message);
    if (name === undefined || !('ballot' in message)) return;
    const acceptedEnd = message.kind === 'accepted' ? message.acceptedEnd : undefined;
    trace(`${name}-sent`, { to, ballot: message.ballot, acceptedEnd });
  }
}

/** The points before and after the fsync of a step's records. */
export interface WritePoints {
  readonly appended: string;
  readonly synced: string;
}

/** Names the writes that change the ballot of the log or the promise; undefined for all others. */
export function writePointsOf(records: readonly OmnipaxosRecord[], phase: Phase): WritePoints | undefined {
  const isLeader = phase.kind === 'preparing' || phase.kind === 'leading';
  switch (records[0]?.kind) {
    case 'promise':
      return isLeader
        ? { appended: 'ballot-claimed', synced: 'claim-synced' }
        : { appended: 'ballot-promised', synced: 'ballot-synced' };
    case 'truncate':
      return isLeader
        ? { appended: 'log-adopted', synced: 'adoption-synced' }
        : { appended: 'log-replaced', synced: 'replacement-synced' };
    default:
      return undefined;
  }
}
