import type { History, HistoryEntry } from '../history/history.js';
import type { Violation } from '../linearizable/linearizable.js';
import { answeredValue, formatValue } from './explanation.js';

export interface Finding {
  readonly sentence: string;
  /** The calls that the sentence refers to, besides the impossible one. */
  readonly evidence: readonly HistoryEntry[];
}

const quoted = (value: string): string => formatValue(value, 24);
const writtenBy = ({ operation }: HistoryEntry): string => (operation.kind === 'get' ? '' : operation.value);
const precedes = ({ end }: HistoryEntry, later: HistoryEntry): boolean =>
  end.kind === 'answered' && end.at < later.calledAt;

/** Names a violation in one sentence. A specific cause is named only if it holds in every order of the calls. */
export function findingOf(history: History, { key, culprit }: Violation): Finding {
  const read = answeredValue(culprit) ?? '';
  const reader = `Client ${culprit.client}`;
  const writes = history
    .filter((entry) => entry.operation.key === key && entry.operation.kind !== 'get')
    .filter((entry) => entry !== culprit && !precedes(culprit, entry))
    .sort((one, other) => one.calledAt - other.calledAt);
  const replacing = writes.filter(({ operation }) => operation.kind !== 'append');

  // No write can have replaced this one before the read.
  const missed = writes.findLast(
    (write) =>
      write.operation.kind !== 'put-hash' &&
      precedes(write, culprit) &&
      replacing.findLast((other) => other !== write && !precedes(other, write)) === undefined &&
      !read.includes(writtenBy(write)),
  );
  if (missed !== undefined) {
    const write = `${missed.operation.kind} of ${quoted(writtenBy(missed))}`;
    return {
      sentence: `${reader} did not see the ${write}, which was acknowledged before its request began.`,
      evidence: [missed],
    };
  }

  const value = read === '' ? 'no value' : read.length > 24 ? 'a value' : quoted(read);
  const last = writes.findLast((write) => precedes(write, culprit));
  return {
    sentence: `${reader} read ${value}${value === 'a value' ? ' that' : ', which'} no ordering of the requests can explain.`,
    evidence: last === undefined ? [] : [last],
  };
}
