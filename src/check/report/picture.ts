import { escapeHtml } from '../../runtime/html.js';
import type { History, HistoryEntry } from '../history/history.js';
import type { Violation } from '../linearizable/linearizable.js';
import {
  answeredValue,
  commonLength,
  explainViolation,
  formatOperation,
  formatOutcome,
  formatValue,
} from './explanation.js';
import { findingOf } from './finding.js';
import { axisOf, callsAround, intervalOf, pausesIn, type Disturbance, type Interval } from './layout.js';

export interface PictureOptions {
  /** The command that found the violation. */
  readonly command: string;
  /** The injected faults. Undefined if they are unknown, as for a real cluster. */
  readonly faults?: readonly Disturbance[] | undefined;
}

interface Row extends Interval {
  readonly kind: 'placed' | 'unplaced' | 'unknown' | 'culprit' | 'fault';
  readonly number?: number | undefined;
  readonly html: string;
  readonly remark: string;
}

const [fewCalls, manyCalls] = [8, 200];
/** Longer values open on request. */
const labelLength = 48;
/** Keeps the page small if values have a megabyte. */
const detailLength = 10_000;
/** Characters shown before and after the first difference of two values. */
const contextLength = 120;

/** Renders why a history is not linearizable: the finding, and the calls on the key and the faults as bars in time. `body` is HTML. */
export function renderPicture(
  history: History,
  violation: Violation,
  { command, faults }: PictureOptions,
): { title: string; body: string } {
  const { sentence, evidence } = findingOf(history, violation);
  const onKey = history.filter(({ operation }) => operation.key === violation.key);
  const disturbances = (faults ?? pausesIn(history)).filter(
    ({ fromMs }) => fromMs <= intervalOf(violation.culprit).toMs,
  );
  const select = (count: number) => [...new Set([...evidence, ...callsAround(onKey, violation, count)])];
  const [few, many] = [select(fewCalls), select(manyCalls)];
  const draw = (calls: History) => timeline(calls, disturbances, violation, evidence);
  const title = `Key ${formatValue(violation.key)} is not linearizable`;
  const source =
    faults === undefined
      ? 'Clients cannot observe crashes or partitions, only pauses during which no request receives a response.'
      : `To step through this run: <code>${escapeHtml(command)} --page run.html</code>`;
  const faultList = disturbances.map(
    (fault) => `<li><small>${timesOf(fault)}</small> ${escapeHtml(fault.text)}</li>`,
  );
  // The word joiner keeps a line from ending after an opening quote.
  const body = `<header class="top"><span class="name">Synod</span><code>${escapeHtml(command)}</code></header>
<main>
<div class="headline bad"><h1>${escapeHtml(sentence.replace('"(', '"\u2060('))}</h1>
<p>${escapeHtml(title)}: a single copy of the data could not have returned this response.</p></div>
<section><h2>The response</h2><p class="aside">The underline starts at the first difference.</p>${comparison(violation)}</section>
<section><h2>The requests that led to it</h2>
<p class="aside">${few.length} of ${onKey.length} requests on this key. A request must take effect at a single point within its bar. The numbers show an order
that explains all earlier responses. Time runs to the right, not to scale; the shaded band is the impossible request.</p>
${draw(few)}
${many.length > few.length ? `<details class="more"><summary>Show ${many.length} requests</summary>${draw(many)}</details>` : ''}
</section>
<section><h2>${faults === undefined ? 'Signs of faults' : 'Faults'} before the response</h2>
<p class="aside">${source}</p>
${faultList.length === 0 ? '<p>There were none.</p>' : `<ul class="faults">${faultList.join('\n')}</ul>`}
</section>
<section><h2>Checker report</h2><p>${escapeHtml(explainViolation(violation))}</p></section>
</main>`;
  return { title, body };
}

/** Shows the answer beside the value of the legal order, marked from their first difference on. */
function comparison({ culprit, valueBefore }: Violation): string {
  const read = answeredValue(culprit) ?? '';
  const same = commonLength(read, valueBefore ?? '');
  const [start, end] = [Math.max(0, same - contextLength), same + contextLength];
  const marked = (value: string, empty: string) =>
    value === ''
      ? `<i>${empty}</i>`
      : [
          start > 0 ? `<i>${start} identical characters, then</i> ` : '',
          `<code>${escapeHtml(value.slice(start, same))}<mark>${escapeHtml(value.slice(same, end))}</mark></code>`,
          value.length > end ? ` <i>and ${value.length - end} more characters</i>` : '',
        ].join('');
  return `<dl class="values">
<dt>Client ${escapeHtml(culprit.client)} read</dt><dd>${marked(read, formatOutcome(culprit) === 'missing' ? 'a missing key' : 'an empty value')}</dd>
<dt>The order below gives</dt><dd>${marked(valueBefore ?? '', valueBefore === undefined ? 'a missing key' : 'an empty value')}</dd>
</dl>`;
}

function timeline(
  calls: History,
  faults: readonly Disturbance[],
  { culprit, prefix }: Violation,
  evidence: History,
): string {
  const numbers = new Map(prefix.map((entry, index) => [entry, index + 1]));
  const firstMs = Math.min(...calls.map(({ calledAt }) => calledAt));
  const rows = [
    ...calls.map((entry) => callRow(entry, numbers.get(entry), entry === culprit, evidence.includes(entry))),
    ...faults
      .filter(({ toMs }) => toMs >= firstMs)
      .map((fault): Row => ({ ...fault, kind: 'fault', html: escapeHtml(fault.text), remark: 'fault' })),
  ].sort((one, other) => one.fromMs - other.fromMs);
  const axis = axisOf(rows);
  const box = (name: string, interval: Interval) => {
    const { left, width } = axis(interval);
    return `<span class="${name}" style="left:${left.toFixed(2)}%;width:${width.toFixed(2)}%"></span>`;
  };
  const items = rows.map(
    (row) => `<li class="${row.kind}"><b class="number">${row.number ?? ''}</b>
<div>${row.html}<small>${timesOf(row)}${row.remark === '' ? '' : ` · <b>${row.remark}</b>`}</small></div>
<div class="track">${box('band', intervalOf(culprit))}${box('bar', row)}</div></li>`,
  );
  return `<ul class="timeline">${items.join('\n')}</ul>`;
}

function callRow(
  entry: HistoryEntry,
  number: number | undefined,
  isCulprit: boolean,
  isEvidence: boolean,
): Row {
  const text = (length: number) =>
    `<code>${escapeHtml(`${formatOperation(entry, length)} → ${formatOutcome(entry, length)}`)}</code>`;
  const [short, full] = [text(labelLength), text(detailLength)];
  const label = `Client ${escapeHtml(entry.client)}: ${short}`;
  const row = {
    ...intervalOf(entry),
    number,
    html: short === full ? label : `<details><summary>${label}</summary>${full}</details>`,
  };
  if (isCulprit) return { ...row, kind: 'culprit', remark: 'impossible response' };
  if (entry.end.kind === 'unknown')
    return { ...row, kind: 'unknown', remark: 'may also take effect later, or never' };
  if (number === undefined) return { ...row, kind: 'unplaced', remark: 'completed later' };
  return { ...row, kind: 'placed', remark: isEvidence ? 'acknowledged before the impossible request' : '' };
}

function timesOf({ fromMs, toMs }: Interval): string {
  const seconds = (ms: number) => (ms / 1000).toFixed(4);
  if (toMs === Infinity) return `from ${seconds(fromMs)} s`;
  return fromMs === toMs ? `at ${seconds(fromMs)} s` : `${seconds(fromMs)} to ${seconds(toMs)} s`;
}
