import type { HistoryEntry } from '../history/history.js';
import type { Violation } from '../linearizable/linearizable.js';

const defaultLength = 64;

/** Formats a value for people: quoted, and shortened in the middle if it is long. */
export function formatValue(value: string, maxLength = defaultLength): string {
  if (value.length <= maxLength) return JSON.stringify(value);
  const half = Math.floor(maxLength / 2);
  const [start, end] = [value.slice(0, half), value.slice(-half)];
  return `${JSON.stringify(`${start.toWellFormed()}…${end.toWellFormed()}`)} (${value.length} characters)`;
}

export function formatOperation({ operation }: HistoryEntry, maxLength = defaultLength): string {
  if (operation.kind === 'get') return 'get';
  return `${operation.kind} ${formatValue(operation.value, maxLength)}`;
}

export function formatOutcome({ end }: HistoryEntry, maxLength = defaultLength): string {
  if (end.kind === 'unknown') return 'outcome unknown';
  const { answer } = end;
  if (answer.kind === 'get') {
    return answer.found || answer.value !== '' ? formatValue(answer.value, maxLength) : 'missing';
  }
  return answer.kind === 'put-hash' ? `before: ${formatValue(answer.previousValue, maxLength)}` : 'done';
}

/** Rounds to a thousandth, because simulated times have many digits. */
const formatTime = (time: number): string => String(Math.round(time * 1000) / 1000);

export function formatTimes({ calledAt, end }: HistoryEntry): string {
  const called = formatTime(calledAt);
  if (end.kind === 'answered') return `${called} to ${formatTime(end.at)}`;
  return end.gaveUpAt === undefined
    ? `${called}, never completed`
    : `${called}, timed out at ${formatTime(end.gaveUpAt)}`;
}

const describeValue = (held: string | undefined): string =>
  held === undefined ? 'the key was missing' : `the key held ${formatValue(held)}`;

export function answeredValue({ end }: HistoryEntry): string | undefined {
  if (end.kind === 'unknown') return undefined;
  if (end.answer.kind === 'get') return end.answer.value;
  return end.answer.kind === 'put-hash' ? end.answer.previousValue : undefined;
}

function commonPrefixNote(one: string, other: string): string {
  if (Math.max(one.length, other.length) <= defaultLength) return '';
  return ` The first ${commonLength(one, other)} characters of the two values are identical.`;
}

export function commonLength(one: string, other: string): number {
  let same = 0;
  while (same < one.length && one[same] === other[same]) same += 1;
  return same;
}

/** Explains a violation in a few sentences. */
export function explainViolation(violation: Violation): string {
  const { key, culprit, prefix, valueBefore, narrowed, unlessHashesCollide } = violation;
  const place = prefix.indexOf(culprit);
  const before = place < 0 ? prefix.length : place;
  const operations = before === 1 ? 'operation 1' : `operations 1 to ${before}`;
  const where = before === 0 ? 'before the first operation' : `after ${operations}`;
  return [
    `Client ${culprit.client} called ${formatOperation(culprit)} on key ${formatValue(key)} and received ${formatOutcome(culprit)} (${formatTimes(culprit)}).`,
    ` No ordering of the operations started by then allows that response. In the order shown, ${describeValue(valueBefore)} ${where}.`,
    commonPrefixNote(answeredValue(culprit) ?? '', valueBefore ?? ''),
    narrowed
      ? ''
      : ' An earlier response may also be impossible: the search for the first one reached its limit.',
    unlessHashesCollide
      ? ' Orderings that depend on a hash collision in a PutHash with an unknown outcome were not all tried.'
      : '',
  ].join('');
}
